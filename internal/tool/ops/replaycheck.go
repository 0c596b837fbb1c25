package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// errNeedsForce indicates that a Replay or a Forget could repeat work. See Change.Force.
var errNeedsForce = errors.New("this requires --force")

const mayHaveRun = "it may have run without leaving a record"

var errUnconfirmed = errors.New(mayHaveRun + "; this requires --never-ran")

// These texts explain a rejection. They go in Result.Warning, so that an operator sees them once, not per key.
const (
	forceWarning = "Force reruns the whole handler with every step, including a StepOnce such as a payment. " +
		"First check in your own database that none of the order's work was done; otherwise it will be done twice. " +
		"If you are sure, add --force."

	// NeverRanWarning explains what to check before setting Change.NeverRan, and the risk of not checking.
	NeverRanWarning = "A consumer without this library, such as an older release of your service, leaves no record. " +
		"First check each order in your own database; an order that already ran would run twice, so mark it as done " +
		"instead. If the others never ran, add --never-ran."
)

// warningFor returns the explanation of a rejection that an operator can override, or "".
func warningFor(err error) string {
	switch {
	case errors.Is(err, errNeedsForce):
		return forceWarning
	case errors.Is(err, errUnconfirmed):
		return NeverRanWarning
	}
	return ""
}

// replayChecker decides, just before they are sent, whether the messages of one Replay may run.
type replayChecker struct {
	admin    *Admin
	change   Change
	selected []Entry

	// These fields are read when they are first needed.
	deadLetters deadLetterSet
	order       orderKeeper
	coverage    map[status.Scope]Coverage
	retries     *retryCopies
	nodes       map[string]*status.Process
	nodesAt     time.Time // when nodes was read
}

// prepareOrder must be called for each page of changes before it is split into rounds.
func (rc *replayChecker) prepareOrder(ctx context.Context, changes []keyChange) error {
	isOrdered := func(s keyChange) bool { return s.message != nil && s.message.Ordered }
	if len(changes) == len(rc.selected) && !slices.ContainsFunc(changes, isOrdered) {
		return nil
	}
	if err := rc.loadDeadLetters(ctx); err != nil {
		return err
	}
	rc.order.prepare(changes)
	return nil
}

// checkAll skips or rejects changes. It lists the remaining dead letters under their current keys.
func (rc *replayChecker) checkAll(ctx context.Context, changes []keyChange) error {
	var corrected []status.Failure
	for i := range changes {
		s := &changes[i]
		mayBeWaiting := errors.Is(s.Err, errNoConsumer) && s.message != nil // An earlier replay may have sent it.
		if mayBeWaiting && rc.admin.reader.canRead(s.Entry.Key) {
			if _, err := rc.readPresent(ctx, s); err != nil {
				return err
			}
		}
		if s.Err != nil {
			continue
		}
		check := rc.checkUnfinished
		if s.Entry.Status == Done && s.Entry.Message == nil {
			check = rc.checkDone
		}
		if err := check(ctx, s); err != nil {
			return err
		}
		if !s.Skipped && s.SentBefore.IsZero() { // This rejection comes first, because no flag overrides it.
			s.Err = cmp.Or(rc.order.rejection(s), s.Err)
		}
		if s.Err == nil && !s.Skipped && !rc.change.DryRun && s.deadLetter != nil && !s.deadLetter.tracks(s.message) {
			corrected = append(corrected, s.deadLetter.withKeyOf(s.message))
		}
	}
	return status.SaveDeadLetters(ctx, rc.admin.store, corrected...)
}

// loadDeadLetters reads the dead letters once.
func (rc *replayChecker) loadDeadLetters(ctx context.Context) (err error) {
	if rc.coverage != nil {
		return nil
	}
	if rc.deadLetters, err = rc.admin.deadLetters.read(ctx); err != nil {
		return err
	}
	rc.order = newOrderKeeper(rc.selected, rc.deadLetters)
	rc.coverage = map[status.Scope]Coverage{}
	return nil
}

// load reads the dead letters and the coverage of a key's topic, each once.
func (rc *replayChecker) load(ctx context.Context, k store.Key) (err error) {
	if err := rc.loadDeadLetters(ctx); err != nil {
		return err
	}
	if _, known := rc.coverage[topicOf(k)]; !known {
		rc.coverage[topicOf(k)], err = rc.admin.Coverage(ctx, k.Application, k.Topic)
	}
	return err
}

