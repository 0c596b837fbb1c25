package storetest

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var expiryCases = []Case{{
	Name:  "every step leaves a record with an expiry",
	Rule:  7,
	Why:   "a record without one blocks its key, and takes up memory, for ever",
	needs: hasExpiry,
	run: func(x *trial) {
		x.eachStep(func(k store.Key, step func()) {
			step()
			x.expires(k)
		})
	},
}, {
	Name:  "the next step after a record lost its expiry gives it one",
	Rule:  7,
	Why:   "a PERSIST, or a restore without expiries, would block keys for ever",
	needs: hasExpiry | persist,
	run: func(x *trial) {
		x.eachStep(func(k store.Key, step func()) {
			x.plant("Persist", x.h.Persist, k)
			step()
			x.expires(k)
		})
	},
}, {
	Name:  "a claim in flight that lost its expiry is busy for its lease and then lapses",
	Rule:  7,
	Why:   "the key would be blocked for ever if nobody but its dead owner could mend it",
	needs: hasExpiry | persist,
	run: func(x *trial) {
		k := x.key("in flight")
		x.claimed(x.lapsing(k, store.NewOwner()))
		x.plant("Persist", x.h.Persist, k)
		from := time.Now()
		v := x.answers(x.request(k, store.NewOwner()), store.Busy)
		if !v.ExpiryRestored || v.LeaseLeft <= 0 || v.LeaseLeft > x.h.Unit {
			x.failf("claim: got %+v, want ExpiryRestored and the lease of %v left", v, x.h.Unit)
		}
		x.expires(k)
		x.takeOver(x.request(k, store.NewOwner()))
		x.notBefore(from, x.h.Unit)
	},
}, {
	Name:  "a done key that lost its expiry stays done, and the next complete gives it one",
	Rule:  7,
	Why:   "it must neither run again nor be kept for ever",
	needs: hasExpiry | persist,
	run: func(x *trial) {
		k, a := x.key("done"), store.NewOwner()
		x.claimed(x.request(k, a))
		x.complete(k, a, long, store.Completed)
		x.plant("Persist", x.h.Persist, k)
		x.answers(x.request(k, store.NewOwner()), store.Done)
		x.complete(k, store.NewOwner(), long, store.CompletedByOther)
		x.expires(k)
		x.answers(x.request(k, store.NewOwner()), store.Done)
	},
}, {
	Name:  "a parked key that lost its expiry stays parked and is given one",
	Rule:  7,
	Why:   "it must neither run again nor be kept for ever",
	needs: hasExpiry | persist,
	run: func(x *trial) {
		k := x.key("parked")
		x.parked(k, store.NewOwner(), long)
		x.plant("Persist", x.h.Persist, k)
		if v := x.answers(x.request(k, store.NewOwner()), store.DeadLettered); !v.ExpiryRestored {
			x.failf("claim: got %+v, want ExpiryRestored", v)
		}
		x.expires(k)
	},
}, {
	Name:  "a record that cannot be understood is corrupt and left alone",
	Why:   "it may be another version's done: running it or writing over it destroys the only trace",
	needs: corrupt,
	run: func(x *trial) {
		k, a := x.key("corrupt"), store.NewOwner()
		x.claimed(x.request(k, a))
		x.plant("Corrupt", x.h.Corrupt, k)
		x.answers(x.request(k, store.NewOwner()), store.Corrupt)
		x.answers(x.request(k, a), store.Corrupt)
		x.release(k, a, true, store.ErrNotOwner)
		x.answers(x.request(k, store.NewOwner()), store.Corrupt)
	},
}, {
	Name:  "completing a record that cannot be understood repairs it",
	Why:   "the work is done; without its record it would run again",
	needs: corrupt,
	run: func(x *trial) {
		k, a := x.key("repaired"), store.NewOwner()
		x.claimed(x.request(k, a))
		x.plant("Corrupt", x.h.Corrupt, k)
		x.complete(k, a, long, store.Repaired)
		x.answers(x.request(k, store.NewOwner()), store.Done)
	},
}, {
	Name:  "a value of a foreign type is corrupt and left alone",
	Why:   "it belongs to somebody else: an outage would be retried for ever, an overwrite would destroy it",
	needs: wrongType,
	run: func(x *trial) {
		k, a := x.key("type"), store.NewOwner()
		x.claimed(x.request(k, a))
		x.plant("WrongType", x.h.WrongType, k)
		x.answers(x.request(k, store.NewOwner()), store.Corrupt)
		if x.err == nil {
			_, err := x.one.Complete(x.ctx, k, a, long)
			if got := store.ErrorClassOf(err); err == nil || got != store.NotRetryable {
				x.failf("complete on a foreign type: got %v (%v), want a permanent error", err, got)
			}
		}
		x.answers(x.request(k, a), store.Corrupt)
	},
}}

// eachStep calls do with every step that writes a record, each on a live claim
// of a key of its own.
func (x *trial) eachStep(do func(k store.Key, step func())) {
	a := store.NewOwner()
	steps := map[string]func(store.Key){
		"claim again":       func(k store.Key) { x.claimed(x.request(k, a)) },
		"complete":          func(k store.Key) { x.complete(k, a, long, store.Completed) },
		"complete by other": func(k store.Key) { x.complete(k, store.NewOwner(), long, store.Late) },
		"release":           func(k store.Key) { x.release(k, a, true, nil) },
		"claim after a release": func(k store.Key) {
			x.release(k, a, true, nil)
			x.claimed(x.request(k, store.NewOwner()))
		},
		"renew": func(k store.Key) { x.renew(k, a, nil) },
		"park":  func(k store.Key) { x.park(k, a, long, nil) },
		"fence": func(k store.Key) { x.fence(k, a) },
	}
	for name, step := range steps {
		k := x.key(name)
		x.claimed(x.request(k, a))
		do(k, func() { step(k) })
	}
}

// expires wants the record of k to be there and to have an expiry.
func (x *trial) expires(k store.Key) {
	if x.err != nil {
		return
	}
	ok, err := x.h.HasExpiry(x.ctx, x.store, k)
	if !x.failed("Harness.HasExpiry", err) && !ok {
		x.failf("the record of %q has no expiry", k.ID)
	}
}

// plant calls a hook that changes the record of k behind the store's back.
func (x *trial) plant(name string, hook func(context.Context, store.Store, store.Key) error, k store.Key) {
	if x.err == nil {
		x.failed("Harness."+name, hook(x.ctx, x.store, k))
	}
}
