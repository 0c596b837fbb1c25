package dedup_test

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/flakystore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// losing succeeds and loses the store for d as it does so.
func losing(l *lossy, d time.Duration) func(context.Context) error {
	return func(context.Context) error { l.goAway(d); return nil }
}

func TestSuccessWaitsUntilTheStoreAcceptsIt(t *testing.T) {
	for name, f := range losses {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, l := newLossy(t, f)
				start := time.Now()
				r := b.Deliver(t.Context(), dedup.Delivery{Key: key("1")}, losing(l, time.Minute))
				want(t, r, dedup.Ran, nil)
				if r.Unrecorded || r.Completion() == 0 || r.RetryAfter != 0 {
					t.Errorf("got %+v, want recorded", r)
				}
				if late := time.Since(start) - time.Minute; (f.After == 0 && late < 0) || late > 2*time.Second {
					t.Errorf("recorded %v after the store came back", late)
				}
			})
		})
	}
}

func TestASuccessIsAcknowledgedInTimeAndRecordedLater(t *testing.T) {
	const (
		limit  = 20 * time.Second
		settle = settings.SettleTimeout
	)
	for name, c := range map[string]struct {
		outage     dedup.StoreDownAction
		maxConsume time.Duration
		held, want time.Duration
	}{
		"hold":                         {dedup.WaitForStore, time.Minute, 0, limit},
		"hold, after a long wait":      {dedup.WaitForStore, 15 * time.Second, 14 * time.Second, limit},
		"hold, after all of its time":  {dedup.WaitForStore, 15 * time.Second, 35 * time.Second, limit},
		"retry":                        {dedup.RetryLater, time.Minute, 0, limit},
		"run, but it had been claimed": {dedup.RunUnprotected, time.Minute, 0, settle},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, l := newLossy(t, losses["refused"])
				d := dedup.Delivery{Key: key("1"), Policy: dedup.Policy{
					Lease: 10 * time.Second, MaxConsumeTime: c.maxConsume, OnStoreDown: c.outage, StoreWait: limit,
				}}
				var returned time.Time
				r := b.Deliver(t.Context(), d, func(context.Context) error {
					time.Sleep(c.held)
					returned = time.Now()
					l.goAway(time.Minute)
					return nil
				})
				if want(t, r, dedup.Ran, flakystore.ErrInjected); !r.Unrecorded {
					t.Errorf("got %+v, want unrecorded", r)
				}
				if took := time.Since(returned); took < c.want || took > c.want+10*time.Millisecond {
					t.Errorf("acknowledged after %v, want %v", took, c.want)
				}
				if left := 10*time.Second - c.want; r.RetryAfter > max(0, left) {
					t.Errorf("left: got %v, want at most %v", r.RetryAfter, left)
				}
				calls := len(l.claims)
				if r := b.Deliver(t.Context(), d, mustNotRun(t)); c.outage == dedup.RunUnprotected {
					want(t, r, dedup.Skipped, nil)
				} else {
					want(t, r, dedup.Deferred, dedup.ErrUnrecorded)
				}
				if b.Stats().PendingWrites != 1 || len(l.claims) != calls {
					t.Errorf("got %d in the write-back queue, %d claims for a copy; want 1 and none", b.Stats().PendingWrites, len(l.claims)-calls)
				}
				time.Sleep(2 * time.Minute)
				if v, err := b.one.Claim(t.Context(), claimOf(d)); err != nil || v.State != store.Done || b.Stats().PendingWrites != 0 {
					t.Errorf("afterwards: got %v, %v, %+v; want done and an empty write-back queue", v.State, err, b.Stats())
				}
			})
		})
	}
}

func TestASuccessWithoutAClaimDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := newLossy(t, losses["refused"])
		l.goAway(time.Minute)
		d := dedup.Delivery{Key: key("1"), Policy: dedup.Policy{OnStoreDown: dedup.RunUnprotected, Verifier: mustNotAsk(t)}}
		start := time.Now()
		r := b.Deliver(t.Context(), d, succeed)
		if want(t, r, dedup.Ran, flakystore.ErrInjected); !r.Unprotected || !r.Unrecorded || r.RetryAfter != 0 {
			t.Errorf("got %+v, want unprotected and unrecorded", r)
		}
		if took := time.Since(start); took > settings.ClaimTimeout+time.Second {
			t.Errorf("took %v", took)
		}
		want(t, b.Deliver(t.Context(), d, mustNotRun(t)), dedup.Skipped, nil)
		time.Sleep(2 * time.Minute)
		if v, err := b.one.Claim(t.Context(), claimOf(d)); err != nil || v.State != store.Done {
			t.Errorf("afterwards: got %v, %v; want done", v.State, err)
		}
	})
}

