package dedup

import (
	"cmp"
	"container/heap"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// scheduler renews the leases of all running handlers, in batches and with a single timer. It cancels a handler
// whose lease or max consume time is over, and counts it in Stats.Orphaned if it still does not return.
type scheduler struct {
	guard *Guard

	mu       sync.Mutex // guards the fields below, and the scheduling fields of every run
	runs     runHeap
	timer    *time.Timer
	firesAt  time.Duration // when the timer fires; protocol.Never while it is stopped
	orphaned int
	jumpedAt time.Duration // when a forward jump of the store's clock was last detected
}

func (s *scheduler) stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Stats{Running: len(s.runs), Orphaned: s.orphaned}
}

// longest returns the keys of the n oldest runs, with their age in whole seconds. It omits runs under a second old.
func (s *scheduler) longest(n int) map[string]time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.guard.now()
	old := slices.DeleteFunc(slices.Clone(s.runs), func(r *run) bool { return now-r.since < time.Second })
	slices.SortFunc(old, func(a, b *run) int { return cmp.Compare(a.since, b.since) })
	times := map[string]time.Duration{}
	for _, r := range old[:min(n, len(old))] {
		times[r.key.String()] = (now - r.since).Truncate(time.Second)
	}
	return times
}

// cancel cancels the context of a message's run, and reports whether there is one.
func (s *scheduler) cancel(k store.Key, message uint64, cause error) (found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.runs {
		if r.message == message && r.key == k {
			r.ctx.cancel(cause)
			found = true
		}
	}
	return found
}

// add starts tracking the lease and time limit of each run that is about to call its handler or Verifier, and gives
// it a context derived from ctx. It ignores other runs, and those added before.
func (s *scheduler) add(ctx context.Context, runs ...*run) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range runs {
		if r.ctx.parent != nil || (r.action.Kind != protocol.Run && r.action.Kind != protocol.Verify) {
			continue
		}
		r.self[0] = r
		r.guard = s.guard
		r.ctx.parent = ctx
		r.ctx.runs = r.self[:]
		r.hasClaim = r.tx == nil && !r.machine.Result.Unprotected
		r.started = r.machine.Granted
		r.since = r.machine.Granted
		r.machine.ClockJumped(s.jumpedAt)
		r.wakeAt = r.machine.Wake()
		heap.Push(&s.runs, r)
	}
	s.setTimer()
}

// remove stops tracking the runs, and ignores unknown ones. A timer callback or lease renewal that is already in
// progress may still update them once.
func (s *scheduler) remove(runs ...*run) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range runs {
		if r.ctx.parent == nil {
			continue
		}
		heap.Remove(&s.runs, r.heapIndex)
		if r.orphaned {
			s.orphaned--
		}
		if r.renewal != nil {
			r.renewal.leave()
		}
	}
	if len(s.runs) == 0 && s.timer != nil {
		s.timer.Stop()
		s.firesAt = protocol.Never
	}
}

// renewAll renews every lease immediately, because a jump of the store's clock may have ended it.
func (s *scheduler) renewAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.jumpedAt = s.guard.now()
	for _, r := range s.runs {
		r.wakeAt = 0 // Equal times keep the heap valid. The tick reschedules the run, which makes its renewal due.
	}
	s.setTimer()
}

// setTimer schedules the timer no later than the earliest wake-up time of a run. The caller holds mu.
func (s *scheduler) setTimer() {
	if len(s.runs) == 0 || s.runs[0].wakeAt >= s.firesAt {
		return
	}
	s.firesAt = s.runs[0].wakeAt
	wait := s.firesAt - s.guard.now()
	if s.timer == nil {
		s.timer = time.AfterFunc(wait, s.fire)
		return
	}
	s.timer.Reset(wait)
}

