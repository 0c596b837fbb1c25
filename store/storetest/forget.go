package storetest

import (
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var forgetCases = []Case{{
	Name:  "a consumed key that was forgotten can run again",
	Why:   "a message could not run again after its effect was undone by hand",
	needs: getter,
	run: func(x *trial) {
		k := x.consumed(x.key("consumed")).Key
		x.forget(k, nil)
		x.attempt(x.request(k, store.NewOwner()), 1)
	},
}, {
	Name:  "a parked key that was forgotten can run again",
	Why:   "a message that was parked because of a bug would stay lost after the bug is fixed",
	needs: getter,
	run: func(x *trial) {
		k := x.poison(x.key("parked")).Key
		x.forget(k, nil)
		x.attempt(x.request(k, store.NewOwner()), 1)
	},
}, {
	Name:  "forgetting a lapsed or released key begins its attempts anew",
	Why:   "a message would be parked because of failures that somebody has just cleared",
	needs: getter,
	run: func(x *trial) {
		lapsed, released := x.lapsed(x.key("lapsed")), x.released(x.key("released"), true)
		x.wait(2 * x.h.Unit)
		for _, s := range []sight{lapsed, released} {
			x.forget(s.Key, nil)
			x.release(s.Key, s.Owner, true, store.ErrNotOwner)
			x.attempt(x.request(s.Key, store.NewOwner()), 1)
		}
	},
}, {
	Name:  "forget removes a record that cannot be understood",
	Why:   "the key could not be repaired and would never run again",
	needs: getter | corrupt,
	run: func(x *trial) {
		k := x.key("corrupt")
		x.claimed(x.request(k, store.NewOwner()))
		x.plant("Corrupt", x.h.Corrupt, k)
		x.forget(k, nil)
		x.attempt(x.request(k, store.NewOwner()), 1)
	},
}, {
	Name:  "a claim in flight is not forgotten and loses nothing",
	Why:   "a second callback would start beside the one that is running",
	needs: getter,
	run: func(x *trial) {
		want := x.consuming(x.key("in flight"))
		x.wait(x.h.Unit)
		x.forget(want.Key, store.ErrInFlight)
		x.left(want.Key, want.LeaseLeft, want.from, want.to)
		x.attempt(x.request(want.Key, want.Owner), want.Attempt)
		x.complete(want.Key, want.Owner, long, store.Completed)
	},
}, {
	Name:  "there is nothing to forget where there is no record, or only an expired one",
	Why:   "after a typing mistake in the key, it would seem to be cleared",
	needs: getter,
	run: func(x *trial) {
		x.forget(x.key("absent"), store.ErrNoRecord)
		for _, k := range x.expired() {
			x.forget(k, store.ErrNoRecord)
		}
		k := x.consumed(x.key("twice")).Key
		x.forget(k, nil)
		x.forget(k, store.ErrNoRecord)
	},
}, {
	Name:  "of many concurrent claims beside a forget exactly one is granted",
	Rule:  1,
	Why:   "if a lapsed key is forgotten while it is taken over, a duplicate would run at the same time",
	needs: getter,
	run: func(x *trial) {
		for i := range raceKeys {
			x.claimed(x.lapsing(x.numbered(i), store.NewOwner()))
		}
		x.wait(2 * x.h.Unit)
		for i := range raceKeys {
			x.raceBesideForget(x.numbered(i))
		}
	},
}, {
	Name:  "forget touches no other key's record",
	Rule:  8,
	Why:   "forgetting one key would make others run again",
	needs: getter,
	run: func(x *trial) {
		k := x.consumed(x.key("a")).Key
		others := []store.Key{x.key("A"), x.key("a "), x.key("a:"), x.key("%"), x.key("*"), x.key("ab")}
		for _, change := range []func(*store.Key){
			func(k *store.Key) { k.Application += "2" },
			func(k *store.Key) { k.Topic = "refunds" },
			func(k *store.Key) { k.Tag = "" },
		} {
			other := k
			change(&other)
			others = append(others, other)
		}
		for _, other := range others {
			x.consumed(other)
		}
		x.forget(x.key("*"), nil)
		x.forget(k, nil)
		for _, other := range others {
			if other != x.key("*") {
				x.answers(x.request(other, store.NewOwner()), store.Done)
			}
		}
	},
}, {
	Name:  "forget refuses an invalid key",
	Rule:  7,
	Why:   "a mistake of the caller's would look like a key without a record",
	needs: getter,
	run: func(x *trial) {
		for what, k := range invalidKeys(x.key("invalid")) {
			x.wantError("forget with "+what, x.store.(store.Inspector).Forget(x.ctx, k), store.ErrInvalid)
		}
	},
}}

// forget wants the error want, or none when want is nil.
func (x *trial) forget(k store.Key, want error) {
	if x.err == nil {
		x.wantError("forget", x.store.(store.Inspector).Forget(x.ctx, k), want)
	}
}

// raceBesideForget claims k from many goroutines while another one forgets it,
// and wants one grant, which nobody takes away.
func (x *trial) raceBesideForget(k store.Key) {
	if x.err != nil {
		return
	}
	var forgetting sync.WaitGroup
	var err error
	forgetting.Go(func() { err = x.store.(store.Inspector).Forget(x.ctx, k) })
	x.wait(x.pause() / 100) // so that the forget has begun, or has ended
	x.race(k)
	forgetting.Wait()
	if err != nil {
		x.wantError("forget beside claims", err, store.ErrInFlight)
	}
	x.answers(x.request(k, store.NewOwner()), store.Busy)
}
