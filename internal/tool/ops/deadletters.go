package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// MessageRef identifies the message that an [Entry] represents. To replay a specific message, set ID, the position
// fields and Entry.Key.
type MessageRef struct {
	ID string `json:"id"` // see inspect.Message.ID; not necessarily unique

	// The position of a copy of the message, as in inspect.Message. Queue is "" if it is unknown.
	Topic  string `json:"topic,omitempty"`
	Queue  string `json:"queue,omitempty"`
	Offset int64  `json:"offset"`

	// Admin.DeadLetters sets these fields.
	Name string `json:"name,omitempty"` // unique, unlike ID
	Note string `json:"note,omitempty"` // why a plain replay may not work

	deadLetter   status.FailureID
	fullID       status.FailureID // of the dead letter
	withoutSteps bool             // the consumer saw that the key had no steps when the message became a dead letter
}

// DeadLetters lists the open dead letters. A dead letter is open until its key is done or an operator dismisses it.
type DeadLetters struct {
	// Open holds one entry per message, oldest first. Each has the status Dead, a Message and no Record. Key.ID
	// is "" if the message has no readable key.
	Open []Entry

	// Retrying is like Open, but holds the messages that were replayed and have not been dead-lettered again. They can
	// still run, and have the status Retrying. Selection.Status does not apply to them.
	Retrying []Entry

	// Dismissed holds the dead letters that an operator dismissed, with the operator's note in Operator. It is populated
	// only if the selection has an ID.
	Dismissed []Entry

	// ReplayTogether is true if messages that must run in order are in different Groups, so that replaying one
	// group after another could change their order.
	ReplayTogether bool

	// OtherGroups is a sorted list of the groups whose open dead letters were omitted because of Options.Group.
	OtherGroups []string

	Unseen error // why the list may be incomplete; nil only if every possible source was read

	all deadLetterSet
}

// All returns the dead letters in Retrying and Open. Pass these to [Admin.Apply] to finish an interrupted replay.
func (d DeadLetters) All() []Entry { return slices.Concat(d.Retrying, d.Open) }

// Groups returns the open dead letters grouped by error, largest group first. Texts that differ only in values such
// as order numbers count as one error. Each error class has at most six groups.
func (d DeadLetters) Groups() []Group { return groupByError(d.Open) }

// splitsOrder reports whether messages that may have to run in order are in different groups.
func (d DeadLetters) splitsOrder() bool {
	earlier := newOrderIndex() // Here, the index of a message's group serves as its sequence number.
	for i, g := range d.Groups() {
		for _, e := range g.Oldest {
			order := orderGroupOf(&d.all.byID[e.Message.deadLetter].queued)
			if _, found := earlier.before(order, int64(i)); found {
				return true
			}
			earlier.add(order, position{sequence: int64(i)})
		}
	}
	return false
}

// DeadLetters returns the selected dead letters from both the store's list and the broker's dead-letter queue.
// Selection.ID may be a business key, or the ID or Name of a message. DeadLetters changes nothing, and returns an error
// only if s is invalid or the store fails. Pass the entries to [Admin.Apply].
func (a *Admin) DeadLetters(ctx context.Context, s Selection) (DeadLetters, error) {
	if err := s.Validate(); err != nil {
		return DeadLetters{}, err
	}
	all, err := a.deadLetters.read(ctx)
	if err != nil {
		return DeadLetters{}, err
	}
	d := DeadLetters{Open: []Entry{}, Unseen: errors.Join(all.errStore, all.errQueue), all: all}
	if !a.HasBroker() && a.usesOtherClient(ctx) {
		d.Unseen = all.errStore
	}
	anyStatus := s
	anyStatus.Status = ""
	anyKey := anyStatus
	anyKey.ID = ""
	ordered := false
	for _, l := range all.byID {
		e := l.entry(all.errQueue == nil)
		named := s.ID == e.Message.ID || s.ID == e.Message.Name
		selected := anyStatus.matches(&e) || (named && anyKey.matches(&e))
		switch {
		case !selected || !e.HasError(s.Error):
		case l.State == status.Dismissed && s.ID != "":
			e.Status = Dismissed
			e.setDismissal(l.Note)
			d.Dismissed = append(d.Dismissed, e)
		case l.State != status.Open:
		case a.deadLetters.leavesOut(l):
			d.OtherGroups = append(d.OtherGroups, l.otherGroup)
		case l.retried != nil:
			d.Retrying = append(d.Retrying, l.asRetrying(e))
		case cmp.Or(s.Status, Dead) == Dead:
			d.Open = append(d.Open, e)
			ordered = ordered || l.queued.Ordered
		}
	}
	a.FollowReplays(ctx, d.Retrying)
	for _, e := range d.Retrying {
		switch {
		case e.replay.copy.waits:
			e.Message.Note = "a dead letter that was sent again, and has not run yet"
		case !e.replay.copy.stored.IsZero():
			e.Message.Note = "a dead letter that was sent again, and may have run without leaving a record"
		case !e.ReplaySent().IsZero():
			e.Message.Note = "a dead letter that was sent again"
		}
	}
	slices.Sort(d.OtherGroups)
	d.OtherGroups = slices.Compact(d.OtherGroups)
	for _, list := range [][]Entry{d.Open, d.Retrying, d.Dismissed} {
		slices.SortFunc(list, func(a, b Entry) int {
			return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Message.Name, b.Message.Name))
		})
	}
	d.ReplayTogether = ordered && d.splitsOrder()
	return d, nil
}