func TestWithAVerifierOnlyARecordedSuccessIsAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := newLossy(t, losses["refused"])
		d := dedup.Delivery{Key: key("1"), Policy: dedup.Policy{
			Lease: 40 * time.Second, StoreWait: 20 * time.Second, Verifier: mustNotAsk(t),
		}}
		r := b.Deliver(t.Context(), d, losing(l, time.Minute))
		want(t, r, dedup.Deferred, flakystore.ErrInjected)
		if !r.Unrecorded || r.RetryAfter < 19*time.Second || r.RetryAfter > 20*time.Second {
			t.Errorf("got %+v, want unrecorded with the rest of the lease", r)
		}
		want(t, b.Deliver(t.Context(), d, mustNotRun(t)), dedup.Deferred, dedup.ErrUnrecorded)
		time.Sleep(time.Minute)
		want(t, b.Deliver(t.Context(), d, mustNotRun(t)), dedup.Skipped, nil)
	})
}

func TestThousandsOfSuccessesAreRecordedInFewCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := newLossy(t, losses["black hole"])
		const n = 2000
		var all, ready sync.WaitGroup
		ready.Add(n + 1)
		for i := range n {
			all.Go(func() {
				r := b.Deliver(t.Context(), dedup.Delivery{Key: key(strconv.Itoa(i))}, func(context.Context) error {
					ready.Done()
					ready.Wait()
					return nil
				})
				if r.Outcome != dedup.Ran || r.Unrecorded {
					t.Errorf("got %+v", r)
				}
			})
		}
		time.Sleep(time.Second) // all run
		l.set(true)
		ready.Done()
		time.Sleep(10 * time.Second)
		if got := b.Stats().PendingWrites; got != n {
			t.Errorf("write-back queue: got %d, want all %d", got, n)
		}
		l.set(true)
		time.Sleep(time.Minute)
		l.mu.Lock()
		if l.asked > 60 || l.busiest > 1 {
			t.Errorf("got %d calls in a minute, %d concurrently; want about one a second, one at a time", l.asked, l.busiest)
		}
		l.mu.Unlock()
		l.set(false)
		time.Sleep(2 * time.Second)
		if got := b.Stats().PendingWrites; got != 0 || l.asked > 20 {
			t.Errorf("got %d in the write-back queue after two seconds and %d calls, want none after a few", got, l.asked)
		}
		all.Wait()
	})
}

func TestABatchWaitsForItsRecordsTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := newLossy(t, losses["refused"])
		ds := make([]dedup.Delivery, 100)
		for i := range ds {
			ds[i] = dedup.Delivery{Key: key(strconv.Itoa(i)), Policy: dedup.Policy{StoreWait: 20 * time.Second}}
		}
		start := time.Now()
		for _, r := range deliverEach(t.Context(), b, ds, 8, func(context.Context, int) error {
			l.set(true)
			return nil
		}) {
			if want(t, r, dedup.Ran, flakystore.ErrInjected); !r.Unrecorded {
				t.Errorf("got %+v, want unrecorded", r)
			}
		}
		if took := time.Since(start); took > 21*time.Second {
			t.Errorf("took %v, want one hold limit for all", took)
		}
		if got := b.Stats().PendingWrites; got != len(ds) {
			t.Errorf("write-back queue: got %d, want %d", got, len(ds))
		}
		l.set(false)
		time.Sleep(time.Second)
	})
}

func TestAFullWriteBackQueueStopsClaiming(t *testing.T) {
	for name, c := range map[string]struct {
		outage dedup.StoreDownAction
		want   dedup.Outcome
		err    error
	}{
		"hold": {dedup.WaitForStore, dedup.Ran, nil}, "retry": {dedup.RetryLater, dedup.Deferred, dedup.ErrBacklogFull},
		"run": {dedup.RunUnprotected, dedup.Ran, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem, err := memstore.New(memstore.Options{})
				if err != nil {
					t.Fatal(err)
				}
				s := &noCompletes{Store: mem}
				g, err := dedup.New(s, dedup.Options{Logger: slog.New(slog.DiscardHandler)}.WithMaxPendingWrites(2))
				if err != nil {
					t.Fatal(err)
				}
				p := dedup.Policy{StoreWait: time.Millisecond}
				s.reject.Store(true)
				for i := range 2 {
					r := g.Deliver(t.Context(), dedup.Delivery{Key: key(strconv.Itoa(i)), Policy: p}, succeed)
					want(t, r, dedup.Ran, errBoom)
				}
				time.AfterFunc(20*time.Second, func() { s.reject.Store(false) })
				for n, deliver := range []func(dedup.Delivery) dedup.Result{
					func(d dedup.Delivery) dedup.Result { return g.Deliver(t.Context(), d, succeed) },
					func(d dedup.Delivery) dedup.Result {
						more := d
						more.Key.ID += "+"
						ds := []dedup.Delivery{d, more}
						return deliverEach(t.Context(), g, ds, 2, func(context.Context, int) error { return nil })[0]
					},
				} {
					start := time.Now()
					claims := s.claims.Load()
					r := deliver(dedup.Delivery{Key: key(fmt.Sprint("more", n)), Policy: dedup.Policy{OnStoreDown: c.outage}})
					want(t, r, c.want, c.err)
					if took := time.Since(start); c.outage == dedup.WaitForStore && n == 0 && took < 15*time.Second {
						t.Errorf("ran after %v, want held until there is room", took)
					}
					if c.want == dedup.Deferred && s.claims.Load() != claims {
						t.Error("a claim was sent")
					}
				}
				time.Sleep(time.Minute)
				if got := g.Stats(); got != (dedup.Stats{}) {
					t.Errorf("gauges at the end: got %+v", got)
				}
			})
		})
	}
}

