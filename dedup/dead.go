package dedup

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// markDelay is how long MarkDead waits before it retries after a store error.
const markDelay = 200 * time.Millisecond

// deadLetterOwner is the owner ID of every claim on the record of an ordered dead letter. Because all consumers use the
// same ID, such a claim is never rejected as busy.
var deadLetterOwner = store.Owner{1}

// MarkDead logs a dead letter at error level and passes it to the [Tracker]. Call it once, with the message's last
// result, before moving the message to the dead-letter queue. It does not count as a delivery.
//
// MarkDead also marks the key as dead, for Policy.Retention or until the key is claimed again. Saved steps are retained
// for at least 14 days. The mark blocks redeliveries only if [Delivery].Ordered is set. The key is left unchanged if
// the message never claimed it or caused a conflict, or if the key is now done or has another owner. A failed write is
// retried with the same timeout as a claim, and then logged.
func (g ListenerGuard) MarkDead(ctx context.Context, d Delivery, r Result) {
	if r.Outcome.Finished() {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), g.options.claimTimeout)
	defer cancel()
	record, err := g.writeDead(ctx, &d, &r)
	if err != nil {
		g.logger.log(ctx, slog.LevelWarn, "dedup: could not mark a dead letter, so its key may show as retrying",
			g.reporter.withRemedy(d.Key, slog.String("key", d.Key.String()), slog.Any("error", err))...)
	}
	g.reporter.reportDead(ctx, &d, &r, record)
}

// RecordDead is like [ListenerGuard.MarkDead], but returns an error if the store write fails. In that case nothing is
// logged or tracked. Call it again until it succeeds.
func (g ListenerGuard) RecordDead(ctx context.Context, d Delivery, r Result) error {
	if r.Outcome.Finished() {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), g.options.claimTimeout)
	defer cancel()
	record, err := g.writeDead(ctx, &d, &r)
	if err == nil {
		g.reporter.reportDead(ctx, &d, &r, record)
	}
	return err
}

// writeDead writes the records of a dead letter, and retries until ctx ends.
func (g *Guard) writeDead(ctx context.Context, d *Delivery, r *Result) (deadRecord, error) {
	owner := g.owners.next(d.Message).AsDead()
	if d.Tx != nil {
		owner = owner.AsTx()
	}
	record := deadRecord{unknown: d.Key.Validate() == nil}
	if r.Attempt == 0 && !d.Ordered && g.reachability.IsDown() { // Its delivery has not waited for the store either.
		return record, nil
	}
	for {
		if record.unknown {
			call, done := g.deadlines.Limit(ctx)
			record = g.deadLetters.read(call, d)
			done()
		}
		err := g.deadLetters.write(ctx, d, r, owner, record)
		if err == nil || store.ErrorClassOf(err) == store.NotRetryable || ctx.Err() != nil {
			return record, err
		}
		sleep.For(ctx, markDelay)
	}
}

// keepSteps raises the retention in each settlement that marks a key as dead, if that key has saved steps.
// settlements[i] belongs to runs[i].
func (g *Guard) keepSteps(ctx context.Context, runs []*run, settlements []store.Settlement) {
	if !slices.ContainsFunc(runs, func(r *run) bool { return r.action.Kind == protocol.DeadLetter }) {
		return
	}
	ctx, done := g.deadlines.Limit(ctx)
	defer done()
	for i, r := range runs {
		r.mu.Lock()
		mayHaveSteps := r.steps != nil || r.machine.Result.Attempt > 1
		r.mu.Unlock()
		if r.action.Kind == protocol.DeadLetter && mayHaveSteps {
			settlements[i].Retention = g.deadLetters.retention(ctx, &r.attempt)
		}
	}
}

// IsDeadLetter reports whether an ordered message was recorded as a dead letter and has not been replayed since. It
// blocks for up to [Options].CallTimeout. If [Delivery].Ordered is not set, it returns false immediately.
func (g ListenerGuard) IsDeadLetter(ctx context.Context, d Delivery) (bool, error) {
	if !d.Ordered {
		return false, nil
	}
	ctx, done := g.deadlines.Limit(ctx)
	defer done()
	return g.deadLetters.contains(ctx, d.Key, d.Message)
}

// deadLetters reads and writes the records that mark dead letters. Its callers must set a timeout.
type deadLetters struct{ store store.Store }