// usesOtherClient reports whether the group is known to use package anylistener. No broker creates dead letters for
// such a group, so the store lists all of them.
func (a *Admin) usesOtherClient(ctx context.Context) bool {
	known, err := a.known(ctx)
	return err == nil && known.Settings != nil && known.Settings.Broker == ""
}

// deadLetter is a dead letter in any state.
type deadLetter struct {
	status.Failure
	recorded bool            // the store lists it as dead
	queued   inspect.Message // its last copy in the dead-letter queue, without Body and Send; zero if none was seen

	earlierID status.FailureID // its ID before the group changed its protocol, if it has failed with both

	otherGroup string // a group in which the message has failed, if it has not failed in Options.Group
	retried    *Entry // the entry of its key if the dead letter is open and being retried; otherwise nil
}

// name returns a short hash of the dead letter's ID.
func (l *deadLetter) name() string {
	digest := fnv.New64a()
	fmt.Fprint(digest, l.ID())
	return fmt.Sprintf("%016x", digest.Sum64())
}

func (l *deadLetter) messageID() string {
	return printable.Line(cmp.Or(l.queued.ID, l.MessageID, l.name()))
}

// firstFailed returns when the message first failed, or else when it became a dead letter.
func (l *deadLetter) firstFailed() time.Time { return cmp.Or(l.FirstFailed, l.Died) }

// reread returns a copy of l with its current state.
func (l *deadLetter) reread(ctx context.Context, s store.Store) (*deadLetter, error) {
	entries := []status.Failure{l.Failure}
	err := status.FillStates(ctx, s, entries)
	now := *l
	now.Failure = entries[0]
	return &now, err
}

// diedBefore reports whether the message last became a dead letter before t. It is false if only the broker has the
// dead letter, because a replay would have listed it in the store.
func (l *deadLetter) diedBefore(t time.Time) bool {
	return l.recorded && l.Died.Before(t) && l.queued.Stored.Before(t)
}

// isReplayed reports whether the message was replayed or has failed after since, and has not become a dead letter
// again. e is the entry of its key.
func (l *deadLetter) isReplayed(e Entry, since time.Time) bool {
	if e.Status == Dead && e.Record.Owner.Message() == l.Number {
		return false
	}
	pending := func(t time.Time) bool { return l.diedBefore(t) && t.After(since) }
	// Each correction of the dead letter's entry adds a nanosecond to LastFailed.
	return pending(l.Replayed) || pending(l.LastFailed.Add(-time.Microsecond))
}

// asRetrying returns the listed entry of a dead letter that is being retried.
func (l *deadLetter) asRetrying(e Entry) Entry {
	e.Status = Retrying
	e.Record = l.retried.Record
	e.replay = l.retried.replay
	e.Operator = l.retried.Operator
	e.OperatorAt = l.retried.OperatorAt
	e.setSince(cmp.Or(e.replay.at, l.Replayed, l.LastFailed))
	e.Message.Note = "a dead letter that is being retried"
	if l.retried.Status == Running {
		e.Message.Note = "a dead letter that is running again"
	}
	return e
}

