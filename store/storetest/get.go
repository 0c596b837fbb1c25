package storetest

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var getCases = []Case{{
	Name:  "get shows a claim in flight with its owner, attempt and terms",
	Why:   "somebody who asks why a message does not run would see the wrong process or the wrong time",
	needs: getter,
	run:   func(x *trial) { x.shows(x.consuming(x.key("consuming"))) },
}, {
	Name:  "get shows a claim whose lease has ended as lapsed, and since when",
	Why:   "a crash would look like work in progress",
	needs: getter,
	run: func(x *trial) {
		want := x.lapsed(x.key("lapsed"))
		x.wait(2 * x.h.Unit)
		x.shows(want)
	},
}, {
	Name:  "get shows a released claim as lapsed, and since when",
	Why:   "a message that waits for its retry would look like work in progress, or like one that never ran",
	needs: getter,
	run: func(x *trial) {
		ran, not := x.released(x.key("ran"), true), x.released(x.key("not run"), false)
		x.wait(x.h.Unit)
		x.shows(ran)
		x.shows(not)
	},
}, {
	Name:  "get shows a completed key as consumed and until when",
	Why:   "nobody could tell whether a message was skipped because its work is done",
	needs: getter,
	run:   func(x *trial) { x.shows(x.consumed(x.key("consumed"))) },
}, {
	Name:  "get shows what was parked and until when",
	Why:   "a parked message would look like one that nobody sent",
	needs: getter,
	run:   func(x *trial) { x.shows(x.poison(x.key("parked"))) },
}, {
	Name:  "get shows a record that cannot be understood as corrupt",
	Why:   "the one record that somebody must look at would be shown as something harmless, or not at all",
	needs: getter | corrupt,
	run: func(x *trial) {
		k := x.key("corrupt")
		x.claimed(x.request(k, store.NewOwner()))
		x.plant("Corrupt", x.h.Corrupt, k)
		x.shows(x.made(store.Record{Key: k, Status: store.StatusCorrupt}, func() {}))
	},
}, {
	Name:  "get shows the fence that was drawn last",
	Why:   "if a database refuses an owner's number, nobody could compare it with the record",
	needs: getter,
	run: func(x *trial) {
		want := x.consuming(x.key("fence"))
		x.fence(want.Key, want.Owner)
		want.FencingToken = x.fence(want.Key, want.Owner)
		x.shows(want)
	},
}, {
	Name:  "get finds no record where there is none, or only an expired one",
	Why:   "an expired record would look like the reason why a message does not run",
	needs: getter,
	run: func(x *trial) {
		x.showsNothing(x.key("absent"))
		keys := x.expired()
		for _, k := range keys {
			x.showsNothing(k)
			x.showsNothing(k)
		}
		for _, k := range append(keys, x.key("absent")) {
			x.attempt(x.request(k, store.NewOwner()), 1)
		}
	},
}, {
	Name:  "get changes nothing",
	Why:   "reading a record would lengthen its life, or take the claim from its owner",
	needs: getter,
	run: func(x *trial) {
		all := x.gallery()
		for range 2 {
			for _, want := range all {
				x.shows(want)
			}
			x.wait(x.h.Unit)
		}
		for _, want := range all {
			x.judges(want)
		}
	},
}, {
	Name:  "get shows every key byte for byte, and of long parts the digest",
	Rule:  8,
	Why:   "a garbled key cannot be found in the business data or used in another call",
	needs: getter,
	run: func(x *trial) {
		for _, k := range x.hostileKeys() {
			want := x.consumed(k)
			want.Key, want.Hashed = x.shown(k)
			if x.showsFor(k, want); x.err != nil {
				x.failedAt(k)
				return
			}
		}
	},
}, {
	Name:  "get refuses an invalid key",
	Rule:  7,
	Why:   "a mistake of the caller's would look like a key without a record",
	needs: getter,
	run: func(x *trial) {
		for what, k := range invalidKeys(x.key("invalid")) {
			_, err := x.store.(store.Inspector).Get(x.ctx, k)
			x.wantError("get with "+what, err, store.ErrInvalid)
		}
	},
}}

func (x *trial) shows(want sight) { x.showsFor(want.Key, want) }

// showsFor gets the record of k and wants it to be what must be seen.
func (x *trial) showsFor(k store.Key, want sight) {
	if x.err != nil {
		return
	}
	sent := time.Now()
	got, err := x.store.(store.Inspector).Get(x.ctx, k)
	if !x.failed("get", err) {
		x.like("get", got, want, sent)
	}
}

func (x *trial) showsNothing(k store.Key) {
	if x.err != nil {
		return
	}
	got, err := x.store.(store.Inspector).Get(x.ctx, k)
	x.wantError("get", err, store.ErrNoRecord)
	if got.Status != 0 {
		x.failf("get: got status %v beside an error, want none", got.Status)
	}
}

// judges wants the answer of a claim to be that of the record which was made.
func (x *trial) judges(want sight) {
	r := x.request(want.Key, store.NewOwner())
	switch want.Status {
	case store.StatusRunning:
		x.left(want.Key, want.LeaseLeft, want.from, want.to)
	case store.StatusRetrying:
		x.attempt(r, want.Attempt+1)
	case store.StatusDone:
		x.answers(r, store.Done)
	case store.StatusDead:
		x.answers(r, store.DeadLettered)
	case store.StatusCorrupt:
		x.answers(r, store.Corrupt)
	}
}

// expired makes a record of each kind that counts as absent when it returns,
// the longest expired first.
func (x *trial) expired() []store.Key {
	done, a := x.key("was done"), store.NewOwner()
	x.claimed(x.request(done, a))
	x.complete(done, a, x.h.Unit, store.Completed)
	parked := x.key("was parked")
	x.parked(parked, store.NewOwner(), x.h.Unit)
	released, lapsed := x.request(x.key("was released"), a), x.lapsing(x.key("was lapsed"), a)
	released.AttemptRetention, lapsed.AttemptRetention = x.h.Unit, x.h.Unit
	x.claimed(released)
	x.release(released.Key, a, true, nil)
	x.claimed(lapsed)
	x.wait(3 * x.h.Unit)
	return []store.Key{done, parked, released.Key, lapsed.Key}
}