// deadRecord describes the record of a key at the time when its message becomes a dead letter.
type deadRecord struct {
	unknown  bool // it could not be read
	hasSteps bool
	own      bool // the key is retrying, and its last attempt was for this message
}

// retention returns how long the key stays dead.
func (r deadRecord) retention(p Policy) time.Duration {
	p = p.WithDefaults()
	if r.hasSteps || r.unknown {
		return max(p.Retention, p.AttemptRetention, settings.DeadLetterRetention)
	}
	return max(p.Retention, p.AttemptRetention)
}

func (dl deadLetters) read(ctx context.Context, d *Delivery) deadRecord {
	r, err := dl.store.Get(ctx, d.Key)
	return deadRecord{
		unknown:  err != nil && !errors.Is(err, store.ErrNoRecord),
		hasSteps: r.Steps != "",
		own:      r.Status == store.StatusRetrying && d.Message != 0 && r.Owner.Message() == d.Message,
	}
}

// retention returns how long the key that an attempt owns stays dead. If the store does not respond, it assumes that
// the key has steps.
func (dl deadLetters) retention(ctx context.Context, a *attempt) time.Duration {
	if saved, err := dl.store.LoadSteps(ctx, a.key, a.owner); saved == "" && err == nil {
		return a.machine.Config.Retention
	}
	return max(a.machine.Config.Retention, settings.DeadLetterRetention)
}

// write marks the business key, and then gives an ordered message a dead-letter record of its own.
func (dl deadLetters) write(ctx context.Context, d *Delivery, r *Result, owner store.Owner, record deadRecord) error {
	retention := record.retention(d.Policy)
	held := r.Attempt > 0 && !errors.Is(r.Err, ErrLeaseLost)
	if (held || record.own) && !r.Conflict {
		err := dl.markKey(ctx, d.Key, owner, retention, d.Ordered)
		if err != nil && !errors.Is(err, store.ErrNotOwner) { // an earlier try succeeded, or another message owns it
			return err
		}
	}
	if !d.Ordered {
		return nil
	}
	if dead, err := dl.contains(ctx, d.Key, d.Message); dead || err != nil {
		return err
	}
	return contract.Single(dl.store).DeadLetter(ctx, d.Key.OfDeadLetter(d.Message), deadLetterOwner, retention)
}

// markKey claims and settles the business key, which leaves an owner ID with the dead-letter flag in the record. If
// the settlement fails, the very short lease frees the key. If block is set, that message cannot claim it again.
func (dl deadLetters) markKey(
	ctx context.Context, k store.Key, owner store.Owner, retention time.Duration, block bool,
) error {
	one := contract.Single(dl.store)
	v, err := one.Claim(ctx, store.Claim{
		Key: k, Owner: owner, Lease: settings.MinDuration, AttemptRetention: retention, NoTakeOver: true,
	})
	switch {
	case err != nil || v.State != store.Claimed:
		return err
	case block: // The attempt stays counted, so later claims are not attempt 1 and look for a dead letter.
		return one.DeadLetter(ctx, k, owner, retention)
	}
	return one.Release(ctx, k, owner, false)
}

// contains reports whether a message has a dead-letter record. It finds out by claiming that record, because not
// every store can read a record without a claim.
func (dl deadLetters) contains(ctx context.Context, k store.Key, message uint64) (dead bool, _ error) {
	v, err := contract.Single(dl.store).Claim(ctx, store.Claim{
		Key: k.OfDeadLetter(message), Owner: deadLetterOwner, Lease: settings.MinDuration, AttemptRetention: time.Minute,
		Err: protocol.ErrNoResult,
	})
	return err == nil && v.State == store.DeadLettered, err
}

// revoke takes back the granted claim of an ordered message that is a dead letter. The store grants such a
// claim if a duplicate has overwritten the record of the key.
func (dl deadLetters) revoke(ctx context.Context, a *attempt, c *store.Claim) {
	dead, err := dl.contains(ctx, a.key, a.message)
	if dead {
		c.Result = store.ClaimResult{State: store.DeadLettered}
		err = contract.Single(dl.store).DeadLetter(ctx, a.key, a.owner, dl.retention(ctx, a))
	}
	if err != nil { // The claim was granted, so the error must be MaybeApplied.
		c.Err = &store.Error{Driver: "dedup", Op: "claim", Class: store.MaybeApplied, Err: err}
	}
}
