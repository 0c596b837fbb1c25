package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/backport"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/consumers"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Action is the operation that a [Change] performs.
type Action string

// Possible values of Action.
const (
	Forget   Action = "forget"
	Release  Action = "release"
	MarkDone Action = "mark-done"
	Replay   Action = "replay"
	Dismiss  Action = "dismiss" // only for the entries of Admin.DeadLetters
)

// sameStepKey warns that running a key again does not repeat a call that has an idempotency key.
const sameStepKey = "The idempotency keys stay the same, so a service that has already seen them skips the call, " +
	"even after a refund."

// Effect describes what the action does, for use in a confirmation prompt. It returns "" for an unknown action.
func (a Action) Effect() string {
	return map[Action]string{
		Forget: "The records are removed (for done keys, only with force). The next delivery runs, even if the work was " +
			"done. " + sameStepKey,
		Release: "The next delivery can run immediately. A running handler is canceled, unless it is a wrapped " +
			"callback, but the two may overlap.",
		MarkDone: "The keys are marked as done. Their duplicates are skipped, even if the work never happened.",
		Replay: "The messages are sent to this consumer group again. A done key runs again only with force, which reruns " +
			"the whole handler. " + sameStepKey,
		Dismiss: "The dead letters are removed from the list without running. The messages stay in the dead-letter queue, " +
			"and a new message with the same key still runs.",
	}[a]
}

// EffectOnSteps describes what the action does to saved steps. Show it after Effect if [Admin.MayHaveSteps] is true.
func (a Action) EffectOnSteps() string {
	return map[Action]string{
		Forget:   "Finished steps run again.",
		Release:  "Finished steps are kept and do not run again.",
		MarkDone: "Saved steps are removed, and the remaining steps do not run.",
		Replay:   "A retrying or dead key resumes after its finished steps.",
		Dismiss:  "Saved steps are kept.",
	}[a]
}

// Change describes an action to apply and the reason for it. Action, Who and Reason are required.
type Change struct {
	Action Action
	Who    string
	Reason string // one line of up to 200 characters
	DryRun bool   // only validate, and find the messages for a Replay; Who and Reason may be empty

	Rate      int           // keys per second; 0 means 100
	Retention time.Duration // MarkDone: record lifetime; 0 means the consumers' longest retention, at least 24 hours
	MessageID string        // Replay: send this message, not the one that the record refers to
	Depth     int           // Replay: see Admin.Messages; 0 means 100,000
	Wait      time.Duration // Replay: how long to wait for the runs; 0 means 45 seconds, negative means no wait

	// Force allows risky changes that would otherwise be rejected, such as forgetting a done key. It also
	// lets a Replay rerun done keys, but only if every entry is a done key.
	Force bool

	// NeverRan confirms that no consumer without this library handled the messages being replayed. Either NeverRan or
	// Force is required to replay a key that is retrying or has no record. Messages from an audit always require NeverRan.
	// NeverRan does not allow rerunning a done key or repeating a replay whose outcome is unknown.
	NeverRan bool

	// EffectsLost confirms that the handler's effects were lost along with the records, for example when a failover lost
	// its transaction. Set it to replay messages that an audit reports as Lost; the loss then does not require NeverRan or
	// Force. Any effect outside the store's database is repeated.
	EffectsLost bool

	// Progress, if set, is called after each entry is changed, sent or skipped. For a Replay, that is long before the
	// result is known. Progress may be called concurrently.
	Progress func()

	known       *consumers.Known // set by Apply
	failed      failedMessages   // set by Apply for a MarkDone
	selected    []Entry          // set by a Checker, which passes only one of them to Apply
	repeatsDone bool             // set by replayAll
}

// Validate returns an error if a field is missing or out of range. The error wraps [store.ErrInvalid].
func (c Change) Validate() error {
	var wrong string
	switch {
	case c.Action.Effect() == "":
		wrong = "the action must be forget, release, mark-done, replay or dismiss"
	case !c.DryRun && strings.TrimSpace(c.Reason) == "":
		wrong = "a reason is required for the change log"
	case !c.DryRun && isPlaceholder(c.Reason):
		wrong = "WHY is a placeholder: replace it with your reason, such as 'the bank is back' or a ticket number"
	case !c.DryRun && c.Who == "":
		wrong = "the operator's name is required"
	case len([]rune(c.Reason)) > 200 || len(c.Who) > 200 || strings.ContainsFunc(c.Who+c.Reason, unicode.IsControl):
		wrong = "the reason and the name must each be a single line of at most 200 characters"
	case c.Rate < 0 || c.Depth < 0 || c.Retention < 0:
		wrong = "rate, depth and retention must not be negative"
	default:
		return nil
	}
	return fmt.Errorf("%w: %s", store.ErrInvalid, wrong)
}

