package dedup

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/backport"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/records/single"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// earlyClaimTime is how long an early claim waits for its delivery before it is released.
const earlyClaimTime = 100 * time.Millisecond

// DeliverAndClaimNext is [Guard.Deliver] for a consumer that keeps order. If fn succeeds, it claims the key of the next
// message while it records that success, so the consumer waits for the store once between two handlers, not twice.
//
// next returns the following message of the queue, or nil. It is called at most once, in another goroutine, after fn
// has returned. Its Delivery gets the claim: when the message's turn has come, pass it to this method or to Deliver,
// with its Key, Message and Lease unchanged. A claim that is not used within 100 ms is released, and counts as no
// attempt. Deliveries with a Tx or in shadow mode are claimed at their turn.
func (g *Guard) DeliverAndClaimNext(
	ctx context.Context, d Delivery, fn func(context.Context) error, next func() *Delivery,
) Result {
	current := d.Key
	claimNext := func() error {
		if following := next(); following != nil && following.Key != current {
			g.claimEarly(ctx, following)
		}
		return nil
	}
	var once sync.Once
	var claiming backport.WaitGroup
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

// claimEarly sends one claim for a message whose turn has not come, and keeps the answer in d. The message may never
// run here, so the claim replaces neither an expired claim nor the record of another message.
func (g *Guard) claimEarly(ctx context.Context, d *Delivery) {
	p := d.Policy.WithDefaults()
	if d.Tx != nil || p.Mode == Shadow || g.check(ctx, nil, d, &p) != nil || !g.mayClaimEarly(&d.Key) {
		return
	}
	e := &earlyClaim{guard: g, key: d.Key, owner: g.owners.next(d.Message), lock: make(chan struct{}, 1)}
	call, done := g.deadlines.Limit(ctx)
	defer done()
	in := &e.answer
	in.Sent = g.now()
	in.ClaimResult, in.Err = single.Of(g.store).Claim(call, store.Claim{
		Key: e.key, Owner: e.owner, Lease: p.Lease, AttemptRetention: p.AttemptRetention,
		NoTakeOver: true, SameMessageOnly: true, Err: protocol.ErrNoResult,
	})
	in.Now = g.now()
	in.Aborted = ctx.Err()
	if g.grace > 0 {
		g.reachability.ObserveClaim(in, p.Lease)
	}
	e.held = in.MayHaveClaimed()
	g.earlyClaims.Store(e, nil)
	e.timer = time.AfterFunc(earlyClaimTime, func() { e.expire(context.Background()) })
	d.early = e
}

// mayClaimEarly returns false during a shutdown or an outage, and if the write-back queue forbids a claim of k.
func (g *Guard) mayClaimEarly(k *store.Key) bool {
	select {
	case <-g.draining:
		return false
	default:
		success, full := g.writeBack.Status(k)
		return success == nil && !full && !g.reachability.IsDown()
	}
}

// releaseEarlyClaims releases the early claims that no delivery has used, and waits for the store's answers.
func (g *Guard) releaseEarlyClaims(ctx context.Context) {
	var releasing backport.WaitGroup
	defer releasing.Wait()
	for e := range g.earlyClaims.Range {
		releasing.Go(func() { e.(*earlyClaim).expire(ctx) })
	}
}

// earlyClaim is a claim that was sent before its message's turn. It is either used by one attempt or released.
type earlyClaim struct {
	guard  *Guard
	key    store.Key
	owner  store.Owner
	answer protocol.Input
	timer  *time.Timer

	// lock guards the fields below. It is a channel because it is held during a store call, and waiting for a mutex
	// would stop the clock in tests with synctest.
	lock  chan struct{}
	ended bool // the claim was used or has expired
	held  bool // the store may hold the claim, and no attempt has used it
}

// use gives the claim to an attempt that is about to claim the key. After the claim has expired, the attempt keeps its
// own owner ID, because a delayed release could otherwise free the key of a running handler.
func (e *earlyClaim) use(ctx context.Context, a *attempt) {
	e.lock <- struct{}{}
	defer func() { <-e.lock }()
	if e.ended { // If an outage has kept the claim from being released, the key would be busy for a whole lease.
		e.release(ctx)
		return
	}
	g := e.guard
	e.ended = true
	e.held = false
	e.timer.Stop()
	g.earlyClaims.Delete(e)
	in := e.answer
	in.Kind = protocol.ClaimedEarly
	in.Now = g.now()
	in.Aborted = ctx.Err()
	in.LossSuspected = a.verifier != nil && g.mayHaveLost(&a.machine.Config)
	a.owner = e.owner
	a.claimTime = e.answer.Now - e.answer.Sent
	a.action = a.machine.Step(in)
}

// expire releases the claim, unless an attempt has used it.
func (e *earlyClaim) expire(ctx context.Context) {
	e.lock <- struct{}{}
	defer func() { <-e.lock }()
	e.ended = true
	e.release(ctx)
	e.guard.earlyClaims.Delete(e)
}

// release asks the store to free the key that was claimed early, without counting an attempt. It does nothing if the
// claim was refused, used or already released. If the request fails, the next call tries again. The caller must hold
// e.lock.
func (e *earlyClaim) release(ctx context.Context) {
	if !e.held {
		return
	}
	call, done := e.guard.deadlines.Limit(ctx)
	defer done()
	err := single.Of(e.guard.store).Release(call, e.key, e.owner, false)
	e.held = err != nil && !errors.Is(err, store.ErrNotOwner)
}
