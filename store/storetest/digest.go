package storetest

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

var digestCases = []Case{{
	Name:  "the pages of digests have every done key once and no others",
	Why:   "a filter that is filled from them would not know keys that are done",
	needs: needDigester,
	run: func(x *tester) {
		all := x.makeAllKinds()
		for i := range raceKeys {
			all = append(all, x.makeDone(x.numbered(i)))
		}
		for _, k := range x.unusualKeys() {
			all = append(all, x.makeDone(k))
		}
		for _, limit := range []int{7, store.MaxScan} {
			got, _ := x.digests(store.DigestQuery{Limit: limit})
			for _, s := range all {
				want := 0
				if s.Status == store.StatusDone {
					want = 1
				}
				x.hasDigest(got, s.Key, want)
			}
		}
	},
}, {
	Name:  "the digests leave out what has expired, expires too soon or has lost its expiry",
	Rule:  4,
	Why:   "whoever goes on after a record that never expires would find no later one",
	needs: needDigester | needPersist,
	run: func(x *tester) {
		keys := x.makeExpired()
		lost := x.makeDone(x.key("lost")).Key
		x.runHook("Persist", x.h.Persist, lost)
		got, _ := x.digests(store.DigestQuery{Limit: store.MaxScan})
		for _, k := range append(keys, lost) {
			x.hasDigest(got, k, 0)
		}
		k := x.makeDone(x.key("done")).Key
		for left, want := range map[time.Duration]int{long: 1, 4 * long: 0} {
			got, _ := x.digests(store.DigestQuery{MinExpiresIn: left, Limit: store.MaxScan})
			x.hasDigest(got, k, want)
		}
	},
}, {
	Name:  "the digests go on with what is done later",
	Why:   "a process would not learn what others have done",
	needs: needDigester,
	run: func(x *tester) {
		// These records get the longest retention, so they come last, after the records of other cases.
		done := func(id string) store.Key {
			x.wait(x.tolerance())
			k, a := x.claimKey(id)
			x.complete(k, a, store.MaxDuration, store.Completed)
			return k
		}
		q := store.DigestQuery{Limit: 100, MinExpiresIn: store.MaxDuration - long}
		before := x.key("absent")
		for _, id := range []string{"first", "second", "third"} {
			k := done(id)
			got, next := x.digests(q)
			x.hasDigest(got, before, 0)
			x.hasDigest(got, k, 1)
			before, q.After = k, next
		}
	},
}, {
	Name:  "a query for digests that is out of bounds is refused",
	Rule:  7,
	Why:   "a mistake in a query would look like a store without records",
	needs: needDigester,
	run: func(x *tester) {
		x.makeDone(x.key("there"))
		for what, q := range map[string]store.DigestQuery{
			"no limit":                 {},
			"a limit beyond MaxScan":   {Limit: store.MaxScan + 1},
			"a negative Left":          {Limit: 1, MinExpiresIn: -1},
			"an After of another page": {Limit: 1, After: "garbage"},
		} {
			digests, next, err := x.store.(store.Digester).Digests(x.ctx, q)
			x.wantError("digests with "+what, err, store.ErrInvalid)
			x.wantNoDigests("digests with "+what, digests, next)
		}
	},
}}

// digests reads all remaining pages of the hashes of done keys, and counts how often each hash appears.
func (x *tester) digests(q store.DigestQuery) (times map[store.Digest]int, cursor string) {
	times = make(map[store.Digest]int)
	for range mostPages {
		page, next, err := x.store.(store.Digester).Digests(x.ctx, q)
		if x.failed("digests", err) {
			return times, ""
		}
		q.After = next
		for _, digest := range page {
			times[digest]++
		}
		if len(page) < q.Limit {
			return times, q.After
		}
	}
	x.failf("digests: no end after %d pages", mostPages)
	return times, ""
}

func (x *tester) hasDigest(times map[store.Digest]int, k store.Key, want int) {
	if n := times[rule.Hash(k.Bounded())]; n != want {
		x.failf("digests: got %d of key %.100q, want %d", n, k, want)
	}
}

func (x *tester) wantNoDigests(step string, digests []store.Digest, next string) {
	if len(digests) > 0 || next != "" {
		x.failf("%s: got a page beside an error, want none", step)
	}
}
