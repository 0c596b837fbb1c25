package console

import (
	"cmp"
	"context"
)

// readCoverage finds out whether records may be missing for the key in the search box, or for the topic of a list.
func (c *console) readCoverage(ctx context.Context, v *view) (err error) {
	k := v.wanted()
	v.Coverage, err = c.admin.Coverage(ctx, k.Application, cmp.Or(k.Topic, v.Form.Get("topic")))
	return err
}

// withCoverage wraps fill for a page that shows the template "coverage".
func (c *console) withCoverage(fill func(*view) error) func(*view) error {
	return func(v *view) error {
		if err := fill(v); err != nil {
			return err
		}
		return c.queued(c.readCoverage)(v)
	}
}
