package sweep

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// callTimeout is how long one batch, or any other store call, may take.
const callTimeout = 10 * time.Second

// minDelay is the shortest delay after a whole batch. It makes Options.Batch a limit for the speed.
const minDelay = 10 * time.Millisecond

// stepsPerSecond divides the speed limit into steps. Many short steps delay the consumers less than a few long ones.
const stepsPerSecond = 30

// Loop removes expired records from a store. Its methods are safe for concurrent use.
type Loop struct {
	sweeper store.Sweeper
	shared  store.Monitor // stores the progress
	id      string
	options Options

	running atomic.Bool

	// Only Run uses these fields.
	standby  bool // another loop is sweeping
	behind   bool // the warning about the lag was logged
	syncedAt time.Time
	syncErr  error
	needed   int // the step size that reaches the speed limit if steps take as long as the latest one

	mu    sync.Mutex // guards the fields below; only Run changes them
	pass  pass
	stats stats
}

// stats describes what a loop has done since it was created.
type stats struct {
	Removed  int64 // expired records
	Passes   int64 // how often this loop has reached the end of the records
	Failures int   // failed batches since the last success
	Err      error // from the latest batch, nil if it succeeded

	// Lag is how far the current pass is behind its schedule, no matter which process is sweeping. Lag stays 0 until the
	// delay exceeds the pass's planned duration. It grows if sweeping is too slow, fails, hangs or has not started.
	Lag time.Duration
}

// New returns a loop; call Run to start it. The error lists every option that is out of range. The store must be a
// [store.Sweeper], or wrap one.
func New(s store.Store, o Options) (*Loop, error) {
	o = o.withDefaults()
	err := o.validate()
	sweeper, ok := store.As[store.Sweeper](s)
	if !ok {
		err = errors.Join(fmt.Errorf("sweep: store %T must be a store.Sweeper or a store.Wrapper around one", s), err)
	}
	if err != nil {
		return nil, err
	}
	return &Loop{
		sweeper: sweeper, shared: s, id: store.NewOwner().String(), options: o, pass: pass{start: time.Now()},
	}, nil
}

// Run sweeps until ctx is done, then cancels any batch in progress and returns nil. Failed batches are retried with
// exponential backoff, from 1s up to 10s. Run returns an error if the loop is already running.
func (l *Loop) Run(ctx context.Context) error {
	if !l.running.CompareAndSwap(false, true) {
		return errors.New("sweep: the loop is already running: call Run only once")
	}
	defer l.running.Store(false)
	for ctx.Err() == nil {
		delay := l.stepIfDue(ctx)
		l.logLagChange(ctx)
		sleep.For(ctx, delay)
	}
	l.handOver(ctx)
	return nil
}

// currentStats returns what the loop has done so far.
func (l *Loop) currentStats() stats {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.stats
	s.Lag = l.pass.lag(l.options)
	return s
}

// stepIfDue sweeps the next batch if that is due and no other loop is sweeping. It returns how long to sleep.
func (l *Loop) stepIfDue(ctx context.Context) time.Duration {
	if time.Since(l.syncedAt) >= syncEvery {
		l.sync(ctx)
	}
	if l.standby {
		l.record(ctx, 0, nil) // Failures of this loop no longer matter.
		return syncEvery
	}
	if wait := time.Until(l.pass.due(l.options)); wait > 0 && l.pass.backlog() == 0 {
		return min(wait, syncEvery)
	}
	start := time.Now()
	size := min(l.options.Batch, max(l.needed, int(l.pass.speedLimit()/stepsPerSecond)))
	result, err := l.step(ctx, size)
	failures := l.record(ctx, result.Removed, err)
	if failures > 0 {
		return sleep.JitterAround(retry.Backoff(failures-1, firstRetryDelay, syncEvery))
	}
	took := time.Since(start)
	shortest := l.pass.shortestStep(result)
	l.needed = int(time.Duration(size) * took / max(shortest, time.Second/stepsPerSecond))
	// Shorten the delay if the store has examined less than a batch, so that such a store is swept as fast as others.
	delay := min(minDelay, minDelay*time.Duration(result.Examined)/time.Duration(l.options.Batch))
	delay = max(delay, shortest-took)
	return min(delay, syncEvery)
}

// step examines up to size records of each database.
func (l *Loop) step(ctx context.Context, size int) (store.SweepResult, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	result, err := l.sweeper.Sweep(ctx, l.pass.After, size)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil || result.Next != "" { // Otherwise the same records are examined again.
		l.pass.add(result)
	}
	if err == nil && result.Next == "" {
		l.pass = l.pass.next()
		l.stats.Passes++
	}
	return result, err
}