// isPlaceholder reports whether a reason is the word WHY, which stands for the reason in suggested commands.
func isPlaceholder(reason string) bool {
	return strings.EqualFold(strings.TrimFunc(reason, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r)
	}), "why")
}

// Actions returns the actions that can be applied to a key in this status.
func (a *Admin) Actions(s Status) []Action {
	return slices.DeleteFunc([]Action{Replay, Release, MarkDone, Forget}, func(action Action) bool {
		if action == MarkDone && s == Absent && a.writer.lacksShard() {
			return true
		}
		return rejection(action, s) != nil || (action == Replay && !a.HasBroker()) || (action == Forget && s == Absent)
	})
}

var (
	errAlreadyDone   = errors.New("it is already done")
	errInTransaction = errors.New("a consumer is running it in a transaction: let it finish, or restart that process")
)

func rejection(action Action, s Status) error {
	switch {
	case action == Release && s != Running:
		return fmt.Errorf("no consumer holds the key: its status is %s", s)
	case action != Release && s == Running:
		return errors.New("a consumer is running it: wait for it to finish, or release it first")
	case action == MarkDone && s == Done:
		return errAlreadyDone
	}
	return nil
}

// Result is the outcome of a change for one key.
type Result struct {
	Entry     Entry  // as it was before the change, with its steps
	MessageID string // Replay: the message that was found
	Changed   bool   // the action was performed; for a Replay, the message was sent
	Skipped   bool   // Replay: the message was not sent, because its key is already done
	Warning   string // why the change may have no effect, or what to check before overriding a rejection

	// SentBefore is when an earlier Replay sent the message. It is set only if that message is still in flight and was
	// therefore not resent.
	SentBefore time.Time

	// Err is nil if the change took effect (or would, for a DryRun). A Replay takes effect once its key is done.
	Err error
}

// maxParallel is how many keys are changed concurrently. A layered store needs a second to forget one key.
const maxParallel = 32

