package storetest

import (
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/backport"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// On a real server the cases run in parallel, so one case's sweep also removes and counts the records of others.
// Exact counts are therefore checked only with FakeTime, where each case has its own store.
var sweepCases = []Case{{
	Name:  "a sweep removes what has expired",
	Why:   "the table would grow for ever",
	needs: needSweeper | needHasExpiry,
	run: func(x *tester) {
		x.makeAllKinds() // records of other kinds must not stop a sweep
		keys := x.makeExpired()
		x.sweepUntil(func() bool { return !slices.ContainsFunc(keys, x.hasRecord) })
		for _, k := range keys {
			x.wantAttempt(x.request(k, store.NewOwner()), 1)
		}
	},
}, {
	Name:  "a sweep leaves alone what has not expired",
	Why:   "a message would run twice, even at the same time, or never be dead-lettered",
	needs: needSweeper,
	run: func(x *tester) {
		all := x.makeAllKinds()
		for range 3 {
			x.sweep(1000)
		}
		for _, want := range all {
			x.wantClaimAnswer(want)
		}
	},
}, {
	Name:  "a sweep removes no more than its limit and counts what it removed",
	Why:   "one statement would lock the table for as long as a backlog of millions takes",
	needs: needSweeper,
	run: func(x *tester) {
		x.makeExpired()
		for _, want := range []int{3, 1, 0} {
			if n := x.sweep(3); x.h.FakeTime && n != want {
				x.failf("sweep: removed %d of 4 expired records in steps of 3, want %d", n, want)
			}
		}
	},
}, {
	Name:  "a sweep removes the longest expired first",
	Why:   "if the newest records are removed first, the oldest ones stay for ever",
	needs: needSweeper | needHasExpiry,
	run: func(x *tester) {
		keys, a := []store.Key{x.key("b"), x.key("c"), x.key("a")}, store.NewOwner()
		for _, k := range slices.Backward(keys) {
			x.wantClaimed(x.request(k, a))
		}
		// The keys expire in this order, however slow the machine is.
		x.complete(keys[0], a, x.h.Unit, store.Completed)
		x.wantClaimed(store.Claim{Key: keys[1], Owner: a, Lease: x.h.Unit, AttemptRetention: 2 * x.h.Unit})
		x.complete(keys[2], a, 5*x.h.Unit, store.Completed)
		x.wait(6 * x.h.Unit)
		x.sweepUntil(func() bool { return x.allRemoved(keys) })
	},
}, {
	Name:  "of many concurrent claims beside sweeps exactly one is granted",
	Rule:  1,
	Why:   "if a sweep reads first and deletes later, it removes a claim that was made in between",
	needs: needSweeper,
	run:   func(x *tester) { x.raceBesideSweeps() },
}, {
	Name:  "a sweep without a limit is refused",
	Rule:  7,
	Why:   "some databases treat a negative limit as no limit",
	needs: needSweeper,
	run: func(x *tester) {
		for _, limit := range []int{0, -1, -1 << 31} {
			_, err := x.store.(store.Sweeper).Sweep(x.ctx, limit)
			x.wantError("sweep", err, store.ErrInvalid)
		}
	},
}}

func (x *tester) sweep(limit int) int {
	if x.err != nil {
		return 0
	}
	n, err := x.store.(store.Sweeper).Sweep(x.ctx, limit)
	if !x.failed("sweep", err) && (n < 0 || n > limit) {
		x.failf("sweep: removed %d records with a limit of %d", n, limit)
	}
	return n
}

// sweepUntil repeats Sweep until done returns true. It raises the batch size each time, because a shared server also
// holds the expired records of other test cases.
func (x *tester) sweepUntil(done func() bool) {
	end := time.Now().Add(20*x.h.Unit + 10*time.Second)
	for limit := 1; x.err == nil && !done(); limit = min(2*limit, 1000) {
		if x.sweep(limit) == 0 {
			x.wait(x.h.Unit / 5)
		}
		if time.Now().After(end) {
			x.failf("sweep: an expired record is still there")
		}
	}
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

// allRemoved reports whether none of the keys has a record. The keys must be in the order of their expiry, and with
// FakeTime must be removed in that order. On a real server that is not required, because other cases sweep too and
// each shard has its own order.
func (x *tester) allRemoved(keys []store.Key) bool {
	olderLeft := false
	for _, k := range keys {
		left := x.hasRecord(k)
		if olderLeft && !left && x.h.FakeTime {
			x.failf("sweep: removed a record and left one that had expired longer ago")
		}
		olderLeft = olderLeft || left
	}
	return !olderLeft
}

// raceBesideSweeps claims expired keys while concurrent sweeps try to remove their old records.
func (x *tester) raceBesideSweeps() {
	for i := range raceKeys {
		a := store.NewOwner()
		x.wantClaimed(x.request(x.numbered(i), a))
		x.complete(x.numbered(i), a, x.h.Unit, store.Completed)
	}
	x.wait(2 * x.h.Unit)
	var sweeps backport.WaitGroup
	stop := make(chan struct{})
	for range 2 {
		sweeps.Go(func() { x.keepSweeping(stop) })
	}
	x.wait(x.maxPause() / 100) // give the sweeps a head start
	for i := range raceKeys {
		x.race(x.numbered(i))
	}
	close(stop)
	sweeps.Wait()
	for i := range raceKeys {
		x.wantState(x.request(x.numbered(i), store.NewOwner()), store.Busy)
	}
}

// keepSweeping calls Sweep until stop is closed. It ignores errors, which other cases test.
func (x *tester) keepSweeping(stop <-chan struct{}) {
	for {
		_, _ = x.store.(store.Sweeper).Sweep(x.ctx, raceKeys)
		select {
		case <-stop:
			return
		case <-time.After(x.maxPause()):
		}
	}
}
