package console

import (
	"cmp"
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

	Meaning  ops.Meaning  // of the text in the search box
	Mismatch ops.Mismatch // why that text may have no record
	Related  ops.Related  // the keys that have that text as one field
	Unseen   error        // why it may be retrying although it has no record

	// Listed has the open dead letters whose keys have no record. Unlisted has those that only the broker knows.
	Listed, Unlisted []ops.Entry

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

// explainAbsence looks for the dead letters of keys without a record, which replace their entries. If nothing is
// found at all, it compares the text with the key settings.
func (c *console) explainAbsence(ctx context.Context, v *view) error {
	if len(v.Entries) > 0 && !slices.ContainsFunc(v.Entries, isAbsent) {
		return nil
	}
	k := v.wanted()
	k.Application = cmp.Or(k.Application, c.admin.Application())
	isDeadLetter, err := c.admin.CheckAbsent(ctx, k)
	if errors.Is(err, catalog.RecordlessUnlisted) {
		v.Messages.Unseen, err = catalog.RecordlessUnlisted, nil
	}
	if err == nil && isDeadLetter {
		v.DeadLetters, err = c.admin.ListedDeadLetters(ctx, ops.Selection{Topic: k.Topic, ID: k.ID})
	}
	if err != nil {
		return err
	}
	v.Messages.Listed = v.withoutRecord(v.DeadLetters.Open)
	v.Entries = slices.DeleteFunc(v.Entries, func(e ops.Entry) bool { return hasKey(v.Messages.Listed, e.Key) })
	known := func(e ops.Entry) bool { return !isAbsent(e) || e.Cached != "" }
	switch {
	case len(v.Messages.Listed) > 0 || slices.ContainsFunc(v.Entries, known):
	case v.Messages.Meaning.IsKey():
		v.Messages.Mismatch, err = c.admin.CheckKey(ctx, k)
	default:
		v.Messages.Mismatch, err = c.admin.CheckID(ctx, k)
	}
	return err
}

// withoutRecord returns those dead letters that match the search box, and for whose keys the page shows no record.
func (v *view) withoutRecord(letters []ops.Entry) []ops.Entry {
	recorded := slices.DeleteFunc(slices.Clone(v.Entries), isAbsent)
	return slices.DeleteFunc(slices.Clone(letters), func(e ops.Entry) bool {
		otherKey := v.Messages.Meaning.IsKey() && e.Key.Bounded() != v.wanted().Bounded()
		return otherKey || hasKey(recorded, e.Key)
	})
}

func isAbsent(e ops.Entry) bool { return e.Status == ops.Absent }

func hasKey(entries []ops.Entry, k store.Key) bool {
	return slices.ContainsFunc(entries, func(e ops.Entry) bool { return e.Key.Bounded() == k.Bounded() })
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
	v.Messages.Unlisted = slices.DeleteFunc(v.withoutRecord(letters.Open), func(e ops.Entry) bool {
		return slices.ContainsFunc(v.Messages.Listed, func(l ops.Entry) bool { return l.Message.Name == e.Message.Name })
	})
	v.DeadLetters = letters
	v.checker = nil // It knows only the dead letters that the store lists.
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
	if len(v.Entries) > 0 || len(v.Messages.Listed) > 0 || v.Messages.Related.Count > 0 || text == printable.Trim(text) {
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
	return cmp.Or(v.Messages.Meaning.Key, store.Key{ID: v.Form.Get("q")})
}

// Readable returns a key with its ID as the producer wrote it. It returns the escaped form if a part of the ID would be
// invisible, or if the result would be the escaped form of a different key.
func (*view) Readable(k store.Key) string {
	n := splitKey(k.String())
	if _, err := store.ParseKey(n.Prefix + n.ID); err == nil {
		return n.Name
	}
	return n.Prefix + n.ID
}

// letterCard is the data of the template "letter-card".
type letterCard struct {
	ops.Entry
	Title       string
	Offers      offers
	MayMarkDone bool
}

// Card returns the data with which the page shows a dead letter whose key has no record.
func (v *view) Card(letter ops.Entry) letterCard {
	card := letterCard{Entry: letter, Title: v.Readable(letter.Key), Offers: v.DeadLetterOffers([]ops.Entry{letter})}
	if v.MayChange() && letter.Key.ID != "" {
		var forKey offers
		v.offer(&forKey, ops.MarkDone, letter)
		card.MayMarkDone = len(forKey.Actions) > 0
	}
	return card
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
