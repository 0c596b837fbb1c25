package console

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

func (c *console) readDeadLetters(ctx context.Context) (ops.DeadLetters, error) {
	d, err := c.admin.DeadLetters(ctx, ops.Selection{})
	if errors.Is(d.Unseen, context.DeadlineExceeded) { // The wait for a silent broker must not extend the caching.
		c.letters.expire()
	}
	return d, err
}

// deadLetters fills the page of the dead letters. If the broker is slow, it shows an earlier list with its age.
func (c *console) deadLetters(v *view) error {
	recent, err := c.letters.getOrLatest(v.request.Context())
	switch {
	case err != nil:
		return err
	case recent == nil:
		return c.fillDeadLetters(v.request.Context(), v)
	}
	v.showDeadLetters(recent.value, recent.at)
	return nil
}

func (c *console) fillDeadLetters(ctx context.Context, v *view) error {
	d, err := c.letters.get(ctx)
	v.showDeadLetters(d, c.letters.readAt())
	return err
}

// showDeadLetters gives the view the open dead letters: all of them, or those with the error in the form.
func (v *view) showDeadLetters(d ops.DeadLetters, readAt time.Time) {
	if filter := v.errorFilter(); filter.text != "" {
		d.Open = slices.DeleteFunc(slices.Clone(d.Open), func(e ops.Entry) bool { return !filter.matches(e) })
	}
	v.DeadLetters = d
	v.readAt = readAt
	v.showPage(d.Open)
}

func (c *console) deadLetterGroups(ctx context.Context, v *view) update {
	v.Err = c.fillDeadLetters(ctx, v)
	return c.parts(v, "dead")
}

func (c *console) listedDeadLetters(ctx context.Context, v *view) update {
	v.Err = c.fillDeadLetters(ctx, v)
	if v.Err != nil {
		return c.failure(v, "failure")
	}
	return c.parts(v, "failure", "letter-rows", "pause-notices")
}

// chosenDeadLetters returns the open dead letters that a form selects: by their names, by their error, or all.
func (c *console) chosenDeadLetters(ctx context.Context, form url.Values) ([]ops.Entry, ops.DeadLetters, error) {
	names := form["message"]
	d, err := c.admin.DeadLetters(ctx, ops.Selection{Error: untranslatedClass(form.Get("error"))})
	all := len(names) == 0 || slices.Contains(names, "all")
	action := ops.Action(form.Get("action"))
	withRetrying := action == ops.Replay || action == ops.MarkDone // MarkDone skips them, and its result names them.
	chosen := slices.DeleteFunc(d.All(), func(e ops.Entry) bool {
		partOfAll := all && (e.Status == ops.Dead || withRetrying)
		return !partOfAll && !slices.Contains(names, e.Message.Name)
	})
	return chosen, d, err
}

// CanReplay reports whether a replay of a dead letter can work. A conflict would only happen again.
func (v *view) CanReplay(letter ops.Entry) bool {
	return v.HasBroker() && letter.Key.ID != "" && letter.Error != "conflict"
}
