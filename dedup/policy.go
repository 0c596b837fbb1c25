package dedup

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// StoreDownAction determines what happens to messages while the store is down. The default is WaitForStore.
type StoreDownAction uint8

const (
	// WaitForStore holds messages until the store responds, for up to StoreWait. A shorter outage does not use up any
	// retries.
	WaitForStore StoreDownAction = iota + 1
	// RetryLater sends messages back to be retried. Each delivery during the outage uses
	// up one retry.
	RetryLater
	// RunUnprotected processes messages without deduplication and tries to record them later. Use it only if your handler
	// can safely run twice.
	RunUnprotected
)

// String returns the action's name as used in configuration files.
func (o StoreDownAction) String() string {
	switch o {
	case WaitForStore:
		return "wait"
	case RetryLater:
		return "retry"
	case RunUnprotected:
		return "run"
	}
	return fmt.Sprintf("OnStoreDown(%d)", uint8(o))
}

// Mode determines whether duplicates are skipped or only counted. The default is Enforce.
type Mode uint8

const (
	// Enforce skips duplicates.
	Enforce Mode = iota + 1
	// Shadow is for an initial rollout: every message is processed, and [Stats].Duplicates counts the ones that Enforce
	// would have skipped. Only the Lease, MaxConsumeTime, Retention and AttemptRetention fields of [Policy] apply. If the
	// store goes down, calls in flight wait for CallTimeout, and later messages bypass the store until it recovers. Steps
	// run but are not saved. Transaction handlers are rejected.
	Shadow
)

// String returns the mode's name as used in configuration files.
func (m Mode) String() string {
	switch m {
	case Enforce:
		return "enforce"
	case Shadow:
		return "shadow"
	}
	return fmt.Sprintf("Mode(%d)", uint8(m))
}

// A Verifier checks whether the work for a key was done, for example by querying your payment service. It is called
// before an interrupted handler is rerun, because that handler may have finished its work just before a crash. After a
// [Loss] it is called before every run. Package reconcile accepts the same function.
//
//	func(ctx context.Context, k dedup.Key) (dedup.Verdict, error)
//
// It must be safe for concurrent use, have no side effects, and read from the primary, because a lagging replica could
// wrongly return [NotHappened]. An error or a panic counts as [Unknown].
type Verifier = store.Verifier

// Verdict is the result of a Verifier. The zero value is Unknown.
type Verdict = store.Verdict

// Verdicts that a Verifier can return.
const (
	Unknown     = store.VerdictUnknown // undecided; the message is deferred
	Happened    = store.Happened       // the work is done; the key is recorded as done without running the handler
	NotHappened = store.NotHappened    // the work is not done; the handler runs
)

// Policy controls how a topic's messages are handled. Unset fields use their defaults.
type Policy struct {
	// Lease is how long a claim lasts without renewal, and therefore how long a key stays busy after a crash. The claim is
	// renewed every Lease/3, unless Lease equals MaxConsumeTime. The default is 30 s and the minimum is 10 ms.
	Lease time.Duration
	// MaxConsumeTime limits how long a handler may run, measured from the claim. When it expires, the handler's context is
	// canceled, unless it is a RocketMQ callback passed to Wrap. The default is 10 minutes.
	MaxConsumeTime time.Duration
	// Retention is how long a done key is remembered. The default is 24 hours.
	Retention time.Duration
	// AttemptRetention is how long an unfinished key's attempt count and saved steps are retained. Listeners require at
	// least two minutes, and at least their longest retry delay plus Lease. The default is Retention or 3 hours, whichever
	// is longer. A dead letter's steps are retained while dedupctl lists the dead letter.
	AttemptRetention time.Duration

	// MaxAttempts is how many times a message may be processed before it is dead-lettered; 0 means no limit. Unlike a
	// listener's retries, attempts are counted in the store, so process crashes count too (except in transaction
	// handlers). docs/handlers.md compares the limits.
	MaxAttempts int

	Mode        Mode            // whether duplicates are skipped or only counted
	OnStoreDown StoreDownAction // what happens to messages while the store is down
	OnConflict  ConflictAction  // what happens to a message whose key was completed with a different fingerprint
	StoreWait   time.Duration   // how long to retry recording a success or, with WaitForStore, a claim; default 100 s
	BusyWait    time.Duration   // how long to wait for a busy key; 0 means no wait, or the listener's default
	Verifier    Verifier        // optional; called before rerunning an interrupted handler, and always after a Loss
}

// WithDefaults returns p with every zero field filled in. If MaxConsumeTime is shorter than the
// default lease, the lease is shortened to it.
func (p Policy) WithDefaults() Policy {
	if p.MaxConsumeTime == 0 {
		p.MaxConsumeTime = max(settings.MaxConsumeTime, p.Lease)
	}
	if p.Lease == 0 {
		p.Lease = min(settings.Lease, p.MaxConsumeTime)
	}
	p.Retention = cmp.Or(p.Retention, settings.Retention)
	p.AttemptRetention = cmp.Or(p.AttemptRetention, max(settings.AttemptRetention, p.Lease, p.Retention))
	p.Mode = cmp.Or(p.Mode, Enforce)
	p.OnStoreDown = cmp.Or(p.OnStoreDown, WaitForStore)
	p.OnConflict = cmp.Or(p.OnConflict, DeadLetterConflict)
	p.StoreWait = cmp.Or(p.StoreWait, settings.StoreWait)
	return p
}

