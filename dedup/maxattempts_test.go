package dedup_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/flakystore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// deliverAll delivers keys in one of the ways that there are, and calls run for
// each that is acquired.
type deliverAll func(context.Context, *dedup.Guard, []dedup.Delivery, func(id string) error) []dedup.Result

var ways = map[string]deliverAll{
	"one by one": func(ctx context.Context, g *dedup.Guard, ds []dedup.Delivery, run func(string) error) []dedup.Result {
		results := make([]dedup.Result, len(ds))
		var all sync.WaitGroup
		for i, d := range ds {
			all.Go(func() {
				results[i] = g.Deliver(ctx, d, func(context.Context) error { return run(d.Key.ID) })
			})
		}
		all.Wait()
		return results
	},
	"each of a batch": func(ctx context.Context, g *dedup.Guard, ds []dedup.Delivery, run func(string) error) []dedup.Result {
		return deliverEach(ctx, g, ds, len(ds), func(_ context.Context, i int) error { return run(ds[i].Key.ID) })
	},
	"together": func(ctx context.Context, g *dedup.Guard, ds []dedup.Delivery, run func(string) error) []dedup.Result {
		return deliverTogether(ctx, g, ds, func(_ context.Context, acquired []int) error {
			ids := ""
			for _, i := range acquired {
				ids += ds[i].Key.ID
			}
			return run(ids)
		})
	},
}

// abandon claims the keys and never settles them, like a process that another message in the batch has killed, possibly
// after their handlers started. It returns when the leases have expired.
func abandon(t *testing.T, s store.Store, ds []dedup.Delivery, started bool) {
	t.Helper()
	for _, d := range ds {
		claims := []store.Claim{{Key: d.Key, Owner: store.NewOwner(), Lease: time.Second, AttemptRetention: time.Hour}}
		if started {
			claims = append(claims, store.Claim{
				Key: d.Key.OfMessage(d.Message), Owner: store.NewOwner(), Lease: time.Millisecond, AttemptRetention: time.Hour,
			})
		}
		s.Claim(t.Context(), claims)
		for _, c := range claims {
			if c.Err != nil || c.Result.State != store.Claimed {
				t.Fatalf("claim: got %+v, %v", c.Result, c.Err)
			}
		}
	}
	time.Sleep(time.Second)
}

func limited(n int, most int) (ds []dedup.Delivery) {
	for i := range n {
		p := short()
		p.MaxAttempts = most
		ds = append(ds, dedup.Delivery{Key: key(fmt.Sprint(i)), Policy: p})
	}
	return ds
}

func TestNeighborsOfCrashingMessageRunBeforeDeadLettering(t *testing.T) {
	for name, deliver := range ways {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newFixture(t, nil)
				ds := limited(8, 2)
				for n := range 5 {
					abandon(t, b.store, ds, n == 3)
				}
				var running, most atomic.Int32
				ran := map[string]int{}
				for i, r := range deliver(t.Context(), b.Guard, ds, func(id string) error {
					most.Store(max(most.Load(), running.Add(1)))
					defer running.Add(-1)
					ran[id]++ // no other runs beside it
					time.Sleep(100 * time.Millisecond)
					return nil
				}) {
					want(t, r, dedup.Ran, nil)
					if id := ds[i].Key.ID; ran[id] != 1 || r.Attempt != 6 {
						t.Errorf("key %s: got %d runs of its own, and attempt %d; want 1 and 6", id, ran[id], r.Attempt)
					}
				}
				if most.Load() != 1 {
					t.Errorf("%d suspects ran concurrently, want 1", most.Load())
				}
			})
		})
	}
}

func TestRetriesAfterFailureOrFirstCrashRunConcurrently(t *testing.T) {
	for name, deliver := range ways {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newFixture(t, nil)
				ds := limited(8, 5)
				deliver(t.Context(), b.Guard, ds[:4], func(string) error { return errBoom })
				abandon(t, b.store, ds[4:], false)
				start := time.Now()
				for _, r := range deliver(t.Context(), b.Guard, ds, func(string) error { time.Sleep(time.Second); return nil }) {
					want(t, r, dedup.Ran, nil)
				}
				if took := time.Since(start); took > 1500*time.Millisecond {
					t.Errorf("8 retries of a second took %v, want them side by side", took)
				}
			})
		})
	}
}

