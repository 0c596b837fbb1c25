package console

import (
	"context"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/masking"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// change is the data of the page that confirms an action on keys, such as a replay.
type change struct {
	Action    ops.Action
	Count     int
	WithSteps bool         // some of the keys may have saved steps
	LookAlike catalog.Text // see masking.Warning
	Rejected  int          // how many of Count are in a status that does not allow the action
	Seen      string       // the digests of the entries that the visitor confirms
}

// The digests of a confirmation must fit into maxForm.
const (
	digestLength = 10
	maxConfirmed = 100_000
)

// digestOf identifies an entry in its current state. A dead letter that has died again has a new digest. So has a done
// key that an operator has made run again, even if its record is compact and has no owner.
func digestOf(e ops.Entry) string {
	state := fmt.Sprintln(e.Key, e.Status, e.Record.Owner, e.Operator, e.LastReplay())
	if e.Message != nil {
		state += e.Message.Name
	}
	if e.Message != nil && e.Status == ops.Dead {
		state += fmt.Sprint(e.Since.Unix())
	}
	return digest(state)
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return base32.StdEncoding.EncodeToString(sum[:])[:digestLength]
}

// takesOneKey reports whether an action is rejected for several keys at once, because it can make work happen twice.
func takesOneKey(a ops.Action) bool { return a == ops.Forget || a == ops.Release }

// namesKeys reports whether a form selects by "key", as opposed to selecting dead letters or an error.
func namesKeys(form url.Values) bool { return form.Get("error") == "" && !form.Has("message") }

// action returns the action in the form. It checks the form without reading the store.
func (v *view) action() (ops.Action, error) {
	action := ops.Action(v.Form.Get("action"))
	if err := (ops.Change{Action: action, DryRun: true}).Validate(); err != nil {
		return "", err
	}
	keys := len(v.Form["key"])
	messages := len(v.Form["message"])
	switch {
	case takesOneKey(action) && (keys != 1 || !namesKeys(v.Form)):
		return "", catalog.Invalid(catalog.OneKey)
	case messages > maxShown:
		return "", catalog.Invalid(catalog.MessageCount.With(messages, maxShown))
	case namesKeys(v.Form) && (keys == 0 || keys > maxShown):
		return "", catalog.Invalid(catalog.KeyCount.With(keys, maxShown))
	}
	return action, nil
}

// choose returns the entries that a form selects: the named keys, or dead letters.
func (c *console) choose(ctx context.Context, form url.Values) ([]ops.Entry, ops.DeadLetters, error) {
	if !namesKeys(form) {
		return c.chosenDeadLetters(ctx, form)
	}
	entries, err := c.several(ctx, form["key"])
	return entries, ops.DeadLetters{}, err
}

func (c *console) confirm(ctx context.Context, v *view) (err error) {
	if err := v.rejection(); err != nil {
		return err
	}
	if v.Change.Action, err = v.action(); err != nil {
		return err
	}
	var entries []ops.Entry
	if entries, v.DeadLetters, err = c.choose(ctx, v.Form); err != nil {
		return err
	}
	if len(entries) == 0 {
		return catalog.NoneSelected
	}
	entries = entries[:min(len(entries), maxConfirmed)]
	v.showPage(entries)
	v.Change.Count = len(entries)
	v.Change.WithSteps = c.admin.MayHaveSteps(ctx, entries)
	v.Change.LookAlike = masking.Warning(v.Change.Action, entries)
	var seen strings.Builder
	for _, e := range entries {
		seen.WriteString(digestOf(e))
		if e.Message == nil && !v.Allows(e.Status) {
			v.Change.Rejected++
		}
	}
	v.Change.Seen = seen.String()
	return nil
}

// Allows reports whether the action of the change applies to a key in this status.
func (v *view) Allows(s ops.Status) bool { return slices.Contains(v.Actions(s), v.Change.Action) }

// OffersForce reports whether Force can make a difference to the change.
func (v *view) OffersForce() bool {
	mayBeAbsent := func(e ops.Entry) bool { return e.Status == ops.Absent || e.Message != nil }
	a := v.Change.Action
	return a == ops.Replay || a == ops.Forget || (a == ops.MarkDone && slices.ContainsFunc(v.Entries, mayBeAbsent))
}

// prepareChange sets up the job for a confirmed action, such as a replay.
func prepareChange(v *view, j *job) (err error) {
	j.wanted.Action, err = v.action()
	j.wanted.Force = v.Form.Get("force") == "1"
	j.wanted.NeverRan = v.Form.Get("force") == "never-ran"
	j.wanted.Progress = func() { j.update(func(o *outcome) { o.Handled++ }) }
	j.outcome.Action = j.wanted.Action
	j.outcome.Selected = url.Values{}
	for _, name := range []string{"action", "key", "message", "error"} {
		for _, value := range v.Form[name] {
			j.outcome.Selected.Add(name, strings.Clone(value))
		}
	}
	return err
}

// change applies the action of a job to the entries that the visitor has confirmed, and that have not changed since.
func (c *console) change(ctx context.Context, j *job) error {
	var entries []ops.Entry
	var letters ops.DeadLetters
	err := c.inTurn(ctx, func(ctx context.Context) (err error) {
		entries, letters, err = c.choose(ctx, j.form)
		return err
	})
	if err != nil {
		return err
	}
	seen := map[string]bool{}
	for digest := range slices.Chunk([]byte(j.form.Get("seen")), digestLength) {
		seen[string(digest)] = true
	}
	matching := len(entries)
	marksGroup := j.wanted.Action == ops.MarkDone && !namesKeys(j.form)
	entries = slices.DeleteFunc(entries, func(e ops.Entry) bool {
		onlyNamed := marksGroup && e.Status == ops.Retrying // It is not changed, so it needs no confirmation.
		return !onlyNamed && !seen[digestOf(e)]
	})
	// Named keys change together or not at all, because Force repeats done keys if no other key is left in a replay.
	if len(entries) == 0 || (namesKeys(j.form) && len(entries) != max(matching, len(seen))) {
		return catalog.Stale
	}
	j.update(func(o *outcome) {
		o.Count = len(entries)
		o.Outdated = max(len(seen)-len(entries), 0)
		o.Unconfirmed = matching - len(entries)
	})
	count := func(r ops.Result) { j.update(func(o *outcome) { o.add(r) }) }
	if marksGroup {
		err = c.admin.MarkDeadLettersDone(ctx, j.wanted, letters, entries, count)
	} else {
		err = c.admin.Apply(ctx, j.wanted, entries, count)
	}
	failed, ofStore := errors.AsType[*store.Error](err)
	j.update(func(o *outcome) {
		o.Err = err
		o.Wrote = o.Handled > o.unread || (ofStore && failed.Class == store.MaybeApplied)
	})
	return nil
}

// add counts the result for one entry.
func (o *outcome) add(r ops.Result) {
	if r.Err == nil || errors.Is(r.Err, catalog.StillBlocked) { // The key has changed even if its queue still waits.
		o.Changed++
	}
	if r.Skipped {
		o.Skipped++
	}
	if ops.IsBrokerRead(r.Err) && !r.Changed {
		o.unread++
	}
	if o.serverErr == nil && ops.FailedServer(r.Err) != nil {
		o.serverErr = r.Err
	}
	isSame := func(warning catalog.Text) bool { return warning.Error() == r.Warning.Error() }
	if r.Warning != nil && !slices.ContainsFunc(o.Warnings, isSame) {
		o.Warnings = append(o.Warnings, r.Warning)
	}
	if errors.Is(r.Err, catalog.RunUnfinished) {
		o.StillRunning++
	}
	switch {
	case r.Err == nil:
	case errors.Is(r.Err, catalog.RunUnfinished), errors.Is(r.Err, catalog.RunPending):
		o.Unfinished++
		if len(o.Waiting) < maxShown {
			o.Waiting = append(o.Waiting, r)
		}
	case len(o.Failed) < maxShown:
		o.Failed = append(o.Failed, r)
	default:
		o.MoreFailed++
	}
}

// statusAfter returns the status in which a change has left an entry that it could not finish, or "" if that is
// unknown. The entry itself has the status from before the change.
func statusAfter(r ops.Result) ops.Status {
	switch {
	case errors.Is(r.Err, catalog.RunUnfinished):
		return ops.Running
	case errors.Is(r.Err, catalog.RunPending), errors.Is(r.Err, catalog.RunRetried):
		return ops.Retrying
	case errors.Is(r.Err, catalog.RunDead):
		return ops.Dead
	case r.Changed, errors.Is(r.Err, catalog.RunUnknown), errors.Is(r.Err, catalog.Changed):
		return ""
	}
	return r.Entry.ShownStatus()
}