// Apply applies c to the entries and calls onResult with each result; the calls are never concurrent. It skips any key
// whose record changed after its entry was read. If ctx is done or the store, broker or change log fails, Apply
// finishes the keys in progress and returns an error.
//
// Apply rejects changes that it knows the consumers would ignore. A Replay sends messages in batches of 1,000, and
// stops if no message in a batch finishes within c.Wait. To resume an interrupted Replay, repeat it: messages still in
// flight are waited for, not resent. With c.Force, done keys are resent, and so are messages that have since run
// without leaving a record.
//
// If the consumer preserves order, a Replay sends each queue's messages in their original order, waiting for each to
// finish before sending the next. It never overtakes an open dead letter from that queue, even with c.Force.
//
// MarkDone gives the record the fingerprint of its saved steps, or else of the key's failed messages. If these differ,
// the record gets none, so dismiss the wrong message first.
//
// An entry with a Message can only be replayed or dismissed, and is never replayed if its key is done.
func (a *Admin) Apply(ctx context.Context, c Change, entries []Entry, onResult func(Result)) error {
	if err := c.Validate(); err != nil {
		return err
	}
	known, err := a.admit(ctx, c)
	if err != nil {
		return err
	}
	c.known = known
	if c.EffectsLost && !a.store.Traits().HasTransactions {
		return fmt.Errorf("%w: --lost (Change.EffectsLost) cannot be used: this store has no transactions", store.ErrInvalid)
	}
	c.NeverRan = c.NeverRan || c.EffectsLost
	if c.Progress == nil {
		c.Progress = func() {}
	}
	c.Retention = cmp.Or(c.Retention, max(settings.ChangeRetention, known.LongestRetention("")))
	waiting := ctx // a failure must not end the wait for messages that were already sent
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var mu sync.Mutex // guards the calls to onResult
	finish := func(r Result) {
		mu.Lock()
		defer mu.Unlock()
		_, failed := backport.AsType[*store.Error](r.Err)
		failed = failed || errors.Is(r.Err, contract.ErrShardUnseen)
		if failed || errors.Is(r.Err, errUnsent) || errors.Is(r.Err, errCache) || errors.Is(r.Err, errUnlogged) {
			stop(r.Err)
		}
		r.Warning = cmp.Or(r.Warning, warningFor(r.Err))
		if r.Err != nil && !r.SentBefore.IsZero() {
			r.Err = sentBeforeError{r.Err, r.SentBefore}
		}
		onResult(a.writer.withShardAdvice(r))
	}
	switch c.Action {
	case Replay:
		return a.replayAll(ctx, waiting, c, entries, finish)
	case Dismiss:
		return a.dismissAll(ctx, c, entries, finish)
	}
	if c.Action == MarkDone && !c.DryRun {
		c.failed = a.reader.failedMessages(ctx)
	}
	for part := range slices.Chunk(entries, pageSize) {
		changes, err := a.plan(ctx, c, part)
		if err != nil {
			return err
		}
		a.applyAll(ctx, c, changes, finish)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	return nil
}

// keyChange holds the progress and the result of an operator's action, such as a replay, on one key.
type keyChange struct {
	Result
	caches   foreignCaches
	mayBlock bool // MarkDone: an ordered queue may be waiting for the key

	deadLetter *deadLetter    // Replay, Dismiss: nil unless the message is a known dead letter
	allDead    *deadLetterSet // Dismiss

	// The following fields are used only by Replay.
	message *inspect.Message
	sent    time.Time   // zero until the message is sent
	runs    int         // how many runs of the key had failed before the replay
	owner   store.Owner // see newReplayOwner
	unsent  bool        // an earlier replay was interrupted before it sent the message

	untraced bool // an earlier replay sent the message, and the store has no record of the outcome

	orderGroup orderGroup
	sequence   int64 // see inspect.Message.Sequence
}

func changesOf(entries []Entry) []keyChange {
	changes := make([]keyChange, len(entries))
	for i, e := range entries {
		changes[i].Entry = e
		if e.Message != nil {
			changes[i].MessageID = e.Message.ID
		}
	}
	return changes
}

func (a *Admin) plan(ctx context.Context, c Change, entries []Entry) ([]keyChange, error) {
	nodes, err := a.reader.processes(ctx)
	if err != nil {
		return nil, err
	}
	changes := changesOf(entries)
	for i, e := range entries {
		s := &changes[i]
		s.caches = a.caches.foreign(nodes, e.Key.Application)
		switch {
		case e.Message != nil && c.Action != Replay:
			s.Err = errors.New("this action requires a key, not a message")
		case e.Message != nil: // Its record is checked when the message has been found.
		case e.InTransaction():
			s.Err = errInTransaction
		case c.Action == Replay && e.Status == Done && !c.repeatsDone:
			s.Skipped = true
		case c.Action == Forget && (e.Status == Done || e.Cached == CachedDone) && !c.Force:
			s.Err = needsForce(errAlreadyDone.Error())
		case e.Status == Absent && a.checkAbsent(c, e.Key) != nil:
			s.Err = a.checkAbsent(c, e.Key)
		default:
			s.Err = cmp.Or(rejection(c.Action, e.Status), s.caches.rejection(c.Action, e))
		}
	}
	if c.Action == MarkDone {
		return changes, a.planUnblocking(ctx, changes, nodes)
	}
	if c.Action != Replay {
		return changes, nil
	}
	if err := a.finder.findMessages(ctx, c, changes); err != nil {
		return nil, err
	}
	a.finder.checkGroup(ctx, c, changes)
	sortChanges(changes)
	return changes, a.finder.findOriginals(ctx, c, changes)
}

// applyAll applies an operator's change to the keys, at its rate, until ctx is done. It returns the keys whose messages
// were resent, so that the caller can wait for their handlers, and reports the other keys to a callback.
func (a *Admin) applyAll(ctx context.Context, c Change, changes []keyChange, finish func(Result)) (sent []*keyChange) {
	pace := time.NewTicker(max(time.Second/time.Duration(cmp.Or(c.Rate, settings.ChangeRate)), 1))
	defer pace.Stop()
	slots := make(chan struct{}, maxParallel)
	var workers backport.WaitGroup
	for i := range changes {
		s := &changes[i]
		mayConflict := s.message != nil && s.message.Fingerprint != 0
		needsRecord := s.Entry.Status != Done || mayConflict // a done key has no steps
		if s.Err == nil && c.DryRun && !s.Skipped && ctx.Err() == nil {
			_, s.Err = a.writer.onShardOf(ctx, c.Action, s.Entry.Key)
		}
		if s.Err == nil && c.DryRun && needsRecord {
			if ctx.Err() != nil {
				break
			}
			s.Err = a.writer.reread(ctx, c, s)
		}
		if s.Err != nil || s.Skipped || c.DryRun {
			c.Progress()
			if s.sent.IsZero() {
				finish(s.Result)
			}
			continue
		}
		<-pace.C
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		workers.Go(func() {
			defer func() { <-slots }()
			s.Err = a.writer.writeWhenFree(ctx, c, s)
			if c.Action == Replay && errors.Is(s.Err, ErrChanged) {
				a.writer.skipIfDone(ctx, s)
			}
			c.Progress()
			if s.sent.IsZero() && !s.awaitsQueue() {
				finish(s.Result)
			}
		})
	}
	workers.Wait()
	a.endPauses(ctx, changes, finish)
	for i := range changes {
		if !changes[i].sent.IsZero() {
			sent = append(sent, &changes[i])
		}
	}
	return sent
}