// checkDone checks a done key that is to be skipped. It rejects the key if it has a conflict among the dead letters,
// because the operator probably means that message. It returns only store errors.
func (rc *replayChecker) checkDone(ctx context.Context, s *keyChange) error {
	if !s.Skipped {
		return nil
	}
	if err := rc.load(ctx, s.Entry.Key); err != nil {
		return err
	}
	now, err := rc.admin.reader.record(ctx, s.Entry.Key)
	switch l := rc.deadLetters.byKey[s.Entry.Key.Bounded()].open; {
	case now.Status != store.StatusDone:
		s.Err = ErrChanged
	case l != nil:
		s.Err = fmt.Errorf("%w; %w", errAlreadyDone, conflictError(l.messageID()))
	}
	s.Skipped = s.Err == nil
	return err
}

// readPresent reads the dead letter of a change again, and returns the current entry of its key from resume.
func (rc *replayChecker) readPresent(ctx context.Context, s *keyChange) (_ Entry, err error) {
	if err := rc.load(ctx, s.Entry.Key); err != nil {
		return Entry{}, err
	}
	if l := rc.deadLetters.of(s.message); l != nil {
		if s.deadLetter, err = l.reread(ctx, rc.admin.store); err != nil {
			return Entry{}, err
		}
	}
	return rc.resume(ctx, s)
}

// checkUnfinished checks a named message, or a key that was not done when selected. It returns only store errors.
func (rc *replayChecker) checkUnfinished(ctx context.Context, s *keyChange) error {
	now, err := rc.readPresent(ctx, s)
	if err != nil {
		return err
	}
	if s.Entry.Message != nil {
		now.Message = s.Entry.Message
		s.Entry = now
	}
	switch {
	case errors.Is(s.Err, ErrNotRun) && !rc.change.DryRun:
		s.sent = s.SentBefore // This replay waits for the run.
	case s.Err != nil:
	case s.Entry.Message != nil:
		s.checkNamed(rc.change)
	default:
		s.Skipped = now.Status == Done && !conflicts(s.message, now.Record)
	}
	if s.Err != nil || s.Skipped || rc.change.Force {
		return nil
	}
	unconfirmed := !rc.change.NeverRan && !s.untraced && rc.mayHaveRunElsewhere(s, now)
	switch risks := rc.risks(s, now); {
	case len(risks) > 0 && unconfirmed:
		s.Err = needsForce(append(risks, mayHaveRun)...)
	case len(risks) > 0:
		s.Err = needsForce(risks...)
	case unconfirmed:
		s.Err = errUnconfirmed
	}
	return nil
}

// get is Admin.get, but reads the processes only once a second, which is as often as they report.
func (rc *replayChecker) get(ctx context.Context, k store.Key) (_ Entry, err error) {
	if time.Since(rc.nodesAt) >= time.Second {
		if rc.nodes, err = rc.admin.reader.processes(ctx); err != nil {
			return Entry{}, err
		}
		rc.nodesAt = time.Now()
	}
	entries, err := rc.admin.getAllWith(ctx, rc.nodes, k)
	if err != nil {
		return Entry{}, err
	}
	return entries[0], nil
}

// mayHaveRunElsewhere reports whether the key had a delivery whose outcome the store does not know. A consumer without
// this library may have finished that delivery.
func (rc *replayChecker) mayHaveRunElsewhere(s *keyChange, now Entry) bool {
	switch {
	case s.unsent && (s.deadLetter != nil || now.forgotten()): // Only the interrupted replay set the key to retrying.
		return !rc.deadLetters.retrying[now.Key.Bounded()].IsZero()
	case rc.deadLetters.isRetried(now, time.Time{}):
		return true
	case s.deadLetter != nil && s.deadLetter.State != status.Resolved:
		return s.deadLetter.isReplayed(now, time.Time{})
	}
	return s.Entry.Message == nil && now.Status == Absent && !now.forgotten()
}

// risks returns the reasons for which the replay of an unfinished key needs Change.Force.
func (rc *replayChecker) risks(s *keyChange, now Entry) (risks []string) {
	if why := rc.whyMayRepeat(s, now); why != "" {
		risks = append(risks, why)
	}
	if s.untraced {
		risks = append(risks, "an earlier replay already sent it, and a consumer without this library may have run it")
	}
	if s.deadLetter != nil && s.deadLetter.State == status.Dismissed {
		risks = append(risks, "it was dismissed")
	}
	if s.deadLetter != nil && s.deadLetter.Superseded && !s.deadLetter.recorded {
		risks = append(risks, "it may have been closed before a later record took its position")
	}
	if s.deadLetter != nil && s.deadLetter.otherGroup != "" {
		risks = append(risks, "it is a dead letter from group "+s.deadLetter.otherGroup+", but would run in this group")
	}
	if topic := rc.deadLetters.realTopicOf(s.deadLetter); topic != "" {
		risks = append(risks, "it may be the missing dead letter of topic "+printable.Line(topic)+
			", with a forged RETRY_TOPIC")
	}
	if now.Shadow && now.Status == Retrying {
		risks = append(risks, "consumers are in shadow mode, so both the replay and a pending retry would run")
	}
	return risks
}

