package ops

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// deadLetterReader merges the dead letters that the store lists with those in the broker's dead-letter queue.
type deadLetterReader struct {
	store  store.Store
	broker inspect.Broker // may be nil
	reader reader
	group  string         // see Options.Group
	listed *deadLetterSet // if it is set, read returns it
}

// queuedMessages holds the messages of the dead-letter queue. They are shared, and must not be changed.
type queuedMessages map[status.FailureID]*inspect.Message

// noMessage stands for a message that was not seen in the dead-letter queue.
var noMessage = new(inspect.Message)

// get returns the message with an ID, or noMessage.
func (q queuedMessages) get(id status.FailureID) *inspect.Message { return cmp.Or(q[id], noMessage) }

// queueTimeout limits the reading of the dead-letter queue.
const queueTimeout = 30 * time.Second

func (lr deadLetterReader) read(ctx context.Context) (deadLetterSet, error) {
	if lr.listed != nil {
		return *lr.listed, nil
	}
	// The queue is read first, so that a message that dies in the meantime is found with its entry.
	queued, errQueue := lr.readQueue(ctx)
	list, err := status.ReadInventory(ctx, lr.store, lr.reader.application)
	if err != nil {
		return deadLetterSet{}, err
	}
	set := deadLetterSet{byID: map[status.FailureID]*deadLetter{}, byKey: map[store.Key]keySummary{}, errQueue: errQueue}
	set.retrying = map[store.Key]time.Time{}
	set.superseded = map[recordRef]*deadLetter{}
	if list.MissingDead > 0 {
		set.errStore = catalog.DeadLettersUnlisted.With(list.MissingDead)
	}
	entries, earlier := useListedNumbers(queued, list.Entries)
	queued = useListedIDs(queued, entries)
	for i := range entries {
		e := &entries[i]
		id := e.ID()
		m := queued.get(id)
		inQueue := queued[id] != nil
		if inQueue || e.Dead() {
			l := &deadLetter{Failure: e, recorded: e.Dead(), queued: m, earlierID: earlier[id]}
			l.Died = cmp.Or(e.Died, m.Stored)
			l.shareTexts()
			if lr.group != "" && !inQueue && len(e.Groups) > 0 && !slices.Contains(e.Groups, lr.group) {
				l.otherGroup = printable.Line(e.Groups[0])
			}
			if !inQueue {
				set.notQueued = append(set.notQueued, l)
			}
			set.add(l)
		} else if k := e.Key.Bounded(); e.State == status.Open && k.ID != "" && e.LastFailed.After(set.retrying[k]) {
			set.retrying[k] = e.LastFailed
		}
	}
	var unlisted []status.Failure
	for id, m := range queued {
		if set.byID[id] == nil {
			unlisted = append(unlisted, status.Failure{
				Key: m.Key, Number: m.Number, Fingerprint: m.Fingerprint, Conflict: m.Err != nil, Died: m.Stored,
				Checksum: m.Checksum, Superseded: id != status.FailureIDOf(m.Key, m.Number),
			})
		}
	}
	if err := status.FillStates(ctx, lr.store, unlisted); err != nil {
		return deadLetterSet{}, err
	}
	for i := range unlisted {
		e := &unlisted[i]
		if lr.group != "" { // A replay saves this entry.
			e.Groups = []string{lr.group}
		}
		set.add(&deadLetter{Failure: e, queued: queued.get(e.ID())})
	}
	return set, lr.findRetried(ctx, set)
}

// findRetried sets the retried field of the dead letters. It reads only the keys that may be retrying.
func (lr deadLetterReader) findRetried(ctx context.Context, set deadLetterSet) error {
	var deadLetters []*deadLetter
	for _, l := range set.byID {
		if l.State == status.Open && l.isReplayed(Entry{}, time.Time{}) && lr.reader.canRead(l.Key) {
			deadLetters = append(deadLetters, l)
		}
	}
	for part := range slices.Chunk(deadLetters, pageSize) {
		entries := make([]Entry, len(part))
		err := readEach(len(part), func(i int) error {
			r, err := lr.reader.record(ctx, part[i].Key)
			entries[i] = entryOf(part[i].Key, r, nil)
			if errors.Is(err, store.ErrInvalid) { // A key that the store rejects has no record.
				return nil
			}
			return err
		})
		if err != nil {
			return err
		}
		if err := lr.reader.annotate(ctx, entries, nil, func(*Entry) bool { return true }); err != nil {
			return err
		}
		for i, l := range part {
			if e := &entries[i]; e.Status != Done && !l.replayInterrupted(*e) && l.isReplayed(*e, time.Time{}) {
				l.retried = e
			}
		}
	}
	return nil
}