// dying is a store that the process cannot reach any more once it is dead.
type dying struct {
	store.Store
	dead *atomic.Bool
}

func (d dying) Claim(ctx context.Context, claims []store.Claim) {
	if d.dead.Load() {
		setResults(claims, store.ClaimResult{}, &store.Error{Class: store.NotApplied, Err: errBoom})
		return
	}
	d.Store.Claim(ctx, claims)
}

func (d dying) Settle(ctx context.Context, settlements []store.Settlement) {
	if d.dead.Load() {
		settleBut(ctx, d.Store, settlements, store.Release, &store.Error{Class: store.NotApplied, Err: errBoom})
		return
	}
	d.Store.Settle(ctx, settlements)
}

func TestCrashingMessageIsDeadLetteredAfterMaxAttempts(t *testing.T) {
	for most := 1; most <= 3; most++ {
		synctest.Test(t, func(t *testing.T) {
			var dead atomic.Bool
			b := newFixture(t, func(s store.Store) store.Store { return dying{s, &dead} })
			d := limited(1, most)[0]
			runs := 0
			for d.Message = 1; ; time.Sleep(time.Minute) {
				dead.Store(false)
				r := b.Deliver(t.Context(), d, func(context.Context) error {
					runs++
					dead.Store(true)
					return errBoom
				})
				if r.Outcome == dedup.Dead && !r.HandlerFailed {
					want(t, r, dedup.Dead, dedup.ErrDeadLettered)
					break
				}
			}
			if runs != most+2 { // the first is not counted, and one more may have been the fault of others
				t.Errorf("got %d runs, want MaxAttempts (%d) and two", runs, most)
			}
		})
	}
}

func TestResentDeadLetterRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		d := limited(1, 2)[0]
		for _, c := range []struct {
			message uint64
			fail    error
			outcome dedup.Outcome
		}{{1, dedup.Permanent(errBoom), dedup.Dead}, {2, errBoom, dedup.Failed}} {
			d.Message = c.message
			if c.message == 2 {
				want(t, b.Deliver(t.Context(), d, fail), dedup.Failed, errBoom)
			}
			want(t, b.Deliver(t.Context(), d, returning(c.fail)), c.outcome, errBoom)
			want(t, b.Deliver(t.Context(), d, mustNotRun(t)), dedup.Dead, dedup.ErrDeadLettered)
		}
		d.Message = 3
		want(t, b.Deliver(t.Context(), d, succeed), dedup.Ran, nil)
	})
}

func TestFailureToStartIsNotAnAttempt(t *testing.T) {
	for name, deliver := range ways {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newFixture(t, nil)
				ds := limited(3, 1)
				abandon(t, b.store, ds[:1], false) // a suspect, whose start is on record before it is known that there is none
				for range 5 {
					for _, r := range deliver(t.Context(), b.Guard, ds, func(string) error { return dedup.NotStarted(errBoom) }) {
						want(t, r, dedup.Deferred, errBoom)
					}
				}
				for _, r := range deliver(t.Context(), b.Guard, ds, func(string) error { return nil }) {
					want(t, r, dedup.Ran, nil)
				}
			})
		})
	}
}

func TestASuspectMayDeliverAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		ds := limited(2, 3)
		abandon(t, b.store, ds, true)
		want(t, b.Deliver(t.Context(), ds[0], func(ctx context.Context) error {
			return b.Deliver(ctx, ds[1], succeed).Err
		}), dedup.Ran, nil)
	})
}

func TestHangingSuspectDoesNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		ds := limited(2, 3)
		abandon(t, b.store, ds, true)
		over := make(chan struct{})
		var first sync.WaitGroup
		first.Go(func() {
			b.Deliver(t.Context(), ds[0], func(context.Context) error { <-over; return nil })
		})
		time.Sleep(15 * time.Second)
		want(t, b.Deliver(t.Context(), ds[1], succeed), dedup.Ran, nil) // when max consume of the first is over
		close(over)
		first.Wait()
	})
}

