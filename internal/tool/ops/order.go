package ops

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// orderGroup identifies the messages that must run in their original order. It is zero if the consumer is unordered.
type orderGroup struct {
	topic status.Scope
	queue string // see inspect.Message.OrderKey; "" if it is unknown, and may be any queue of the topic
}

func orderGroupOf(m *inspect.Message) orderGroup {
	if !m.Ordered {
		return orderGroup{}
	}
	return orderGroup{topicOf(m.Key), m.OrderKey}
}

// orderIndex keeps the messages that others may have to wait for.
type orderIndex struct {
	byGroup map[orderGroup]position   // the first of each group
	byTopic map[status.Scope]position // the first of all groups of each topic
}

// position locates a message within its order group.
type position struct {
	messageID string
	key       store.Key
	sequence  int64 // see inspect.Message.Sequence
}

func newOrderIndex() orderIndex {
	return orderIndex{byGroup: map[orderGroup]position{}, byTopic: map[status.Scope]position{}}
}

func (x orderIndex) add(g orderGroup, p position) {
	if g == (orderGroup{}) {
		return
	}
	if first, found := x.byGroup[g]; !found || p.sequence < first.sequence {
		x.byGroup[g] = p
	}
	if first, found := x.byTopic[g.topic]; !found || p.sequence < first.sequence {
		x.byTopic[g.topic] = p
	}
}

// before returns a message that has a lower sequence number, and may be in the same queue as the messages of g.
//
// The numbers of two RocketMQ brokers cannot be compared. That does no harm, because their messages share no queue.
func (x orderIndex) before(g orderGroup, sequence int64) (position, bool) {
	if g.queue == "" {
		first, found := x.byTopic[g.topic]
		return first, found && first.sequence < sequence
	}
	for _, group := range []orderGroup{g, {topic: g.topic}} {
		if first, found := x.byGroup[group]; found && first.sequence < sequence {
			return first, true
		}
	}
	return position{}, false
}

// sortForReplay returns the entries in the original order of their messages, if the consumer preserves order. This
// requires finding each message; it keeps only its position.
func (mf messageFinder) sortForReplay(ctx context.Context, c Change, entries []Entry) ([]Entry, error) {
	if len(entries) <= pageSize { // Each page is sorted when its messages have been found.
		return entries, nil
	}
	var all []keyChange
	for part := range slices.Chunk(entries, pageSize) {
		c.OnPhase(Finding, len(entries)-len(all))
		changes := changesOf(part)
		if err := mf.findMessages(ctx, c, changes); err != nil {
			return nil, err
		}
		for _, s := range changes {
			if s.message != nil && !s.message.Ordered {
				return entries, nil
			}
			s.message = nil
			all = append(all, s)
		}
	}
	sortChanges(all)
	sorted := make([]Entry, len(all))
	for i := range all {
		sorted[i] = all[i].Entry
	}
	return sorted, nil
}

func sortChanges(changes []keyChange) {
	slices.SortStableFunc(changes, func(a, b keyChange) int { return cmp.Compare(a.sequence, b.sequence) })
}

// rounds yields the sorted changes in parts that must be applied one after another.
func rounds(changes []keyChange) iter.Seq[[]keyChange] {
	return func(yield func([]keyChange) bool) {
		now, later := nextRound(changes)
		for len(now) > 0 && yield(now) {
			now, later = nextRound(later)
		}
	}
}

// nextRound splits sorted changes into those that can be applied concurrently, and those that must wait for an earlier
// change with the same key or in the same queue.
func nextRound(changes []keyChange) (now, later []keyChange) {
	keys := map[store.Key]bool{}
	earlier := newOrderIndex()
	for _, s := range changes {
		if _, waits := earlier.before(s.orderGroup, s.sequence); waits || keys[s.Entry.Key] {
			later = append(later, s)
		} else {
			now = append(now, s)
		}
		if (s.message != nil || s.deadLetter != nil) && s.Entry.Key.ID != "" && s.Err == nil {
			keys[s.Entry.Key] = true
		}
		earlier.add(s.orderGroup, position{sequence: s.sequence})
	}
	return now, later
}

