package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Selection specifies which keys to list; see admin.Selection.
type Selection struct {
	Status    Status
	Topic     string
	ID        string
	OlderThan time.Duration
	NewerThan time.Duration
	Error     string

	// These limit the time at which a key got its status. Unlike an age, they do not move while a long list is read.
	Since, Before time.Time
}

// Validate returns an error if a field is out of range. The error wraps [store.ErrInvalid].
func (s Selection) Validate() error {
	switch {
	case s.Status != "" && slices.Index(statuses, s.Status) < 1:
		return catalog.Invalid(catalog.UnknownStatus.With(fmt.Sprintf("%.20q", s.Status), statuses[1:]))
	case s.OlderThan < 0 || s.NewerThan < 0:
		return catalog.Invalid(catalog.NegativeAge)
	}
	return nil
}

// matches reports whether an entry passes the selection's filters, except Selection.Error: the entry's error is not
// known yet, because reading it takes another store call.
func (s Selection) matches(e *Entry) bool {
	return (s.Status == "" || s.Status == e.Status) && (s.Topic == "" || s.Topic == e.Key.Topic) &&
		(s.ID == "" || store.Key{ID: s.ID}.Bounded().ID == e.Key.Bounded().ID) &&
		e.Age >= s.OlderThan && (s.NewerThan == 0 || e.Age < s.NewerThan) &&
		!e.since.Before(s.Since) && (s.Before.IsZero() || e.since.Before(s.Before))
}

const pageSize = 1000

// List yields the selected entries; see admin.Admin.List and [Admin.OmitsDone].
func (a *Admin) List(ctx context.Context, s Selection) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		if err := a.reader.walk(ctx, s, func(e Entry) bool { return yield(e, nil) }); err != nil {
			yield(Entry{}, err)
		}
	}
}

// ListWith is like [Admin.List], but merges in d, the result of [Admin.DeadLetters] for the same selection. Each open
// dead letter replaces its key's entry, carries that entry's Record, and is yielded last. ListWith also yields keys
// that are running in an uncommitted transaction, as reported by [Admin.Survey].
func (a *Admin) ListWith(ctx context.Context, s Selection, d DeadLetters) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		ofDeadLetter := map[status.FailureID]keyRecord{}
		var errUnlistable error
		for e, err := range a.List(ctx, s) {
			// The dead letters are known even if not all keys can be listed.
			if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, catalog.RecordlessUnlisted) {
				errUnlistable = err
				break
			}
			switch l := d.all.describedBy(e); {
			case l == nil:
			case l.State == status.Open:
				ofDeadLetter[l.ID()] = keyRecord{e.Record, e.Expires, e.Operator, e.OperatorAt}
				continue
			case l.State == status.Dismissed && s.Status != "":
				continue
			case l.State == status.Dismissed:
				e.Status = Dismissed
			}
			if !yield(e, err) || err != nil {
				return
			}
		}
		recordless, err := a.reader.inTransactions(ctx, s)
		if err != nil {
			yield(Entry{}, err)
			return
		}
		for _, e := range d.Retrying { // Those with a record were listed above.
			if e.Record.Status == 0 && s.matches(&e) {
				recordless = append(recordless, e)
			}
		}
		for _, e := range recordless {
			if !yield(e, nil) {
				return
			}
		}
		for _, e := range d.Open {
			ofKey := ofDeadLetter[e.Message.deadLetter]
			e.Record = ofKey.record
			e.Expires = ofKey.expires
			e.Operator = ofKey.operator
			e.OperatorAt = ofKey.operatorAt
			if !yield(e, nil) {
				return
			}
		}
		if errUnlistable != nil {
			yield(Entry{}, errUnlistable)
		}
	}
}

// keyRecord is what a listed dead letter takes from the entry of its key.
type keyRecord struct {
	record     store.Record
	expires    time.Time
	operator   string
	operatorAt time.Time
}

// OmitsDone reports whether listing s omits done keys. A store with compact records lists only the keys that completed
// in the last 30 seconds. OmitsDone returns false if the store does not respond.
func (a *Admin) OmitsDone(ctx context.Context, s Selection) bool {
	if (s.Status != "" && s.Status != Done) || s.Error != "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	q := store.Query{Application: a.Application(), Status: store.StatusDone, Limit: 1}
	page, _ := a.store.Scan(ctx, q) // The list itself reports a store that is down.
	return page.OmitsDone
}

// isInternal reports whether the key belongs to one of this library's bookkeeping records and not to a message.
func isInternal(k store.Key) bool {
	return k.CountsRuns() || strings.HasSuffix(k.Application, "#recent") ||
		k.Application == "dedup-filter" || k.Application == "dedup-check"
}

const maxSelected = 100_000

// Select returns the selected entries, deduplicated and sorted by key; see admin.Admin.Select.
func (a *Admin) Select(ctx context.Context, s Selection) (entries []Entry, more bool, _ error) {
	byName := map[string]Entry{}
	errWalk := a.reader.walk(ctx, s, func(e Entry) bool {
		more = len(byName) == maxSelected
		if !more {
			byName[e.Key.String()] = e
		}
		return !more
	})
	if errWalk != nil && !errors.Is(errWalk, catalog.RecordlessUnlisted) {
		return nil, false, errWalk
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		entries = append(entries, byName[name])
	}
	if !slices.ContainsFunc(entries, func(e Entry) bool { return e.Status == Dead || e.Status == Retrying }) {
		return entries, more, errWalk
	}
	deadLetters, err := a.deadLetters.read(ctx)
	if err != nil {
		return nil, false, err
	}
	return slices.DeleteFunc(entries, func(e Entry) bool { return !a.selects(s, deadLetters, e) }), more, errWalk
}

// selects reports whether an entry that matches s belongs in the result of Select, given all dead letters.
func (a *Admin) selects(s Selection, deadLetters deadLetterSet, e Entry) bool {
	l := deadLetters.describedBy(e)
	if l == nil {
		return true
	}
	if l.State != status.Open { // An earlier message with the key may still be an open dead letter.
		l = cmp.Or(deadLetters.byKey[e.Key.Bounded()].open, l)
	}
	return !a.deadLetters.leavesOut(l) && (l.State != status.Dismissed || s.Status == "")
}