// sent is a delivery of the message of that number, all with one key.
func sent(message uint64, most int) dedup.Delivery {
	d := limited(1, most)[0]
	d.Message = message
	return d
}

func TestACorrectedMessageHasAllItsAttempts(t *testing.T) {
	for most := 1; most <= 3; most++ {
		for name, before := range map[string]func(*fixture, dedup.Delivery){
			"it was busy before": func(b *fixture, corrected dedup.Delivery) {
				b.Deliver(t.Context(), sent(1, most), func(ctx context.Context) error {
					want(t, b.Deliver(context.WithoutCancel(t.Context()), corrected, mustNotRun(t)), dedup.Deferred, dedup.ErrBusy)
					return errBoom
				})
			},
			"a process has died before": func(b *fixture, _ dedup.Delivery) {
				abandon(t, b.store, []dedup.Delivery{sent(1, most)}, false)
			},
			"others were given up before": func(b *fixture, _ dedup.Delivery) {
				want(t, b.Deliver(t.Context(), sent(3, most), func(context.Context) error {
					return dedup.Permanent(errBoom)
				}), dedup.Dead, errBoom)
				if r := b.Deliver(t.Context(), sent(4, most), fail); !r.HandlerFailed {
					t.Errorf("got %v, %v, want a run that fails", r.Outcome, r.Err)
				}
			},
		} {
			t.Run(fmt.Sprint(name, most), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b := newFixture(t, nil)
					wrong := sent(1, most)
					corrected := sent(2, most)
					before(b, corrected)
					for r := (dedup.Result{}); r.Outcome != dedup.Dead; {
						r = b.Deliver(t.Context(), wrong, fail)
					}
					for range most - 1 {
						want(t, b.Deliver(t.Context(), corrected, fail), dedup.Failed, errBoom)
						want(t, b.Deliver(t.Context(), wrong, mustNotRun(t)), dedup.Dead, dedup.ErrDeadLettered)
					}
					want(t, b.Deliver(t.Context(), corrected, succeed), dedup.Ran, nil)
				})
			})
		}
	}
}

func TestCrashingMessagesDoNotClearEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dead atomic.Bool
		b := newFixture(t, func(s store.Store) store.Store { return dying{s, &dead} })
		runs := map[uint64]int{}
		deadLetters := map[uint64]bool{}
		for n := uint64(0); n < 100 && len(deadLetters) < 2; n++ {
			d := sent(1+n%2, 3)
			r := b.Deliver(t.Context(), d, func(context.Context) error {
				runs[d.Message]++
				dead.Store(true)
				return errBoom
			})
			dead.Store(false)
			if errors.Is(r.Err, dedup.ErrDeadLettered) {
				deadLetters[d.Message] = true
			}
			time.Sleep(time.Minute)
		}
		if len(deadLetters) != 2 || runs[1]+runs[2] > 9 {
			t.Errorf("got %v runs and dead %v, want both dead after four each and the first", runs, deadLetters)
		}
	})
}

func TestInterruptedRunIsNotAnAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		d := sent(1, 2)
		want(t, b.Deliver(t.Context(), d, fail), dedup.Failed, errBoom)
		for range 5 {
			ctx, stop := context.WithCancel(t.Context())
			want(t, b.Deliver(ctx, d, func(context.Context) error { stop(); return errBoom }), dedup.Failed, errBoom)
		}
		want(t, b.Deliver(t.Context(), d, fail), dedup.Failed, errBoom)
		want(t, b.Deliver(t.Context(), d, mustNotRun(t)), dedup.Dead, dedup.ErrDeadLettered)
	})
}

func TestRunEndedByOutageIsNotAnAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := newLossy(t, &flakystore.Faults{Before: 1})
		d := sent(1, 2)
		want(t, b.Deliver(t.Context(), d, fail), dedup.Failed, errBoom)
		for range 5 {
			r := b.Deliver(t.Context(), d, func(ctx context.Context) error {
				l.goAway(10 * time.Second)
				<-ctx.Done()
				return ctx.Err()
			})
			want(t, r, dedup.Failed, context.Canceled)
		}
		want(t, b.Deliver(t.Context(), d, succeed), dedup.Ran, nil)
	})
}

func TestUnrevertedCountIsCountedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, fault := range []flakystore.Fault{flakystore.CutBefore, flakystore.CutAfter} {
			b, f := newFlaky(t)
			d := sent(1, 2)
			abandon(t, b.store, []dedup.Delivery{d}, true)
			f.Next(flakystore.Release, fault)
			want(t, b.Deliver(t.Context(), d, succeed), dedup.Ran, nil)
			b.wantCounts(t, d, 2)
		}
	})
}

// delayedCount holds back the first claim of a counter, and applies it after the third, whose reply is then lost.
type delayedCount struct {
	store.Store
	counter store.Key
	claims  []store.Claim
}

func (s *delayedCount) Claim(ctx context.Context, claims []store.Claim) {
	if claims[0].Key != s.counter {
		s.Store.Claim(ctx, claims)
		return
	}
	s.claims = append(s.claims, claims[0])
	switch len(s.claims) {
	case 1:
	case 3:
		s.Store.Claim(ctx, claims)
		time.Sleep(time.Millisecond)
		s.Store.Claim(ctx, s.claims[:1])
	default:
		s.Store.Claim(ctx, claims)
		return
	}
	claims[0].Err = simStoreError(store.MaybeApplied)
}

// If a message were counted before and after its wait for isolation, the two owner IDs could take the counter over
// from each other, and each takeover would count as a run.
func TestDelayedCountDoesNotDeadLetterUnrunMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := sent(1, 1)
		b := newFixture(t, func(s store.Store) store.Store {
			return &delayedCount{Store: s, counter: d.Key.OfMessage(d.Message)}
		})
		abandon(t, b.store, []dedup.Delivery{d}, false)
		want(t, b.Deliver(t.Context(), d, succeed), dedup.Ran, nil)
		b.wantCounts(t, d, 1)
	})
}

func TestMessageWaitingForItsTurnIsNotCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		ds := limited(4, 2)
		abandon(t, b.store, ds, true)
		deliverTogether(t.Context(), b, ds, func(_ context.Context, acquired []int) error {
			for i, d := range ds {
				if i == acquired[0] || b.counts(t, d) < 2 {
					continue
				}
				if r, err := b.store.Get(t.Context(), d.Key); err != nil || r.Status != store.StatusDone {
					t.Errorf("key %d is counted while key %d runs", i, acquired[0])
				}
			}
			return nil
		})
	})
}

func (b *fixture) wantCounts(t *testing.T, d dedup.Delivery, want int) {
	t.Helper()
	if got := b.counts(t, d); got != want {
		t.Errorf("%d runs are on record, want %d", got, want)
	}
}

// counts is how many runs of the message of d are on record.
func (b *fixture) counts(t *testing.T, d dedup.Delivery) int {
	r, err := b.store.Get(t.Context(), d.Key.OfMessage(d.Message))
	if err != nil {
		t.Error(err)
	}
	return r.Attempt
}

func TestMessageWithNoTimeLeftIsNotBlamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		ds := limited(3, 1)
		run := func(ctx context.Context, _ int) error { return holdFor(8 * time.Second)(ctx) } // of 20 for all
		results := deliverEach(t.Context(), b, ds, 1, run)
		wantOutcomes(t, results, dedup.Ran, dedup.Ran, dedup.Failed)
		wantOutcomes(t, deliverEach(t.Context(), b, ds[2:], 1, run), dedup.Ran)
	})
}

func TestWholeBatchFailureCountsForNoMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		ds := limited(3, 1)
		wantOutcomes(t, deliverTogether(t.Context(), b, ds, func(context.Context, []int) error { return errBoom }),
			dedup.Failed, dedup.Failed, dedup.Failed)
		for _, d := range ds {
			want(t, b.Deliver(t.Context(), d, succeed), dedup.Ran, nil)
		}
	})
}

// halfSettled loses the first settlement of a count that is given back.
type halfSettled struct {
	*memstore.Store
	lost bool
}

