package dedup

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// releaseRetryDelay is the delay after a failed release of an early claim. A delivery of its key does not wait for it.
const releaseRetryDelay = 10 * time.Second

// DeliverAndClaimNext is [Guard.Deliver] for an ordered consumer. If fn succeeds, the guard records the success and
// claims the next message's key concurrently, so the consumer waits for the store only once per message.
//
// next returns the next message in the queue, or nil. It is called at most once, in another goroutine, after fn
// has returned. That message is claimed as with [ListenerGuard.ClaimEarly].
func (g ListenerGuard) DeliverAndClaimNext(
	ctx context.Context, d Delivery, fn func(context.Context) error, next func() *Delivery,
) Result {
	current := d.Key
	claimNext := func() error {
		if following := next(); following != nil && following.Key != current {
			g.ClaimEarly(ctx, following)
		}
		return nil
	}
	var once sync.Once
	var claiming sync.WaitGroup
	defer claiming.Wait()
	return g.Deliver(ctx, d, func(ctx context.Context) error {
		err := fn(ctx)
		if err == nil && ctx.Err() == nil {
			// A panic only loses the early claim. The next delivery makes the same calls in the caller's goroutine.
			once.Do(func() { claiming.Go(func() { protect(claimNext, func(error) {}) }) })
		}
		return err
	})
}

// ClaimEarly claims the keys of upcoming messages in one store call and waits for the result. The next delivery with
// the same Key, Message and Lease reuses that result instead of calling the store. An early claim never replaces an
// expired claim or another message's record, because this process might not get to handle the message.
//
// A claim that is not used within 100 ms is released and does not count as an attempt. To release the unused claims
// sooner, call release. After a crash, their keys stay busy until the lease expires.
//
// ClaimEarly does nothing during an outage or a drain, and skips deliveries that have a Tx or are in shadow mode. It
// returns no error, because a delivery without a usable early claim simply claims its key as usual.
func (g ListenerGuard) ClaimEarly(ctx context.Context, ds ...*Delivery) (release func()) {
	call := &earlyCall{guard: g.Guard, claims: make([]earlyClaim, 0, len(ds)), lock: make(chan struct{}, 1)}
	requests := g.claims.Take(len(ds))
	defer g.claims.Give(requests)
	call.lock <- struct{}{}
	defer func() { <-call.lock }()
	for _, d := range ds {
		p := d.Policy.WithDefaults()
		if d.Tx != nil || p.Mode == Shadow || g.check(ctx, nil, d, &p) != nil || !g.mayClaimEarly(&d.Key) {
			continue
		}
		if e := call.add(d, &p); e != nil {
			(*requests)[len(call.claims)-1] = store.Claim{
				Key: e.key, Owner: e.owner, Lease: p.Lease, AttemptRetention: p.AttemptRetention,
				NoTakeOver: true, SameMessageOnly: true, Err: protocol.ErrNoResult,
			}
		}
	}
	if len(call.claims) > 0 {
		call.send(ctx, (*requests)[:len(call.claims)])
	}
	return call.release
}

// mayClaimEarly returns false during an outage. It also returns false if the write-back queue is full, or holds an
// unrecorded success for k.
func (g *Guard) mayClaimEarly(k *store.Key) bool {
	success, full := g.writeBack.Status(k)
	return success == nil && !full && !g.reachability.IsDown()
}

// earlyClaims holds a guard's early claims that were neither used nor released. It is safe for concurrent use.
type earlyClaims struct {
	draining <-chan struct{}
	count    atomic.Int64 // the size of byKey, so that a guard without early claims takes no lock

	mu    sync.Mutex // guards byKey
	byKey map[store.Key]*earlyClaim
}

// add registers a claim before it is sent. It returns false during a drain, and if the key already has an early claim.
func (s *earlyClaims) add(e *earlyClaim) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.draining:
		return false
	default:
	}
	if s.byKey[e.key] != nil {
		return false
	}
	s.byKey[e.key] = e
	s.count.Add(1)
	return true
}

func (s *earlyClaims) remove(e *earlyClaim) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byKey[e.key] == e {
		delete(s.byKey, e.key)
		s.count.Add(-1)
	}
}

func (s *earlyClaims) find(k *store.Key) *earlyClaim {
	if s.count.Load() == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byKey[*k]
}

// use passes the result of an early claim, if there is one, to an attempt that is about to claim its key.
func (s *earlyClaims) use(ctx context.Context, a *attempt) {
	e := s.find(&a.key)
	if e != nil && a.action.Kind == protocol.Claim && e.message == a.message && e.lease == a.machine.Config.Lease {
		e.call.use(ctx, e, a)
	}
}

// release releases the early claim of k, if there is one.
func (s *earlyClaims) release(ctx context.Context, k *store.Key) {
	if e := s.find(k); e != nil {
		e.call.end(ctx)
	}
}

// retryRelease tries again to release an unused early claim of k, if an earlier try failed. It reports whether that
// freed the key, which would otherwise stay busy until the claim's lease expires.
func (s *earlyClaims) retryRelease(ctx context.Context, k *store.Key) bool {
	e := s.find(k)
	if e == nil {
		return false
	}
	e.call.lock <- struct{}{}
	defer func() { <-e.call.lock }()
	if !e.call.ended {
		return false
	}
	e.call.releaseUnused(ctx)
	return !e.held
}

