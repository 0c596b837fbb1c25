package console

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// find handles the search box, which accepts a full key as the log prints it, or only a business ID.
func (c *console) find(ctx context.Context, v *view) (err error) {
	ctx = ops.ForLookup(ctx)
	text := v.Form.Get("q")
	if v.Messages.Meaning, err = c.admin.Interpret(ctx, "", text); err != nil || text == "" {
		return err
	}
	meaning := &v.Messages.Meaning
	if own := c.admin.Application(); meaning.IsAmbiguous() && own != "" && own != meaning.Key.Application {
		meaning.Key = store.Key{} // This page cannot show the key.
	}
	if !meaning.IsKey() || meaning.IsAmbiguous() {
		v.Entries, err = c.admin.Find(ctx, "", text)
		if err == nil {
			v.Entries, err = c.admin.AddForgotten(ctx, v.Entries, "", text)
		}
		v.Messages.Related = c.admin.Related(ctx, "", text, v.Entries)
	}
	if meaning.IsKey() && err == nil {
		var e ops.Entry
		e, err = c.admin.Get(ctx, meaning.Key)
		v.Entries = slices.Insert(v.Entries, 0, e)
	}
	c.admin.FollowReplays(ctx, v.Entries)
	for i := range v.Entries {
		dateByDismissal(&v.Entries[i])
	}
	if err != nil {
		return err
	}
	return c.explainAbsence(ctx, v)
}

// dateByDismissal gives a dismissed key the time of its dismissal. Its record has the time of its death.
func dateByDismissal(e *ops.Entry) {
	if e.ShownStatus() == ops.Dismissed && strings.HasPrefix(e.Operator, string(ops.Dismiss)) {
		e.Since = e.OperatorAt
		e.Age = time.Since(e.OperatorAt)
	}
}

// several returns the entries of the named keys, without duplicates.
func (c *console) several(ctx context.Context, names []string) ([]ops.Entry, error) {
	var keys []store.Key
	for _, name := range names {
		k, err := store.ParseKey(name)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(keys, k) {
			keys = append(keys, k)
		}
	}
	return c.admin.GetAll(ctx, keys)
}
