package admin

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var errEarlierUnfinished = errors.New("not sent, because the consumer keeps order and an earlier message is not " +
	"done: replay or dismiss that one first")

// orderGroup returns a text that is the same for messages that must run in their original order, or "" if the
// consumer keeps no order.
func orderGroup(m inspect.Message) string {
	if !m.Ordered {
		return ""
	}
	return m.Key.Topic + " " + m.OrderKey
}

// sortForReplay returns the entries in the original order of their messages, if the consumer keeps order. It has to
// find each message for that, and keeps only its position.
func (mf messageFinder) sortForReplay(ctx context.Context, c Change, entries []Entry) ([]Entry, error) {
	if len(entries) <= pageSize { // Each page is sorted when its messages have been found.
		return entries, nil
	}
	var all []keyChange
	for part := range slices.Chunk(entries, pageSize) {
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
// change with the same key or in the same order group.
func nextRound(changes []keyChange) (now, later []keyChange) {
	keys := map[store.Key]bool{}
	groups := map[string]bool{}
	for _, s := range changes {
		if keys[s.Entry.Key] || groups[s.orderGroup] {
			later = append(later, s)
		} else {
			now = append(now, s)
		}
		if (s.message != nil || s.letter != nil) && s.Entry.Key.ID != "" && s.Err == nil {
			keys[s.Entry.Key] = true
		}
		groups[s.orderGroup] = s.orderGroup != ""
	}
	return now, later
}

// stoppedGroups has the order groups and topics in which a replay has failed. Their later messages are not sent.
type stoppedGroups map[string]bool

// addMissing stops the topic of each unfinished message that was not found, because its order group is unknown.
func (g stoppedGroups) addMissing(changes []keyChange) {
	for _, s := range changes {
		if s.Entry.Status != Done && s.message == nil {
			g[s.Entry.Key.Topic] = true
		}
	}
}

// addFailed stops the groups of the changes that have failed.
func (g stoppedGroups) addFailed(changes []keyChange) {
	for _, s := range changes {
		if s.Err != nil && s.orderGroup != "" {
			g[s.orderGroup] = true
		}
	}
}

// refuse sets an error on each replay that would overtake an earlier message whose own replay has not finished.
func (g stoppedGroups) refuse(changes []keyChange) {
	for i := range changes {
		if s := &changes[i]; s.Err == nil && s.orderGroup != "" && (g[s.orderGroup] || g[s.Entry.Key.Topic]) {
			s.Err = errEarlierUnfinished
		}
	}
}

// leftOutLetters has the first of the open dead letters that a replay does not send.
type leftOutLetters struct {
	byGroup map[string]*letter
	byTopic map[status.Scope]*letter // those that were not seen in the dead-letter queue, whose group is unknown
}

func leftOutBy(selected []Entry, all letterSet) leftOutLetters {
	ids := map[status.FailureID]bool{}
	keys := map[store.Key]bool{}
	for _, e := range selected {
		if e.Message != nil && e.Message.letter != "" {
			ids[e.Message.letter] = true
		} else {
			keys[e.Key.Bounded()] = true
		}
	}
	left := leftOutLetters{byGroup: map[string]*letter{}, byTopic: map[status.Scope]*letter{}}
	for id, l := range all.byID {
		if l.State != status.Open || ids[id] || keys[l.Key.Bounded()] {
			continue
		}
		group := orderGroup(l.queued)
		if first := left.byGroup[group]; first == nil || l.queued.Sequence < first.queued.Sequence {
			left.byGroup[group] = l
		}
		topic := topicOf(l.Key)
		if first := left.byTopic[topic]; !l.queued.Dead && (first == nil || l.Died.Before(first.Died)) {
			left.byTopic[topic] = l
		}
	}
	return left
}

// before returns a letter that the message of a change may overtake, or nil.
func (left leftOutLetters) before(s *keyChange) *letter {
	if s.orderGroup == "" {
		return nil
	}
	if l := left.byGroup[s.orderGroup]; l != nil && l.queued.Sequence < s.sequence {
		return l
	}
	l := left.byTopic[topicOf(s.message.Key)]
	if l != nil && (s.letter == nil || l.Died.Before(s.letter.Died)) {
		return l
	}
	return nil
}
