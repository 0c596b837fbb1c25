package sweep

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Loop removes the expired records of one store. Its methods are safe for concurrent
// use.
type Loop struct {
	sweeper store.Sweeper
	options Options

	running atomic.Bool
	after   string // where the next step starts

	mu    sync.Mutex // guards stats
	stats Stats
}

// Stats tell what a loop has done since it was made.
type Stats struct {
	Removed  int64     // expired records
	Passes   int64     // how often all expired records were removed, or another process was sweeping
	LastPass time.Time // when the latest pass ended, zero before the first
	Failures int       // failed steps since the last success
	Err      error     // of the latest step, nil if it succeeded
}

// New returns a loop; call Run to start it. The error lists every option that is out of
// bounds.
func New(s store.Sweeper, o Options) (*Loop, error) {
	o = o.withDefaults()
	err := o.validate()
	if s == nil {
		err = errors.Join(errors.New("sweep: the store is nil, want a store.Sweeper"), err)
	}
	if err != nil {
		return nil, err
	}
	return &Loop{sweeper: s, options: o}, nil
}

// Run sweeps until ctx ends, then returns nil; a step in progress is cancelled. A failed
// step is repeated after a second, then after twice as long each time, up to Every. Run
// returns an error if the loop is running already.
func (l *Loop) Run(ctx context.Context) error {
	if !l.running.CompareAndSwap(false, true) {
		return errors.New("sweep: the loop is running already: call Run only once")
	}
	defer l.running.Store(false)
	for ctx.Err() == nil {
		sleep.For(ctx, l.step(ctx))
	}
	return nil
}

// Stats returns what the loop has done so far.
func (l *Loop) Stats() Stats {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stats
}

// step removes one batch of expired records and returns how long to sleep before the next step.
func (l *Loop) step(ctx context.Context) time.Duration {
	call, cancel := context.WithTimeout(ctx, l.options.Timeout)
	defer cancel()
	began := time.Now()
	result, err := l.sweeper.Sweep(call, l.after, l.options.Batch)
	if err == nil || result.Next != "" {
		l.after = result.Next
	}
	took := time.Since(began)
	due := time.Duration(float64(took) * (1/l.options.Share - 1))
	return max(due, l.recordStep(ctx, result.Removed, err))
}
