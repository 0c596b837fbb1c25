package dedup_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/flakystore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// waiting is a delivery that waits for copies.
func waiting(id string) dedup.Delivery {
	p := short()
	p.BusyWait = 5 * time.Second
	return dedup.Delivery{Key: key(id), Policy: p}
}

func TestADuplicateWaitsForTheFirstAndIsSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, f := newFlaky(t)
		go func() { want(t, b.Deliver(t.Context(), waiting("1"), holdFor(2*time.Second)), dedup.Ran, nil) }()
		synctest.Wait()
		var copies sync.WaitGroup
		for range 10 {
			copies.Go(func() { want(t, b.Deliver(t.Context(), waiting("1"), mustNotRun(t)), dedup.Skipped, nil) })
		}
		synctest.Wait()
		if s := b.Stats(); s.Waiting != 10 || s.Running != 1 {
			t.Errorf("gauges: got %+v, want 10 waiting", s)
		}
		start := time.Now()
		copies.Wait()
		if took := time.Since(start); took != 2*time.Second || f.Calls(flakystore.Claim) > 40 {
			t.Errorf("waited %v with %d claims, want 2s and two or so for each", took, f.Calls(flakystore.Claim))
		}
		<-b.events
		if e := <-b.events; e.WaitTime != 2*time.Second {
			t.Errorf("event: got %+v, want 2s of waiting", e)
		}
	})
}

func TestAfterAFailureOneDuplicateRunsAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tokens := &ownersOf{}
		b := newFixture(t, func(s store.Store) store.Store { tokens.Store = s; return tokens })
		var runs, live atomic.Int32
		var all sync.WaitGroup
		outcomes := make(chan dedup.Outcome, 10)
		for range 10 {
			all.Go(func() {
				r := b.Deliver(t.Context(), waiting("1"), func(context.Context) error {
					if live.Add(1) > 1 {
						t.Error("two handlers ran concurrently")
					}
					defer live.Add(-1)
					time.Sleep(time.Second)
					if runs.Add(1) < 3 {
						return errBoom
					}
					return nil
				})
				outcomes <- r.Outcome
			})
		}
		all.Wait()
		close(outcomes)
		count := map[dedup.Outcome]int{}
		for o := range outcomes {
			count[o]++
		}
		if count[dedup.Failed] != 2 || count[dedup.Ran] != 1 || count[dedup.Skipped] != 7 {
			t.Errorf("got %v, want two failed, one ran, the others skipped", count)
		}
		waited := 0
		for range 10 {
			if e := <-b.events; e.RunTime > 0 && e.WaitTime > 0 {
				waited++
			}
		}
		if waited != 2 {
			t.Errorf("%d runs report that they waited, want all but the first", waited)
		}
		slices.SortFunc(tokens.claimed, func(a, b store.Owner) int { return slices.Compare(a[:], b[:]) })
		if all := len(tokens.claimed); len(slices.Compact(tokens.claimed)) != all || all > 70 {
			t.Errorf("got %d claims, want a token for each, and no more than the waiting takes", all)
		}
	})
}

func TestDuplicateQueriesTheStoreAfterWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := newFlaky(t)
		var first sync.WaitGroup
		first.Go(func() { b.Deliver(t.Context(), waiting("1"), holdFor(10*time.Second)) })
		synctest.Wait()
		start := time.Now()
		r := b.Deliver(t.Context(), waiting("1"), mustNotRun(t))
		want(t, r, dedup.Deferred, dedup.ErrBusy)
		if took := time.Since(start); took != 5*time.Second || r.RetryAfter <= 0 || r.RetryAfter > 3*time.Second {
			t.Errorf("took %v with %v left, want BusyWait and the rest of the lease", took, r.RetryAfter)
		}
		first.Wait()
	})
}

func TestADuplicateWaitsForAnotherProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := newFlaky(t)
		for _, id := range []string{"a", "b", "c", "d", "e"} { // A new or idle guard would wait for a grace period.
			want(t, b.Deliver(t.Context(), waiting(id), holdFor(time.Second)), dedup.Ran, nil)
		}
		if _, err := b.one.Claim(t.Context(), claimOf(waiting("1"))); err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		var both sync.WaitGroup
		for range 2 {
			both.Go(func() {
				if r := b.Deliver(t.Context(), waiting("1"), succeed); !r.Outcome.Finished() {
					t.Errorf("got %+v, want one to run and the other to be skipped", r)
				}
			})
		}
		both.Wait()
		if took := time.Since(start); took != 3*time.Second {
			t.Errorf("took %v, want the lease of the process that has died", took)
		}
	})
}

func TestAHandlerCannotWaitForItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := newFlaky(t)
		start := time.Now()
		r := b.Deliver(t.Context(), waiting("1"), func(ctx context.Context) error {
			want(t, b.Deliver(ctx, waiting("1"), mustNotRun(t)), dedup.Deferred, dedup.ErrNested)
			for _, r := range [][]dedup.Result{
				deliverEach(ctx, b, []dedup.Delivery{waiting("1")}, 1, func(context.Context, int) error { return errBoom }),
				deliverTogether(ctx, b, []dedup.Delivery{waiting("1")}, func(context.Context, []int) error { return errBoom }),
			} {
				want(t, r[0], dedup.Deferred, dedup.ErrNested)
			}
			return nil
		})
		want(t, r, dedup.Ran, nil)
		if took := time.Since(start); took > time.Second {
			t.Errorf("took %v, want an immediate error", took)
		}
	})
}

