package storetest

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var fenceCases = []Case{{
	Name: "fences of one owner rise, also when it claims again",
	Why:  "a database that has seen a number refuses every lower one, even from the current owner",
	run: func(x *trial) {
		k, a := x.key("owner"), store.NewOwner()
		x.claimed(x.request(k, a))
		var last int64
		for range 10 {
			last = x.higher(k, a, last)
		}
		x.claimed(x.request(k, a))
		x.higher(k, a, last)
	},
}, {
	Name: "fences rise over a release and over a take-over",
	Why:  "a database would accept the writes of an earlier owner",
	run: func(x *trial) {
		k, a, b, c := x.key("owners"), store.NewOwner(), store.NewOwner(), store.NewOwner()
		x.claimed(x.request(k, a))
		last := x.higher(k, a, 0)
		last = x.higher(k, a, last)
		x.release(k, a, true, nil)
		x.claimed(x.lapsing(k, b))
		last = x.higher(k, b, last)
		x.takeOver(x.request(k, c))
		x.higher(k, c, last)
	},
}, {
	Name: "fences rise although the record was forgotten",
	Why:  "a database would refuse the writes of the only owner",
	run: func(x *trial) {
		k, a, b := x.key("forgotten"), store.NewOwner(), store.NewOwner()
		r := x.request(k, a)
		r.AttemptRetention = x.h.Unit
		x.claimed(r)
		last := x.higher(k, a, 0)
		x.release(k, a, true, nil)
		x.wait(2 * x.h.Unit)
		x.claimed(x.request(k, b))
		x.higher(k, b, last)
	},
}, {
	Name: "only the owner draws a fence",
	Rule: 5,
	Why:  "an earlier owner would get a higher number than the current one",
	run: func(x *trial) {
		k, a, b := x.key("owner only"), store.NewOwner(), store.NewOwner()
		x.noFence(k, a)
		x.claimed(x.request(k, a))
		x.noFence(k, b)
		x.release(k, a, true, nil)
		x.noFence(k, a)
		x.claimed(x.request(k, b))
		x.noFence(k, a)
		x.complete(k, b, long, store.Completed)
		x.noFence(k, b)
	},
}, {
	Name: "drawing a fence does not move the lease",
	Why:  "a callback that hangs but asks for numbers would never lose its claim",
	run: func(x *trial) {
		k, a := x.key("lease"), store.NewOwner()
		from := time.Now()
		x.claimed(x.request(k, a))
		to := time.Now()
		x.wait(x.h.Unit)
		x.higher(k, a, 0)
		x.left(k, long, from, to)
	},
}}

// higher draws a fence and wants it above last.
func (x *trial) higher(k store.Key, t store.Owner, last int64) int64 {
	n := x.fence(k, t)
	if n <= last {
		x.failf("fence: got %d after %d, want a higher one", n, last)
	}
	return n
}

func (x *trial) noFence(k store.Key, t store.Owner) {
	if x.err != nil {
		return
	}
	_, err := x.one.FencingToken(x.ctx, k, t)
	x.wantError("fence", err, store.ErrNotOwner)
}
