package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/records/inventory"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// ErrNeedsForce is wrapped when a Replay could repeat work that the store no longer remembers. See Change.Force.
var ErrNeedsForce = errors.New("the whole handler would run again with every step, also a StepOnce such as a " +
	"payment: check what has happened, then dismiss the message or replay it with --force")

var (
	errNoKey = errors.New("its key or fingerprint cannot be computed, so it would not run: correct that setting in " +
		"the consumers and here, or dismiss the message")
	errNotOpen = errors.New("it is not an open dead letter")
)

// replayAll sends the messages of the entries in rounds, and waits for the runs after each round. It sends until ctx
// ends, and waits until waiting ends.
func (a *Admin) replayAll(ctx, waiting context.Context, c Change, entries []Entry, finish func(Result)) error {
	entries, err := a.finder.sortForReplay(ctx, c, entries)
	if err != nil {
		return err
	}
	readLetters := sync.OnceValues(func() (letterSet, error) { return a.letters.read(ctx) })
	stopped := stoppedGroups{}
	left := len(entries)
	for part := range slices.Chunk(entries, pageSize) {
		changes, err := a.plan(ctx, c, part)
		if err != nil {
			return err
		}
		stopped.addMissing(changes)
		for round := range rounds(changes) {
			stopped.refuse(round)
			if err := a.checkMessages(ctx, c, round, readLetters); err != nil {
				return err
			}
			sent := a.applyAll(ctx, c, round, finish)
			noneRan := len(sent) > 0 && !a.waiter.waitForRuns(waiting, c, sent, finish)
			if err := cmp.Or(a.writer.saveResolved(ctx, c, round), context.Cause(ctx)); err != nil {
				return err
			}
			stopped.addFailed(round)
			left -= len(round)
			if noneRan && left > 0 && c.Wait >= 0 {
				return errNoneRan
			}
		}
	}
	return nil
}

// findMessages gets the message of each change from the broker, and sets an error where it finds none.
func (mf messageFinder) findMessages(ctx context.Context, c Change, changes []keyChange) error {
	if mf.broker == nil {
		return errNoBroker
	}
	var byKey, byPosition, byNumber []*keyChange
	for i := range changes {
		switch s := &changes[i]; {
		case s.Err != nil:
		case len(mf.topics) > 0 && !slices.Contains(mf.topics, s.Entry.Key.Topic):
			s.Err = fmt.Errorf("%w: %w", ErrNoConsumer, ErrOtherConsumer)
		case s.Entry.Message == nil:
			byKey = append(byKey, s)
		case s.Entry.Message.Queue != "":
			byPosition = append(byPosition, s)
		default:
			byNumber = append(byNumber, s)
		}
	}
	return errors.Join(mf.findByKey(ctx, c, byKey), mf.findByPosition(ctx, byPosition), mf.findByNumber(ctx, c, byNumber))
}

// findByPosition reads the messages whose queue and offset are known.
func (mf messageFinder) findByPosition(ctx context.Context, changes []*keyChange) error {
	if len(changes) == 0 {
		return nil
	}
	wanted := map[MessageRef]*keyChange{}
	ranges := map[Queue]Range{}
	for _, s := range changes {
		m := s.Entry.Message
		wanted[MessageRef{Topic: m.Topic, Queue: m.Queue, Offset: m.Offset}] = s
		q := Queue{Topic: m.Topic, Name: m.Queue}
		r := cmp.Or(ranges[q], Range{Queue: q, From: m.Offset, To: m.Offset})
		ranges[q] = Range{Queue: q, From: min(r.From, m.Offset), To: max(r.To, m.Offset+1)}
	}
	err := mf.broker.Read(ctx, slices.Collect(maps.Values(ranges)), func(m Message) bool {
		s := wanted[MessageRef{Topic: m.Topic, Queue: m.Queue, Offset: m.Offset}]
		if s != nil && printable(s.Entry.Message.ID, "") == printable(m.ID, "") {
			s.setMessage(m)
		}
		return true
	})
	return checkFound(changes, err, "at its offset")
}

// findByNumber searches the topics for the originals of dead letters that were not seen in the dead-letter queue.
func (mf messageFinder) findByNumber(ctx context.Context, c Change, changes []*keyChange) error {
	if len(changes) == 0 {
		return nil
	}
	search := query{depth: cmp.Or(c.Depth, settings.ReplayDepth), all: true}
	if len(changes) == 1 {
		search.messageID = changes[0].Entry.Message.ID
	}
	wanted := map[inventory.ID]*keyChange{}
	for _, s := range changes {
		wanted[s.Entry.Message.letter] = s
		search.keys = append(search.keys, s.Entry.Key)
	}
	err := mf.scan(ctx, search, func(m Message) bool {
		if id := inventory.IDOf(m.Key, m.Number); wanted[id] != nil {
			wanted[id].setMessage(m)
			delete(wanted, id)
		}
		return len(wanted) > 0
	})
	return checkFound(changes, err, "in the dead-letter queue or the topic")
}

// checkFound gives each change the key of its message, or an error if the message was not found or cannot run. It
// returns the error of the search if the search has failed as a whole.
func checkFound(changes []*keyChange, errSearch error, where string) error {
	if isFatal(errSearch) {
		return errSearch
	}
	for _, s := range changes {
		switch {
		case s.message == nil && errSearch != nil:
			s.Err = fmt.Errorf("%w: %w", ErrNoMessage, errSearch)
		case s.message == nil:
			s.Err = fmt.Errorf("%w %s: have the producer send it again", ErrNoMessage, where)
		case s.message.Err != nil: // Its text is left out, because a key function may quote the body.
			s.Err = errNoKey
		default:
			s.Entry.Key = s.message.Key
		}
	}
	return nil
}