// entry returns the dead letter as it is listed. queueRead means that the whole dead-letter queue was read.
func (l *deadLetter) entry(queueRead bool) Entry {
	m := &MessageRef{
		ID: l.messageID(), Name: l.name(), deadLetter: l.ID(), fullID: l.FullID(),
		Topic: l.queued.Topic, Queue: l.queued.Queue, Offset: l.queued.Offset,
		withoutSteps: l.recorded && !l.Steps && !l.StepsUnknown,
	}
	k := l.Key
	k.ID = cmp.Or(k.ID, l.queued.Key.ID) // The key setting may have been corrected since.
	switch {
	case queueRead && !l.queued.Dead:
		m.Note = "not in the dead-letter queue"
	case k.ID == "":
		m.Note = "has no readable key"
	case l.Conflict && l.Key.ID != "":
		m.Note = "may differ from another message with its key"
	case !l.recorded:
		m.Note = "not listed by a consumer, so it may have run"
	}
	return Entry{
		Key: k, Status: Dead, Message: m, Since: localtime.Of(l.Died), Age: max(time.Since(l.Died), 0),
		Owner: l.Process, Error: cmp.Or(l.Error, "unknown"), ErrorText: l.ErrorText,
	}
}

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

// deadLetterReader merges the dead letters that the store lists with those in the broker's dead-letter queue.
type deadLetterReader struct {
	store  store.Store
	broker inspect.Broker // may be nil
	reader reader
	group  string         // see Options.Group
	listed *deadLetterSet // if it is set, read returns it
}

// queueTimeout limits the reading of the dead-letter queue.
const queueTimeout = 30 * time.Second

var errQueueNotRead = errors.New("the dead-letter queue was not read")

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
		set.errStore = fmt.Errorf("the store's dead-letter list is incomplete (missing up to %d): unlisted messages are "+
			"shown only if the broker still has them", list.MissingDead)
	}
	entries, earlier := useListedNumbers(queued, list.Entries)
	queued = useListedIDs(queued, entries)
	for _, e := range entries {
		m, inQueue := queued[e.ID()]
		if inQueue || e.Dead() {
			l := &deadLetter{Failure: e, recorded: e.Dead(), queued: m, earlierID: earlier[e.ID()]}
			l.Died = cmp.Or(e.Died, m.Stored)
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
	for _, e := range unlisted {
		if lr.group != "" { // A replay saves this entry.
			e.Groups = []string{lr.group}
		}
		set.add(&deadLetter{Failure: e, queued: queued[e.ID()]})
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
		for i, l := range part {
			r, err := lr.reader.record(ctx, l.Key)
			if err != nil && !errors.Is(err, store.ErrInvalid) { // A key that the store rejects has no record.
				return err
			}
			entries[i] = entryOf(l.Key, r, nil)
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
	queued map[status.FailureID]inspect.Message, entries []status.Failure,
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
func (lr deadLetterReader) readQueue(ctx context.Context) (map[status.FailureID]inspect.Message, error) {
	if lr.broker == nil {
		return nil, errQueueNotRead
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
		errLeftOut = fmt.Errorf("only the latest %d messages in each queue were read", depth)
	}
	found := map[status.FailureID]inspect.Message{}
	errRead := lr.broker.Read(ctx, ranges, func(m inspect.Message) bool {
		if !lr.reader.covers(m.Key.Application) {
			errLeftOut = errors.New("the broker is configured for another application")
			return false
		}
		m.Body = nil
		m.Send = nil
		id := status.FailureIDOf(m.Key, m.Number)
		if earlier, seen := found[id]; seen && earlier.Checksum != m.Checksum {
			found[id.With(earlier.Checksum)] = earlier
			delete(found, id.With(m.Checksum))
		}
		if m.OrderKey == "" { // Another copy may identify the queue.
			m.OrderKey = found[id].OrderKey
		}
		found[id] = m
		return true
	})
	if err := errors.Join(errQueues, errRead, errLeftOut, lr.checkOneApplication(ctx)); err != nil {
		return found, fmt.Errorf("%w in full: %w", errQueueNotRead, err)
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
		return errors.New("each application has its own dead-letter queue, so select one application's configuration")
	}
	return err
}
