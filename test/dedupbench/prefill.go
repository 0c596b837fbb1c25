package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	limits "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// fullStore is the prefilled store of one consumer. All its runs add to it.
type fullStore struct {
	workload
	next    int           // the number of the next new key
	bytes   float64       // for each prefilled record
	sweeper store.Sweeper // nil if no records are to be removed
	after   string        // the sweeper's position
}

// prefill fills the store and measures the size of a record. The connections last until ctx ends.
func (f *fullStore) prefill(ctx context.Context, v servers, records int) error {
	before := v.size(ctx, f.workload)
	if err := f.writeAll(ctx, records); err != nil {
		return err
	}
	if f.Candidate == compactName {
		v.awaitExpiry(ctx, f.workload)
	}
	f.next = records
	f.bytes = (v.size(ctx, f.workload) - before) / float64(records)
	return ctx.Err()
}

// writeAll writes the records with as many callers as a run has, in batches of 32, so that they fill their pages as
// those of a consumer do.
func (f *fullStore) writeAll(ctx context.Context, records int) error {
	target, err := f.open(ctx, f.workload)
	if err != nil {
		return err
	}
	const batch = 32
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var taken atomic.Int64
	var callers sync.WaitGroup
	for range f.Callbacks {
		callers.Go(func() {
			for ctx.Err() == nil {
				first := int(taken.Add(batch)) - batch
				if first >= records {
					return
				}
				if err := f.complete(ctx, target, first, min(first+batch, records)); err != nil {
					cancel(err)
				}
			}
		})
	}
	callers.Wait()
	return context.Cause(ctx)
}

// open connects to the store until ctx ends, and sets f.sweeper if the store has one.
func (f *fullStore) open(ctx context.Context, s workload) (store.Store, error) {
	records, err := openStore(ctx, s, new(roundTrips))
	if err != nil {
		return nil, err
	}
	f.sweeper, _ = store.As[store.Sweeper](records)
	return records, nil
}

// retention returns how long the prefilled key n is kept. In a store with a sweeper, a seventh of them expire together,
// which is the share that a sweep.Loop finds in a pass. These are ranges of keys spread over the whole table, so that
// even a short run reads and removes rows in the usual ratio.
func (f *fullStore) retention(n int) time.Duration {
	const stretch = 512
	if f.sweeper != nil && n/stretch%7 == 0 {
		return time.Millisecond
	}
	return limits.Retention
}

// complete claims and completes keys as a consumer does.
func (f *fullStore) complete(ctx context.Context, records store.Store, first, end int) (err error) {
	var claims []store.Claim
	var completes []store.Settlement
	for n := first; n < end; n++ {
		k := store.Key{Application: orderGroup, Topic: orderTopic, Tag: orderTag, ID: f.orderID(n)}
		done := store.Settlement{Key: k, Owner: store.NewOwner(), End: store.Complete, Retention: f.retention(n)}
		completes = append(completes, done)
		claims = append(claims,
			store.Claim{Key: k, Owner: done.Owner, Lease: limits.Lease, AttemptRetention: limits.Retention})
	}
	records.Claim(ctx, claims)
	records.Settle(ctx, completes)
	for i := range claims {
		if err := errors.Join(claims[i].Err, completes[i].Err); err != nil {
			return err
		}
	}
	return nil
}

// sweep removes one expired record for each key that t adds beyond its first skip keys. It returns their number when
// stop is closed and it has caught up. It makes the same calls as a sweep.Loop, which cannot be used here: the loop
// takes minutes to adjust its speed, and a run lasts seconds.
func (f *fullStore) sweep(ctx context.Context, t *traffic, skip int, stop <-chan struct{}) (removed int, err error) {
	for stopped := false; f.sweeper != nil && ctx.Err() == nil; {
		if keys, _ := t.counts(); removed < keys-skip {
			result, err := f.sweeper.Sweep(ctx, f.after, limits.SweepBatch)
			if err == nil && result.Next == "" && result.Removed == 0 {
				err = errors.New("no expired records are left: raise -prefill, or lower -time or -reps")
			}
			if err != nil {
				return 0, fmt.Errorf("sweep: %w", err)
			}
			f.after = result.Next
			removed += result.Removed
			continue
		}
		if stopped {
			break
		}
		select {
		case <-stop:
			stopped = true
		case <-time.After(20 * time.Millisecond):
		}
	}
	return removed, ctx.Err()
}