// fire is the timer's callback: it renews the leases that are due and cancels overdue handlers. It resets the timer
// before it calls the store, so that a slow renewal delays no other.
func (s *scheduler) fire() {
	now := s.guard.now()
	byTimeout := map[time.Duration][]*run{} // only renewals with the same time limit can share a store call
	for _, r := range s.due(now) {
		if s.tick(r, now) {
			timeout := min(s.guard.options.CallTimeout, r.machine.Config.Lease/3)
			byTimeout[timeout] = append(byTimeout[timeout], r)
		}
	}
	s.mu.Lock()
	s.firesAt = protocol.Never
	s.setTimer()
	s.mu.Unlock()
	for timeout, runs := range byTimeout {
		go s.renew(timeout, runs)
	}
}

// due returns the runs whose wake-up time has come or is very near. They are not due again until rescheduled.
func (s *scheduler) due(now time.Duration) (due []*run) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.runs) > 0 && s.runs[0].wakeAt <= now+protocol.RenewCoalesce {
		r := s.runs[0]
		r.wakeAt = protocol.Never
		heap.Fix(&s.runs, 0)
		due = append(due, r)
	}
	return due
}

// tick cancels a run's handler if its time is up, sets its next wake-up, and reports whether to renew its lease.
func (s *scheduler) tick(r *run, now time.Duration) (renew bool) {
	for {
		action := r.step(protocol.Input{Kind: protocol.Tick, Now: now})
		switch action.Kind {
		case protocol.Renew:
			renew = true
		case protocol.Cancel:
			r.ctx.cancel(action.Cause)
			s.guard.limiter.isolation.leave(r) // a canceled handler may never return, and must not block the others
		case protocol.Orphan:
			s.orphan(r)
		default:
			s.reschedule(r)
			return renew
		}
	}
}

func (s *scheduler) orphan(r *run) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.heapIndex < 0 {
		return
	}
	r.orphaned = true
	s.orphaned++
}

func (s *scheduler) reschedule(r *run) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.heapIndex < 0 {
		return
	}
	r.mu.Lock()
	r.machine.ClockJumped(s.jumpedAt)
	r.wakeAt = r.machine.Wake()
	r.mu.Unlock()
	heap.Fix(&s.runs, r.heapIndex)
	s.setTimer()
}

func (s *scheduler) renew(timeout time.Duration, runs []*run) {
	renewals := make([]store.Renewal, len(runs))
	for i, r := range runs {
		renewals[i] = store.Renewal{Key: r.key, Owner: r.owner, Err: protocol.ErrNoResult}
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	s.setRenewal(runs, &renewalCall{runs: len(runs), cancel: cancel})
	sent := s.guard.now()
	s.guard.store.Renew(ctx, renewals)
	now := s.guard.now()
	s.setRenewal(runs, nil)
	for i, r := range runs {
		action := r.step(protocol.Input{Kind: protocol.Renewed, Now: now, Sent: sent, Err: renewals[i].Err})
		if action.Kind == protocol.Cancel {
			r.ctx.cancel(action.Cause)
		}
		s.reschedule(r)
	}
}

// renewalCall is a store call that renews several leases. It is canceled when all its runs have ended.
type renewalCall struct {
	runs   int // how many runs still need the renewal; guarded by scheduler.mu
	cancel context.CancelFunc
}

func (c *renewalCall) leave() {
	c.runs--
	if c.runs == 0 {
		c.cancel()
	}
}

// setRenewal links the runs to the store call that renews their leases, or unlinks them if the call is nil.
func (s *scheduler) setRenewal(runs []*run, call *renewalCall) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range runs {
		r.renewal = call
		if call != nil && r.heapIndex < 0 { // the run has ended since it became due
			call.leave()
		}
	}
}

// runHeap is a min-heap of runs, ordered by their wake-up time.
type runHeap []*run

func (q runHeap) Len() int           { return len(q) }
func (q runHeap) Less(i, j int) bool { return q[i].wakeAt < q[j].wakeAt }

func (q runHeap) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].heapIndex = i
	q[j].heapIndex = j
}

func (q *runHeap) Push(x any) {
	r := x.(*run)
	r.heapIndex = len(*q)
	*q = append(*q, r)
}

func (q *runHeap) Pop() any {
	old := *q
	r := old[len(old)-1]
	old[len(old)-1] = nil
	*q = old[:len(old)-1]
	r.heapIndex = -1
	return r
}
