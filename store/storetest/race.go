package storetest

import (
	"slices"
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const (
	raceKeys   = 12
	contenders = 8
)

var raceCases = []testCase{{
	Name: "exactly one of many concurrent claims on a free key is granted",
	Rule: 1,
	Why:  "duplicates of one message reach two consumers at the same moment after a rebalance",
	run: func(x *tester) {
		for i := range raceKeys {
			x.race(x.numbered(i))
		}
	},
}, {
	Name: "exactly one of many concurrent claims on an expired key is granted",
	Rule: 1,
	Why:  "if a takeover reads first and writes later, every waiting duplicate runs after a crash",
	run: func(x *tester) {
		for i := range raceKeys {
			x.wantClaimed(x.shortClaim(x.numbered(i), store.NewOwner()))
		}
		x.wait(2 * x.h.Unit)
		for i := range raceKeys {
			x.race(x.numbered(i))
		}
	},
}, {
	Name: "exactly one of many concurrent claims on a released key is granted",
	Rule: 1,
	Why:  "duplicates may be waiting when a failed handler releases its key",
	run: func(x *tester) {
		for i := range raceKeys {
			k := x.numbered(i)
			a := store.NewOwner()
			x.wantClaimed(x.request(k, a))
			x.release(k, a, true, nil)
			x.race(k)
		}
	},
}}

func (x *tester) numbered(i int) store.Key { return x.key(string(rune('a' + i))) }

// race claims the keys from many concurrent goroutines, one call each. For every key, exactly one goroutine must
// get Claimed and all others Busy.
func (x *tester) race(keys ...store.Key) {
	granted := x.countGrants(keys...)
	for _, k := range keys {
		x.wantOneGrant(granted[k])
	}
}

// raceWithDelete is race for one key whose record is being deleted. A slow delete locks the record, so all claims
// may get Busy. The result is true in that case, and the caller must race again when the delete has ended.
func (x *tester) raceWithDelete(k store.Key) (allBusy bool) {
	granted := x.countGrants(k)[k]
	if granted > 0 {
		x.wantOneGrant(granted)
	}
	return granted == 0
}

func (x *tester) wantOneGrant(granted int) {
	if x.err == nil && granted != 1 {
		x.failf("%d of %d concurrent claims were granted, want 1", granted, contenders)
	}
}

// countGrants claims the keys from many goroutines concurrently, and returns how many claims of each key were granted.
func (x *tester) countGrants(keys ...store.Key) map[store.Key]int {
	if x.err != nil {
		return nil
	}
	var (
		batches [contenders][]store.Claim
		start   = make(chan struct{})
		ended   sync.WaitGroup
	)
	for i := range batches {
		for j := range keys { // each batch starts at a different key
			batches[i] = append(batches[i], x.request(keys[(i+j)%len(keys)], store.NewOwner()))
		}
		ended.Go(func() {
			<-start
			x.store.Claim(x.ctx, batches[i])
		})
	}
	close(start)
	ended.Wait()

	granted := map[store.Key]int{}
	for _, c := range slices.Concat(batches[:]...) {
		switch {
		case x.failed("concurrent claim", c.Err):
		case c.Result.State == store.Claimed:
			granted[c.Key]++
		case c.Result.State != store.Busy:
			x.failf("concurrent claim: got %v, want claimed or busy", c.Result.State)
		}
	}
	return granted
}
