package console

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/masking"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// find handles the search box, which accepts a full key as the log prints it, or only a business ID.
func (c *console) find(ctx context.Context, v *view) (err error) {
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
	}
	if meaning.IsKey() && err == nil {
		var e ops.Entry
		e, err = c.admin.Get(ctx, meaning.Key)
		v.Entries = slices.Insert(v.Entries, 0, e)
	}
	c.admin.FollowReplays(ctx, v.Entries)
	if err != nil {
		return err
	}
	return c.explainAbsence(ctx, v)
}

// asBusinessID returns the entry of the only key that has a text as its ID, unless the text is also a full key.
func (c *console) asBusinessID(ctx context.Context, text string) ([]ops.Entry, error) {
	meaning, err := c.admin.Interpret(ctx, "", text)
	if err != nil || meaning.IsKey() || len(meaning.IDOf) != 1 {
		return nil, err
	}
	return c.one(ctx, meaning.IDOf[0].String())
}

func (c *console) one(ctx context.Context, name string) ([]ops.Entry, error) {
	k, err := store.ParseKey(name)
	if err != nil {
		return nil, err
	}
	e, err := c.admin.Get(ctx, k)
	return []ops.Entry{e}, err
}

// several returns the entries of the named keys, without duplicates.
func (c *console) several(ctx context.Context, names []string) (entries []ops.Entry, _ error) {
	if len(names) == 0 || len(names) > maxShown {
		return nil, catalog.Invalid(catalog.KeyCount.With(len(names), maxShown))
	}
	if len(names) == 1 { // It may have been typed into the address.
		if found, err := c.asBusinessID(ctx, names[0]); err != nil || found != nil {
			return found, err
		}
	}
	for _, name := range names {
		found, err := c.one(ctx, name)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(entries, func(e ops.Entry) bool { return e.Key == found[0].Key }) {
			entries = append(entries, found[0])
		}
	}
	return entries, nil
}

// change is the data of the pages that confirm an action on keys, such as a replay, and show its result.
type change struct {
	Action         ops.Action
	Count, Changed int
	Skipped        int          // how many of Changed were not replayed, because they were already done
	Warnings       []string     // each once, in the visitor's language
	WithSteps      bool         // some of the keys may have saved steps
	LookAlike      catalog.Text // see masking.Warning
	Rejected       int          // how many of Count are in a status that does not allow the action
	Seen           string       // a digest of the records that the visitor confirms
	Failed         []ops.Result // at most maxShown
	MoreFailed     int          // how many failures are not in Failed
}

// takesOneKey reports whether an action is rejected for several keys at once, because it can make work happen twice.
func takesOneKey(a ops.Action) bool { return a == ops.Forget || a == ops.Release }

// choose returns the entries that a form selects: dead letters, all dead keys with one error, or the named keys.
func (c *console) choose(ctx context.Context, v *view) (entries []ops.Entry, err error) {
	if err := v.rejection(); err != nil {
		return nil, err
	}
	action := ops.Action(v.Form.Get("action"))
	if err := (ops.Change{Action: action, DryRun: true}).Validate(); err != nil {
		return nil, err
	}
	lastError := v.Form.Get("error")
	oneKey := len(v.Form["key"]) == 1 && lastError == "" && !v.Form.Has("message")
	switch {
	case takesOneKey(action) && !oneKey:
		return nil, catalog.Invalid(catalog.OneKey)
	case v.Form.Has("message"):
		entries, err = c.chosenDeadLetters(ctx, v)
	case lastError != "":
		var more bool
		entries, more, err = c.admin.Select(ctx, ops.Selection{Status: ops.Dead, Error: lastError})
		if more {
			return nil, catalog.Invalid(catalog.TooManyKeys)
		}
	default:
		entries, err = c.several(ctx, v.Form["key"])
	}
	seen := sha256.New()
	for _, e := range entries {
		fmt.Fprintln(seen, e.Key, e.Status, e.Record.Owner)
		if e.Message != nil {
			fmt.Fprintln(seen, e.Message.Name)
		}
	}
	v.Change = change{Action: action, Count: len(entries), Seen: fmt.Sprintf("%x", seen.Sum(nil))}
	return entries, err
}

func (c *console) confirm(ctx context.Context, v *view) error {
	entries, err := c.choose(ctx, v)
	v.showPage(entries)
	v.Change.WithSteps = c.admin.MayHaveSteps(ctx, entries)
	v.Change.LookAlike = masking.Warning(v.Change.Action, entries)
	for _, e := range entries {
		if e.Message == nil && !v.Allows(e.Status) {
			v.Change.Rejected++
		}
	}
	return err
}

// Allows reports whether the action of the change applies to a key in this status.
func (v *view) Allows(s ops.Status) bool { return slices.Contains(v.Actions(s), v.Change.Action) }

// OffersForce reports whether Force can make a difference to the change.
func (v *view) OffersForce() bool {
	absent := func(e ops.Entry) bool { return e.Status == ops.Absent }
	a := v.Change.Action
	return a == ops.Replay || a == ops.Forget || (a == ops.MarkDone && slices.ContainsFunc(v.Entries, absent))
}

// change applies an action, such as a replay, that the visitor has confirmed. It fails if the records have changed
// since the confirmation page was shown, which also catches a form that is submitted twice.
func (c *console) change(ctx context.Context, v *view) error {
	entries, err := c.choose(ctx, v)
	if err != nil {
		return err
	}
	if v.request.PostFormValue("seen") != v.Change.Seen {
		return catalog.Stale
	}
	wanted := ops.Change{
		Action: v.Change.Action, Who: v.Who, Reason: v.Form.Get("reason"),
		Force: v.Form.Get("force") == "1", NeverRan: v.Form.Get("force") == "never-ran",
	}
	if err := wanted.Validate(); err != nil {
		return err
	}
	defer c.expireCaches()
	stop := c.keepAlive(v)
	defer stop()
	v.Err = c.admin.Apply(v.request.Context(), wanted, entries, func(r ops.Result) {
		if r.Err == nil || errors.Is(r.Err, catalog.StillBlocked) { // The key has changed even if its queue still waits.
			v.Change.Changed++
		}
		if r.Skipped {
			v.Change.Skipped++
		}
		if warning := v.Language.wording().Text(r.Warning); warning != "" && !slices.Contains(v.Change.Warnings, warning) {
			v.Change.Warnings = append(v.Change.Warnings, warning)
		}
		if r.Err != nil && len(v.Change.Failed) < maxShown {
			v.Change.Failed = append(v.Change.Failed, r)
		} else if r.Err != nil {
			v.Change.MoreFailed++
		}
	})
	return nil
}
