package dedup

import (
	"errors"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Outcome describes how a delivery ended. Acknowledge the message only if [Outcome.Finished] returns true, or after you
// have stored it as a dead letter. The zero value is invalid and must be treated as Deferred.
type Outcome uint8

// The outcomes of a delivery.
const (
	Ran      Outcome = iota + 1 // the handler ran and succeeded: acknowledge
	Skipped                     // the work was already done, or a RocketMQ interceptor dropped it: acknowledge
	Deferred                    // nothing ran, or nothing was recorded: retry later, do not acknowledge
	Failed                      // the handler ran and failed: retry later, do not acknowledge

	// Dead means that the message will not be retried. A listener moves it to the dead-letter queue. The caller of a
	// [Guard] must store the dead letter, and may acknowledge the message only after that.
	//
	// The causes are [Permanent], Policy.MaxAttempts and conflicts. A listener also returns Dead for exhausted retries, an
	// unreadable message or an operator's request. With MaxAttempts, the last run may still be reported as Failed; the
	// next delivery is then Dead without running the handler.
	Dead
)

// String returns the outcome in lowercase, as used in events and metrics.
func (o Outcome) String() string { return protocol.Outcome(o).String() }

// Finished reports whether the work is done, so that the message may be acknowledged. It is false for Dead.
func (o Outcome) Finished() bool { return protocol.Outcome(o).Finished() }

// Result describes how one delivery ended.
//
// For a transaction handler, an Attempt above 0 only means that the key was claimed, because a rollback undoes the
// count. In its [Event], Attempt is always 0.
type Result struct {
	Outcome    Outcome
	Err        error         // why it was deferred, failed or dead; for Ran, why it was not recorded
	RetryAfter time.Duration // the delay set by [RetryAfter], or the time left on another lease; 0 if unknown
	Attempt    int           // attempt number, starting at 1; 0 if the key was not claimed

	HandlerFailed bool // the handler ran and failed; the Outcome is Failed or Dead

	Unprotected bool // ran without a claim, because of RunUnprotected or shadow mode
	Shadow      bool // delivered in shadow mode, which never skips messages
	// Unrecorded is true if the work is done but the store did not record it within [Policy].StoreWait (shadow mode and
	// unprotected runs give up sooner). The guard keeps retrying the write, and does not process duplicates in the
	// meantime. Acknowledge based on the Outcome, which is Deferred if there is a Verifier or the listener is
	// stopping. Wait at least RetryAfter before redelivering the message.
	Unrecorded     bool
	Canceled       bool // the handler's context was canceled because its claim had ended
	ExpiryRestored bool // the record had lost its expiry and was given a new one

	// Conflict is true if another message with this key had a different fingerprint. The delivery is Dead with
	// [ErrConflict], or Skipped because of [SkipConflict]. The handler does not run, except in shadow mode.
	Conflict bool

	completion store.CompleteResult // what the store found when it recorded the success; else zero
}

// overtaken reports whether the handler succeeded after another run had already completed the key, in which case the
// work may have been done twice.
func (r *Result) overtaken() bool { return r.Outcome == Ran && r.completion == store.CompletedByOther }

// Duplicate reports whether the work was already done. Outside shadow mode, such a delivery is skipped.
func (r *Result) Duplicate() bool {
	return (r.Outcome == Skipped && !contract.IsDropped(r.Err)) || (r.Shadow && r.overtaken())
}

// isFinal reports whether no retry can help, so that the message belongs in the dead-letter queue.
func (r *Result) isFinal() bool {
	if r.Outcome.Finished() {
		return false
	}
	return IsPermanent(r.Err) || errors.Is(r.Err, ErrDeadLettered) || (r.Conflict && errors.Is(r.Err, ErrConflict))
}

// publicResult converts the result of a state machine.
func publicResult(r *protocol.Result) Result {
	return Result{
		Outcome: Outcome(r.Outcome), Err: r.Err, RetryAfter: r.RetryAfter, Attempt: r.Attempt,
		completion: r.CompleteResult, Unprotected: r.Unprotected, Shadow: r.Shadow, Unrecorded: r.Unrecorded,
		Canceled: r.Canceled, ExpiryRestored: r.ExpiryRestored, Conflict: r.Conflict,
	}
}

// protocolResult is the inverse of publicResult.
func protocolResult(r *Result) protocol.Result {
	return protocol.Result{
		Outcome: protocol.Outcome(r.Outcome), Err: r.Err, RetryAfter: r.RetryAfter, Attempt: r.Attempt,
		CompleteResult: r.completion, Unprotected: r.Unprotected, Shadow: r.Shadow, Unrecorded: r.Unrecorded,
		Canceled: r.Canceled, ExpiryRestored: r.ExpiryRestored, Conflict: r.Conflict,
	}
}
