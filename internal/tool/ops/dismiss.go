package ops

import (
	"context"
	"database/sql"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// dismissAll closes the dead letters of the entries, one after another where they share a key.
func (a *Admin) dismissAll(ctx context.Context, c Change, entries []Entry, finish func(Result)) error {
	deadLetters, err := a.deadLetters.read(ctx)
	if err != nil {
		return err
	}
	changes := changesOf(entries)
	for i, e := range entries {
		s := &changes[i]
		if e.Message == nil || deadLetters.byID[e.Message.deadLetter] == nil {
			s.Err = catalog.NotOpen
			continue
		}
		s.deadLetter = deadLetters.byID[e.Message.deadLetter]
		s.allDead = &deadLetters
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

// checkDismissal reads the record of a dead letter's key into s. It returns an error if the dead letter is closed, or
// if the order could run after the dismissal.
func (w writer) checkDismissal(ctx context.Context, s *keyChange) error {
	asked := time.Now()
	if w.reader.canRead(s.Entry.Key) {
		r, err := w.reader.record(ctx, s.Entry.Key)
		if err != nil && !errors.Is(err, store.ErrInvalid) { // A key that the store rejects has no record.
			return err
		}
		s.Entry.Record = r
	}
	l, err := s.deadLetter.reread(ctx, w.store)
	if err != nil {
		return err
	}
	e := entryOf(s.Entry.Key, s.Entry.Record, nil)
	e.written = asked.Add(-e.Record.Age())
	sameWork := e.Record.Owner.Message() == l.Number || !l.Conflict
	since := asked.Add(-settings.MaxRetryAfter) // The broker delays no delivery for longer.
	switch {
	case l.State == status.Resolved:
		return catalog.AlreadyDone
	case l.State != status.Open:
		return catalog.NotOpen
	case e.Status == Done:
		return nil
	case sameWork && (e.Status == Running || s.allDead.isRetried(e, since)), l.isReplayed(e, since):
		return catalog.MayStillRun
	}
	return nil
}

// dismiss closes a dead letter. If the key's record refers to the message, dismiss makes the store reject that
// message, because the broker may hold a second delivery that no record shows.
func (w writer) dismiss(ctx context.Context, c Change, s *keyChange) error {
	e := entryOf(s.Entry.Key, s.Entry.Record, nil)
	if e.Status != Done && e.Status != Corrupt && !s.deadLetter.Conflict && w.reader.canRead(e.Key) {
		for _, database := range w.possibleDatabases() {
			if err := checkNoTransaction(ctx, database, e.Key); err != nil {
				return err
			}
		}
	}
	if r := e.Record; r.Status == store.StatusRetrying && s.deadLetter.Number != 0 &&
		r.Owner.Message() == s.deadLetter.Number {
		err := w.whileClaimed(ctx, e, s.deadLetter.Number, func(owner store.Owner) error {
			return contract.Single(w.database()).DeadLetter(ctx, e.Key, owner, max(r.ExpiresIn, settings.MinDuration))
		})
		if err != nil {
			return err
		}
	}
	ids := []status.FailureID{s.deadLetter.FullID()}
	if s.deadLetter.earlierID != "" {
		ids = append(ids, s.deadLetter.earlierID)
	}
	return status.SetState(ctx, w.store, status.Dismissed, c.Who+": "+c.Reason, ids...)
}

// checkNoTransaction returns an error if a handler's transaction holds the key or has just finished it. A read does not
// show an open transaction, so it claims the key in a transaction of its own, which it rolls back.
func checkNoTransaction(ctx context.Context, database store.Store, k store.Key) error {
	transactor, ok := store.As[store.Transactor](database)
	if !ok {
		return nil
	}
	errRollBack := errors.New("the key is free")
	r := store.TxRequest{Key: k, Owner: store.NewOwner().For(math.MaxUint64), Retention: settings.MinDuration}
	v, err := transactor.Transact(ctx, r, func(context.Context, *sql.Tx, int) error { return errRollBack })
	switch {
	case errors.Is(err, errRollBack), errors.Is(err, store.ErrInvalid): // A handler would be rejected, too.
		return nil
	case err != nil:
		return err
	case v.State == store.Busy:
		return catalog.MayStillRun
	case v.State == store.Done:
		return catalog.Changed
	}
	return nil
}