func (h *halfSettled) Settle(ctx context.Context, settlements []store.Settlement) {
	for i := range settlements {
		if s := &settlements[i]; s.Key.CountsRuns() && !s.Ran && !h.lost {
			h.lost = true
			s.Err = &store.Error{Class: store.NotApplied, Err: errBoom}
			continue
		}
		h.Store.Settle(ctx, settlements[i:i+1])
	}
}

func TestCountIsRevertedEvenIfItsNodeFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &halfSettled{}
		b := newFixture(t, func(s store.Store) store.Store { h.Store = s.(*memstore.Store); return h })
		d := sent(1, 1)
		want(t, b.Deliver(t.Context(), sent(2, 1), fail), dedup.Failed, errBoom)
		want(t, b.Deliver(t.Context(), d, func(context.Context) error { return dedup.NotStarted(errBoom) }), dedup.Deferred, errBoom)
		b.wantCounts(t, d, 0)
		if !h.lost {
			t.Error("nothing was lost")
		}
	})
}

// goneWhenCounted loses the reply to the first count, and every call for some time after it.
type goneWhenCounted struct {
	*memstore.Store
	back time.Time
}

func (g *goneWhenCounted) gone() bool { return time.Now().Before(g.back) }

func (g *goneWhenCounted) Claim(ctx context.Context, claims []store.Claim) {
	if !g.gone() {
		g.Store.Claim(ctx, claims)
	}
	if g.back.IsZero() && claims[0].Key.CountsRuns() {
		g.back = time.Now().Add(4 * time.Second)
	}
	if g.gone() {
		setResults(claims, store.ClaimResult{}, &store.Error{Class: store.MaybeApplied, Err: errBoom})
	}
}

func (g *goneWhenCounted) Settle(ctx context.Context, settlements []store.Settlement) {
	if !g.gone() {
		g.Store.Settle(ctx, settlements)
	}
}

func (g *goneWhenCounted) Renew(ctx context.Context, renewals []store.Renewal) {
	if !g.gone() {
		g.Store.Renew(ctx, renewals)
	}
}

func TestCountIsRevertedWhenLeaseIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &goneWhenCounted{}
		b := newFixture(t, func(s store.Store) store.Store { g.Store = s.(*memstore.Store); return g })
		d := sent(1, 1)
		d.Policy.Lease = 2 * time.Second
		abandon(t, b.store, []dedup.Delivery{d}, false)
		want(t, b.Deliver(t.Context(), d, mustNotRun(t)), dedup.Deferred, dedup.ErrLeaseLost)
		b.wantCounts(t, d, 0)
		want(t, b.Deliver(t.Context(), d, succeed), dedup.Ran, nil)
	})
}

// stolenWhenCounted has another consumer finish the key while a run is being counted.
type stolenWhenCounted struct {
	*memstore.Store
	key store.Key
}

func (y stolenWhenCounted) Claim(ctx context.Context, claims []store.Claim) {
	if y.Store.Claim(ctx, claims); claims[0].Key.CountsRuns() {
		_, _ = contract.Single(y.Store).Complete(ctx, y.key, store.NewOwner(), time.Hour) // seen by what follows
		time.Sleep(2 * time.Second)                                                       // a renewal finds out
	}
}

func TestCountIsRevertedWhenAnotherConsumerFinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := sent(1, 2)
		b := newFixture(t, func(s store.Store) store.Store { return stolenWhenCounted{s.(*memstore.Store), d.Key} })
		abandon(t, b.store, []dedup.Delivery{d}, false)
		want(t, b.Deliver(t.Context(), d, mustNotRun(t)), dedup.Deferred, dedup.ErrLeaseLost)
		b.wantCounts(t, d, 0)
	})
}