// Over returns p with every zero field taken from base. It is used to override a listener's settings with a topic's.
func (p Policy) Over(base Policy) Policy {
	p.Lease = cmp.Or(p.Lease, base.Lease)
	p.MaxConsumeTime = cmp.Or(p.MaxConsumeTime, base.MaxConsumeTime)
	p.Retention = cmp.Or(p.Retention, base.Retention)
	p.AttemptRetention = cmp.Or(p.AttemptRetention, base.AttemptRetention)
	p.MaxAttempts = cmp.Or(p.MaxAttempts, base.MaxAttempts)
	p.Mode = cmp.Or(p.Mode, base.Mode)
	p.OnStoreDown = cmp.Or(p.OnStoreDown, base.OnStoreDown)
	p.OnConflict = cmp.Or(p.OnConflict, base.OnConflict)
	p.StoreWait = cmp.Or(p.StoreWait, base.StoreWait)
	p.BusyWait = cmp.Or(p.BusyWait, base.BusyWait)
	if p.Verifier == nil {
		p.Verifier = base.Verifier
	}
	return p
}

// Validate fills in the defaults, then reports every field that is out of range, along with its allowed values. Its
// errors wrap [store.ErrInvalid].
func (p Policy) Validate() error {
	p = p.WithDefaults()
	if p.valid() {
		return nil
	}
	var errs []error
	bad := func(field string, value any, format string, args ...any) {
		invalid := settings.Invalid("Policy."+field, value, format, args...)
		errs = append(errs, fmt.Errorf("%w: %w", store.ErrInvalid, invalid))
	}
	for _, f := range []struct {
		name string
		got  time.Duration
		low  time.Duration
	}{
		{"Lease", p.Lease, settings.MinLease}, {"MaxConsumeTime", p.MaxConsumeTime, settings.MinLease},
		{"Retention", p.Retention, settings.MinDuration}, {"AttemptRetention", p.AttemptRetention, settings.MinDuration},
		{"StoreWait", p.StoreWait, settings.MinDuration}, {"BusyWait", p.BusyWait, 0},
	} {
		if f.got < f.low || f.got > store.MaxDuration {
			bad(f.name, f.got, "must be between %v and %v", f.low, store.MaxDuration)
		}
	}
	if p.MaxConsumeTime >= settings.MinLease && p.MaxConsumeTime < p.Lease {
		bad("Lease", p.Lease, "must not be longer than MaxConsumeTime (%v)", p.MaxConsumeTime)
	}
	if p.MaxAttempts < 0 {
		bad("MaxAttempts", p.MaxAttempts, "must not be negative (0 means no limit)")
	}
	if p.Mode < Enforce || p.Mode > Shadow {
		bad("Mode", p.Mode, "must be Enforce or Shadow")
	}
	if p.OnStoreDown < WaitForStore || p.OnStoreDown > RunUnprotected {
		bad("OnStoreDown", p.OnStoreDown, "must be WaitForStore, RetryLater or RunUnprotected")
	}
	if p.OnConflict > SkipConflict {
		bad("OnConflict", p.OnConflict, "must be DeadLetterConflict or SkipConflict")
	}
	return errors.Join(errs...)
}

// valid is a fast Validate for use on every delivery: it runs the same checks but builds no error messages.
func (p *Policy) valid() bool {
	within := func(d, low time.Duration) bool { return d >= low && d <= store.MaxDuration }
	return within(p.Lease, settings.MinLease) && within(p.MaxConsumeTime, p.Lease) && p.MaxAttempts >= 0 &&
		within(p.Retention, settings.MinDuration) && within(p.AttemptRetention, settings.MinDuration) &&
		within(p.StoreWait, settings.MinDuration) && within(p.BusyWait, 0) && p.OnConflict <= SkipConflict &&
		p.OnStoreDown >= WaitForStore && p.OnStoreDown <= RunUnprotected && p.Mode >= Enforce && p.Mode <= Shadow
}

// config translates the policy and the guard's options into the settings of the protocol state machine.
func (p *Policy) config(o *Options, inTx bool) protocol.Config {
	c := protocol.Config{
		Lease: p.Lease, MaxConsumeTime: p.MaxConsumeTime, AttemptRetention: p.AttemptRetention, Retention: p.Retention,
		ClaimTimeout: o.claimTimeout, SettleTimeout: settings.SettleTimeout, RecordWait: p.StoreWait,
		MaxAttempts: p.MaxAttempts, HasVerifier: p.Verifier != nil, InTx: inTx, SkipConflicts: p.OnConflict == SkipConflict,
	}
	switch p.OnStoreDown {
	case WaitForStore:
		c.StoreWait = p.StoreWait
	case RunUnprotected:
		c.RunUnprotected = true
		c.RecordWait = settings.SettleTimeout
	}
	if inTx { // a transaction holds a row lock instead of a lease, and limitTxAttempts counts its failures
		c.Lease = p.MaxConsumeTime
		c.RunUnprotected = false
		c.MaxAttempts = 0
	}
	if p.Mode == Shadow {
		c.Shadow = true
		c.RunUnprotected = true
		c.HasVerifier = false
		c.MaxAttempts = 0
		c.StoreWait = 0
		c.ClaimTimeout = 0
		c.SettleTimeout = 0
		c.RecordWait = 0
	}
	return c
}