func TestFullWriteBackQueueRejectsUnprotectedSuccesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := newLossy(t, losses["refused"])
		g, err := dedup.New(struct{ store.Store }{l}, dedup.Options{Logger: slog.New(slog.DiscardHandler)}.WithMaxPendingWrites(2))
		if err != nil {
			t.Fatal(err)
		}
		l.set(true)
		for i := range 5 {
			d := dedup.Delivery{Key: key(strconv.Itoa(i)), Policy: dedup.Policy{OnStoreDown: dedup.RunUnprotected}}
			if r := g.Deliver(t.Context(), d, succeed); r.Outcome != dedup.Ran || !r.Unrecorded {
				t.Errorf("%d: got %+v, want ran and unrecorded", i, r)
			}
		}
		if got := g.Stats().PendingWrites; got != 2 {
			t.Errorf("write-back queue: got %d, want its limit", got)
		}
		l.set(false)
		time.Sleep(time.Second)
		b.pendingWrites = 0
	})
}

func TestADrainAcknowledgesNoSuccessWithoutItsRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := newLossy(t, losses["refused"])
		time.AfterFunc(10*time.Second, b.StopWaiting)
		start := time.Now()
		r := b.Deliver(t.Context(), dedup.Delivery{Key: key("1")}, losing(l, time.Minute))
		if want(t, r, dedup.Deferred, dedup.ErrDraining); !r.Unrecorded {
			t.Errorf("got %+v, want unrecorded", r)
		}
		if took := time.Since(start); took > 11*time.Second {
			t.Errorf("took %v", took)
		}
		if err := b.Flush(t.Context()); err != nil {
			t.Errorf("flush: got %v, want all recorded", err)
		}
		if took := time.Since(start); took < time.Minute || took > 62*time.Second {
			t.Errorf("flushed after %v, want soon after the store came back", took)
		}
	})
}

func TestAFlushReportsWhatIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := newLossy(t, losses["black hole"])
		l.set(true)
		p := dedup.Policy{OnStoreDown: dedup.RunUnprotected}
		b.Deliver(t.Context(), dedup.Delivery{Key: key("1"), Policy: p}, succeed)
		b.Deliver(t.Context(), dedup.Delivery{Key: key("2"), Policy: p}, succeed)
		b.endUnrecorded(t, 2)
		b.endUnrecorded(t, 2) // once more is no mistake
		b.Deliver(t.Context(), dedup.Delivery{Key: key("3"), Policy: p}, succeed)
		if got := b.Stats().PendingWrites; got != 2 {
			t.Errorf("write-back queue: got %d, want no more than before", got)
		}
	})
}

func TestEmptyFlushSucceeds(t *testing.T) {
	if err := newFixture(t, nil).Flush(t.Context()); err != nil {
		t.Error(err)
	}
}

func mustNotAsk(t *testing.T) dedup.Verifier {
	return func(context.Context, store.Key) (dedup.Verdict, error) {
		t.Error("the Verifier was asked")
		return dedup.Unknown, nil
	}
}

// noCompletes rejects completes for a while.
type noCompletes struct {
	*memstore.Store
	reject atomic.Bool
	claims atomic.Int32
}

func (s *noCompletes) Claim(ctx context.Context, claims []store.Claim) {
	s.claims.Add(1)
	s.Store.Claim(ctx, claims)
}

func (s *noCompletes) Settle(ctx context.Context, settlements []store.Settlement) {
	if s.reject.Load() {
		settleBut(ctx, s.Store, settlements, store.Complete, errBoom)
		return
	}
	s.Store.Settle(ctx, settlements)
}