// releaseAll releases all claims, and waits for the store to respond.
func (s *earlyClaims) releaseAll(ctx context.Context) {
	s.mu.Lock()
	all := slices.Collect(maps.Values(s.byKey))
	s.mu.Unlock()
	calls := map[*earlyCall]bool{}
	var releasing sync.WaitGroup
	defer releasing.Wait()
	for _, e := range all {
		if !calls[e.call] {
			calls[e.call] = true
			releasing.Go(func() { e.call.end(ctx) })
		}
	}
}

// earlyCall holds early claims that were sent in one store call. The unused ones are released together.
type earlyCall struct {
	guard *Guard

	// lock guards the fields below, and the result and flags of each claim. It is a channel because it is held
	// during store calls, and waiting for a mutex would stop the clock in tests with synctest.
	lock   chan struct{}
	claims []earlyClaim // It never grows beyond its capacity, so pointers to its elements stay valid.
	unused int
	ended  bool // the unused claims can no longer be used
	timer  *time.Timer
}

// earlyClaim is a claim that was sent before its message's turn. It is either used by one attempt or released.
type earlyClaim struct {
	call    *earlyCall
	key     store.Key
	message uint64
	owner   store.Owner

	lease, attemptRetention time.Duration

	result protocol.Input
	used   bool
	held   bool // the store may hold the claim, and no attempt has used it
}

// add returns a new claim for a delivery, or nil if the guard rejects it. The caller holds the lock.
func (c *earlyCall) add(d *Delivery, p *Policy) *earlyClaim {
	c.claims = append(c.claims, earlyClaim{
		call: c, key: d.Key, message: d.Message, owner: c.guard.owners.next(d.Message),
		lease: p.Lease, attemptRetention: p.AttemptRetention,
		result: protocol.Input{Err: protocol.ErrNoResult}, held: true, // These two stay if the store panics.
	})
	last := len(c.claims) - 1
	if !c.guard.earlyClaims.add(&c.claims[last]) {
		c.claims = c.claims[:last]
		return nil
	}
	c.unused++
	return &c.claims[last]
}

// send sends the claims to the store, saves the results and starts the timer. The caller holds the lock.
func (c *earlyCall) send(ctx context.Context, requests []store.Claim) {
	g := c.guard
	defer func() { c.timer = time.AfterFunc(settings.EarlyClaimTime, c.release) }()
	call, done := g.deadlines.Limit(ctx)
	defer done()
	sent := g.now()
	g.store.Claim(call, requests)
	now := g.now()
	for i, r := range requests {
		e := &c.claims[i]
		e.result = protocol.Input{Sent: sent, Now: now, ClaimResult: r.Result, Err: r.Err, Aborted: ctx.Err()}
		if g.grace > 0 {
			g.reachability.ObserveClaim(&e.result, e.lease)
		}
		e.held = e.result.MayHaveClaimed()
	}
}

// use gives an attempt the owner ID and the result of an early claim. It does nothing once a release of the claim was
// tried, because that request may still reach the store, and would then free the key of a running handler.
func (c *earlyCall) use(ctx context.Context, e *earlyClaim, a *attempt) {
	c.lock <- struct{}{}
	defer func() { <-c.lock }()
	if c.ended || e.used {
		return
	}
	g := c.guard
	e.used = true
	e.held = false
	g.earlyClaims.remove(e)
	c.unused--
	if c.unused == 0 {
		c.timer.Stop()
	}
	in := e.result
	in.Kind = protocol.ClaimedEarly
	in.Now = g.now()
	in.Aborted = ctx.Err()
	in.LossSuspected = a.verifier != nil && g.mayHaveLost(&a.machine.Config)
	a.owner = e.owner
	a.claimTime = e.result.Now - e.result.Sent
	a.action = a.machine.Step(in)
}

func (c *earlyCall) release() { c.end(context.Background()) }

// end releases the unused claims. A release that fails is retried until the record expires.
func (c *earlyCall) end(ctx context.Context) {
	c.lock <- struct{}{}
	defer func() { <-c.lock }()
	if c.unused == 0 {
		return
	}
	c.ended = true
	c.timer.Stop()
	c.releaseUnused(ctx)
	for i := range c.claims {
		if e := &c.claims[i]; e.held && c.guard.now()-e.result.Now < e.lease+e.attemptRetention {
			c.timer.Reset(releaseRetryDelay)
		} else {
			c.guard.earlyClaims.remove(e)
		}
	}
}

// releaseUnused asks the store to free the keys that it may hold for unused claims, without counting an attempt. The
// caller holds the lock.
func (c *earlyCall) releaseUnused(ctx context.Context) {
	var held []*earlyClaim
	var releases []store.Settlement
	for i := range c.claims {
		if e := &c.claims[i]; e.held {
			held = append(held, e)
			releases = append(releases, store.Settlement{
				Key: e.key, Owner: e.owner, End: store.Release, Err: protocol.ErrNoResult,
			})
		}
	}
	if len(held) == 0 {
		return
	}
	call, done := c.guard.deadlines.Limit(ctx)
	defer done()
	c.guard.store.Settle(call, releases)
	for i, e := range held {
		e.held = releases[i].Err != nil && !errors.Is(releases[i].Err, store.ErrNotOwner)
		if !e.held {
			c.guard.earlyClaims.remove(e)
		}
	}
}
