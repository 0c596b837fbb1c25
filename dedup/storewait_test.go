package dedup_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/flakystore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// losses are the ways in which every call to a store fails.
var losses = map[string]*flakystore.Faults{
	"refused":      {Before: 1},
	"replies lost": {After: 1},
	"black hole":   {Lagging: 1, Delay: 100 * time.Hour},
}

// The message must run within two seconds of the recovery.
func TestWaitingMessageRunsSoonAfterStoreRecovers(t *testing.T) {
	for name, f := range losses {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, l := newLossy(t, f)
				const outage = time.Minute
				l.goAway(outage)
				start := time.Now()
				r := b.Deliver(t.Context(), dedup.Delivery{Key: key("1")}, succeed)
				want(t, r, dedup.Ran, nil)
				if late := time.Since(start) - outage; late < 0 || late > 2*time.Second {
					t.Errorf("ran %v after the store came back", late)
				}
				if r.Attempt != 1 || r.Completion() != store.Completed {
					t.Errorf("got %+v, want completed at attempt 1", r)
				}
				if e := <-b.events; e.StoreWaitTime < outage-5*time.Second || e.StoreWaitTime > e.ClaimTime {
					t.Errorf("held for %v of %v, want most of the outage", e.StoreWaitTime, e.ClaimTime)
				}
			})
		})
	}
}

func TestAMessageWaitsForTheStoreUpToTheLimit(t *testing.T) {
	for name, f := range losses {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, l := newLossy(t, f)
				l.set(true)
				p := short()
				p.StoreWait = 20 * time.Second
				start := time.Now()
				r := b.Deliver(t.Context(), dedup.Delivery{Key: key("1"), Policy: p}, mustNotRun(t))
				var cause *store.Error
				if r.Outcome != dedup.Deferred || !errors.As(r.Err, &cause) {
					t.Fatalf("got %v, %v; want deferred by the store's error", r.Outcome, r.Err)
				}
				took := time.Since(start)
				if took < p.StoreWait || took > p.StoreWait+2*settings.CallTimeout+time.Second/2 {
					t.Errorf("took %v, want %v and no more than two calls", took, p.StoreWait)
				}
				l.set(false)
				r = b.Deliver(t.Context(), dedup.Delivery{Key: key("1"), Policy: p}, succeed)
				if f.After == 0 {
					want(t, r, dedup.Ran, nil)
				}
			})
		})
	}
}

func TestEveryTurnHasANewOwnerID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := newLossy(t, losses["refused"])
		l.goAway(30 * time.Second)
		want(t, b.Deliver(t.Context(), dedup.Delivery{Key: key("1")}, succeed), dedup.Ran, nil)
		repeated := 0
		for _, n := range l.claims {
			if n > 1 {
				repeated++
			}
		}
		if len(l.claims) < 50 || repeated != 1 {
			t.Errorf("got %d tokens, %d used again; want one for each turn, and the first repeated", len(l.claims), repeated)
		}
	})
}

func TestAbandonedClaimsBurnNoAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := newLossy(t, losses["replies lost"])
		d := dedup.Delivery{Key: key("1"), Policy: dedup.Policy{MaxAttempts: 1}}
		for range 3 {
			l.goAway(40 * time.Second) // longer than a lease
			r := b.Deliver(t.Context(), d, succeed)
			want(t, r, dedup.Ran, nil)
			if r.Attempt != 1 {
				t.Errorf("attempt: got %d, want 1: nothing had run", r.Attempt)
			}
			d.Key.ID += "+"
		}
		if len(l.claims) != 6 {
			t.Errorf("got %d tokens, want one more for each message, once the first was released", len(l.claims))
		}
	})
}

func TestThousandsOfWaitingMessagesDoNotOverrunTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := newLossy(t, losses["black hole"])
		l.set(true)
		var all sync.WaitGroup
		const n = 2000
		var mu sync.Mutex
		ran := 0
		for i := range n {
			all.Go(func() {
				b.Deliver(t.Context(), dedup.Delivery{Key: key(strconv.Itoa(i))}, func(context.Context) error {
					mu.Lock()
					defer mu.Unlock()
					ran++
					return nil
				})
			})
		}
		time.Sleep(10 * time.Second)
		if s := b.Stats(); s.WaitingForStore != n || s.Running != 0 {
			t.Errorf("gauges: got %+v, want all %d held", s, n)
		}
		l.set(true)
		time.Sleep(60 * time.Second)
		l.mu.Lock()
		if l.asked > 60 || l.busiest > 1 {
			t.Errorf("got %d calls in a minute, %d concurrently; want about one a second, one at a time", l.asked, l.busiest)
		}
		l.mu.Unlock()
		l.set(false)
		time.Sleep(2 * time.Second)
		mu.Lock()
		if ran != n {
			t.Errorf("%d of %d have run after two seconds", ran, n)
		}
		mu.Unlock()
		all.Wait()
		if l.busiest > 200 { // claims in turn, and the completes of those that have run
			t.Errorf("got %d concurrent calls", l.busiest)
		}
	})
}