// The lease is not renewed while a failure is counted, so goroutines that the handler has left behind must stop before.
func TestFailedHandlerIsCanceledBeforeItsRunIsCounted(t *testing.T) {
	for _, way := range []string{"one by one", "each of a batch", "together"} {
		synctest.Test(t, func(t *testing.T) {
			s := newScripted()
			ds := limited(1, 3)
			var handlerCtx context.Context
			handler := func(ctx context.Context) error {
				handlerCtx = ctx
				return errBoom
			}
			var whenCounted error
			s.on("claim", ds[0].Key.OfMessage(0), func(context.Context) error {
				whenCounted = handlerCtx.Err()
				return nil
			})
			switch way {
			case "one by one":
				s.guard.Deliver(t.Context(), ds[0], handler)
			case "each of a batch":
				deliverEach(t.Context(), s.guard, ds, 1, func(ctx context.Context, _ int) error { return handler(ctx) })
			case "together":
				deliverTogether(t.Context(), s.guard, ds, func(ctx context.Context, _ []int) error { return handler(ctx) })
			}
			if whenCounted != context.Canceled {
				t.Errorf("%s: got %v, want %v", way, whenCounted, context.Canceled)
			}
		})
	}
}

func TestUnresponsiveCounterIsRetriedAndAddsNoRunTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScripted()
		d := dedup.Delivery{Key: key("1"), Policy: keptForAWeek}
		d.Policy.MaxAttempts = 3
		counter := d.Key.OfMessage(0)
		s.guard.Deliver(t.Context(), d, fail)
		s.on("claim", counter, func(ctx context.Context) error {
			s.on("claim", counter, nil)
			return hang(ctx)
		})
		want(t, s.guard.Deliver(t.Context(), d, fail), dedup.Failed, errBoom)
		if strings.Contains(s.log.String(), "run_time") {
			t.Errorf("got the log %q, want runs that took no time", &s.log)
		}
		if got := must(s.Get(t.Context(), counter)); got.Attempt != 2 || got.AttemptRetention != 3*time.Hour {
			t.Errorf("got the counter %+v, want two attempts for three hours", got)
		}
	})
}

func TestASuspectIsUncountedEvenDuringAShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScripted()
		ds := limited(1, 5)
		abandon(t, s.db, ds, true)
		abandon(t, s.db, ds, true)
		time.Sleep(time.Minute)
		ctx, shutDown := context.WithCancel(t.Context())
		defer shutDown()
		counter := ds[0].Key.OfMessage(0)
		s.on("release", counter, func(call context.Context) error {
			shutDown()
			if _, limited := call.Deadline(); !limited || call.Err() != nil {
				t.Errorf("got %v and a deadline: %t, want a live context with a deadline", call.Err(), limited)
			}
			return nil
		})
		ds[0].MaxWait = time.Minute
		want(t, s.guard.Deliver(ctx, ds[0], mustNotRun(t)), dedup.Deferred, context.Canceled)
		if got := must(s.Get(t.Context(), counter)).Attempt; got != 2 {
			t.Errorf("got %d attempts, want only the two crashes", got)
		}
	})
}

func TestDeadlineUsesAttemptOnlyIfHandlerHadMostOfTheTime(t *testing.T) {
	const limit = 100 * time.Millisecond
	for name, c := range map[string]struct {
		claimTime time.Duration
		cancel    bool
		attempts  int
	}{
		"it expires in the handler":      {attempts: 1},
		"it expires after a short wait":  {claimTime: limit * 4 / 10, attempts: 1},
		"it expires after a long wait":   {claimTime: limit * 6 / 10},
		"it expires before the handler":  {claimTime: 2 * limit},
		"the context is canceled sooner": {cancel: true},
	} {
		for way, deliver := range ways {
			synctest.Test(t, func(t *testing.T) {
				s := newScripted()
				ds := limited(1, 3)
				s.on("claim", ds[0].Key, func(context.Context) error {
					time.Sleep(c.claimTime)
					return nil
				})
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				defer cancel()
				deliver(ctx, s.guard.Guard, ds, func(string) error {
					if c.cancel {
						cancel()
					}
					<-ctx.Done()
					return ctx.Err()
				})
				counter, _ := s.Get(t.Context(), ds[0].Key.OfMessage(0)) // Without a record, no attempt is counted.
				if counter.Attempt != c.attempts {
					t.Errorf("%s, %s: got %d attempts, want %d", name, way, counter.Attempt, c.attempts)
				}
			})
		}
	}
}
