package dedup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var (
	// errBacklogFull is wrapped when a message does not run because too many successes
	// wait to be recorded; see [Options].MaxPendingWrites.
	errBacklogFull = errors.New("dedup: too many successes wait to be recorded: check the store")
	// errUnrecorded is wrapped when the key has succeeded in this process, and its duplicate
	// cannot be acknowledged because the store has not taken that success yet.
	errUnrecorded = errors.New("dedup: success is not recorded yet")
)

// journalRound is how many successes are recorded in one call.
const journalRound = 256

// journal records the successes that the store did not take, in the background. At its limit
// the guard stops claiming. Callbacks that are already running may still add theirs.
type journal struct {
	guard *Guard
	size  atomic.Int32 // of queue, read on the path of every claim

	mu     sync.Mutex // guards what follows
	queue  []*entry   // in the order of their next try
	byKey  map[store.Key]*entry
	stuck  bool      // the last round recorded nothing
	latest *recorder // nil before the first
	busy   bool      // the latest recorder has work
	closed bool      // takes no more
}

// entry is one success in the journal.
type entry struct {
	key   store.Key
	token store.Owner
	keep  time.Duration // after this time there is nothing left to record
	since time.Duration // when it came

	completion store.CompleteResult
	err        error         // why it is not recorded
	done       chan struct{} // closed when it is recorded or given up
}

func newJournal(g *Guard) *journal { return &journal{guard: g, byKey: map[store.Key]*entry{}} }

func (j *journal) full() bool { return int(j.size.Load()) >= j.guard.options.MaxPendingWrites }

// has reports whether a success of k waits to be recorded.
func (j *journal) has(k *store.Key) bool {
	if j.size.Load() == 0 {
		return false
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.byKey[*k] != nil
}

// fails reports whether the store did not take what waits when last asked.
func (j *journal) fails() bool {
	if j.size.Load() == 0 {
		return false
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.stuck
}

// add takes e, or finds the entry that its key has. It returns nil when the
// journal takes no more.
func (j *journal) add(e *entry) *entry {
	j.mu.Lock()
	defer j.mu.Unlock()
	if known := j.byKey[e.key]; known != nil {
		return known
	}
	if j.closed {
		return nil
	}
	e.since, j.byKey[e.key] = j.guard.now(), e
	j.queue = append(j.queue, e)
	j.size.Store(int32(len(j.queue)))
	if !j.busy {
		j.busy, j.latest = true, &recorder{journal: j, idle: make(chan struct{})}
		j.latest.ctx, j.latest.cancel = context.WithCancel(context.Background())
		j.latest.after(0)
	}
	return e
}

// flush waits until the journal is empty or ctx ends, closes it and returns what
// is left.
func (j *journal) flush(ctx context.Context) []*entry {
	j.mu.Lock()
	latest := j.latest
	j.mu.Unlock()
	if latest != nil {
		select {
		case <-latest.idle:
		case <-ctx.Done():
		}
	}
	j.mu.Lock()
	if j.closed = true; j.busy {
		j.latest.stop()
	}
	latest = j.latest
	j.mu.Unlock()
	if latest != nil {
		<-latest.idle
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.queue
}

// redeem has the journal record the successes of those runs that have come to it, and waits
// for that as long as their machines want and nobody drains. What is not recorded by then
// the journal goes on with.
func (g *Guard) redeem(runs ...*run) {
	runs = wanting(runs, protocol.Journal)
	entries, began := make([]*entry, len(runs)), g.now()
	for i, r := range runs {
		entries[i] = g.remember(r)
	}
	for i, r := range runs {
		in := protocol.Input{Kind: protocol.Journaled, Err: r.machine.Result.Err}
		switch e := entries[i]; {
		case e == nil && !r.machine.Result.Unprotected: // Flush has closed the journal
			in.Err = fmt.Errorf("%w: %w", ErrDraining, in.Err)
		case e == nil:
		case r.machine.Result.Shadow && e.token != r.token:
			in.Completion, in.Err = store.CompletedByOther, nil // by a copy whose success the journal has
		default:
			in.Completion, in.Err = g.journal.wait(e, began+r.act.After-g.now())
		}
		if errors.Is(in.Err, ErrDraining) {
			in.Aborted = ErrDraining
		}
		in.Now = g.now()
		r.step(in)
		r.settleTime += in.Now - began
	}
}

// remember gives the success of r to the journal. It returns nil if that takes no more.
func (g *Guard) remember(r *run) *entry {
	m := &r.machine
	if m.Result.Unprotected && g.journal.full() {
		return nil
	}
	return g.journal.add(&entry{
		key: r.key, token: r.token, keep: m.Terms.Retention, err: m.Result.Err, done: make(chan struct{}),
	})
}

// wait returns how e was recorded, or why not.
func (j *journal) wait(e *entry, limit time.Duration) (store.CompleteResult, error) {
	over := time.NewTimer(limit)
	defer over.Stop()
	drained := false
	select {
	case <-e.done:
	case <-over.C:
	case <-j.guard.draining:
		drained = true
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if drained && e.err != nil {
		return 0, fmt.Errorf("%w: %w", ErrDraining, e.err)
	}
	return e.completion, e.err
}

// Flush records the successes that the store did not take yet, until ctx ends. Call it last,
// before the process ends: a later success is recorded only if the store takes it at once.
// The error tells how many are left and the log names their keys. Duplicates of those can
// run again.
func (g *Guard) Flush(ctx context.Context) error {
	left := g.journal.flush(ctx)
	if len(left) == 0 {
		g.sendReport(ctx)
		return nil
	}
	for _, e := range left {
		g.log(ctx, slog.LevelError, func() (string, []slog.Attr) {
			return "dedup: a success could not be recorded: a duplicate can run again", []slog.Attr{
				slog.String("key", e.key.String()), slog.Any("error", e.err),
			}
		})
	}
	return fmt.Errorf("dedup: %d successes could not be recorded: %w", len(left), left[0].err)
}