func TestMessageArrivingDuringOutageWaitsAfterOneCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := newLossy(t, losses["refused"])
		l.goAway(20 * time.Second)
		go b.Deliver(t.Context(), dedup.Delivery{Key: key("1")}, succeed)
		time.Sleep(10 * time.Second)
		go b.Deliver(t.Context(), dedup.Delivery{Key: key("2")}, succeed)
		impatient := dedup.Delivery{Key: key("3"), Policy: dedup.Policy{OnStoreDown: dedup.RetryLater}}
		go b.Deliver(t.Context(), impatient, mustNotRun(t))
		time.Sleep(100 * time.Millisecond)
		if got := b.Stats().WaitingForStore; got != 2 {
			t.Errorf("held: got %d, want 2", got)
		}
		time.Sleep(12 * time.Second)
	})
}

func TestADrainEndsAllWaitingForTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := newLossy(t, losses["replies lost"])
		l.set(true)
		results := make(chan dedup.Result, 2)
		go func() { results <- b.Deliver(t.Context(), dedup.Delivery{Key: key("1")}, mustNotRun(t)) }()
		time.Sleep(10 * time.Second)
		start := time.Now()
		b.StopWaiting()
		b.StopWaiting() // which is no mistake
		want(t, <-results, dedup.Deferred, dedup.ErrDraining)
		if took := time.Since(start); took > settings.CallTimeout+time.Second {
			t.Errorf("took %v", took)
		}
		start = time.Now()
		r := b.Deliver(t.Context(), dedup.Delivery{Key: key("2")}, mustNotRun(t))
		want(t, r, dedup.Deferred, dedup.ErrDraining)
		if took := time.Since(start); took > settings.ClaimTimeout+time.Second {
			t.Errorf("a later one took %v", took)
		}
	})
}

func TestCanceledWaitingMessageIsDeferred(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := newLossy(t, losses["refused"])
		l.goAway(time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		start := time.Now()
		if r := b.Deliver(ctx, dedup.Delivery{Key: key("1")}, mustNotRun(t)); r.Outcome != dedup.Deferred || r.Err == nil {
			t.Errorf("got %v, %v; want deferred with a reason", r.Outcome, r.Err)
		}
		if took := time.Since(start); took > 11*time.Second {
			t.Errorf("took %v", took)
		}
		time.Sleep(time.Minute)
	})
}

func TestStartAndEndOfStoreWaitAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		l := &halfLost{Store: newFixture(t, nil).store}
		g, err := dedup.New(l, dedup.Options{Logger: slog.New(slog.NewTextHandler(&out, nil))})
		if err != nil {
			t.Fatal(err)
		}
		var all sync.WaitGroup
		for range 3 {
			all.Go(func() { g.Deliver(t.Context(), dedup.Delivery{Key: key("lost")}, succeed) })
		}
		time.Sleep(20 * time.Second)
		l.back.Store(true)
		all.Wait()
		starts := strings.Count(out.String(), "messages are waiting")
		if ends := strings.Count(out.String(), "no longer waiting"); starts != 1 || ends != 1 {
			t.Errorf("got %d and %d lines, want one each:\n%s", starts, ends, &out)
		}
	})
}

func TestAnErrorThatWaitingCannotFixIsNotWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := &stubClaims{err: &store.Error{Class: store.NotRetryable, Err: errBoom}}
		b := newFixture(t, func(s store.Store) store.Store { broken.Store = s; return broken })
		start := time.Now()
		want(t, b.Deliver(t.Context(), dedup.Delivery{Key: key("1")}, mustNotRun(t)), dedup.Deferred, errBoom)
		if took := time.Since(start); took > time.Second || broken.claims != 1 {
			t.Errorf("took %v and %d claims", took, broken.claims)
		}
	})
}

