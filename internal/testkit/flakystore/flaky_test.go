package flakystore_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/flakystore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/storetest"
)

func request() store.Claim {
	k := store.Key{Application: "billing", Topic: "orders", ID: "1"}
	return store.Claim{Key: k, Owner: store.NewOwner(), Lease: time.Hour, AttemptRetention: time.Hour}
}

func TestACutCallNeverReachesTheStore(t *testing.T) {
	faults := &flakystore.Faults{}
	s := contract.Single(faults.Wrap(newMemory()))
	faults.Next(flakystore.Claim, flakystore.CutBefore)
	first := request()
	second := request()
	v, err := s.Claim(t.Context(), first)
	if v.State != 0 || !errors.Is(err, flakystore.ErrInjected) || store.ErrorClassOf(err) != store.NotApplied {
		t.Errorf("got %v, %v; want no state and a cut of class not applied", v, err)
	}
	if v, err := s.Claim(t.Context(), second); v.State != store.Claimed {
		t.Errorf("the next claim got %v, %v; want claimed", v, err)
	}
	if got := faults.Calls(flakystore.Claim); got != 2 {
		t.Errorf("got %d claims, want 2", got)
	}
}

func TestALostReplyIsApplied(t *testing.T) {
	faults := &flakystore.Faults{}
	flaky := faults.Wrap(newMemory())
	s := contract.Single(flaky)
	r := request()
	lost := func(op string, call func() error) {
		t.Helper()
		faults.Next(op, flakystore.CutAfter)
		if err := call(); !errors.Is(err, flakystore.ErrInjected) || store.ErrorClassOf(err) != store.MaybeApplied {
			t.Errorf("%s: got %v, want a lost reply of class unknown", op, err)
		}
	}
	lost(flakystore.Claim, func() error { _, err := s.Claim(t.Context(), r); return err })
	if v, _ := s.Claim(t.Context(), request()); v.State != store.Busy {
		t.Errorf("after a lost claim: got %v, want busy", v.State)
	}
	lost(flakystore.Renew, func() error { return s.Renew(t.Context(), r.Key, r.Owner) })
	lost(flakystore.FencingToken, func() error { _, err := s.FencingToken(t.Context(), r.Key, r.Owner); return err })
	steps := store.NewSteps(1, "saved")
	lost(flakystore.SaveSteps, func() error { return flaky.SaveSteps(t.Context(), r.Key, r.Owner, steps) })
	lost(flakystore.LoadSteps, func() error { _, err := flaky.LoadSteps(t.Context(), r.Key, r.Owner); return err })
	if got, err := flaky.LoadSteps(t.Context(), r.Key, r.Owner); got != steps {
		t.Errorf("after a lost save: got %q, %v, want %q", got, err, steps)
	}
	lost(flakystore.Release, func() error { return s.Release(t.Context(), r.Key, r.Owner, false) })
	again := request()
	if v, _ := s.Claim(t.Context(), again); v.State != store.Claimed {
		t.Errorf("after a lost release: got %v, want claimed", v.State)
	}
	lost(flakystore.DeadLetter, func() error { return s.DeadLetter(t.Context(), r.Key, again.Owner, time.Hour) })
	if v, _ := s.Claim(t.Context(), request()); v.State != store.DeadLettered {
		t.Errorf("after a lost dead letter: got %v, want dead-lettered", v.State)
	}
	lost(flakystore.Complete, func() error { _, err := s.Complete(t.Context(), r.Key, r.Owner, time.Hour); return err })
	if v, _ := s.Claim(t.Context(), request()); v.State != store.Done {
		t.Errorf("after a lost complete: got %v, want done", v.State)
	}
}

