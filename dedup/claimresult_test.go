package dedup_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/flakystore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func TestEveryClaimResultHasItsOutcome(t *testing.T) {
	for _, c := range []struct {
		name        string
		claimResult store.ClaimResult
		outcome     dedup.Outcome
		err         error
	}{
		{"busy", store.ClaimResult{State: store.Busy, LeaseLeft: time.Minute, ExpiryRestored: true}, dedup.Deferred, dedup.ErrBusy},
		{"done", store.ClaimResult{State: store.Done, ExpiryRestored: true}, dedup.Skipped, nil},
		{"dead", store.ClaimResult{State: store.DeadLettered, ExpiryRestored: true}, dedup.Dead, dedup.ErrDeadLettered},
		{"corrupt", store.ClaimResult{State: store.Corrupt}, dedup.Deferred, dedup.ErrCorrupt},
		{"claimed", store.ClaimResult{State: store.Claimed, Attempt: 1, ExpiryRestored: true}, dedup.Ran, nil},
		{"unheard of", store.ClaimResult{State: 77}, dedup.Deferred, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newFixture(t, func(s store.Store) store.Store { return &stubClaims{Store: s, claimResult: c.claimResult} })
				ran := false
				d := dedup.Delivery{Key: key("1"), Policy: short()}
				r := b.Deliver(t.Context(), d, func(context.Context) error { ran = true; return nil })
				if r.Outcome != c.outcome || (c.err != nil && !errors.Is(r.Err, c.err)) || ran != (c.outcome == dedup.Ran) {
					t.Errorf("got %v, %v, ran: %t; want %v, %v", r.Outcome, r.Err, ran, c.outcome, c.err)
				}
				if r.ExpiryRestored != c.claimResult.ExpiryRestored || r.RetryAfter != c.claimResult.LeaseLeft || r.Attempt != c.claimResult.Attempt {
					t.Errorf("got %+v, want what the claimResult said: %+v", r, c.claimResult)
				}
			})
		})
	}
}

func TestAGrantWithMoreThanAThirdOfTheLeaseLeftRuns(t *testing.T) {
	for delay, claims := range map[time.Duration]int{599 * time.Millisecond: 1, 601 * time.Millisecond: 2} {
		t.Run(delay.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				slow := &lateReply{delay: delay, times: 1}
				b := newFixture(t, func(s store.Store) store.Store { slow.Store = s.(*memstore.Store); return slow })
				p := dedup.Policy{Lease: 900 * time.Millisecond, MaxConsumeTime: time.Minute}
				want(t, b.Deliver(t.Context(), dedup.Delivery{Key: key("1"), Policy: p}, succeed), dedup.Ran, nil)
				if slow.claims != claims {
					t.Errorf("got %d claims, want %d", slow.claims, claims)
				}
			})
		})
	}
}

func TestCanceledCallerRunsNothingUnprotected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		broken := &stubClaims{err: &store.Error{Class: store.NotRetryable, Err: errBoom}, meanwhile: cancel}
		b := newFixture(t, func(s store.Store) store.Store { broken.Store = s; return broken })
		p := short()
		p.OnStoreDown = dedup.RunUnprotected
		want(t, b.Deliver(ctx, dedup.Delivery{Key: key("1"), Policy: p}, mustNotRun(t)), dedup.Deferred, errBoom)
	})
}

func TestAFailureWithoutAClaimReleasesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		claim    flakystore.Fault
		releases int
	}{
		"the claim is lost":       {flakystore.None, 0},
		"it ran unprotected":      {flakystore.CutBefore, 0},
		"but its claim may exist": {flakystore.CutAfter, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, f := newFlaky(t)
				down(f, c.claim, flakystore.Claim)
				p := short()
				p.OnStoreDown = dedup.RunUnprotected
				d := dedup.Delivery{Key: key("1"), Policy: p}
				r := b.Deliver(t.Context(), d, func(ctx context.Context) error {
					if c.claim == flakystore.None {
						if _, err := b.one.Complete(ctx, d.Key, store.NewOwner(), time.Hour); err != nil {
							t.Error(err)
						}
						<-ctx.Done()
					}
					return errBoom
				})
				want(t, r, dedup.Failed, errBoom)
				if got := f.Calls(flakystore.Release); got != c.releases {
					t.Errorf("releases: got %d, want %d", got, c.releases)
				}
			})
		})
	}
}

func TestADeadLetterCallIsRepeatedUntilTheStoreIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, f := newFlaky(t)
		f.Next(flakystore.DeadLetter, flakystore.CutBefore, flakystore.CutAfter, flakystore.CutBefore)
		d := dedup.Delivery{Key: key("1"), Policy: short()}
		fatal := func(context.Context) error { return dedup.Permanent(errBoom) }
		want(t, b.Deliver(t.Context(), d, fatal), dedup.Dead, errBoom)
		want(t, b.Deliver(t.Context(), d, mustNotRun(t)), dedup.Dead, dedup.ErrDeadLettered)
		if got := f.Calls(flakystore.DeadLetter); got != 4 {
			t.Errorf("dead-letter calls: got %d, want 4", got)
		}
	})
}

func TestAHandlerIsAnOrphanOnlyAfterItsGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		d := dedup.Delivery{Key: key("1"), Policy: short()}
		b.Deliver(t.Context(), d, func(ctx context.Context) error {
			<-ctx.Done()
			for _, orphaned := range []int{0, 0, 0, 1, 1} { // the grace is a lease, 3 s
				time.Sleep(900 * time.Millisecond)
				if got := b.Stats(); got.Orphaned != orphaned || got.Running != 1 {
					t.Errorf("gauges: got %+v, want %d orphans of 1 running", got, orphaned)
				}
			}
			return nil
		})
	})
}