// needsForce returns an error that lists all risks, because Change.Force accepts them all.
func needsForce(risks ...string) error {
	return fmt.Errorf("%s; %w", strings.Join(risks, "; "), errNeedsForce)
}

// checkNamed checks the replay of an entry with a Message against the current record of its key. It skips the message
// if the key is done, and sets an error if the message must not run.
func (s *keyChange) checkNamed(c Change) {
	r := s.Entry.Record
	differs := s.deadLetter != nil && s.deadLetter.Conflict && s.message.Fingerprint != r.Fingerprint
	otherKey := s.deadLetter != nil && s.deadLetter.Key.ID != "" && s.deadLetter.Key.Bounded() != s.message.Key.Bounded()
	switch {
	case s.Entry.Message.deadLetter == "" && !c.NeverRan && !c.DryRun:
		s.Err = errUnconfirmed
	case otherKey && !c.Force:
		s.Err = needsForce("check the key setting, because it ran under a different key, " + s.deadLetter.Key.String())
	case s.Entry.Status == Done && (differs || conflicts(s.message, r)):
		s.Err = conflictError(s.message.ID)
	case s.Entry.Status == Done:
		s.Skipped = true
	case s.deadLetter != nil && s.deadLetter.State != status.Open:
		s.Err = errNotOpen
	case s.Entry.InTransaction():
		s.Err = errInTransaction
	default:
		s.Err = cmp.Or(rejection(Replay, s.Entry.Status), s.caches.rejection(Replay, s.Entry))
	}
}

// whyMayRepeat explains why the record or the steps of an earlier run of a message may be gone, or returns "".
func (rc *replayChecker) whyMayRepeat(s *keyChange, now Entry) string {
	r := now.Record
	l := s.deadLetter
	ofKey := rc.deadLetters.byKey[now.Key.Bounded()]
	if l != nil { // It may be listed with another key, or as resolved.
		ofKey.add(l)
	}
	coverage := rc.coverage[topicOf(s.message.Key)]
	lost := coverage.Loss
	if l == nil && !coverage.Complete && coverage.Since.After(lost) { // An emptied store has no dead letter either.
		lost = coverage.Since
	}
	// Only consumers that use Watch close a dead letter when its key is done, and not if the fingerprint differs.
	neverDone := l.tracks(s.message) && !coverage.Since.IsZero() && l.Fingerprint == 0
	switch {
	case now.Cached == CachedDone && !rc.change.EffectsLost: // The cache has outlived the lost record.
		return "it is cached as done"
	case r.Steps != "":
	case ofKey.hadSteps:
		return "its saved steps are gone"
	case r.Status == store.StatusCorrupt:
		return "its record is corrupt"
	case r.Status != 0:
	case s.message.Sent.Before(lost) && !rc.change.EffectsLost:
		return "its record may have been lost, like all records from before " + localtime.Format(lost)
	case ofKey.stepsUnknown:
		return "its key has no record, and the store cannot tell whether it had steps"
	case l != nil && l.Conflict && l.Fingerprint != 0 && !now.forgotten():
		return "it conflicts with a message that already ran and whose record is gone"
	case !neverDone && rc.mayHaveExpired(s.message):
		return "it is older than the retention, so its key may have had a done record that expired"
	}
	return ""
}

// mayHaveExpired reports whether a message is older than the retention of a consumer that may have handled it.
func (rc *replayChecker) mayHaveExpired(m *inspect.Message) bool {
	own := m.Policy.WithDefaults().Retention
	return time.Since(m.Sent) > min(own, cmp.Or(rc.change.known.ShortestRetention(m.Key.Topic, m.Sent), own))
}

// tracks reports whether the store lists the dead letter as open, with the key and the fingerprint of m. Only then do
// consumers notice when that key is done. l may be nil.
func (l *deadLetter) tracks(m *inspect.Message) bool {
	return l != nil && l.recorded && l.State == status.Open &&
		l.Key.Bounded() == m.Key.Bounded() && l.Fingerprint == cmp.Or(m.Fingerprint, l.Fingerprint)
}

// withKeyOf returns the dead letter's entry with the key and the fingerprint that its message has now.
func (l *deadLetter) withKeyOf(m *inspect.Message) status.Failure {
	e := l.Failure
	e.Key = m.Key
	e.Fingerprint = cmp.Or(m.Fingerprint, e.Fingerprint)
	e.Conflict = e.Conflict && l.Fingerprint != 0 // Without a fingerprint, the conflict was only assumed.
	e.MessageID = m.ID
	e.StepsUnknown = e.StepsUnknown || !l.recorded
	return e
}
