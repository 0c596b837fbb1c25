// Package protocol decides what a delivery does next: claim its key, run the handler, record the result, or
// give up. It uses no clock, goroutines or I/O: package dedup feeds events to a [Machine] and performs the actions that
// it returns. The simulation in the tests drives the same machine.
package protocol

import (
	"math"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Machine is the state machine of one delivery. Create it with [New] and advance it with Step. All times are
// offsets on one monotonic clock. It is not safe for concurrent use.
type Machine struct {
	Config  Config
	Result  Result        // final once Step has returned [End]
	Started time.Duration // when the first claim was sent; 0 if none was
	Granted time.Duration // when the claim was granted, or the unprotected run started
	HasRun  bool          // the handler started its work; a release passes this on to the store
	Counted bool          // the message's attempt record may count this run, so that record must be settled too

	// FailedRuns is how many earlier attempts at the key were released after a run. It is set with Result.Attempt.
	FailedRuns int

	// GraceEnds is the latest time at which the delivery takes over an expired claim. After ErrGrace,
	// copy it to the machine of the next try.
	GraceEnds time.Duration

	leaseStart time.Duration // when the store call was sent that last granted or renewed the lease
	retries    int           // how many times the current store call has been retried
	retryUntil time.Duration // when to stop retrying the current store call
	ackBy      time.Duration // when to acknowledge a success even if it could not be recorded

	phase           phase
	mayReplaceOther bool // the next claim may replace the unfinished record of another message

	maybeClaimed  bool          // the store may hold our claim, although its reply was lost or came too late
	mayTakeOver   bool          // the next claim may replace another owner's expired claim
	claimLost     bool          // the store reported that we no longer own the claim
	renewing      bool          // a lease renewal is in flight
	renewalFailed bool          // the latest renewal has failed
	leaseCutShort bool          // the store's clock has jumped forward during the lease
	renewAt       time.Duration // when the next lease renewal is due
	crashes       int           // how many counted runs of this message never reported a result
	handlerStart  time.Duration // when the handler was allowed to start
	notAtFault    bool          // the handler's failure is not this message's fault, so it does not count as an attempt
	permanent     bool          // the handler marked its error as permanent: no retry can help
	cancelCause   error         // why the handler's context was canceled; nil until then
	cancelAt      time.Duration // when the handler's context was canceled
	orphaned      bool          // the handler is still running a whole lease after its context was canceled
}

// Config holds the settings that the protocol depends on. The flags, StoreWait, Grace, MaxAttempts and
// Fingerprint are optional; all other fields are required.
type Config struct {
	Lease, MaxConsumeTime, AttemptRetention, Retention time.Duration

	ClaimTimeout  time.Duration // how long a failed claim is retried before the store counts as down
	SettleTimeout time.Duration // how long a failed release or dead-letter call is retried
	StoreWait     time.Duration // how long a delivery waits for a store that is down; 0 means no wait
	RecordWait    time.Duration // how long a successful delivery waits until its success is recorded
	Grace         time.Duration // how long owners get after an outage before their keys are taken over
	MaxAttempts   int           // how many runs a message gets before it is a dead letter; 0 means no limit

	Fingerprint store.Fingerprint // the message's fingerprint, recorded on success

	RunUnprotected bool // the handler runs without a claim if the store is down
	SkipConflicts  bool // a message whose key is done with another fingerprint is skipped
	HasVerifier    bool

	// Shadow selects shadow mode: the handler runs regardless of the claim's result, is never
	// canceled, and has its success recorded. A success whose key is already done counts as a duplicate.
	Shadow bool
	// InTx is true if the claim is part of a database transaction, so a rollback leaves nothing to release.
	// The row lock replaces the lease and needs no renewal.
	InTx bool
}

// RenewCoalesce is the time window within which due lease renewals are sent in one store call.
const RenewCoalesce = 50 * time.Millisecond

// MaxRenewDelay is the longest delay before a failed renewal is retried.
const MaxRenewDelay = time.Second

// Never is the wake-up time of a machine that needs no timer.
const Never = time.Duration(math.MaxInt64)

// New returns a state machine for one delivery.
func New(c Config) Machine { return Machine{Config: c, Result: Result{Shadow: c.Shadow}} }

type phase uint8

const (
	idle phase = iota
	claiming
	waitingForStore
	verifying
	running
	counting
	completing
	writingBack
	releasing
	deadLettering
	ended
)

// InputKind identifies an event that a [Machine] reacts to.
type InputKind uint8

// The kinds of input. Each comment lists the fields of [Input] that belong to that kind.
const (
	Start        InputKind = iota + 1
	Claimed                // the store responded to a claim: Sent, and ClaimResult or Err
	Aborted                // the delivery is rejected before its claim is sent: Err
	Resumed                // a wait for the store has ended: Turn, Aborted, or neither if it timed out
	Verified               // the Verifier returned: Verdict or Err
	StartRun               // the handler is about to be called
	RunCounted             // the store responded to the call that counts this run: ClaimResult or Err
	Returned               // the handler returned: Err, ErrorKind
	Tick                   // the time returned by Wake was reached
	Renewed                // the store responded to a lease renewal: Sent, Err
	Settled                // the store responded to a complete, release or dead-letter: CompleteResult or Err
	Transacted             // the handler's transaction has ended: Err if it may not have been committed
	WrittenBack            // the wait for the write-back queue has ended: CompleteResult or Err, Aborted
	ClaimedEarly           // like Claimed, for a claim that was sent before Start
)

// Input describes one event. Kind is required, and so is Now unless Kind is Aborted.
type Input struct {
	Kind           InputKind
	Turn           bool // the delivery may now retry the store, or run its handler in isolation
	StoreDown      bool // other deliveries have already found that the store is down
	LossSuspected  bool // the store may have lost records, including this key's
	Now            time.Duration
	Sent           time.Duration // when the corresponding store call was sent
	RecoveredAt    time.Duration // when the latest store outage ended; 0 if that is not tracked
	Jitter         float64       // a random number in [0,1) that spreads retries over time
	Aborted        error         // set if the caller has given up; nothing is retried or started then
	Err            error
	ClaimResult    store.ClaimResult // Claimed and OtherMessage come with the fingerprint of the saved steps, if any
	Verdict        store.Verdict
	CompleteResult store.CompleteResult
	ErrorKind      ErrorKind // how the handler marked its error
}

// MayHaveClaimed reports whether the store may hold the claim that this input is the result of.
func (in *Input) MayHaveClaimed() bool {
	if in.Err != nil {
		return store.ErrorClassOf(in.Err) == store.MaybeApplied
	}
	return in.ClaimResult.State == store.Claimed
}

// ErrorKind classifies the error that a handler returned.
type ErrorKind uint8

// The kinds of handler errors. Zero is an ordinary failure, which is retried.
const (
	PermanentError ErrorKind = iota + 1 // no retry can help
	NotStarted                          // the handler did not start its work
	AlreadyDone                         // the handler found that its work was done before
	NotAtFault                          // the handler ran, but the cause may be another message of its batch, or an outage
	Dropped                             // an interceptor dropped the message: acknowledge it without a done record
)

// ActionKind identifies what the caller of Step must do next. Renew, Cancel and Orphan go to the lease scheduler;
// the delivery's own goroutine performs all others.
type ActionKind uint8

// The kinds of action.
const (
	None ActionKind = iota
	Claim
	WaitForStore // wait for a turn to retry the store, for up to Action.After
	Abandon      // release a claim that the store may have granted without our knowledge
	Verify
	CountRun // count this run by claiming the message's attempt record
	Isolate  // undo the count if there is one, and wait until no other isolated handler runs
	Run
	Complete
	Release
	DeadLetter
	WriteBack // add the success to the write-back queue and wait for it, for up to Action.After
	End       // the delivery is over and Machine.Result is final
	Renew     // renew the lease
	Cancel    // cancel the handler's context with Action.Cause
	Orphan    // count the handler as one that ignores its canceled context
)

// Action tells the caller of Step what to do next.
type Action struct {
	Kind     ActionKind
	NewOwner bool          // for Claim: use a new owner ID
	After    time.Duration // the delay before a store call, or the limit of a wait
	Cause    error         // for Cancel: why the handler's context is canceled
}

// Step advances the machine by one input and returns the next action.
func (m *Machine) Step(in Input) Action {
	switch in.Kind {
	case Start:
		m.phase = claiming
		m.Started = in.Now
		m.retryUntil = in.Now + m.Config.ClaimTimeout
		return Action{Kind: Claim}
	case Claimed:
		return m.claimed(in)
	case ClaimedEarly:
		return m.claimedEarly(in)
	case Aborted:
		return m.deferUnclaimed(in.Err)
	case Resumed:
		return m.resumed(in)
	case Verified:
		return m.verified(in)
	case StartRun:
		return m.startRun(in)
	case RunCounted:
		return m.runCounted(in)
	case Returned:
		return m.returned(in)
	case Tick:
		return m.tick(in.Now)
	case Renewed:
		return m.renewed(in)
	case Settled:
		return m.settled(in)
	case Transacted:
		return m.transacted(in)
	case WrittenBack:
		return m.writtenBack(in)
	}
	return Action{}
}

// renewable reports whether the lease needs renewals: we still own the claim, and the handler may run for
// longer than its lease.
func (m *Machine) renewable() bool {
	mayOutlast := m.Config.Lease < m.Config.MaxConsumeTime || m.leaseCutShort
	return mayOutlast && !m.claimLost && !m.Result.Unprotected
}

// active reports whether the handler or the Verifier is running.
func (m *Machine) active() bool { return m.phase == verifying || m.phase == running }

// backoff counts a failed store call, and returns the delay before its retry.
func (m *Machine) backoff(jitter float64) time.Duration {
	delay := StoreDelay(m.retries)
	m.retries++
	return retry.JitterBelow(delay, jitter)
}

// StoreDelay returns the delay after a failed store call. The first try is 0.
func StoreDelay(try int) time.Duration {
	return retry.Backoff(try, 10*time.Millisecond, 500*time.Millisecond)
}
