package storetest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/flakystore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var historyCases = []testCase{{
	Name: "concurrent calls are linearizable",
	Rule: 1,
	Why:  "double runs happen when another call gets in between two steps of a call",
	run: func(x *tester) {
		x.checkHistories(&flakystore.Faults{Lagging: 0.5})
	},
}, {
	Name: "concurrent calls with lost replies and retries are linearizable",
	Rule: 2,
	Why:  "a call whose reply was lost may be applied immediately, a moment later or never, but not twice",
	run: func(x *tester) {
		x.checkHistories(&flakystore.Faults{Lagging: 0.4, Before: 0.05, After: 0.15})
	},
}}

const (
	historyClients = 5
	historyKeys    = 4
	historyTurns   = 6 // per client; a turn is one claim and the calls that settle it
	historyRepeats = 3 // how often a client tries a call whose reply is lost
)

// checkHistories records random concurrent calls and checks that they are linearizable. No lease expires meanwhile;
// other cases test expiry.
func (x *tester) checkHistories(f *flakystore.Faults) {
	rounds := 6
	if x.h.FakeTime {
		rounds = 30
	}
	for seed := range rounds {
		if x.err != nil {
			return
		}
		faults := flakystore.Faults{
			Seed: uint64(seed), Lagging: f.Lagging, Before: f.Before, After: f.After, Delay: x.maxDelay(),
		}
		flaky := faults.Wrap(x.store)
		h := &history{x: x, flaky: flaky, store: contract.Single(flaky), seed: uint64(seed)}
		operations := h.record()
		if x.failed(fmt.Sprintf("history with seed %d", seed), h.err) {
			return
		}
		for i, op := range operations {
			got := op.Output.(response)
			got.ownerless = x.h.Compact && got.completion == store.CompletedByOther
			operations[i].Output = got
		}
		for _, part := range partition(operations) {
			result := porcupine.CheckOperationsTimeout(historyModel, withoutLockedClaims(part), 10*time.Second)
			if result == porcupine.Illegal {
				x.failf("history with seed %d: no order of these calls explains the responses%s", seed, describe(part))
			}
		}
	}
}

// maxDelay is the longest sleep between two calls of a concurrent test client.
func (x *tester) maxDelay() time.Duration {
	if x.h.FakeTime {
		return x.h.Unit
	}
	return time.Millisecond
}

// history records the calls that concurrent clients make on a few keys, and the store's responses.
type history struct {
	x      *tester
	flaky  store.Store
	store  contract.SingleCaller // single-key calls to flaky
	seed   uint64
	keys   [historyKeys]store.Key
	clock  atomic.Int64 // a logical clock that orders the starts and ends of calls
	owners atomic.Int64 // counts the owners, to give each a number

	mu         sync.Mutex // guards the fields below
	operations []porcupine.Operation
	err        error
}

func (h *history) record() []porcupine.Operation {
	for i := range h.keys {
		h.keys[i] = h.x.key(fmt.Sprintf("history %d.%d", h.seed, i))
	}
	var clients sync.WaitGroup
	for id := range historyClients {
		clients.Go(func() {
			c := &client{history: h, id: id, random: rand.New(rand.NewPCG(h.seed, uint64(id+1)))}
			for range historyTurns {
				c.turn()
			}
		})
	}
	clients.Wait()
	return h.operations
}

// do makes one store call and adds it to the history. It returns false if the call got no response.
func (h *history) do(client int, in call, send func(store.Key) (response, error)) (response, bool) {
	started := h.clock.Add(1)
	out, err := send(h.keys[in.key])
	ended := h.clock.Add(1)

	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case err == nil:
	case errors.Is(err, store.ErrNotOwner):
		out.rejected = true
	case errors.Is(err, flakystore.ErrInjected) && store.ErrorClassOf(err) == store.NotApplied:
		return out, false
	case errors.Is(err, flakystore.ErrInjected):
		// A call whose reply was lost may take effect at any later time, so it has no end time. In the model, taking effect
		// last is the same as never taking effect.
		out = response{lost: true}
		ended = 1 << 62
	case h.err == nil:
		h.err = fmt.Errorf("%v: unexpected error %w", in, err)
	}
	h.operations = append(h.operations, porcupine.Operation{
		ClientId: client, Input: in, Call: started, Output: out, Return: ended,
	})
	return out, !out.lost
}