func TestAFaultHitsABatchAsAWhole(t *testing.T) {
	faults := &flakystore.Faults{}
	s := faults.Wrap(newMemory())
	a := request()
	b := request()
	b.Key.ID = "2"
	faults.Next(flakystore.Claim, flakystore.CutBefore, flakystore.CutAfter)
	faults.Next("settle", flakystore.CutAfter)
	claims := []store.Claim{a, b}
	for _, want := range []store.ErrorClass{store.NotApplied, store.MaybeApplied} {
		s.Claim(t.Context(), claims)
		for _, got := range claims {
			if got.Err == nil || store.ErrorClassOf(got.Err) != want || got.Result.State != 0 {
				t.Errorf("claim: got %v, %v, want no state and %v", got.Result.State, got.Err, want)
			}
		}
	}
	settlements := []store.Settlement{
		{Key: a.Key, Owner: a.Owner, End: store.Complete, Retention: time.Hour}, {Key: b.Key, Owner: b.Owner, End: store.Release},
	}
	s.Settle(t.Context(), settlements)
	for _, got := range settlements {
		if !errors.Is(got.Err, flakystore.ErrInjected) || got.Result != 0 {
			t.Errorf("settlement: got %v, %v, want a lost reply", got.Result, got.Err)
		}
	}
	for k, want := range map[store.Key]store.State{a.Key: store.Done, b.Key: store.Claimed} {
		r := request()
		r.Key = k
		if v, err := contract.Single(s).Claim(t.Context(), r); v.State != want {
			t.Errorf("after lost settlements: got %v, %v, want %v", v.State, err, want)
		}
	}
}

func TestASlowCallArrivesLateOrNotAtAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faults := &flakystore.Faults{Delay: time.Second}
		s := contract.Single(faults.Wrap(newMemory()))
		faults.Next(flakystore.Claim, flakystore.Slow, flakystore.Slow)

		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err := s.Claim(ctx, request())
		if !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != time.Millisecond {
			t.Errorf("with a short deadline: got %v after %v, want its end after 1ms", err, time.Since(start))
		}
		v, _ := s.Claim(t.Context(), request())
		if passed := time.Since(start) - time.Millisecond; v.State != store.Claimed || passed != time.Second {
			t.Errorf("got %v after %v, want claimed after 1s", v.State, passed)
		}
	})
}

func TestRandomFaultsAreRepeatable(t *testing.T) {
	run := func(seed uint64) string {
		s := contract.Single((&flakystore.Faults{Seed: seed, Before: 0.3, After: 0.3}).Wrap(newMemory()))
		var b strings.Builder
		for range 200 {
			switch _, err := s.Claim(t.Context(), request()); {
			case errors.Is(err, flakystore.ErrInjected) && store.ErrorClassOf(err) == store.NotApplied:
				b.WriteByte('b')
			case errors.Is(err, flakystore.ErrInjected):
				b.WriteByte('a')
			default:
				b.WriteByte('.')
			}
		}
		return b.String()
	}
	first := run(1)
	if again := run(1); first != again {
		t.Errorf("seed 1 gave %s, then %s", first, again)
	}
	if other := run(2); first == other {
		t.Errorf("seeds 1 and 2 both gave %s", first)
	}
	for _, c := range "ba." {
		if n := strings.Count(first, string(c)); n < 30 || n > 120 {
			t.Errorf("%q happened %d times in 200 calls, want 60 to 80 or so", c, n)
		}
	}
}

func TestAsFindsTheInterfacesBehindAFlakyStore(t *testing.T) {
	s := (&flakystore.Faults{}).Wrap(newMemory())
	if _, ok := store.As[store.Sweeper](s); !ok {
		t.Error("the store inside is a Sweeper, which store.As does not find")
	}
}

func TestAFlakyStoreWithoutFaultsSatisfiesEveryCase(t *testing.T) {
	storetest.Run(t, storetest.Harness{FakeTime: true, New: func(testing.TB) store.Store {
		return (&flakystore.Faults{}).Wrap(newMemory())
	}})
}

func newMemory() store.Store {
	s, _ := memstore.New(memstore.Options{}) // These options cannot fail.
	return s
}
