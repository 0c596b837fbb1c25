package storetest

import (
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const (
	raceKeys   = 12
	contenders = 8
)

var raceCases = []Case{{
	Name: "of many concurrent claims on a free key exactly one is granted",
	Rule: 1,
	Why:  "duplicates of one message reach two consumers at the same moment after a rebalance",
	run: func(x *tester) {
		for i := range raceKeys {
			x.race(x.numbered(i))
		}
	},
}, {
	Name: "of many concurrent claims on an expired key exactly one is granted",
	Rule: 1,
	Why:  "if a take-over reads first and writes later, every waiting duplicate runs after a crash",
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
	Name: "of many concurrent claims on a released key exactly one is granted",
	Rule: 1,
	Why:  "duplicates may be waiting when a failed handler releases its key",
	run: func(x *tester) {
		for i := range raceKeys {
			k, a := x.numbered(i), store.NewOwner()
			x.wantClaimed(x.request(k, a))
			x.release(k, a, true, nil)
			x.race(k)
		}
	},
}}

func (x *tester) numbered(i int) store.Key { return x.key(string(rune('a' + i))) }

// race claims a key from many goroutines at once. Exactly one must get Claimed and all others Busy.
func (x *tester) race(k store.Key) {
	if x.err != nil {
		return
	}
	var (
		verdicts [contenders]store.ClaimResult
		errs     [contenders]error
		start    = make(chan struct{})
		ended    sync.WaitGroup
	)
	for i := range contenders {
		ended.Go(func() {
			<-start
			verdicts[i], errs[i] = x.one.Claim(x.ctx, x.request(k, store.NewOwner()))
		})
	}
	close(start)
	ended.Wait()

	granted := 0
	for i, v := range verdicts {
		switch {
		case x.failed("concurrent claim", errs[i]):
		case v.State == store.Claimed:
			granted++
		case v.State != store.Busy:
			x.failf("concurrent claim: got %v, want claimed or busy", v.State)
		}
	}
	if granted != 1 {
		x.failf("%d of %d concurrent claims were granted, want 1", granted, contenders)
	}
}
