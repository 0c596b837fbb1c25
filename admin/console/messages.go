package console

import (
	"context"
	"errors"
	"html"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// messages is the data of the list of a key's messages.
type messages struct {
	Found  []inspect.Message
	Err    error // why there may be more
	Bodies bool  // visitors may ask for a body, and for the results of steps

	Records []ops.Entry // of their keys, if the visitor entered a message ID
	letters []ops.Entry // the dead letters among them that are retrying or dismissed

	MoreRecords bool // the search was incomplete, so the business key may have more records
}

// lookUp serves a key's page. It sends the record first, so that a slow broker delays only the message list.
func (c *console) lookUp(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Accel-Buffering", "no") // stops nginx from holding back the first part
	v := c.respond(w, r, "find", c.withCoverage(c.findPasted))
	if v.Err != nil {
		return
	}
	if v.Searches() {
		_ = http.NewResponseController(w).Flush() // without it, the page arrives in one piece
		v.Messages.Err = c.search(r.Context(), func(ctx context.Context) (err error) {
			v.Messages.Found, err = c.admin.Messages(ctx, v.wanted(), 0)
			return errors.Join(err, c.describeMessages(ctx, v))
		})
	}
	text, err := c.render("messages", v)
	if err != nil {
		text = html.EscapeString(err.Error())
	}
	_, _ = io.WriteString(w, text) // fails only if the visitor has left
}

// describeMessages reads what the store knows about the messages that were found.
func (c *console) describeMessages(ctx context.Context, v *view) (err error) {
	k := v.wanted()
	byMessageID := slices.DeleteFunc(slices.Clone(v.Messages.Found), func(m inspect.Message) bool {
		return m.ID != k.ID || m.Key.ID == k.ID
	})
	if v.Messages.Records, err = c.admin.EntriesOf(ctx, byMessageID); err != nil {
		return err
	}
	if !slices.ContainsFunc(v.Messages.Found, func(m inspect.Message) bool { return m.Dead }) {
		return nil
	}
	letters, err := c.admin.DeadLetters(ctx, ops.Selection{Topic: k.Topic, ID: k.ID})
	v.Messages.letters = slices.Concat(letters.Retrying, letters.Dismissed)
	return err
}

// DeadLetterOf returns the entry of a dead letter that is retrying or dismissed, or nil.
func (all messages) DeadLetterOf(m inspect.Message) *ops.Entry {
	for _, e := range all.letters {
		if e.Message.ID == m.ID && e.Key.Bounded() == m.Key.Bounded() {
			return &e
		}
	}
	return nil
}

// findPasted looks up the exact text in the search box, because a key can start or end with a space. If that has no
// record, it removes the spaces and invisible characters around the text, and tries again.
func (c *console) findPasted(v *view) error {
	err := c.findAnywhere(v)
	text := v.Form.Get("q")
	if len(v.Entries) > 0 || text == printable.Trim(text) {
		return err
	}
	v.Form.Set("q", printable.Trim(text))
	return c.findAnywhere(v)
}

// findAnywhere looks up the key in the store. If that needs a scan and the store does not support scans, it searches
// the broker for messages with the business key, and uses their tags to look up the records.
func (c *console) findAnywhere(v *view) error {
	v.Messages.Bodies = c.options.ShowBodies
	err := c.queued(c.find)(v)
	if errors.Is(err, errors.ErrUnsupported) && v.Searches() {
		err = c.search(v.request.Context(), func(ctx context.Context) (err error) {
			v.Entries, err = c.admin.FindByMessages(ctx, v.wanted(), 0)
			return err
		})
	}
	if len(v.Entries) > 0 && errors.Is(err, inspect.ErrIncomplete) {
		v.Messages.MoreRecords = true
		return nil
	}
	return err
}

// search runs a search of the broker. It has its own semaphore, so that a broker that is down blocks no other page.
func (c *console) search(ctx context.Context, run func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, settings.SearchTimeout)
	defer cancel()
	select {
	case c.searches <- struct{}{}:
		defer func() { <-c.searches }()
		return run(ctx)
	case <-ctx.Done():
		return catalog.TooManySearches
	}
}

// wanted returns the key in the search box. Only its ID is set if the text is not a full key.
func (v *view) wanted() store.Key {
	text := v.Form.Get("q")
	if k, err := store.ParseKey(text); err == nil {
		return k
	}
	return store.Key{ID: text}
}

// HasBroker reports whether the page can list and replay messages.
func (v *view) HasBroker() bool { return v.admin.HasBroker() }

// Searches reports whether the page lists messages below the record.
func (v *view) Searches() bool { return v.HasBroker() && v.wanted().ID != "" }

// ShowsBody reports whether the visitor has asked for the body of m, and may see it.
func (v *view) ShowsBody(m inspect.Message) bool {
	return v.Messages.Bodies && v.Form.Get("body") == strconv.FormatUint(m.Number, 10)
}

// ShowsResults reports whether the visitor has asked for the results of steps, and may see them.
func (v *view) ShowsResults() bool { return v.Messages.Bodies && v.Form.Has("results") }

// Retentions returns the known retention of each topic that the key in the search box may belong to.
func (v *view) Retentions() (map[string]time.Duration, error) {
	return v.admin.Retentions(v.request.Context(), v.wanted().Topic)
}
