package dedup_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/flakystore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func newFlaky(t *testing.T) (*fixture, *flakystore.Faults) {
	f := &flakystore.Faults{Delay: time.Minute}
	return newFixture(t, func(s store.Store) store.Store { return f.Wrap(s) }), f
}

// down cuts every call from now on, up to a number that no test reaches.
func down(f *flakystore.Faults, kind flakystore.Fault, ops ...string) {
	for _, op := range ops {
		for range 500 {
			f.Next(op, kind)
		}
	}
}

func TestALostReplyOfAClaimIsRepeatedAndRunsNow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, f := newFlaky(t)
		f.Next(flakystore.Claim, flakystore.CutAfter, flakystore.CutBefore)
		r := b.Deliver(t.Context(), dedup.Delivery{Key: key("1"), Policy: short()}, succeed)
		want(t, r, dedup.Ran, nil)
		if r.Attempt != 1 || r.Completion() != store.Completed || f.Calls(flakystore.Claim) != 3 {
			t.Errorf("got %+v after %d claims, want completed at attempt 1 after 3", r, f.Calls(flakystore.Claim))
		}
	})
}

func TestRetryLaterDefersWithinTheClaimTimeout(t *testing.T) {
	for name, c := range map[string]struct {
		fault                     flakystore.Fault
		atLeast, atMost, releases int // calls
	}{
		"refused":      {flakystore.CutBefore, 9, 16, 0},
		"replies lost": {flakystore.CutAfter, 9, 16, 1},
		"black hole":   {flakystore.Slow, 3, 4, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, f := newFlaky(t)
				down(f, c.fault, flakystore.Claim)
				p := short()
				p.OnStoreDown = dedup.RetryLater
				d := dedup.Delivery{Key: key("1"), Policy: p}
				start := time.Now()
				r := b.Deliver(t.Context(), d, mustNotRun(t))
				if took := time.Since(start); took > settings.ClaimTimeout+settings.CallTimeout {
					t.Errorf("took %v", took)
				}
				var cause *store.Error
				if r.Outcome != dedup.Deferred || !errors.As(r.Err, &cause) {
					t.Fatalf("got %v, %v; want deferred by the store's error", r.Outcome, r.Err)
				}
				claims := f.Calls(flakystore.Claim)
				releases := f.Calls(flakystore.Release)
				if claims < c.atLeast || claims > c.atMost || releases != c.releases {
					t.Errorf("got %d claims, %d releases; want %d to %d, %d", claims, releases, c.atLeast, c.atMost, c.releases)
				}
			})
		})
	}
}

func TestAClaimThatMayHaveLandedIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent := &silentClaims{on: true}
		b := newFixture(t, func(s store.Store) store.Store { silent.Store = s; return silent })
		d := dedup.Delivery{Key: key("1"), Policy: short()}
		want(t, b.Deliver(t.Context(), d, mustNotRun(t)), dedup.Deferred, errBoom)
		silent.on = false
		r := b.Deliver(t.Context(), d, succeed)
		want(t, r, dedup.Ran, nil)
		if r.Attempt != 1 {
			t.Errorf("attempt: got %d, want 1: nothing had run", r.Attempt)
		}
	})
}

func TestAPermanentErrorIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := &stubClaims{err: &store.Error{Class: store.NotRetryable, Err: errBoom}}
		b := newFixture(t, func(s store.Store) store.Store { broken.Store = s; return broken })
		r := b.Deliver(t.Context(), dedup.Delivery{Key: key("1"), Policy: short()}, mustNotRun(t))
		want(t, r, dedup.Deferred, errBoom)
		if broken.claims != 1 {
			t.Errorf("claims: got %d, want 1", broken.claims)
		}
	})
}

func TestResponseWithoutClaimResultNeverRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := &stubClaims{} // returns the zero ClaimResult and no error
		b := newFixture(t, func(s store.Store) store.Store { broken.Store = s; return broken })
		r := b.Deliver(t.Context(), dedup.Delivery{Key: key("1"), Policy: short()}, mustNotRun(t))
		if r.Outcome != dedup.Deferred || r.Err == nil {
			t.Errorf("got %v, %v; want deferred with a reason", r.Outcome, r.Err)
		}
	})
}

func TestRunUnprotectedRunsAndRecordsAfterwards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, f := newFlaky(t)
		down(f, flakystore.CutBefore, flakystore.Claim)
		p := short()
		p.OnStoreDown = dedup.RunUnprotected
		d := dedup.Delivery{Key: key("1"), Policy: p}
		r := b.Deliver(t.Context(), d, func(ctx context.Context) error {
			if running, _ := dedup.FromContext(ctx); !running.Unprotected {
				t.Error("the handler cannot see that it runs unprotected")
			}
			if _, err := dedup.FencingToken(ctx); !errors.Is(err, dedup.ErrNoFencingToken) {
				t.Errorf("fence: got %v, want ErrNoFencingToken", err)
			}
			time.Sleep(5 * time.Second) // longer than a lease that nobody holds
			return ctx.Err()
		})
		want(t, r, dedup.Ran, nil)
		if !r.Unprotected || r.Completion() != store.Recreated || r.Canceled {
			t.Errorf("got %+v, want unprotected, recreated, not canceled", r)
		}
		if v, err := b.one.Claim(t.Context(), claimOf(d)); err != nil || v.State != store.Done {
			t.Errorf("afterwards: got %v, %v; want done", v.State, err)
		}
		want(t, b.Deliver(t.Context(), dedup.Delivery{Key: key("2"), Policy: p}, fail), dedup.Failed, errBoom)
	})
}

func TestALeaseIsKeptThroughAShortOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, f := newFlaky(t)
		f.Next(flakystore.Renew, flakystore.CutBefore, flakystore.CutAfter, flakystore.CutBefore)
		d := dedup.Delivery{Key: key("1"), Policy: short()}
		r := b.Deliver(t.Context(), d, func(ctx context.Context) error {
			time.Sleep(10 * time.Second)
			return ctx.Err()
		})
		want(t, r, dedup.Ran, nil)
		if r.Canceled {
			t.Error("the handler was canceled")
		}
	})
}

func TestALeaseThatCannotBeRenewedIsGivenUpInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, f := newFlaky(t)
		down(f, flakystore.Slow, flakystore.Renew)
		d := dedup.Delivery{Key: key("1"), Policy: short()}
		r := b.Deliver(t.Context(), d, func(ctx context.Context) error {
			start := time.Now()
			<-ctx.Done()
			if took := time.Since(start); took != d.Policy.Lease-time.Millisecond || context.Cause(ctx) != dedup.ErrLeaseLost {
				t.Errorf("canceled after %v by %v, want the lease, lease lost", took, context.Cause(ctx))
			}
			return ctx.Err()
		})
		want(t, r, dedup.Failed, context.Canceled)
	})
}

func TestASlowGrantIsClaimedAgainBeforeItRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := &lateReply{delay: 900 * time.Millisecond, times: 2}
		b := newFixture(t, func(s store.Store) store.Store { slow.Store = s.(*memstore.Store); return slow })
		p := dedup.Policy{Lease: time.Second, MaxConsumeTime: 20 * time.Second}
		r := b.Deliver(t.Context(), dedup.Delivery{Key: key("1"), Policy: p}, succeed)
		want(t, r, dedup.Ran, nil)
		if slow.claims != 3 || r.Attempt != 1 {
			t.Errorf("got %d claims, attempt %d; want 3 and 1", slow.claims, r.Attempt)
		}
	})
}

func TestAlwaysSlowStoreDefersAndLeavesKeyFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := &lateReply{delay: 900 * time.Millisecond, times: 1000}
		b := newFixture(t, func(s store.Store) store.Store { slow.Store = s.(*memstore.Store); return slow })
		p := dedup.Policy{Lease: time.Second, MaxConsumeTime: 20 * time.Second}
		d := dedup.Delivery{Key: key("1"), Policy: p}
		if r := b.Deliver(t.Context(), d, mustNotRun(t)); r.Outcome != dedup.Deferred || r.Err == nil {
			t.Fatalf("got %v, %v; want deferred with a reason", r.Outcome, r.Err)
		}
		slow.times = 0
		want(t, b.Deliver(t.Context(), d, succeed), dedup.Ran, nil)
	})
}

func TestALateGrantIsReleasedWhenNothingRunsUnderIt(t *testing.T) {
	for name, c := range map[string]struct {
		outage dedup.StoreDownAction
		abort  bool
	}{
		"the store goes away": {dedup.RetryLater, false}, "the caller goes away": {dedup.RetryLater, true},
		"it fails unprotected": {dedup.RunUnprotected, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				slow := &lateReply{delay: 900 * time.Millisecond, times: 1}
				f := &flakystore.Faults{}
				f.Next(flakystore.Claim, flakystore.None)
				down(f, flakystore.CutBefore, flakystore.Claim)
				b := newFixture(t, func(s store.Store) store.Store {
					slow.Store = s.(*memstore.Store)
					return f.Wrap(slow)
				})
				p := dedup.Policy{Lease: time.Second, MaxConsumeTime: time.Hour, OnStoreDown: c.outage}
				if c.abort {
					time.AfterFunc(800*time.Millisecond, cancel)
				}
				r := b.Deliver(ctx, dedup.Delivery{Key: key("1"), Policy: p}, fail)
				if unprotected := c.outage == dedup.RunUnprotected; (r.Outcome == dedup.Failed) != unprotected {
					t.Errorf("got %v, %v; want failed only if it ran unprotected", r.Outcome, r.Err)
				}
				if f.Calls(flakystore.Release) != 1 || r.RetryAfter != 0 {
					t.Errorf("got %d releases and %v left, want one and nothing", f.Calls(flakystore.Release), r.RetryAfter)
				}
			})
		})
	}
}

func claimOf(d dedup.Delivery) store.Claim {
	p := d.Policy.WithDefaults()
	return store.Claim{Key: d.Key, Owner: store.NewOwner(), Lease: p.Lease, AttemptRetention: p.AttemptRetention}
}
