package redisfilter

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Hurry has Run look after the filter more often.
func (f *Filter) Hurry(every time.Duration) { f.every = every }

// AssumeFilled has Seen ask Redis, as it does once Run has found a filter there.
func (f *Filter) AssumeFilled() {
	f.cached.Store(&cachedState{state{Now: &generation{Bytes: blockBits}}, time.Now().Add(time.Hour)})
}

// ViewTime is how long a consumer may go on without knowing of a new filter.
const ViewTime = stateLifetime

// Turn looks after the filter once.
func (f *Filter) Turn(ctx context.Context) error { return f.maintainIfLeader(ctx) }

// SeenAfter adds a key like a consumer that has not noticed an event yet.
func (f *Filter) SeenAfter(ctx context.Context, event func() error, k store.Key) error {
	s, err := f.readState(ctx)
	if err = errors.Join(err, event()); err == nil {
		_, err = f.testAndAdd(ctx, s, []store.Key{k})
	}
	return err
}

// Unknown adds keys and counts the new ones. Unlike Seen, it waits for a slow Redis.
func (f *Filter) Unknown(ctx context.Context, keys []store.Key) (n int, err error) {
	s, err := f.readState(ctx)
	for batch := range slices.Chunk(keys, 32) {
		all, errBatch := f.testAndAdd(ctx, s, batch)
		err = errors.Join(err, errBatch)
		for _, seen := range all {
			if !seen {
				n++
			}
		}
	}
	return n, err
}
