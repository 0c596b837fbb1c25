package dedup_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/flakystore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func TestCompleteIsRepeatedUntilTheStoreIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, f := newFlaky(t)
		f.Next(flakystore.Complete, flakystore.CutAfter, flakystore.CutBefore, flakystore.Slow, flakystore.CutBefore)
		r := b.Deliver(t.Context(), dedup.Delivery{Key: key("1"), Policy: short()}, succeed)
		want(t, r, dedup.Ran, nil)
		if r.Completion() != store.Completed || r.Unrecorded {
			t.Errorf("got %+v, want completed and recorded", r)
		}
	})
}

func TestASuccessThatCannotBeRecordedIsStillASuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, f := newFlaky(t)
		down(f, flakystore.CutBefore, flakystore.Complete)
		p := short()
		p.OnStoreDown = dedup.RetryLater
		start := time.Now()
		r := b.Deliver(t.Context(), dedup.Delivery{Key: key("1"), Policy: p}, succeed)
		want(t, r, dedup.Ran, flakystore.ErrInjected)
		if !r.Unrecorded {
			t.Errorf("got %+v, want unrecorded", r)
		}
		if took := time.Since(start); took != settings.StoreWait {
			t.Errorf("took %v, want the hold limit", took)
		}
		b.endUnrecorded(t, 1)
	})
}

func TestSuccessIsRecordedOnlyByValidResponse(t *testing.T) {
	for name, c := range map[string]struct {
		stub  stubComplete
		calls int
	}{
		"no completion":       {stubComplete{}, 2},
		"not owner":           {stubComplete{err: store.ErrNotOwner}, 2},
		"a permanent failure": {stubComplete{err: &store.Error{Class: store.NotRetryable, Err: errBoom}}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newFixture(t, func(s store.Store) store.Store { c.stub.Store = s; return &c.stub })
				r := b.Deliver(t.Context(), dedup.Delivery{Key: key("1"), Policy: short()}, succeed)
				if r.Outcome != dedup.Ran || !r.Unrecorded || r.Err == nil || c.stub.calls < c.calls {
					t.Errorf("got %+v after %d calls, want unrecorded after %d or more", r, c.stub.calls, c.calls)
				}
				b.endUnrecorded(t, 1)
			})
		})
	}
}

func TestASuccessIsRecordedOnceAWrongPermissionIsFixed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fixedAt := time.Now().Add(5 * time.Second)
		b := newFixture(t, func(s store.Store) store.Store { return noPermission{s.(*memstore.Store), fixedAt} })
		r := b.Deliver(t.Context(), dedup.Delivery{Key: key("1"), Policy: short()}, succeed)
		if want(t, r, dedup.Ran, nil); r.Unrecorded {
			t.Errorf("got %+v, want recorded", r)
		}
	})
}

func TestAReleaseIsRepeatedUntilTheStoreIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, f := newFlaky(t)
		f.Next(flakystore.Release, flakystore.CutBefore, flakystore.CutAfter, flakystore.CutBefore)
		d := dedup.Delivery{Key: key("1"), Policy: short()}
		want(t, b.Deliver(t.Context(), d, fail), dedup.Failed, errBoom)
		want(t, b.Deliver(t.Context(), d, succeed), dedup.Ran, nil)
		if got := f.Calls(flakystore.Release); got != 4 {
			t.Errorf("releases: got %d, want 4", got)
		}
	})
}

func TestAClaimThatCannotBeReleasedReportsHowLongItBlocks(t *testing.T) {
	for name, c := range map[string]struct {
		silent bool // the claims, too
		left   time.Duration
	}{
		"after a Verifier":    {false, 2500 * time.Millisecond},
		"after failed claims": {true, 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				silent := &silentClaims{}
				b := newFixture(t, func(s store.Store) store.Store { silent.Store = noReleases{s.(*memstore.Store)}; return silent })
				d := dedup.Delivery{Key: key("1"), Policy: fixedLease(3 * time.Second)}
				want(t, b.Deliver(t.Context(), d, fail), dedup.Failed, errBoom)
				time.Sleep(d.Policy.Lease)
				silent.on = c.silent
				d.Policy.Verifier = func(context.Context, store.Key) (dedup.Verdict, error) {
					time.Sleep(500 * time.Millisecond)
					return dedup.Unknown, nil
				}
				if r := b.Deliver(t.Context(), d, mustNotRun(t)); r.Outcome != dedup.Deferred || r.RetryAfter != c.left {
					t.Errorf("got %v with %v left, want deferred with %v", r.Outcome, r.RetryAfter, c.left)
				}
			})
		})
	}
}

func TestFailureDuringOutageEndsWithTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, f := newFlaky(t)
		down(f, flakystore.CutBefore, flakystore.Release)
		d := dedup.Delivery{Key: key("1"), Policy: short()}
		start := time.Now()
		want(t, b.Deliver(t.Context(), d, fail), dedup.Failed, errBoom)
		if took := time.Since(start); took > d.Policy.Lease {
			t.Errorf("took %v, want at most the lease: it frees the key anyway", took)
		}
	})
}

func TestEveryDeliveryIsReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, f := newFlaky(t)
		f.Next(flakystore.Claim, flakystore.CutAfter)
		d := dedup.Delivery{Key: key("1"), Policy: short(), Redelivered: true}
		b.Deliver(t.Context(), d, func(context.Context) error { time.Sleep(time.Second); return nil })
		b.Deliver(t.Context(), d, succeed)
		close(b.events)
		first := <-b.events
		second := <-b.events
		if _, more := <-b.events; more {
			t.Error("more than two events")
		}
		if first.Key != d.Key || first.Outcome != dedup.Ran || !first.Redelivered ||
			first.RunTime != time.Second || first.ClaimTime < 5*time.Millisecond || first.ClaimTime > 10*time.Millisecond {
			t.Errorf("first: got %+v", first)
		}
		if second.Outcome != dedup.Skipped || second.RunTime != 0 {
			t.Errorf("second: got %+v", second)
		}
	})
}
