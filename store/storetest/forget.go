package storetest

import (
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var forgetCases = []testCase{{
	Name: "a forgotten key runs again as attempt one, whatever its previous status",
	Why:  "a message could not be rerun after its effect was undone, its bug was fixed or its record was corrupted",
	run: func(x *tester) {
		for _, s := range x.makeAllKinds() {
			if s.Status == store.StatusRunning {
				continue
			}
			x.forget(s.Key, nil)
			x.release(s.Key, s.Owner, true, store.ErrNotOwner)
			x.wantAttempt(x.request(s.Key, store.NewOwner()), 1)
		}
	},
}, {
	Name: "forget leaves a claim in flight unchanged",
	Why:  "a second handler would start while the first is still running",
	run: func(x *tester) {
		want := x.makeRunning(x.key("in flight"))
		x.wait(x.h.Unit)
		x.forget(want.Key, store.ErrInFlight)
		x.wantLeaseLeft(want.Key, want.LeaseLeft, want.from, want.to)
		x.wantAttempt(x.request(want.Key, want.Owner), want.Attempt)
		x.complete(want.Key, want.Owner, long, store.Completed)
	},
}, {
	Name: "forget finds nothing if the record is missing or expired",
	Why:  "a mistyped key would appear to have been cleared",
	run: func(x *tester) {
		x.forget(x.key("absent"), store.ErrNoRecord)
		for _, k := range x.makeExpired() {
			x.forget(k, store.ErrNoRecord)
		}
		k := x.makeDone(x.key("twice")).Key
		x.forget(k, nil)
		x.forget(k, store.ErrNoRecord)
	},
}, {
	Name: "exactly one of many concurrent claims is granted during a forget",
	Rule: 1,
	Why:  "if an expired key is forgotten during a takeover, a duplicate would run concurrently",
	run: func(x *tester) {
		for i := range raceKeys {
			x.wantClaimed(x.shortClaim(x.numbered(i), store.NewOwner()))
		}
		x.wait(2 * x.h.Unit)
		for i := range raceKeys {
			x.raceWithForget(x.numbered(i))
		}
	},
}, {
	Name: "forget does not affect other keys",
	Rule: 8,
	Why:  "forgetting one key would make others run again",
	run: func(x *tester) {
		k := x.makeDone(x.key("a")).Key
		others := similarKeys(k)
		for _, other := range others {
			x.makeDone(other)
		}
		x.forget(x.key("*"), nil)
		x.forget(k, nil)
		for _, other := range others {
			if other != x.key("*") {
				x.wantState(x.request(other, store.NewOwner()), store.Done)
			}
		}
	},
}}

// forget calls Forget and expects the given error, which may be nil.
func (x *tester) forget(k store.Key, want error) {
	if x.err == nil {
		x.wantError("forget", x.store.Forget(x.ctx, k), want)
	}
}

// raceWithForget claims a key from many goroutines while another goroutine forgets it. Exactly one claim must be
// granted, and must still hold afterwards.
func (x *tester) raceWithForget(k store.Key) {
	if x.err != nil {
		return
	}
	var forgetting sync.WaitGroup
	var err error
	forgetting.Go(func() { err = x.store.Forget(x.ctx, k) })
	x.wait(x.maxDelay() / 100) // give the Forget a head start
	allBusy := x.raceWithDelete(k)
	forgetting.Wait()
	if allBusy {
		x.wantError("forget during rejected claims", err, nil)
		x.race(k)
	}
	if err != nil {
		x.wantError("forget during claims", err, store.ErrInFlight)
	}
	x.wantState(x.request(k, store.NewOwner()), store.Busy)
}
