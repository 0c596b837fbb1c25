package admin

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/limits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/records/inventory"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/records/single"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var errMayStillRun = errors.New("it may still run, because its replay or a duplicate is running or being retried: " +
	"use mark-done to stop every message with its key, or wait until it is a dead letter again; " +
	"if dedupctl stuck shows that it blocks a queue, use dedupctl dead-letter first")

// dismissAll closes the dead letters of the entries, one after another where they share a key.
func (a *Admin) dismissAll(ctx context.Context, c Change, entries []Entry, finish func(Result)) error {
	letters, err := a.letters.read(ctx)
	if err != nil {
		return err
	}
	changes := changesOf(entries)
	for i, e := range entries {
		s := &changes[i]
		if e.Message == nil || letters.byID[e.Message.letter] == nil {
			s.Err = errNotOpen
			continue
		}
		s.letter = letters.byID[e.Message.letter]
		s.allLetters = letters.byID
	}
	for part := range slices.Chunk(changes, pageSize) {
		for round := range rounds(part) {
			a.applyAll(ctx, c, round, finish)
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
		}
	}
	return nil
}

// checkDismissal reads the record of a dead letter's key into s. It returns an error if the letter is closed, or if the
// order could run after the dismissal.
func (w writer) checkDismissal(ctx context.Context, s *keyChange) error {
	asked := time.Now()
	if w.reader.canRead(s.Entry.Key) {
		r, err := w.reader.record(ctx, s.Entry.Key)
		if err != nil && !errors.Is(err, store.ErrInvalid) { // A key that the store refuses has no record.
			return err
		}
		s.Entry.Record = r
	}
	l, err := s.letter.reread(ctx, w.store)
	if err != nil {
		return err
	}
	r := s.Entry.Record
	status := entryOf(s.Entry.Key, r, nil).Status
	own := r.Owner.Message() == l.Number
	sameWork := own || !l.Conflict
	last := s.allLetters[inventory.IDOf(s.Entry.Key, r.Owner.Message())] // nil unless the record names a dead letter
	retried := status == Retrying && (last == nil || last.diedBefore(asked.Add(-r.Age())))
	switch {
	case l.State == inventory.Resolved:
		return errAlreadyDone
	case l.State != inventory.Open:
		return errNotOpen
	case status == Done, status == Dead && own:
		return nil
	case sameWork && (status == Running || retried), l.awaitsDelivery():
		return errMayStillRun
	}
	return nil
}

// dismiss closes a dead letter. If the record of its key names the message, dismiss makes the store refuse that
// message, because the broker may hold a second delivery that no record shows.
func (w writer) dismiss(ctx context.Context, c Change, s *keyChange) error {
	e := entryOf(s.Entry.Key, s.Entry.Record, nil)
	if r := e.Record; r.Status == store.StatusRetrying && s.letter.Number != 0 && r.Owner.Message() == s.letter.Number {
		err := w.whileClaimed(ctx, e, s.letter.Number, func(owner store.Owner) error {
			return single.Of(w.caches.database()).DeadLetter(ctx, e.Key, owner, max(r.ExpiresIn, limits.MinDuration))
		})
		if err != nil {
			return err
		}
	}
	return inventory.SetState(ctx, w.monitor, inventory.Dismissed, c.Who+": "+c.Reason, s.letter.ID())
}

// diedBefore reports whether the message last became a dead letter before t. It is false for a letter that only the
// broker knows, because a replay would have listed that letter in the store.
func (l *letter) diedBefore(t time.Time) bool {
	return l.recorded && l.Died.Before(t) && l.queued.Stored.Before(t)
}

// awaitsDelivery reports whether the message was replayed or has failed since it last became a dead letter, and so
// recently that the broker may still deliver it.
func (l *letter) awaitsDelivery() bool {
	pending := func(t time.Time) bool { return l.diedBefore(t) && time.Since(t) < settings.MaxRetryAfter }
	return pending(l.Replayed) || pending(l.LastFailed)
}
