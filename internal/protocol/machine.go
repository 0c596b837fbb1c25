// Package protocol decides what a delivery does next: claim, run, record, or give up. Use
// this when you change that. It has no clock, no goroutine and no I/O: package dedup tells a
// [Machine] what has happened and does what it says, and so does the simulation in the tests.
package protocol

import (
	"math"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Machine is one delivery. Make it with [New]. Its only entrance is Step. Times are offsets
// on one monotonic clock. It is not safe for concurrent use.
type Machine struct {
	Terms   Terms
	Result  Result        // final after [End]
	Began   time.Duration // when the first claim was sent; 0: none was
	Granted time.Duration // when the claim was granted, or the unprotected run began
	HasRun  bool          // what a release has to say
	Counted bool          // this run may be counted in the record of the message, to be settled there, too

	// GraceEnds is when the delivery takes over at the latest. After ErrGrace, pass it on to the
	// machine of the next try.
	GraceEnds time.Duration

	phase  phase
	held   time.Duration // the call that last granted or renewed the lease was sent
	tries  int           // repeats of the call that is on its way
	giveUp time.Duration // when to stop repeating it
	ackBy  time.Duration // when to acknowledge a success that could not be recorded

	unsure    bool          // a claim may be in the store: its reply is missing or was too late
	takesOver bool          // the next claim may take a lapsed one over
	lost      bool          // the store said that the claim is not ours
	renewing  bool          // a renewal is on its way
	renewAt   time.Duration // when the next one is due
	died      bool          // an earlier attempt at the key has ended without a word
	deaths    int           // of those, the ones that this message was in, and had begun
	begunAt   time.Duration // the callback could start
	excused   bool          // the callback was interrupted for no fault of its message
	hopeless  bool          // it said that no retry can help
	cause     error         // why the callback's context was cancelled; nil while it is not
	cancelAt  time.Duration // when
	orphaned  bool          // the callback goes on although its grace is over
}

// Terms are the settings that the protocol depends on. All but the flags, Hold, Grace and
// MaxAttempts are required.
type Terms struct {
	Lease, MaxConsumeTime, AttemptRetention, Retention time.Duration

	ClaimTimeout  time.Duration // how long a claim is repeated before Hold and Bare decide
	SettleTimeout time.Duration // how long the end of a delivery is repeated
	Hold          time.Duration // how long a delivery waits for a store that is down; 0: not at all
	Bare          bool          // it runs without a claim then
	RecordLimit   time.Duration // how long a success waits for its record
	Grace         time.Duration // how long owners get after an outage before their keys are taken over
	MaxAttempts   int           // 0: no limit
	Verifies      bool          // there is a Verifier

	// Shadow claims for the sake of the record only. Whatever the answer is, the callback
	// runs, nothing cancels it, and its success is recorded. The second success of a key meets
	// the first, and is the duplicate that is counted.
	Shadow bool
	// Transacts says that the claim is part of a transaction: what is not committed has not
	// happened. The row lock is the lease, which nobody renews.
	Transacts bool
}

// RenewCoalesce is how close renewals must be due to travel in one call.
const RenewCoalesce = 50 * time.Millisecond

// MaxRenewPause is the longest pause before a failed renewal is repeated.
const MaxRenewPause = time.Second

// Never is when a machine wants to be woken that waits for nothing.
const Never = time.Duration(math.MaxInt64)

// New returns the machine of a delivery.
func New(t Terms) Machine { return Machine{Terms: t, Result: Result{Shadow: t.Shadow}} }

// phase is what the delivery waits for.
type phase uint8

const (
	idle phase = iota
	claiming
	holding
	verifying
	running
	counting
	completing
	journaling
	releasing
	parking
	ended
)

// InputKind tells what has happened.
type InputKind uint8

// What can happen, and which fields of an [Input] say more.
const (
	Start      InputKind = iota + 1
	Claimed              // the answer to a claim: sent, verdict or err
	Aborted              // the caller's context ended before the claim was answered: err
	Resumed              // a held delivery may try again (turn), has waited enough, or must not wait any more (aborted)
	Verified             // the answer of the Verifier: finding or err
	Begin                // nothing is in the way of the callback any more
	Marked               // the answer to the claim that counts the run: verdict or err
	Returned             // the callback returned: err
	Tick                 // time has passed
	Renewed              // the answer to a renewal: sent, err
	Settled              // the answer to complete, release or park: completion or err
	Transacted           // the transaction of the callback has ended: err, if it may not have been committed
	Journaled            // the wait for the journal has ended: completion or err; aborted after a drain
)

// Input is what has happened. Kind and, but for Aborted, Now are required.
type Input struct {
	Kind          InputKind
	Turn          bool // it is the turn of a held delivery, or of a suspect
	Down          bool // others who wait find that the store does not answer
	Doubted       bool // records may be lost, and this key's among them
	Now           time.Duration
	Sent          time.Duration // when the call was sent that is answered
	StoreReturned time.Duration // when the latest outage ended; 0: there was none
	Jitter        float64       // in [0,1), spreads repeats
	Aborted       error         // why the caller's context has ended: nothing is repeated or started; else nil
	Err           error
	Verdict       store.ClaimResult
	Finding       store.Finding
	Completion    store.CompleteResult
	Ending        Ending // of a callback that returned err
}

// Ending tells more about a callback that has returned an error.
type Ending uint8

// The endings of a callback that has returned an error. Zero is a failure that a retry may
// mend.
const (
	Hopeless   Ending = iota + 1 // no retry can help
	NeverBegan                   // it has not begun its work
	FoundDone                    // it has found its work done
	Shared                       // it ran for several messages, and nobody knows whose failure it is
)

// ActionKind tells what to do next. The delivery's own goroutine gets all but
// renew, cancel and orphan, which are the scheduler's.
type ActionKind uint8

// What to do next.
const (
	None ActionKind = iota
	Claim
	Hold    // wait for a turn to try again, at most after long
	Abandon // release a token whose claim may have landed
	Verify
	Mark  // count the run: claim the record of the message
	Queue // give that back, and wait until no other suspect runs
	Run
	Complete
	Release
	DeadLetter
	Journal // have the journal record the success, and wait for that at most after long
	End     // Result is final
	Renew   // send a renewal
	Cancel  // cancel the callback's context with cause
	Orphan  // count a callback that ignores its cancelled context
)

// Action is what to do next.
type Action struct {
	Kind  ActionKind
	Anew  bool          // claim with a new token
	After time.Duration // wait that long first
	Cause error         // for Cancel
}

// Step moves the machine by one input and says what to do next.
func (m *Machine) Step(in Input) Action {
	switch in.Kind {
	case Start:
		m.phase, m.Began, m.giveUp = claiming, in.Now, in.Now+m.Terms.ClaimTimeout
		return Action{Kind: Claim}
	case Claimed:
		return m.claimed(in)
	case Aborted:
		return m.refuse(in.Err)
	case Resumed:
		return m.resumed(in)
	case Verified:
		return m.verified(in)
	case Begin:
		return m.begin(in)
	case Marked:
		return m.mark(in)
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
	case Journaled:
		return m.journaled(in)
	}
	return Action{}
}

// renewable reports whether the lease of this claim is renewed at all.
func (m *Machine) renewable() bool {
	return m.Terms.Lease < m.Terms.MaxConsumeTime && !m.lost && !m.Result.Unprotected
}

// occupied reports whether a callback or a Verifier holds the claim.
func (m *Machine) occupied() bool { return m.phase == verifying || m.phase == running }

// backoff is the wait before the next repeat: 10 ms, doubled up to 500 ms, half
// of it spread.
func (m *Machine) backoff(jitter float64) time.Duration {
	wait := min(10*time.Millisecond<<min(m.tries, 6), 500*time.Millisecond)
	m.tries++
	return wait/2 + time.Duration(jitter*float64(wait/2))
}
