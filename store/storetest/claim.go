package storetest

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var claimCases = []Case{{
	Name: "a free key is claimed as attempt one",
	Rule: 1,
	Why:  "a store that refuses free keys stops the consumer",
	run: func(x *trial) {
		x.attempt(x.request(x.key("free"), store.NewOwner()), 1)
	},
}, {
	Name: "a live claim refuses every other token",
	Rule: 1,
	Why:  "two duplicates of a message would run at the same time",
	run: func(x *trial) {
		k := x.key("live")
		x.claimed(x.request(k, store.NewOwner()))
		x.answers(x.request(k, store.NewOwner()), store.Busy)
		x.answers(x.request(k, store.NewOwner()), store.Busy)
	},
}, {
	Name: "busy tells the remaining lease by the store's own clock",
	Rule: 3,
	Why:  "a duplicate waits for that long: too short uses up retries, too long delays the run after a crash",
	run: func(x *trial) {
		k := x.key("left")
		from := time.Now()
		x.claimed(x.request(k, store.NewOwner()))
		to := time.Now()
		x.wait(x.h.Unit)
		x.left(k, long, from, to)
	},
}, {
	Name: "a take-over waits for the lease to end and no longer",
	Rule: 3,
	Why:  "if it is early, two callbacks overlap; if it is late, a message can run out of retries after a crash",
	run: func(x *trial) {
		k, from := x.key("wait"), time.Now()
		x.claimed(x.lapsing(k, store.NewOwner()))
		x.takeOver(x.request(k, store.NewOwner()))
		x.notBefore(from, x.h.Unit)
	},
}, {
	Name: "a claim with NoTakeOver leaves a lapsed claim to its owner",
	Rule: 1,
	Why:  "after an outage a duplicate would run before the owner has recorded its success",
	run: func(x *trial) {
		k, owner := x.key("no take-over"), store.NewOwner()
		x.claimed(x.lapsing(k, owner))
		x.wait(2 * x.h.Unit)
		other := x.request(k, store.NewOwner())
		other.NoTakeOver = true
		if v := x.answers(other, store.Busy); v.LeaseLeft != 0 {
			x.failf("claim: got busy with %v left, want 0", v.LeaseLeft)
		}
		x.release(k, owner, true, nil)
		x.claimed(other)
	},
}, {
	Name: "a take-over counts the attempt",
	Why:  "a message that kills its process every time would never be parked",
	run: func(x *trial) {
		k := x.key("attempts")
		for attempt := 1; attempt <= 3; attempt++ {
			x.attempt(x.lapsing(k, store.NewOwner()), attempt)
			x.wait(2 * x.h.Unit)
		}
	},
}, {
	Name: "claiming again with the same token answers the same attempt",
	Rule: 2,
	Why:  "a claim is repeated if its reply was lost; if that were refused, the message would wait for its own lease",
	run: func(x *trial) {
		k, a, b := x.key("again"), store.NewOwner(), store.NewOwner()
		x.attempt(x.request(k, a), 1)
		x.attempt(x.request(k, a), 1)
		x.release(k, a, true, nil)
		x.attempt(x.request(k, b), 2)
		x.attempt(x.request(k, b), 2)
	},
}, {
	Name: "claiming again with the same token arms the lease that the repeat asks for",
	Rule: 2,
	Why:  "a callback starts only with a full lease ahead of it",
	run: func(x *trial) {
		k, a := x.key("rearm"), store.NewOwner()
		x.claimed(x.lapsing(k, a))
		x.wait(2 * x.h.Unit)
		from := time.Now()
		x.attempt(x.request(k, a), 1)
		x.left(k, long, from, time.Now())
	},
}, {
	Name: "a late copy of a released claim is refused",
	Rule: 2,
	Why:  "a request that was stuck in the network would hold the key for an owner that is gone",
	run: func(x *trial) {
		k, a := x.key("late copy"), store.NewOwner()
		x.claimed(x.request(k, a))
		x.release(k, a, false, nil)
		x.refused(x.request(k, a))
		x.claimed(x.request(k, store.NewOwner()))
	},
}}

// left asks for the key and wants Busy with what is left of a lease that the
// store began between from and to.
func (x *trial) left(k store.Key, lease time.Duration, from, to time.Time) {
	most := lease - time.Since(to)
	v := x.answers(x.request(k, store.NewOwner()), store.Busy)
	least := lease - time.Since(from)
	if v.LeaseLeft < least-x.slack() || v.LeaseLeft > most+x.slack() {
		x.failf("claim: got busy with %v left, want %v to %v", v.LeaseLeft, least, most)
	}
}

// notBefore wants at least d to have passed since from, when d had not begun.
func (x *trial) notBefore(from time.Time, d time.Duration) {
	if passed := time.Since(from); passed < d-x.slack() {
		x.failf("granted %v after a term of %v began", passed, d)
	}
}