func TestBatchesWithCommonKeysDoNotWaitForEachOther(t *testing.T) {
	for name, deliver := range map[string]func(*fixture, []dedup.Delivery) []dedup.Result{
		"each": func(b *fixture, ds []dedup.Delivery) []dedup.Result {
			return deliverEach(context.Background(), b, ds, 1, func(ctx context.Context, i int) error {
				return runsKey(ctx, ds[i].Key)
			})
		},
		"together": func(b *fixture, ds []dedup.Delivery) []dedup.Result {
			return deliverTogether(context.Background(), b, ds, func(ctx context.Context, acquired []int) error {
				if len(acquired) == 1 {
					return runsKey(ctx, ds[acquired[0]].Key)
				}
				return holdFor(time.Second)(ctx)
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, _ := newFlaky(t)
				start := time.Now()
				var all sync.WaitGroup
				for _, ids := range [][]string{{"1", "a", "2"}, {"2", "b", "1", "1"}} {
					all.Go(func() {
						var ds []dedup.Delivery
						for _, id := range ids {
							ds = append(ds, waiting(id))
						}
						for i, r := range deliver(b, ds) {
							if !r.Outcome.Finished() {
								t.Errorf("%s: got %v, %v", ids[i], r.Outcome, r.Err)
							}
						}
					})
				}
				all.Wait()
				if took := time.Since(start); took > 4*time.Second {
					t.Errorf("took %v: batches waited for each other", took)
				}
				ran := 0
				for range 7 {
					if e := <-b.events; e.Outcome == dedup.Ran {
						ran++
					}
				}
				if ran != 4 {
					t.Errorf("got %d runs, want one for each of 4 keys", ran)
				}
			})
		})
	}
}

// runsKey takes a second and fails when its context is not that of k.
func runsKey(ctx context.Context, k store.Key) error {
	if r, _ := dedup.FromContext(ctx); r.Key != k {
		return fmt.Errorf("runs for %v instead of %v", r.Key, k)
	}
	return holdFor(time.Second)(ctx)
}

func TestADuplicateInABatchRunsAfterTheFirstHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := newFlaky(t)
		ds := []dedup.Delivery{waiting("1"), waiting("2"), waiting("3")}
		for name, deliver := range map[string]func(func(i int)) []dedup.Result{
			"each": func(note func(int)) []dedup.Result {
				return deliverEach(t.Context(), b, ds, 1, func(_ context.Context, i int) error { note(i); return nil })
			},
			"together": func(note func(int)) []dedup.Result {
				return deliverTogether(t.Context(), b, ds, func(_ context.Context, acquired []int) error {
					for _, i := range acquired {
						note(i)
					}
					return nil
				})
			},
		} {
			for i := range ds {
				ds[i].Key.ID += name
			}
			go b.Deliver(t.Context(), ds[0], func(context.Context) error { time.Sleep(time.Second); return errBoom })
			go b.Deliver(t.Context(), ds[2], func(context.Context) error { time.Sleep(2 * time.Second); return errBoom })
			synctest.Wait()
			var mu sync.Mutex
			var ran []int
			for i, r := range deliver(func(i int) { mu.Lock(); defer mu.Unlock(); ran = append(ran, i) }) {
				if want(t, r, dedup.Ran, nil); (r.Attempt == 2) != (i != 1) {
					t.Errorf("%s, %d: got attempt %d", name, i, r.Attempt)
				}
			}
			if !slices.Equal(ran, []int{1, 0, 2}) {
				t.Errorf("%s: ran %v, want 1 immediately and the others after the failures", name, ran)
			}
		}
	})
}

// Three messages of a batch take over their keys from a crashed consumer together, but only one handler may run at a
// time.
func TestAMessageThatWaitedForItsKeyStartsOnlyWithAValidClaim(t *testing.T) {
	for name, firstHandler := range map[string]func(l *lossy, cancel func()){
		"the leases are lost": func(l *lossy, _ func()) { l.goAway(8 * time.Second); time.Sleep(10 * time.Second) },
		"the time is up":      func(*lossy, func()) { time.Sleep(time.Minute) },
		"the caller gives up": func(_ *lossy, cancel func()) { time.Sleep(2 * time.Second); cancel() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, l := newLossy(t, losses["refused"])
				ds := []dedup.Delivery{waiting("1"), waiting("2"), waiting("3")}
				for _, d := range ds {
					if _, err := b.one.Claim(t.Context(), claimOf(d)); err != nil {
						t.Fatal(err)
					}
				}
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				var first sync.Once
				results := deliverEach(ctx, b, ds, 1, func(ctx context.Context, i int) error {
					if ctx.Err() != nil {
						t.Errorf("message %d has started after %v", i, context.Cause(ctx))
					}
					first.Do(func() { firstHandler(l, cancel) })
					return nil
				})
				if !slices.ContainsFunc(results, func(r dedup.Result) bool { return r.Outcome == dedup.Deferred }) {
					t.Errorf("got %+v, want that the later messages are deferred", results)
				}
			})
		})
	}
}

