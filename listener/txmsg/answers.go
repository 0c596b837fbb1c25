package txmsg

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

const (
	// In the long run, check-backs wait for the store at most 1/waitShare of the time.
	waitShare = 3
	// maxBackoff is the longest time between two commits for one message. It must be finite, because a commit that was
	// lost looks like one that was late.
	maxBackoff = 10 * time.Minute
)

// limits are the same for every Publisher. Only the simulation changes them, to show that each is needed.
type limits struct {
	maxWait      time.Duration // how long check-backs may wait for the store in a row
	workers      int           // concurrent lookups in the background
	maxQueued    int           // postponed lookups
	maxKnown     int           // remembered outcomes
	firstBackoff time.Duration // the time between the first two commits for a message; it doubles with each further one
}

var defaultLimits = limits{
	maxWait: 5 * time.Second, workers: 4, maxQueued: 100_000, maxKnown: 100_000, firstBackoff: 10 * time.Second,
}

// answers decides what a check-back tells the broker, and limits how long check-backs wait for the store.
//
// The client queues check-backs without limit, and passes us one at a time. The broker publishes a message for each
// commit, but stops asking only if the commit arrives before its next check. So once that queue is long, it keeps
// growing. To keep it short, we answer "unknown", look the outcome up in the background, and remember it for the next
// check. Any entry may be dropped, because the broker asks again.
type answers struct {
	limits
	lookUp func(context.Context, question) (dedup.TxEnd, error)

	tasks        sync.WaitGroup
	interrupting sync.Mutex // serializes the calls of interrupt

	mu         sync.Mutex      // guards the fields below
	background context.Context // of the workers; it is done during interrupt
	cancel     context.CancelFunc
	random     *rand.Rand
	known      randomMap[answer]
	queued     randomMap[question]
	running    int       // workers
	refilled   time.Time // when the token bucket for waits is full again
}

// answer is the final outcome of a message's transaction.
type answer struct {
	outcome    dedup.TxEnd
	backoff    time.Duration
	nextCommit time.Time // the earliest time at which to commit again
}

func newAnswers(lookUp func(context.Context, question) (dedup.TxEnd, error)) *answers {
	a := &answers{limits: defaultLimits, lookUp: lookUp, random: rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))}
	a.background, a.cancel = context.WithCancel(context.Background())
	return a
}

// get returns the outcome to report now.
func (a *answers) get(q question) dedup.TxEnd {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.known.get(q.message) == nil {
		a.waitOrPostpone(q)
	}
	known := a.known.get(q.message)
	switch {
	case known == nil:
		return dedup.TxUnknown
	case known.outcome != dedup.TxCommitted:
		return known.outcome
	case time.Now().Before(known.nextCommit):
		return dedup.TxUnknown
	}
	known.backoff = min(max(2*known.backoff, a.firstBackoff), maxBackoff)
	known.nextCommit = time.Now().Add(known.backoff)
	return dedup.TxCommitted
}

// waitOrPostpone looks q up now, unless check-backs have waited too much lately. The caller holds the lock.
func (a *answers) waitOrPostpone(q question) {
	start := time.Now()
	used := max(a.refilled.Sub(start), 0)
	// Each second of waiting adds waitShare-1 seconds to used, so the limit is reached after maxWait.
	if used >= (waitShare-1)*a.maxWait {
		a.postpone(q)
		return
	}
	a.resolve(context.Background(), q)
	a.refilled = start.Add(used + waitShare*time.Since(start))
}

// postpone leaves a lookup to the workers. The caller holds the lock.
func (a *answers) postpone(q question) {
	if a.background.Err() != nil {
		return
	}
	a.queued.add(q.message, q, q.weight())
	a.queued.shrink(a.maxQueued, a.random)
	if a.running < a.workers {
		a.running++
		a.tasks.Go(a.work)
	}
}

// work takes lookups in random order, so that messages without an outcome, which the broker asks about in every round,
// cannot starve the others.
func (a *answers) work() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for len(a.queued.entries) > 0 {
		a.resolve(a.background, a.queued.pick(a.random).value)
	}
	a.queued = randomMap[question]{} // This frees its memory.
	a.running--
}

// resolve looks an outcome up, and remembers it if it is final. The caller holds the lock, which is released meanwhile.
func (a *answers) resolve(ctx context.Context, q question) {
	a.queued.remove(q.message)
	a.mu.Unlock()
	outcome, _ := a.lookUp(ctx, q) // It has logged the error.
	a.mu.Lock()
	if outcome != dedup.TxUnknown {
		a.known.shrink(a.maxKnown-1, a.random)
		a.known.add(q.message, answer{outcome: outcome}, 1)
	}
}

// interrupt drops the postponed lookups, and waits for the workers to end, so that the store can be closed. A producer
// that keeps running can start new ones, because its check-backs would starve without them.
func (a *answers) interrupt() {
	a.interrupting.Lock()
	defer a.interrupting.Unlock()
	a.mu.Lock()
	a.cancel()
	a.queued = randomMap[question]{}
	a.mu.Unlock()
	a.tasks.Wait()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.background, a.cancel = context.WithCancel(context.Background())
}
