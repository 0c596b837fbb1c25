package reconcile

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Reconciler handles a store's overdue claims. Its methods are safe for concurrent use.
type Reconciler struct {
	store     contract.SingleCaller
	inspector store.Inspector
	options   Options

	// Only the goroutine in Run or Pass uses these fields.
	cursor   string // the scan cursor from which the next pass continues
	known    memory
	scanTime time.Duration // how long the latest pass has waited for pages

	running atomic.Bool

	mu    sync.Mutex // guards stats
	stats stats
}

var errRunning = errors.New("reconcile: the reconciler is already running: call Run only once")

// stats holds the counts for one pass, or a reconciler's totals since it was created.
type stats struct {
	Passes    int64 // started
	Found     int64 // overdue claims, which are counted again below
	Completed int64 // the work was done
	Retried   int64 // the work was not done, and Retry succeeded
	GivenUp   int64 // the work was not done, and Retry had already succeeded three times
	Unknown   int64 // the Verifier could not decide, or the key was too long to be stored
	Skipped   int64 // another process handled the key, or its work never started
	Failed    int64 // the store or Retry failed; the claim will be found again

	Oldest   time.Duration // the greatest known age among GivenUp and Unknown in the latest pass
	LastPass time.Time     // when the latest pass ended, zero before the first
	Err      error         // the last failure of the latest pass, nil if there was none
}

// New returns a reconciler; call Run to start it. The error lists every option that is missing or out of range.
func New(s store.Store, o Options) (*Reconciler, error) {
	o = o.withDefaults()
	err := o.validate()
	if s == nil {
		err = errors.Join(errors.New("reconcile: the store is nil: pass a store that can list its records"), err)
	}
	if err != nil {
		return nil, err
	}
	return &Reconciler{
		store: contract.Single(s), inspector: s, options: o, known: newMemory(generationSize),
	}, nil
}

// Run scans for overdue claims until ctx is done, waiting for about Options.Every between passes. It then releases any
// claim it holds, within Options.Timeout, and returns nil. It returns an error if the reconciler is already running.
func (r *Reconciler) Run(ctx context.Context) error {
	if !r.running.CompareAndSwap(false, true) {
		return errRunning
	}
	defer r.running.Store(false)
	for warned := false; ctx.Err() == nil; {
		r.pass(ctx)
		interval := max(r.options.Every, restFactor*r.scanTime)
		if interval > max(r.options.Every, time.Minute) && !warned {
			warned = true
			r.options.Logger.LogAttrs(ctx, slog.LevelWarn, "reconcile: scanning the store is slow, so passes are less"+
				" frequent; in MySQL, run ALTER TABLE … ADD KEY by_status (status)",
				slog.Duration("scan", r.scanTime), slog.Duration("pause", interval))
		}
		sleep.For(ctx, sleep.JitterAround(interval))
	}
	return nil
}

// restFactor sets the shortest interval after a pass: this many times the duration of its scan. Redis and MySQL read
// all records to find the overdue ones, and a reconciler must not keep a large store busy.
const restFactor = 4

// Pass runs a single pass and returns its last error, or ctx's error if ctx is done first. If one key fails, Pass
// continues with the next; three consecutive failures end the pass. Repairs are reported in the log and by Gauges. Pass
// returns an error if the reconciler is already running.
func (r *Reconciler) Pass(ctx context.Context) error {
	_, err := r.singlePass(ctx)
	return err
}

// singlePass is like Pass, but also returns the pass's counts.
func (r *Reconciler) singlePass(ctx context.Context) (stats, error) {
	if !r.running.CompareAndSwap(false, true) {
		return stats{}, errRunning
	}
	defer r.running.Store(false)
	s := r.pass(ctx)
	if err := ctx.Err(); err != nil {
		return s, err
	}
	return s, s.Err
}

// currentStats returns the totals of all passes that have finished.
func (r *Reconciler) currentStats() stats {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stats
}

// addStats adds the stats of one pass to the totals, and returns the previous totals.
func (r *Reconciler) addStats(s stats) (before stats) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before = r.stats
	s.Passes += before.Passes
	s.Found += before.Found
	s.Completed += before.Completed
	s.Retried += before.Retried
	s.GivenUp += before.GivenUp
	s.Unknown += before.Unknown
	s.Skipped += before.Skipped
	s.Failed += before.Failed
	r.stats = s
	return before
}