func (s *keyChange) setMessage(m Message) {
	s.message = &m
	s.MessageID = m.ID
	s.orderGroup = m.orderGroup()
	s.sequence = m.Sequence
}

// checkMessages decides, just before they are sent, whether dead letters and other named messages may be replayed.
func (a *Admin) checkMessages(
	ctx context.Context, c Change, changes []keyChange, read func() (letterSet, error),
) error {
	var corrected []inventory.Entry
	for i := range changes {
		s := &changes[i]
		if s.Err != nil || s.Entry.Status == Done { // An entry that was selected as done is meant to run again.
			continue
		}
		letters, err := read()
		if err != nil {
			return err
		}
		s.letter = letters.byID[inventory.IDOf(s.message.Key, s.message.Number)]
		hadSteps := letters.hadSteps[s.Entry.Key.Bounded()] || (s.letter != nil && s.letter.Steps)
		if s.letter == nil && s.Entry.Message == nil && !hadSteps {
			continue
		}
		now, err := a.get(ctx, s.Entry.Key)
		if err != nil {
			return err
		}
		if s.Entry.Message != nil {
			now.Message = s.Entry.Message
			s.Entry = now
			s.checkNamed(c.Force)
		}
		if s.Err == nil && !s.Skipped && !c.Force {
			s.Err = s.checkRemembered(now, hadSteps)
		}
		if s.Err == nil && !s.Skipped && !c.DryRun && s.letter != nil && !s.letter.tracks(s.message) {
			corrected = append(corrected, s.letter.withKeyOf(s.message))
		}
	}
	return inventory.Save(ctx, a.monitor, corrected...)
}

// checkNamed checks the replay of an entry with a Message against the current record of its key. It skips the message
// if the key is done, and sets an error if the message must not run.
func (s *keyChange) checkNamed(force bool) {
	r := s.Entry.Record
	differs := s.letter != nil && s.letter.Conflict && s.message.Fingerprint != r.Fingerprint
	otherKey := s.letter != nil && s.letter.Key.ID != "" && s.letter.Key.Bounded() != s.message.Key.Bounded()
	switch {
	case otherKey && !force:
		s.Err = fmt.Errorf("its consumer gave it the key %v, so check the key setting; with another key, %w",
			s.letter.Key, ErrNeedsForce)
	case s.Entry.Status == Done && (differs || s.message.conflictsWith(r)):
		s.Err = conflictError(s.message)
	case s.Entry.Status == Done:
		s.Skipped = true
	case s.letter != nil && s.letter.State != inventory.Open:
		s.Err = errNotOpen
	default:
		s.Err = cmp.Or(refusal(Replay, s.Entry.Status), s.caches.refusal(Replay, s.Entry))
	}
}

// checkRemembered returns an error if a replay could repeat work, because the record or the steps of an earlier run may
// be gone.
func (s *keyChange) checkRemembered(now Entry, hadSteps bool) error {
	r := now.Record
	forgotten := strings.HasPrefix(now.Operator, string(Forget))
	l := s.letter
	var why string
	switch {
	case r.Steps != "":
		return nil
	case hadSteps:
		why = "its saved steps are gone"
	case r.Status == store.StatusCorrupt:
		why = "its record is damaged"
	case r.Status != 0:
		return nil
	case l != nil && (!l.recorded || l.StepsUnknown):
		why = "its key has no record, and the store cannot tell whether it had steps"
	case l != nil && l.Conflict && l.Fingerprint != 0 && !forgotten:
		why = "it conflicts with a message that has run, and whose record is gone"
	case !l.tracks(s.message) && time.Since(s.message.Sent) > s.message.Policy.WithDefaults().Retention:
		why = "it is older than the retention, so its key may have been done and have expired"
	default:
		return nil
	}
	return fmt.Errorf("%s; %w", why, ErrNeedsForce)
}

// tracks reports whether the store lists the letter as open, with the key and the fingerprint of m. Only then do
// consumers notice when that key is done. The letter may be nil.
func (l *letter) tracks(m *Message) bool {
	return l != nil && l.recorded && l.State == inventory.Open &&
		l.Key.Bounded() == m.Key.Bounded() && l.Fingerprint == cmp.Or(m.Fingerprint, l.Fingerprint)
}

// withKeyOf returns the letter's entry with the key and the fingerprint that its message has now.
func (l *letter) withKeyOf(m *Message) inventory.Entry {
	e := l.Entry
	e.Key = m.Key
	e.Fingerprint = cmp.Or(m.Fingerprint, e.Fingerprint)
	e.Conflict = e.Conflict && l.Fingerprint != 0 // Without a fingerprint, the conflict was only assumed.
	e.MessageID = m.ID
	e.StepsUnknown = e.StepsUnknown || !l.recorded
	return e
}

// saveResolved records which replayed dead letters are done, so that they stay closed when their records expire.
func (w writer) saveResolved(ctx context.Context, c Change, changes []keyChange) error {
	var ids []inventory.ID
	for _, s := range changes {
		if !c.DryRun && s.letter != nil && s.Err == nil && (s.Changed || s.Skipped) {
			ids = append(ids, s.letter.ID())
		}
	}
	return inventory.SetState(context.WithoutCancel(ctx), w.monitor, inventory.Resolved, "", ids...)
}
