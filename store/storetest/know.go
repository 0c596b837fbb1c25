package storetest

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var knowCases = []Case{{
	Name:  "know tells which keys are done and for how long, each in its place",
	Why:   "a message would be skipped whose work is not done, or because of another message's answer",
	needs: getter,
	run: func(x *trial) {
		running := x.key("running")
		x.claimed(x.request(running, store.NewOwner()))
		all := []sight{
			x.consumed(x.key("done")), {Record: store.Record{Key: running}}, x.poison(x.key("parked")),
			{Record: store.Record{Key: x.key("absent")}}, x.consumed(x.key("done, too")),
		}
		x.wait(x.h.Unit)
		x.knows(all)
	},
}, {
	Name:  "know changes nothing",
	Why:   "asking would lengthen the life of a record",
	needs: getter,
	run: func(x *trial) {
		all := []sight{x.consumed(x.key("done"))}
		for range 3 {
			x.knows(all)
			x.wait(x.h.Unit)
		}
	},
}, {
	Name:  "know calls no expired key done",
	Rule:  4,
	Why:   "a key that may run again would be skipped",
	needs: getter,
	run: func(x *trial) {
		for _, k := range x.expired() {
			x.knowsNot(k)
		}
	},
}, {
	Name:  "know calls a done key that lost its expiry done for no longer than its keep",
	Rule:  7,
	Why:   "whoever remembers the answer would skip the key for ever, or run it again",
	needs: getter | persist,
	run: func(x *trial) {
		k := x.consumed(x.key("done")).Key
		x.plant("Persist", x.h.Persist, k)
		if q := x.question(store.DoneQuery{Key: k})[0]; x.err == nil && (q.Err != nil || q.ExpiresIn <= 0 || q.ExpiresIn > 3*long) {
			x.failf("know: got %v, %v, want up to %v", q.ExpiresIn, q.Err, 3*long)
		}
	},
}, {
	Name:  "know tells keys apart byte for byte",
	Rule:  8,
	Why:   "a message would be skipped because a similar one is done",
	needs: getter,
	run: func(x *trial) {
		k := x.consumed(x.key("a")).Key
		for _, change := range []func(*store.Key){
			func(k *store.Key) { k.Application += "2" }, func(k *store.Key) { k.Topic = "refunds" },
			func(k *store.Key) { k.Tag = "" }, func(k *store.Key) { k.ID = "A" }, func(k *store.Key) { k.ID = "a " },
		} {
			other := k
			change(&other)
			x.knowsNot(other)
		}
		for _, k := range x.hostileKeys() {
			if x.knows([]sight{x.consumed(k)}); x.err != nil {
				x.failedAt(k)
				return
			}
		}
	},
}, {
	Name:  "know refuses an invalid key alone and leaves no earlier answer beside an error",
	Rule:  9,
	Why:   "a message would be skipped because of the answer to an earlier one",
	needs: getter,
	run: func(x *trial) {
		done := x.consumed(x.key("done")).Key
		for what, k := range invalidKeys(done) {
			got := x.question(store.DoneQuery{Key: done}, store.DoneQuery{Key: k, ExpiresIn: long}, store.DoneQuery{Key: done})
			x.wantError("know with "+what, got[1].Err, store.ErrInvalid)
			if x.err == nil && (got[0].ExpiresIn <= 0 || got[1].ExpiresIn != 0 || got[2].ExpiresIn <= 0) {
				x.failf("know with %s between two done keys: got %v, %v, %v", what, got[0].ExpiresIn, got[1].ExpiresIn, got[2].ExpiresIn)
			}
		}
	},
}, {
	Name:  "a question whose context has ended is an error and no answer",
	Rule:  9,
	Why:   "a store that is down would look like one that knows nothing",
	needs: getter,
	run: func(x *trial) {
		questions := []store.DoneQuery{{Key: x.consumed(x.key("done")).Key}}
		ctx, cancel := context.WithCancel(x.ctx)
		cancel()
		x.store.(store.Inspector).LookUp(ctx, questions)
		if q := questions[0]; x.err == nil && (q.Err == nil || q.ExpiresIn != 0) {
			x.failf("know with a context that has ended: got %v, %v, want an error alone", q.ExpiresIn, q.Err)
		}
	},
}}

func (x *trial) question(questions ...store.DoneQuery) []store.DoneQuery {
	if x.err == nil {
		x.store.(store.Inspector).LookUp(x.ctx, questions)
	}
	return questions
}

// knows asks about all records at once, and wants those that are done to be known.
func (x *trial) knows(all []sight) {
	questions := make([]store.DoneQuery, len(all))
	for i, want := range all {
		questions[i].Key = want.Key
	}
	sent := time.Now()
	questions = x.question(questions...)
	for i, want := range all {
		switch q := questions[i]; {
		case x.err != nil || x.failed("know", q.Err):
			return
		case want.Status == store.StatusDone:
			x.near("know", q.ExpiresIn, want.ExpiresIn, want, sent)
		case q.ExpiresIn != 0:
			x.failf("know: got %v for a key that is %v, want 0", q.ExpiresIn, want.Status)
		}
	}
}

func (x *trial) knowsNot(k store.Key) {
	if q := x.question(store.DoneQuery{Key: k})[0]; x.err == nil && (q.Err != nil || q.ExpiresIn != 0) {
		x.failf("know: got %v, %v for key %.100q, want 0", q.ExpiresIn, q.Err, k)
	}
}
