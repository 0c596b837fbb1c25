package dedup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var (
	// ErrJournalFull is wrapped when a message does not run because too many successes
	// wait to be recorded; see [Options].JournalLimit.
	ErrJournalFull = errors.New("dedup: too many successes wait to be recorded: check the store")
	// ErrUnrecorded says that the key has succeeded in this process and that a duplicate
	// must wait until the success is recorded.
	ErrUnrecorded = errors.New("dedup: success is not recorded yet")
)

const (
	journalRound = 256                    // successes that are recorded in one call
	slowRound    = 100 * time.Millisecond // a call that takes longer makes deliveries wait for their records
)

// journal records successes in the background: those that need not be recorded before their
// deliveries end, and those that the store did not take. At its limit the guard stops
// claiming; what runs by then still finds room.
type journal struct {
	guard *Guard
	size  atomic.Int32 // of queue, read on the path of every claim

	mu     sync.Mutex // guards what follows
	queue  []*entry   // in the order of their next try
	byKey  entries
	sent   time.Duration // when the call was sent that is under way; 0: none is
	stuck  bool          // the last round recorded nothing
	latest *recorder     // nil before the first
	busy   bool          // the latest recorder has work
	ending bool          // takes only what the store has not
	closed bool          // takes no more
}

func newJournal(g *Guard) *journal { return &journal{guard: g, byKey: entries{}} }

func (j *journal) full() bool { return int(j.size.Load()) >= j.guard.options.JournalLimit }

// find returns the entry of k, or nil.
func (j *journal) find(k *store.Key) *entry {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.byKey.find(k)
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
	if known := j.byKey.find(&e.key); known != nil {
		return known
	}
	if j.closed {
		return nil
	}
	j.put(e, j.guard.now())
	return e
}

// entrust takes the success of r, to record it in a moment. It refuses if that may take longer,
// or if the key has an entry.
func (j *journal) entrust(r *run, now time.Duration) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	slow := j.stuck || j.sent > 0 && now-j.sent > slowRound
	long := len(j.queue) >= min(journalRound, j.guard.options.JournalLimit/2)
	if j.ending || slow || long || j.byKey.find(&r.key) != nil {
		return false
	}
	j.put(&entry{key: r.key, token: r.token, keep: r.machine.Terms.Keep}, now)
	return true
}

// put takes e. The caller holds mu.
func (j *journal) put(e *entry, now time.Duration) {
	e.since, e.told = now, e.err != nil
	j.byKey.add(e)
	j.queue = append(j.queue, e)
	j.size.Store(int32(len(j.queue)))
	if !j.busy {
		j.busy, j.latest = true, &recorder{journal: j, idle: make(chan struct{})}
		j.latest.ctx, j.latest.cancel = context.WithCancel(context.Background())
		j.latest.after(j.guard.options.RecordDelay)
	}
}

// flush waits until the journal is empty or ctx ends, closes it and returns what
// is left.
func (j *journal) flush(ctx context.Context) []*entry {
	j.mu.Lock()
	j.ending = true
	latest := j.latest
	j.mu.Unlock()
	if latest != nil {
		select {
		case <-latest.idle:
		case <-ctx.Done():
			j.last(latest)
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

// last gives successes that have just come the moment that they were promised, although the
// time for all others is over.
func (j *journal) last(r *recorder) {
	j.mu.Lock()
	stuck := j.stuck
	j.mu.Unlock()
	if stuck {
		return
	}
	moment := time.NewTimer(j.guard.options.RecordDelay + slowRound)
	defer moment.Stop()
	select {
	case <-r.idle:
	case <-moment.C:
	}
}

// entrust ends the deliveries of those runs whose successes may be recorded in a moment.
func (g *Guard) entrust(runs ...*run) {
	if g.options.RecordDelay == 0 {
		return
	}
	now := g.now()
	for _, r := range runs {
		if g.canWait(r, now) && g.journal.entrust(r, now) {
			r.act, _ = r.step(protocol.Input{Kind: protocol.Journaled, Now: now})
		}
	}
}

// canWait reports whether the success of r may be recorded after its delivery: not if somebody
// wants to know what the record says, nor if the claim might end before. After an earlier run
// the process may be about to die of another message, and r would be blamed for it.
func (g *Guard) canWait(r *run, now time.Duration) bool {
	m := &r.machine
	if r.act.Kind != protocol.Complete || m.Strict() || m.Result.Attempt > 1 ||
		m.Result.Shadow || m.Result.Unprotected || m.Result.Cancelled {
		return false
	}
	r.mu.Lock() // a renewal may still come back
	defer r.mu.Unlock()
	return m.Left(now) > g.options.RecordDelay+slowRound+g.options.CallTimeout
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
		case e == nil:
		case r.machine.Result.Shadow && e.token != r.token:
			in.Completion, in.Err = store.AlreadyDone, nil // by a copy whose success the journal has
		default:
			in.Completion, in.Err = g.journal.wait(e, began+r.act.After-g.now())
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
		key: r.key, token: r.token, keep: m.Terms.Keep, strict: m.Strict(), err: m.Result.Err,
	})
}

// wait returns how e was recorded, or why not.
func (j *journal) wait(e *entry, limit time.Duration) (store.Completion, error) {
	over := time.NewTimer(limit)
	defer over.Stop()
	drained := false
	select {
	case <-j.end(e):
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

// end returns a channel that is closed when e has ended.
func (j *journal) end(e *entry) <-chan struct{} {
	j.mu.Lock()
	defer j.mu.Unlock()
	if e.done == nil {
		if e.done = make(chan struct{}); e.ended {
			close(e.done)
		}
	}
	return e.done
}

// known ends a delivery whose key the journal has, and reports whether it does: the effect
// happened.
func (g *Guard) known(a *attempt) bool {
	if g.journal.size.Load() == 0 || a.machine.Result.Shadow {
		return false
	}
	e := g.journal.find(&a.key)
	switch {
	case e == nil:
		return false
	case e.strict:
		a.act = a.machine.Step(protocol.Input{Kind: protocol.Aborted, Err: ErrUnrecorded})
	default:
		a.act = a.machine.Step(protocol.Input{Kind: protocol.Claimed, Verdict: store.Verdict{State: store.Done}})
	}
	return true
}

// errFull is how a claim fails that is not sent.
var errFull = &store.Error{Driver: "dedup", Op: "claim", Class: store.NotApplied, Err: ErrJournalFull}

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
				slog.String("key", e.key.String()), slog.Any("error", cmp.Or(e.err, ErrUnrecorded)),
			}
		})
	}
	return fmt.Errorf("dedup: %d successes could not be recorded: %w", len(left), cmp.Or(left[0].err, ErrUnrecorded))
}
