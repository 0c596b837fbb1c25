package storetest

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var parkCases = []Case{{
	Name: "the owner parks its key for every token",
	Why:  "a message that can never succeed would take up every retry",
	run: func(x *trial) {
		k, a := x.key("park"), store.NewOwner()
		x.claimed(x.request(k, a))
		x.park(k, a, long, nil)
		x.answers(x.request(k, store.NewOwner()), store.DeadLettered)
		x.answers(x.request(k, a), store.DeadLettered)
	},
}, {
	Name: "a repeated park is accepted",
	Rule: 2,
	Why:  "a park whose reply was lost is repeated",
	run: func(x *trial) {
		k, a := x.key("park twice"), store.NewOwner()
		x.claimed(x.request(k, a))
		x.park(k, a, long, nil)
		x.park(k, a, long, nil)
		x.answers(x.request(k, store.NewOwner()), store.DeadLettered)
	},
}, {
	Name: "a key that its owner parked is free again when its keep ends",
	Why:  "without an end, parked records fill the store and block keys whose problem is solved",
	run: func(x *trial) {
		k, a, keep := x.key("park ends"), store.NewOwner(), 2*x.h.Unit
		x.claimed(x.request(k, a))
		from := time.Now()
		x.park(k, a, keep, nil)
		x.claimedAfter(store.DeadLettered, x.request(k, store.NewOwner()))
		x.notBefore(from, keep)
	},
}, {
	Name: "a park by anyone but the owner changes nothing",
	Rule: 5,
	Why:  "an earlier owner would stop the key that another one is processing",
	run: func(x *trial) {
		k, a, b := x.key("park refused"), store.NewOwner(), store.NewOwner()
		x.park(k, a, long, store.ErrNotOwner)
		x.claimed(x.lapsing(k, a))
		x.takeOver(x.request(k, b))
		x.park(k, a, long, store.ErrNotOwner)
		x.answers(x.request(k, store.NewOwner()), store.Busy)
		x.complete(k, b, long, store.Completed)
		x.park(k, b, long, store.ErrNotOwner)
		x.answers(x.request(k, store.NewOwner()), store.Done)
	},
}, {
	Name: "a parked key is not its owner's any more",
	Rule: 5,
	Why:  "a later release would make the message run again",
	run: func(x *trial) {
		k, a := x.key("park ended"), store.NewOwner()
		x.claimed(x.request(k, a))
		x.park(k, a, long, nil)
		x.release(k, a, true, store.ErrNotOwner)
		x.answers(x.request(k, store.NewOwner()), store.DeadLettered)
	},
}, {
	Name: "a key that was parked for one message is granted to another, as the next attempt and with no run on record",
	Why:  "a dead letter that somebody sends again after fixing the problem would never run",
	run: func(x *trial) {
		k, a := x.key("sent again"), store.NewOwner().For(1)
		x.claimed(x.request(k, a))
		x.release(k, a, true, nil)
		b := store.NewOwner().For(1)
		x.claimed(x.request(k, b))
		x.park(k, b, long, nil)
		for _, copied := range []store.Owner{store.NewOwner().For(1), b} {
			x.answers(x.request(k, copied), store.DeadLettered)
		}
		c := store.NewOwner().For(2)
		x.granted(x.request(k, c), 3, 0)
		x.answers(x.request(k, store.NewOwner().For(1)), store.Busy)
		x.release(k, c, true, nil)
		x.granted(x.request(k, store.NewOwner().For(2)), 4, 1)
	},
}}

// parked has a claim the key and park it.
func (x *trial) parked(k store.Key, a store.Owner, keep time.Duration) {
	x.claimed(x.request(k, a))
	x.park(k, a, keep, nil)
}
