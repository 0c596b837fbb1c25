package ops

import (
	"cmp"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// deadLetterSet holds all known dead letters, and why each of the two sources may be incomplete.
type deadLetterSet struct {
	byID               map[status.FailureID]*deadLetter
	byKey              map[store.Key]keySummary // without the resolved ones
	retrying           map[store.Key]time.Time  // the last failure of the open messages that are not dead letters
	superseded         map[recordRef]*deadLetter
	notQueued          []*deadLetter // listed by a consumer, but not seen in the dead-letter queue
	errStore, errQueue error
}

// recordRef is how a record refers to a message.
type recordRef struct {
	key    store.Key
	number uint64
}

func (set deadLetterSet) add(l *deadLetter) {
	set.byID[l.ID()] = l
	if l.Superseded {
		set.superseded[recordRef{l.Key.Bounded(), l.Number}] = l
	}
	if l.State != status.Resolved {
		ofKey := set.byKey[l.Key.Bounded()]
		ofKey.add(l)
		set.byKey[l.Key.Bounded()] = ofKey
	}
}

func (set deadLetterSet) countOpen() (n int) {
	for _, l := range set.byID {
		if l.State == status.Open {
			n++
		}
	}
	return n
}

// of returns the dead letter of a message, or nil.
func (set deadLetterSet) of(m *inspect.Message) *deadLetter {
	id := status.FailureIDOf(m.Key, m.Number)
	l := cmp.Or(set.byID[id.With(m.Checksum)], set.byID[id])
	if l == nil && m.OtherNumber != 0 {
		return set.byID[status.FailureIDOf(m.Key, m.OtherNumber)]
	}
	if l != nil && l.Checksum != 0 && l.Checksum != m.Checksum { // It is another record's.
		return nil
	}
	return l
}

// StatusOf returns Dead if the dead letter of a message is open, Retrying, Dismissed, or Done if its key has completed
// since. It returns "" if the dead letter is unknown. The selection of d does not matter.
func (d DeadLetters) StatusOf(m inspect.Message) Status {
	switch l := d.all.of(&m); {
	case l == nil:
		return ""
	case l.State == status.Dismissed:
		return Dismissed
	case l.State == status.Resolved:
		return Done
	case l.retried != nil:
		return Retrying
	}
	return Dead
}

// realTopicOf returns the topic in which a dead letter has failed if it seems to name another one, or else "". RocketMQ
// keeps a forged RETRY_TOPIC in the dead letters that it creates. The consumer has then listed the message under its
// real topic, at the same time. Not every message keeps its ID. l may be nil.
func (set deadLetterSet) realTopicOf(l *deadLetter) string {
	if l == nil || l.recorded {
		return ""
	}
	for _, listed := range set.notQueued {
		isSame := listed.MessageID == l.queued.ID || listed.Died.Sub(l.queued.Stored).Abs() < time.Minute
		if isSame && listed.Key.Topic != l.Key.Topic {
			return listed.Key.Topic
		}
	}
	return ""
}

// ofRecord returns the dead letter of the message that an entry's record refers to, or nil.
func (set deadLetterSet) ofRecord(e Entry) *deadLetter {
	ref := recordRef{e.Key.Bounded(), e.Record.Owner.Message()}
	latest := set.byID[status.FailureIDOf(e.Key, ref.number)]
	if latest != nil && latest.Key.Bounded() == ref.key {
		return latest
	}
	return cmp.Or(set.superseded[ref], latest)
}

// isRetried reports whether a message with the key of e was left to the broker for a retry, and has not become a dead
// letter since. A failed transaction leaves the record as it was, so the failures that the inventory lists after since
// count too.
func (set deadLetterSet) isRetried(e Entry, since time.Time) bool {
	last := set.ofRecord(e)
	byRecord := e.Status == Retrying && (last == nil || last.diedBefore(e.written))
	return byRecord || set.retrying[e.Key.Bounded()].After(since)
}

// describedBy returns the dead letter that an entry's record refers to as its last message, or nil. That record may say
// "retrying" if the broker gave up on the message or the consumer could not save the result. It returns nil for a dead
// letter that is being retried, because the record is then accurate.
func (set deadLetterSet) describedBy(e Entry) *deadLetter {
	if l := set.namedBy(e); l != nil && l.retried == nil {
		return l
	}
	return nil
}

func (set deadLetterSet) namedBy(e Entry) *deadLetter {
	k := e.Key.Bounded()
	_, anotherIsRetried := set.retrying[k]
	switch {
	case e.Status != Dead && (e.Status != Retrying || anotherIsRetried):
		return nil
	case e.Record.Status == 0: // A failed transaction leaves no record that could identify its message.
		return set.byKey[k].open
	}
	return cmp.Or(set.ofRecord(e), set.byID[status.FailureIDOf(e.Key, 0)])
}

// keySummary sums up the dead letters of one key, which share its steps.
type keySummary struct {
	hadSteps, stepsUnknown bool
	open                   *deadLetter // any open one, or nil
}

func (k *keySummary) add(l *deadLetter) {
	k.hadSteps = k.hadSteps || l.Steps
	k.stepsUnknown = k.stepsUnknown || l.StepsUnknown || !l.recorded
	if l.State == status.Open {
		k.open = l
	}
}
