package storetest

import (
	"slices"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// On a real server the cases run in parallel, so one case's sweep also removes and counts the records of others.
// Exact counts are therefore checked only with FakeTime, where each case has its own store.
var sweepCases = []testCase{{
	Name:  "a sweep removes expired records",
	Why:   "the table would grow forever",
	needs: needSweeper | needHasExpiry,
	run: func(x *tester) {
		x.makeAllKinds() // records of other kinds must not stop a sweep
		keys := x.makeExpired()
		x.sweepAway(keys)
		for _, k := range keys {
			x.wantAttempt(x.request(k, store.NewOwner()), 1)
		}
	},
}, {
	Name:  "a sweep keeps records that have not expired",
	Why:   "a message would run twice, possibly concurrently, or never be dead-lettered",
	needs: needSweeper,
	run: func(x *tester) {
		all := x.makeAllKinds()
		x.sweepPass("", 1000)
		for _, want := range all {
			x.wantClaimResult(want)
		}
	},
}, {
	Name:  "a sweep removes no more than its limit and counts what it removed",
	Why:   "one statement would lock the table until a backlog of millions of rows is deleted",
	needs: needSweeper,
	run: func(x *tester) {
		x.makeAllKinds()
		x.makeExpired()
		if !x.h.FakeTime {
			x.sweep("", 3)
			return
		}
		for _, want := range []int{4, 0} {
			if n := x.sweepPass("", 3); n != want {
				x.failf("sweep: a pass in steps of 3 removed %d of 4 expired records, want %d", n, want)
			}
		}
	},
}, {
	Name:  "a sweep from an unknown position starts over",
	Why:   "a saved position that the store no longer understands would stop all sweeps",
	needs: needSweeper,
	run: func(x *tester) {
		x.makeExpired()
		if n := x.sweepPass("~'unknown", 1000); x.h.FakeTime && n != 4 {
			x.failf("sweep: removed %d of 4 expired records", n)
		}
	},
}, {
	Name:  "exactly one of many concurrent claims is granted during sweeps",
	Rule:  1,
	Why:   "if a sweep reads first and deletes later, it removes a claim that was granted in between",
	needs: needSweeper,
	run:   func(x *tester) { x.raceWithSweeps() },
}, {
	Name:  "a sweep without a limit is rejected",
	Rule:  7,
	Why:   "some databases treat a negative limit as no limit",
	needs: needSweeper,
	run: func(x *tester) {
		for _, limit := range []int{0, -1, -1 << 31} {
			_, err := x.store.(store.Sweeper).Sweep(x.ctx, "", limit)
			x.wantError("sweep", err, store.ErrInvalid)
		}
	},
}}

// sweep calls Sweep once. It checks the limit only with FakeTime, because a real store may have several databases, and
// the limit applies to each.
func (x *tester) sweep(after string, limit int) store.SweepResult {
	if x.err != nil {
		return store.SweepResult{}
	}
	r, err := x.store.(store.Sweeper).Sweep(x.ctx, after, limit)
	overLimit := x.h.FakeTime && r.Examined > limit
	if !x.failed("sweep", err) && (r.Removed < 0 || r.Removed > r.Examined || overLimit) {
		x.failf("sweep: got %+v with a limit of %d", r, limit)
	}
	return r
}

// sweepPass sweeps to the end of a pass and returns how many records were removed.
func (x *tester) sweepPass(after string, limit int) (removed int) {
	for range 10_000 {
		r := x.sweep(after, limit)
		removed += r.Removed
		if r.Next == "" {
			return removed
		}
		after = r.Next
	}
	x.failf("sweep: the pass did not finish")
	return removed
}

// sweepAway runs passes until none of the keys has a record. On a real server one pass may skip a record that the
// sweep of another case has locked.
func (x *tester) sweepAway(keys []store.Key) {
	for range 10 {
		x.sweepPass("", 1000)
		if !slices.ContainsFunc(keys, x.hasRecord) {
			return
		}
		x.wait(x.h.Unit / 5)
	}
	x.failf("sweep: an expired record is still there")
}

// hasRecord reports whether the key has a record with an expiry, even one that has passed.
func (x *tester) hasRecord(k store.Key) bool {
	if x.err != nil {
		return false
	}
	there, err := x.h.HasExpiry(x.ctx, x.store, k)
	x.failed("Harness.HasExpiry", err)
	return there
}

// raceWithSweeps claims expired keys while concurrent sweeps try to remove their old records.
func (x *tester) raceWithSweeps() {
	for i := range raceKeys {
		a := store.NewOwner()
		x.wantClaimed(x.request(x.numbered(i), a))
		x.complete(x.numbered(i), a, x.h.Unit, store.Completed)
	}
	x.wait(2 * x.h.Unit)
	var sweeps sync.WaitGroup
	stop := make(chan struct{})
	for range 2 {
		sweeps.Go(func() { x.keepSweeping(stop) })
	}
	x.wait(x.maxDelay() / 100) // give the sweeps a head start
	var unclaimed []store.Key
	for i := range raceKeys {
		if k := x.numbered(i); x.raceWithDelete(k) {
			unclaimed = append(unclaimed, k)
		}
	}
	close(stop)
	sweeps.Wait()
	for _, k := range unclaimed {
		x.race(k)
	}
	for i := range raceKeys {
		x.wantState(x.request(x.numbered(i), store.NewOwner()), store.Busy)
	}
}

// keepSweeping calls Sweep until stop is closed. It ignores errors, which other cases test.
func (x *tester) keepSweeping(stop <-chan struct{}) {
	var r store.SweepResult
	for {
		r, _ = x.store.(store.Sweeper).Sweep(x.ctx, r.Next, 1000)
		select {
		case <-stop:
			return
		case <-time.After(x.maxDelay()):
		}
	}
}
