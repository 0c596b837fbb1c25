package storetest

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var lookUpCases = []testCase{{
	Name: "look-up reports for each key whether it is done and for how long",
	Why:  "a message would be skipped although its work is not done, or based on another message's result",
	run: func(x *tester) {
		running := x.key("running")
		x.wantClaimed(x.request(running, store.NewOwner()))
		all := []wantRecord{
			x.makeDone(x.key("done")), {Key: running}, x.makeDead(x.key("dead-lettered")),
			{Key: x.key("absent")}, x.makeDone(x.key("done, too")),
		}
		x.wait(x.h.Unit)
		x.wantLookUps(all)
	},
}, {
	Name: "look-up changes nothing",
	Why:  "a look-up would extend a record's lifetime",
	run: func(x *tester) {
		all := []wantRecord{x.makeDone(x.key("done"))}
		for range 3 {
			x.wantLookUps(all)
			x.wait(x.h.Unit)
		}
	},
}, {
	Name: "look-up does not report an expired key as done",
	Rule: 4,
	Why:  "a key that may run again would be skipped",
	run: func(x *tester) {
		for _, k := range x.makeExpired() {
			x.wantNotDone(k)
		}
	},
}, {
	Name:  "look-up reports a done key that lost its expiry as done for at most its retention",
	Rule:  7,
	Why:   "a caller that caches the result would skip the key forever, or run it again",
	needs: needPersist,
	run: func(x *tester) {
		k := x.makeDone(x.key("done")).Key
		x.runHook("Persist", x.h.Persist, k)
		q := x.lookUp(store.DoneQuery{Key: k})[0]
		if x.err == nil && (q.Err != nil || q.ExpiresIn <= 0 || q.ExpiresIn > 3*long+x.doneTolerance()) {
			x.failf("look-up: got %v, %v, want up to %v", q.ExpiresIn, q.Err, 3*long)
		}
	},
}, {
	Name: "look-up compares keys byte for byte",
	Rule: 8,
	Why:  "a message would be skipped because a similar one is done",
	run: func(x *tester) {
		k := x.makeDone(x.key("a")).Key
		for _, other := range similarKeys(k) {
			x.wantNotDone(other)
		}
		for _, k := range x.unusualKeys() {
			x.wantLookUps([]wantRecord{x.makeDone(k)})
			if x.err != nil {
				x.failedAt(k)
				return
			}
		}
	},
}, {
	Name: "look-up rejects only the invalid key and leaves no stale result with the error",
	Rule: 9,
	Why:  "a message would be skipped based on an earlier message's result",
	run: func(x *tester) {
		done := x.makeDone(x.key("done")).Key
		for what, k := range invalidKeys(done) {
			got := x.lookUp(store.DoneQuery{Key: done}, store.DoneQuery{Key: k, ExpiresIn: long}, store.DoneQuery{Key: done})
			x.wantError("look-up with "+what, got[1].Err, store.ErrInvalid)
			if x.err == nil && (got[0].ExpiresIn <= 0 || got[1].ExpiresIn != 0 || got[2].ExpiresIn <= 0) {
				x.failf("look-up with %s between two done keys: got %v, %v, %v",
					what, got[0].ExpiresIn, got[1].ExpiresIn, got[2].ExpiresIn)
			}
		}
	},
}}

func (x *tester) lookUp(queries ...store.DoneQuery) []store.DoneQuery {
	if x.err == nil {
		x.store.LookUp(x.ctx, queries)
	}
	return queries
}

// wantLookUps looks up all the records in one call, and expects exactly the done ones to be reported as done.
func (x *tester) wantLookUps(all []wantRecord) {
	queries := make([]store.DoneQuery, len(all))
	for i, want := range all {
		queries[i].Key = want.Key
	}
	sent := time.Now()
	queries = x.lookUp(queries...)
	for i, want := range all {
		switch q := queries[i]; {
		case x.err != nil || x.failed("look-up", q.Err):
			return
		case want.Status == store.StatusDone:
			x.wantRemaining("look-up", q.ExpiresIn, want.ExpiresIn, want, sent)
		case q.ExpiresIn != 0:
			x.failf("look-up: got %v for a key that is %v, want 0", q.ExpiresIn, want.Status)
		}
	}
}

func (x *tester) wantNotDone(k store.Key) {
	if q := x.lookUp(store.DoneQuery{Key: k})[0]; x.err == nil && (q.Err != nil || q.ExpiresIn != 0) {
		x.failf("look-up: got %v, %v for key %.100q, want 0", q.ExpiresIn, q.Err, k)
	}
}