func TestWaitingDuplicatesStopOnDrainOrCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := newFlaky(t)
		var first, copies sync.WaitGroup
		first.Go(func() { b.Deliver(t.Context(), waiting("1"), holdFor(10*time.Second)) })
		synctest.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		copies.Go(func() { want(t, b.Deliver(ctx, waiting("1"), mustNotRun(t)), dedup.Deferred, context.Canceled) })
		copies.Go(func() {
			want(t, b.Deliver(t.Context(), waiting("1"), mustNotRun(t)), dedup.Deferred, dedup.ErrDraining)
		})
		time.Sleep(time.Second)
		start := time.Now()
		cancel()
		synctest.Wait()
		if got := b.Stats().Waiting; got != 1 {
			t.Errorf("waiting: got %d, want 1", got)
		}
		b.StopWaiting()
		copies.Wait()
		if took := time.Since(start); took != 0 {
			t.Errorf("took %v", took)
		}
		first.Wait()
	})
}

func TestNextDuplicateLeadsWhenTheFirstIsCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, f := newFlaky(t)
		f.Next(flakystore.Claim, flakystore.Slow)
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		var first sync.WaitGroup
		first.Go(func() {
			if r := b.Deliver(ctx, waiting("1"), mustNotRun(t)); r.Outcome != dedup.Deferred || errors.Is(r.Err, dedup.ErrBusy) {
				t.Errorf("got %v, %v; want deferred without a claim", r.Outcome, r.Err)
			}
		})
		synctest.Wait()
		want(t, b.Deliver(t.Context(), waiting("1"), succeed), dedup.Ran, nil)
		first.Wait()
	})
}

// ownersOf notes the tokens of claims.
type ownersOf struct {
	store.Store
	mu      sync.Mutex
	claimed []store.Owner // guarded by mu
}

func (s *ownersOf) Claim(ctx context.Context, claims []store.Claim) {
	s.mu.Lock()
	for _, c := range claims {
		s.claimed = append(s.claimed, c.Owner)
	}
	s.mu.Unlock()
	s.Store.Claim(ctx, claims)
}

func TestMessageWithoutRetriesWaitsWhenBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		d := dedup.Delivery{Key: key("1"), Policy: short(), MaxWait: time.Minute}
		asked := 0
		d.Policy.Verifier = func(context.Context, store.Key) (dedup.Verdict, error) {
			if asked++; asked < 3 {
				return dedup.Unknown, nil
			}
			return dedup.NotHappened, nil
		}
		want(t, b.Deliver(t.Context(), d, fail), dedup.Failed, errBoom)
		start := time.Now()
		want(t, b.Deliver(t.Context(), d, succeed), dedup.Ran, nil)
		if took := time.Since(start); took != 10*time.Second || asked != 3 {
			t.Errorf("asked %d times in %v, want the third result after 10s", asked, took)
		}
		d.Key = key("2")
		if _, err := b.one.Claim(t.Context(), store.Claim{
			Key: d.Key, Owner: store.NewOwner(), Lease: time.Hour, AttemptRetention: time.Hour,
		}); err != nil {
			t.Fatal(err)
		}
		for name, deliver := range ways {
			start = time.Now()
			r := deliver(t.Context(), b.Guard, []dedup.Delivery{d}, func(string) error { return nil })[0]
			want(t, r, dedup.Deferred, dedup.ErrExhausted)
			if took := time.Since(start); took != time.Minute || !errors.Is(r.Err, dedup.ErrBusy) {
				t.Errorf("%s: ended after %v with %v, want after a minute, because the key is busy", name, took, r.Err)
			}
		}
	})
}

func TestAWaitingDeliveryAsksAFailingVerifierOnceASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := memstore.New(memstore.Options{})
		if err != nil {
			t.Fatal(err)
		}
		g, err := dedup.New(s, dedup.Options{Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		down := errors.New("the bank is down")
		fail := func(context.Context) error { return down }
		d := dedup.Delivery{Key: store.Key{Application: "billing", Topic: "orders", ID: "A1"}}
		g.Deliver(t.Context(), d, fail)
		go func(duplicate dedup.Delivery) { // The end of each duplicate wakes the waiting delivery.
			for range 30 {
				time.Sleep(70 * time.Millisecond)
				g.Deliver(t.Context(), duplicate, fail)
			}
		}(d)
		calls := 0
		d.MaxWait = 2500 * time.Millisecond
		d.Policy.Verifier = func(context.Context, store.Key) (dedup.Verdict, error) {
			calls++
			return dedup.Unknown, down
		}
		if r := g.Deliver(t.Context(), d, fail); calls != 3 || !errors.Is(r.Err, dedup.ErrExhausted) {
			t.Errorf("got %d calls and %v, want 3 and ErrExhausted", calls, r.Err)
		}
	})
}