// orderKeeper tracks the unfinished messages that a replay must not overtake: the open dead letters that it does not
// send, and its own messages that have not succeeded.
type orderKeeper struct {
	deadLetters deadLetterSet
	located     orderIndex
	missing     map[status.Scope]missingMessage // the first of each topic
}

// missingMessage is a message that was not found in the broker. Its queue and its sequence number are unknown.
type missingMessage struct {
	name   string // its ID, or else its key
	key    store.Key
	failed time.Time // when it first failed; zero if that is unknown
}

// newOrderKeeper returns the orderKeeper for a replay of the selected entries.
func newOrderKeeper(selected []Entry, deadLetters deadLetterSet) orderKeeper {
	ids := map[status.FailureID]bool{}
	keys := map[store.Key]bool{}
	for _, e := range selected {
		if e.Message != nil && e.Message.deadLetter != "" {
			ids[e.Message.deadLetter] = true
		} else {
			keys[e.Key.Bounded()] = true
		}
	}
	o := orderKeeper{deadLetters: deadLetters, located: newOrderIndex(), missing: map[status.Scope]missingMessage{}}
	for id, l := range deadLetters.byID {
		leftOut := !ids[id] && !keys[l.Key.Bounded()]
		if leftOut && l.State == status.Open && l.otherGroup == "" {
			o.addDeadLetter(l)
		}
	}
	return o
}

func (o orderKeeper) addDeadLetter(l *deadLetter) {
	if l.queued.Dead {
		o.located.add(orderGroupOf(l.queued), position{l.messageID(), l.Key, l.queued.Sequence})
	} else {
		o.addMissing(topicOf(l.Key), missingMessage{l.messageID(), l.Key, l.firstFailed()})
	}
}

func (o orderKeeper) addMissing(topic status.Scope, m missingMessage) {
	if first, found := o.missing[topic]; !found || m.failed.Before(first.failed) {
		o.missing[topic] = m
	}
}

// prepare notes the unfinished changes whose messages were not found. If the copy that was found does not identify the
// message's queue, it takes the queue from the message's dead letter.
func (o orderKeeper) prepare(changes []keyChange) {
	for i := range changes {
		s := &changes[i]
		switch l := o.deadLetterOf(s); {
		case s.message != nil && s.message.Ordered && l != nil:
			s.orderGroup.queue = cmp.Or(s.orderGroup.queue, l.queued.OrderKey)
		case s.message != nil, s.Entry.Status == Done:
		case l != nil:
			o.addDeadLetter(l)
		default:
			k := s.Entry.Key
			o.addMissing(topicOf(k), missingMessage{name: cmp.Or(printable.Line(s.MessageID), k.String()), key: k})
		}
	}
}

// deadLetterOf returns the dead letter that a change refers to, or nil.
func (o orderKeeper) deadLetterOf(s *keyChange) *deadLetter {
	switch {
	case s.message != nil:
		return o.deadLetters.of(s.message)
	case s.Entry.Message != nil:
		return o.deadLetters.byID[s.Entry.Message.deadLetter]
	}
	return o.deadLetters.namedBy(s.Entry)
}

// addFailed notes the changes that were rejected or failed.
func (o orderKeeper) addFailed(changes []keyChange) {
	for _, s := range changes {
		if s.Err != nil {
			o.located.add(s.orderGroup, position{s.MessageID, s.Entry.Key, s.sequence})
		}
	}
}

// rejection returns an error if the message of a change may overtake an unfinished one.
func (o orderKeeper) rejection(s *keyChange) error {
	if s.message == nil || !s.message.Ordered {
		return nil
	}
	if p, found := o.located.before(s.orderGroup, s.sequence); found {
		return errEarlier(p.messageID, p.key)
	}
	m, found := o.missing[s.orderGroup.topic]
	if l := o.deadLetterOf(s); !found || (l != nil && l.firstFailed().Before(m.failed)) {
		return nil
	}
	return errEarlier(m.name, m.key)
}

func errEarlier(name string, k store.Key) error {
	err := catalog.Overtakes.With(name)
	if k.ID == "" {
		return err
	}
	return catalog.And.With(err, catalog.EarlierKey.With(k))
}
