package sqlitestore

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

// Get returns the record of k. If the record has lost its expiry, Get shows the one that
// the next call will set.
func (s *Store) Get(ctx context.Context, k store.Key) (store.Record, error) {
	if err := wrapInvalid("get", k.Validate()); err != nil {
		return store.Record{}, err
	}
	bounded := k.Bounded()
	row, now, err := s.readRecord(ctx, bounded)
	if err != nil {
		return store.Record{}, storeError("get", classify(err), err)
	}
	if row.Absent(now) {
		return store.Record{}, store.ErrNoRecord
	}
	r := recordOf(bounded, &row, now)
	r.Steps = row.Steps
	return r, nil
}

// LookUp tells which keys are done, with one SELECT for each. It does not wait for writers.
func (s *Store) LookUp(ctx context.Context, queries []store.DoneQuery) {
	for i := range queries {
		q := &queries[i]
		q.ExpiresIn = 0
		q.Fingerprint = 0
		q.Err = wrapInvalid("look up", q.Validate())
		if q.Err != nil {
			continue
		}
		row, now, err := s.readRecord(ctx, q.Key.Bounded())
		if err != nil {
			q.Err = storeError("look up", classify(err), err)
			continue
		}
		row.LookUp(q, now)
	}
}

// readRecord returns a key's record (zero if none) and the current time. The key must come from [store.Key.Bounded].
func (s *Store) readRecord(ctx context.Context, bounded store.Key) (row rule.Record, now int64, err error) {
	row, _, err = readRow(s.db.QueryRowContext(ctx, s.withTable(findQuery), appendKeys(nil, bounded)...))
	return row, time.Now().UnixMilli(), err
}

func recordOf(bounded store.Key, row *rule.Record, now int64) store.Record {
	r := row.View(now)
	r.Key, r.Hashed = bounded.Unbounded()
	return r
}

// Forget removes the record of k.
func (s *Store) Forget(ctx context.Context, k store.Key) error {
	if err := wrapInvalid("forget", k.Validate()); err != nil {
		return err
	}
	return s.writeOne(ctx, "forget", k, func(row *rule.Record, now int64) (bool, error) {
		switch {
		case row.Absent(now):
			return false, store.ErrNoRecord
		case row.InFlight(now):
			return false, store.ErrInFlight
		}
		*row = rule.Record{}
		return true, nil
	})
}