func TestOwnersGetTimeAfterAnOutage(t *testing.T) {
	const outage = settings.Lease + 3*time.Second
	for name, c := range map[string]struct {
		runs, duplicateAfter time.Duration // counted from the start of the outage
		outage               dedup.StoreDownAction
		newProcess           bool // The process that gets the duplicate starts only then.
	}{
		"the duplicate is held":                  {runs: time.Second, duplicateAfter: 2 * time.Second},
		"it comes just after the store's return": {runs: time.Second, duplicateAfter: outage + time.Millisecond},
		"it is not held":                         {time.Second, outage - time.Second, dedup.RetryLater, false},
		"the owner is still running":             {runs: outage + 20*time.Second, duplicateAfter: 2 * time.Second},
		"a new process gets it":                  {runs: time.Second, duplicateAfter: outage, newProcess: true},
	} {
		for way, deliver := range ways {
			t.Run(name+"/"+way, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					owner, ownersStore := newLossy(t, losses["black hole"])
					other, othersStore := newLossy(t, losses["refused"])
					othersStore.Store = ownersStore.Store
					d := dedup.Delivery{Key: key("1"), Policy: dedup.Policy{OnStoreDown: c.outage}}
					var both sync.WaitGroup
					both.Go(func() {
						want(t, owner.Deliver(t.Context(), d, func(context.Context) error {
							ownersStore.goAway(outage + time.Second) // its client connects a second later
							othersStore.goAway(outage)
							time.Sleep(c.runs)
							return nil
						}), dedup.Ran, nil)
					})
					time.Sleep(c.duplicateAfter + 5*time.Millisecond)
					if c.newProcess {
						var newStore *lossy
						other, newStore = newLossy(t, losses["refused"])
						newStore.Store = ownersStore.Store
					}
					deliver(t.Context(), other.Guard, []dedup.Delivery{d}, func(string) error {
						t.Error("the duplicate ran")
						return nil
					})
					both.Wait()
				})
			})
		}
	}
}

func TestAShortDeadlineTakesOverADeadOwnersKeyOnlyWithWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := newLossy(t, losses["refused"])
		k := key("1")
		if _, err := b.one.Claim(t.Context(), claimOf(dedup.Delivery{Key: k})); err != nil {
			t.Fatal(err)
		}
		requestLater := func() (dedup.Outcome, error) {
			time.Sleep(70 * time.Second)
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			return b.Do(ctx, k, dedup.Policy{}, succeed)
		}
		for _, guard := range []string{"new", "idle"} {
			_, err := requestLater()
			if !errors.Is(err, dedup.ErrBusy) || !strings.Contains(err.Error(), "or run Guard.Watch") {
				t.Errorf("%s guard: got %v, want a busy key with the reason and the remedy", guard, err)
			}
		}
		go func() { _ = b.Watch(t.Context(), k.Application) }() // It fails only without an application.
		if outcome, err := requestLater(); outcome != dedup.Ran {
			t.Errorf("with Watch: got %v, %v, want %v", outcome, err, dedup.Ran)
		}
	})
}

func TestADeadOwnersKeyIsTakenOverAfterOneGracePeriodAtMost(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(b *fixture, l *lossy) // called each second
		want      time.Duration
	}{
		"the store has been responding": {func(b *fixture, _ *lossy) {
			b.Deliver(context.Background(), dedup.Delivery{Key: key(time.Now().String())}, succeed)
		}, 0},
		"the consumer was idle": {func(*fixture, *lossy) {}, 5 * time.Second},
		"other calls keep failing": {func(b *fixture, l *lossy) {
			l.goAway(time.Millisecond)
			b.Deliver(context.Background(), dedup.Delivery{Key: key(time.Now().String())}, succeed)
		}, 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, l := newLossy(t, losses["refused"])
				d := dedup.Delivery{Key: key("1")}
				if _, err := b.one.Claim(t.Context(), claimOf(d)); err != nil {
					t.Fatal(err)
				}
				var others sync.WaitGroup
				defer others.Wait()
				others.Go(func() {
					for range 90 {
						c.meanwhile(b, l)
						time.Sleep(time.Second)
					}
				})
				time.Sleep(70 * time.Second)
				start := time.Now()
				want(t, b.Deliver(t.Context(), d, succeed), dedup.Ran, nil)
				if took := time.Since(start); took < c.want || took > c.want+100*time.Millisecond {
					t.Errorf("took over after %v, want %v", took, c.want)
				}
			})
		})
	}
}

// A delivery on its last retry must not wait beyond MaxWait, run early, or be reported as out of retries.
func TestMaxWaitLimitsTheWaitForATakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := newLossy(t, losses["refused"])
		d := dedup.Delivery{Key: key("1"), MaxWait: 2 * time.Second}
		if _, err := b.one.Claim(t.Context(), claimOf(d)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(70 * time.Second)
		start := time.Now()
		r := b.Deliver(t.Context(), d, mustNotRun(t))
		want(t, r, dedup.Deferred, dedup.ErrBusy)
		if took := time.Since(start); took.Truncate(time.Second) != d.MaxWait || errors.Is(r.Err, dedup.ErrExhausted) {
			t.Errorf("got %v after %v, want a busy key without ErrExhausted after %v", r.Err, took, d.MaxWait)
		}
		time.Sleep(r.RetryAfter)
		want(t, b.Deliver(t.Context(), d, succeed), dedup.Ran, nil)
		if took := time.Since(start); took.Truncate(time.Second) != 5*time.Second {
			t.Errorf("took the key over after %v, want the whole grace period of 5s", took)
		}
	})
}
