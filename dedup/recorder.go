package dedup

import (
	"context"
	"errors"
	"log/slog"
	"runtime/debug"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// recorder records entries until there are none. Between its calls it is a timer: a goroutine
// that only waits would disturb tests which look for those that are left.
type recorder struct {
	*journal
	ctx      context.Context
	cancel   context.CancelFunc
	idle     chan struct{} // closed when it has ended
	timer    *time.Timer   // guarded by journal.mu
	recorded int
}

// after has r go on after d. The caller holds mu.
func (r *recorder) after(d time.Duration) { r.timer = time.AfterFunc(d, r.work) }

// stop has r end at once. The caller holds mu.
func (r *recorder) stop() {
	if r.cancel(); r.timer.Stop() {
		go r.work()
	}
}

func (r *recorder) work() {
	for round := r.next(r.ctx); round != nil; round = r.next(r.ctx) {
		answers := r.guard.settlements.Take(len(round))
		r.record(round, *answers)
		later := r.settle(round, *answers)
		r.guard.settlements.Give(answers)
		if later {
			return
		}
	}
	defer close(r.idle)
	r.guard.log(r.ctx, slog.LevelWarn, func() (string, []slog.Attr) {
		return "dedup: recorded the successes that had waited for the store", []slog.Attr{
			slog.Int("recorded", r.recorded), slog.Int("left", int(r.size.Load())),
		}
	})
}

// next returns the entries to try, or nil when there are none or ctx has ended.
func (j *journal) next(ctx context.Context) []*entry {
	j.mu.Lock()
	defer j.mu.Unlock()
	n := min(len(j.queue), journalRound)
	if n == 0 || ctx.Err() != nil {
		j.latest.cancel()
		j.busy, j.stuck = false, false
		return nil
	}
	return j.queue[:n]
}

// record asks the store once.
func (r *recorder) record(round []*entry, settlements []store.Settlement) {
	for i, e := range round {
		settlements[i] = store.Settlement{
			Key: e.key, Owner: e.token, End: store.Complete, Retention: e.keep, Err: protocol.ErrNoVerdict,
		}
	}
	ctx, cancel := context.WithTimeout(r.ctx, r.guard.options.CallTimeout)
	defer cancel()
	defer func() {
		if v := recover(); v != nil { // nobody else would catch it
			for i := range settlements {
				settlements[i].Err = &PanicError{Value: v, Stack: debug.Stack()}
			}
		}
	}()
	r.guard.store.Settle(ctx, settlements)
}

// settle takes out what is recorded and puts the rest of the round behind the others. If
// there are any it has r go on with them later.
func (r *recorder) settle(round []*entry, answers []store.Settlement) (later bool) {
	j, recorded := r.journal, 0
	j.mu.Lock()
	defer j.mu.Unlock()
	queue := append(make([]*entry, 0, len(j.queue)), j.queue[len(round):]...)
	now := j.guard.now()
	var failure error
	for i, e := range round {
		e.completion, e.err = answers[i].Result, answers[i].Err
		if e.err == nil && e.completion == 0 {
			e.err = protocol.ErrNoVerdict
		}
		if failure == nil || store.ErrorClassOf(failure) == store.NotRetryable {
			failure = e.err
		}
		if e.err != nil && !errors.Is(e.err, store.ErrInvalid) && now < e.since+e.keep {
			queue = append(queue, e)
			continue
		}
		if e.err == nil {
			recorded++
		}
		delete(j.byKey, e.key)
		close(e.done)
	}
	j.guard.reach.note(now, settings.Lease, failure)
	j.queue, j.stuck = queue, recorded == 0
	j.size.Store(int32(len(queue)))
	r.recorded += recorded
	switch {
	case len(queue) == 0, r.ctx.Err() != nil:
		return false
	case j.stuck:
		r.after(spread())
	default:
		r.after(0)
	}
	return true
}
