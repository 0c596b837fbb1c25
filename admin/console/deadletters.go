package console

import (
	"context"
	"net/url"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/masking"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

// fillDeadLetters gives the view the open dead letters: all of them, or those with the error in the form.
func (c *console) fillDeadLetters(ctx context.Context, v *view) (err error) {
	v.DeadLetters, err = c.letters.get(ctx)
	if wanted := untranslatedClass(v.Form.Get("error")); wanted != "" {
		other := func(e ops.Entry) bool { return !e.HasError(wanted) }
		v.DeadLetters.Open = slices.DeleteFunc(slices.Clone(v.DeadLetters.Open), other)
	}
	v.showPage(v.DeadLetters.Open)
	return err
}

func (c *console) deadLetterGroups(ctx context.Context, v *view) update {
	v.Err = c.fillDeadLetters(ctx, v)
	return c.parts(v, "dead")
}

func (c *console) listedDeadLetters(ctx context.Context, v *view) update {
	v.Err = c.fillDeadLetters(ctx, v)
	return c.parts(v, "letter-rows")
}

// chosenDeadLetters returns the open dead letters that a form selects: by their names, by their error, or all.
func (c *console) chosenDeadLetters(ctx context.Context, form url.Values) ([]ops.Entry, ops.DeadLetters, error) {
	names := form["message"]
	d, err := c.admin.DeadLetters(ctx, ops.Selection{Error: untranslatedClass(form.Get("error"))})
	dismisses := ops.Action(form.Get("action")) == ops.Dismiss
	chosen := slices.DeleteFunc(d.All(), func(e ops.Entry) bool {
		partOfAll := slices.Contains(names, "all") && (e.Status == ops.Dead || !dismisses)
		return !partOfAll && !slices.Contains(names, e.Message.Name)
	})
	return chosen, d, err
}

// FilterHasValue reports whether the error in the form has a value that saved errors lack.
func (v *view) FilterHasValue() bool { return masking.HasValue(v.Form.Get("error")) }

// CanReplay reports whether a replay of a dead letter can work. A conflict would only happen again.
func (v *view) CanReplay(letter ops.Entry) bool {
	return v.HasBroker() && letter.Key.ID != "" && letter.Error != "conflict"
}