// useListedNumbers finds the messages that became dead letters before their group changed its protocol, and files them
// under the number with which the store lists them. If a message has failed with both protocols, it merges the earlier
// entry into the later. It returns the remaining entries, and the earlier ID of each merged one.
func useListedNumbers(
	queued queuedMessages, entries []status.Failure,
) (_ []status.Failure, earlier map[status.FailureID]status.FailureID) {
	listed := map[status.FailureID]*status.Failure{}
	for i := range entries {
		listed[entries[i].ID()] = &entries[i]
	}
	earlier = map[status.FailureID]status.FailureID{}
	for id, m := range maps.Clone(queued) {
		other := status.FailureIDOf(m.Key, m.OtherNumber)
		switch {
		case m.OtherNumber == 0 || listed[other] == nil:
		case listed[id] == nil:
			queued[other] = m
			delete(queued, id)
		case other != id:
			note := listed[id].Note
			*listed[id] = status.Merge(*listed[other], *listed[id])
			listed[id].Number = m.Number
			listed[id].Note = note
			earlier[id] = other
			delete(listed, other)
		}
	}
	return slices.DeleteFunc(entries, func(e status.Failure) bool { return listed[e.ID()] == nil }), earlier
}

// leavesOut reports whether a dead letter belongs to another group. A list of all applications omits none.
func (lr deadLetterReader) leavesOut(l *deadLetter) bool {
	return l.otherGroup != "" && lr.reader.application != ""
}

// readQueue returns up to maxSelected of the latest messages in the dead-letter queue. On error, there may be more. Of
// several messages with one ID, each but the last is under its full ID.
func (lr deadLetterReader) readQueue(ctx context.Context) (queuedMessages, error) {
	if lr.broker == nil {
		return nil, catalog.QueueNotRead
	}
	ctx, cancel := context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	queues, errQueues := lr.broker.Queues(ctx, inspect.DeadLetterTopic)
	var ranges []inspect.Range
	for _, q := range queues {
		if q.Oldest < q.End {
			ranges = append(ranges, inspect.Range{Queue: q, From: q.Oldest, To: q.End})
		}
	}
	depth := int64(maxSelected / max(len(ranges), 1))
	ranges, older := splitLatest(ranges, depth)
	var errLeftOut error
	if len(older) > 0 {
		errLeftOut = catalog.OnlyLatest.With(depth)
	}
	found := queuedMessages{}
	errRead := lr.broker.Read(ctx, ranges, func(m inspect.Message) bool {
		if !lr.reader.covers(m.Key.Application) {
			errLeftOut = catalog.OtherBroker
			return false
		}
		m.Body = nil
		m.Send = nil
		m.ID = strings.Clone(m.ID) // A part of the message's properties would keep all of them in memory.
		m.Key.ID = strings.Clone(m.Key.ID)
		intern(&m.Key.Application, &m.Key.Topic, &m.Key.Tag, &m.Tag, &m.Queue, &m.OrderKey)
		id := status.FailureIDOf(m.Key, m.Number)
		if earlier, seen := found[id]; seen && earlier.Checksum != m.Checksum {
			found[id.With(earlier.Checksum)] = earlier
			delete(found, id.With(m.Checksum))
		}
		if m.OrderKey == "" { // Another copy may identify the queue.
			m.OrderKey = found.get(id).OrderKey
		}
		found[id] = &m
		return true
	})
	if err := errors.Join(errQueues, errRead, errLeftOut, lr.checkOneApplication(ctx)); err != nil {
		return found, catalog.QueuePartlyRead.With(err)
	}
	return found, nil
}

// checkOneApplication returns an error if several applications are listed, because the broker covers only one.
func (lr deadLetterReader) checkOneApplication(ctx context.Context) error {
	if lr.reader.application != "" {
		return nil
	}
	nodes, err := lr.reader.processes(ctx)
	applications := map[string]bool{}
	for _, p := range nodes {
		applications[p.Application] = true
	}
	if len(applications) > 1 {
		return catalog.SeveralApplications
	}
	return err
}
