package storetest

import (
	"math/rand/v2"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/flakystore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// client makes random store calls, one at a time, for a linearizability test. It follows the contract: it repeats a
// call with the same owner ID, and never claims with an ID that it has released.
type client struct {
	*history
	id     int
	random *rand.Rand
	last   owner // the owner of the previous turn, used to make calls as a stale owner
}

type owner struct {
	number int
	id     store.Owner
	key    int
}

// turn claims a random key and, if granted, ends the claim at random. If rejected, it reuses its previous owner ID.
func (c *client) turn() {
	c.sleep()
	o := owner{int(c.owners.Add(1)), store.NewOwner(), c.random.IntN(historyKeys)}
	got, responded := c.repeat(func() (response, bool) { return c.claim(o) })
	switch {
	case !responded:
	case got.state == store.Claimed:
		c.sleep()
		c.settle(o)
	case c.last.number != 0:
		c.settle(c.last) // act as a stale owner
	}
	c.last = o
}

// settle may renew a claim, or save or load steps. Then it randomly releases the claim, marks its key as done, or
// leaves it held.
func (c *client) settle(o owner) {
	if i := c.random.IntN(4); i < 3 {
		use := [...]func(owner) (response, bool){c.renew, c.saveSteps, c.loadSteps}[i]
		c.repeat(func() (response, bool) { return use(o) })
		c.sleep()
	}
	switch p := c.random.Float64(); {
	case p < 0.6:
		ran := c.random.IntN(2) == 0
		c.repeat(func() (response, bool) { return c.release(o, ran) })
	case p < 0.7:
		c.repeat(func() (response, bool) { return c.complete(o) })
	}
}

// repeat retries a call whose reply was lost, up to historyRepeats times.
func (c *client) repeat(do func() (response, bool)) (response, bool) {
	for range historyRepeats {
		if got, responded := do(); responded {
			return got, true
		}
	}
	return response{}, false
}

// sleep waits for a random time, so that the calls of different clients interleave differently in each run.
func (c *client) sleep() {
	time.Sleep(time.Duration(c.random.Int64N(int64(c.x.maxDelay()))))
}

func (c *client) claim(o owner) (response, bool) {
	return c.do(c.id, call{op: flakystore.Claim, key: o.key, owner: o.number}, func(k store.Key) (response, error) {
		v, err := c.store.Claim(c.x.ctx, c.x.request(k, o.id))
		locked := v.State == store.Busy && v.LeaseLeft > 0 && v.LeaseLeft < time.Minute // Real leases are far longer.
		return response{locked: locked, state: v.State, attempt: v.Attempt, fingerprint: v.Fingerprint}, err
	})
}

func (c *client) complete(o owner) (response, bool) {
	in := call{op: flakystore.Complete, key: o.key, owner: o.number}
	if !c.x.h.NoFingerprints {
		in.fingerprint = store.Fingerprint(o.number)
	}
	return c.do(c.id, in, func(k store.Key) (response, error) {
		ends := []store.Settlement{c.x.completion(k.ID, o.id)}
		ends[0].Fingerprint = in.fingerprint
		c.flaky.Settle(c.x.ctx, ends)
		return response{completion: ends[0].Result}, ends[0].Err
	})
}

func (c *client) release(o owner, ran bool) (response, bool) {
	release := call{op: flakystore.Release, key: o.key, owner: o.number, ran: ran}
	return c.do(c.id, release, func(k store.Key) (response, error) {
		return response{}, c.store.Release(c.x.ctx, k, o.id, ran)
	})
}

func (c *client) renew(o owner) (response, bool) {
	return c.do(c.id, call{op: flakystore.Renew, key: o.key, owner: o.number}, func(k store.Key) (response, error) {
		return response{}, c.store.Renew(c.x.ctx, k, o.id)
	})
}

func (c *client) saveSteps(o owner) (response, bool) {
	steps := store.NewSteps(1+c.random.IntN(3), "")
	in := call{op: flakystore.SaveSteps, key: o.key, owner: o.number, steps: steps}
	return c.do(c.id, in, func(k store.Key) (response, error) {
		return response{}, c.flaky.SaveSteps(c.x.ctx, k, o.id, steps)
	})
}

func (c *client) loadSteps(o owner) (response, bool) {
	return c.do(c.id, call{op: flakystore.LoadSteps, key: o.key, owner: o.number}, func(k store.Key) (response, error) {
		steps, err := c.flaky.LoadSteps(c.x.ctx, k, o.id)
		return response{steps: steps}, err
	})
}
