package redisstore_test

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

const (
	callers   = 16               // deliveries of a load that are under way at a time
	loadLease = 20 * time.Second // much longer than a load is without its server
)

// load is a broker in small: it delivers every message again until it is
// finished.
type load struct {
	promiseLog
	guard    *dedup.Guard
	keys     []store.Key
	runs     []atomic.Int32 // of the callback of each message
	recorded atomic.Int64   // callbacks whose end was recorded
	marks    map[int64]chan struct{}
}

// newLoad has a guard that gives nothing up: a claim that it abandoned might
// hold its key for a whole lease.
func newLoad(t *testing.T, client redis.UniversalClient, keys []store.Key) *load {
	t.Helper()
	l := &load{keys: keys, runs: make([]atomic.Int32, len(keys)), marks: map[int64]chan struct{}{}}
	l.promiseLog = promiseLog{Store: open(t, client).Store, grants: map[store.Key][]grant{}, ends: map[store.Key][]end{}}
	guard, err := dedup.New(&l.promiseLog, dedup.Options{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	l.guard = guard
	return l
}

// after returns what is closed when n callbacks have been recorded. It must be
// called before the first delivery.
func (l *load) after(n int64) <-chan struct{} {
	mark := make(chan struct{})
	l.marks[n] = mark
	return mark
}

// withCopies is every message twice, the copy so little later that it often
// meets the first one.
func (l *load) withCopies() (all []int) {
	const behind = callers / 4
	for n := range len(l.keys) + behind {
		if n < len(l.keys) {
			all = append(all, n)
		}
		if n >= behind {
			all = append(all, n-behind)
		}
	}
	return all
}

// once is every message once.
func (l *load) once() (all []int) {
	for n := range l.keys {
		all = append(all, n)
	}
	return all
}

// deliver returns when every delivery is finished.
func (l *load) deliver(messages []int) {
	queue := make(chan int, len(messages))
	for _, n := range messages {
		queue <- n
	}
	var left atomic.Int64
	left.Store(int64(len(messages)))
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			for n := range queue {
				if !l.deliverOnce(n) {
					time.Sleep(time.Millisecond) // a broker takes its time, too
					queue <- n
				} else if left.Add(-1) == 0 {
					close(queue)
				}
			}
		})
	}
	all.Wait()
}

func (l *load) deliverOnce(n int) (finished bool) {
	d := dedup.Delivery{Key: l.keys[n], Policy: dedup.Policy{Lease: loadLease}}
	r := l.guard.Deliver(context.Background(), d, func(context.Context) error {
		l.runs[n].Add(1)
		time.Sleep(rand.N(3 * time.Millisecond)) // so that many a claim outlives its server
		return nil
	})
	if r.Outcome == dedup.Ran && !r.Unrecorded {
		if mark := l.marks[l.recorded.Add(1)]; mark != nil {
			close(mark)
		}
	}
	return r.Outcome.Finished()
}

// promiseLog notes what the store has promised.
type promiseLog struct {
	*redisstore.Store
	gone atomic.Bool // the original server has stopped responding

	mu     sync.Mutex // guards what follows
	grants map[store.Key][]grant
	ends   map[store.Key][]end
}

// grant is a claim that was granted. It is late when the call started after the server went down.
type grant struct {
	attempt int
	late    bool
}

// end is a complete that got a reply. It is late if the call started after the server went down, and in doubt if only
// the reply came after that: perhaps from the successor, on a retry.
type end struct {
	completion    store.CompleteResult
	late, inDoubt bool
	at            time.Time
}

func (w *promiseLog) Claim(ctx context.Context, claims []store.Claim) {
	late := w.gone.Load()
	w.Store.Claim(ctx, claims)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range claims {
		if c.Err == nil && c.Result.State == store.Claimed {
			w.grants[c.Key] = append(w.grants[c.Key], grant{c.Result.Attempt, late})
		}
	}
}

func (w *promiseLog) Settle(ctx context.Context, settlements []store.Settlement) {
	late := w.gone.Load()
	w.Store.Settle(ctx, settlements)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range settlements {
		if s.Err == nil && s.End == store.Complete {
			w.ends[s.Key] = append(w.ends[s.Key], end{s.Result, late, !late && w.gone.Load(), time.Now()})
		}
	}
}
