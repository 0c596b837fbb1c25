package ops

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"time"
	"unique"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// deadLetter is a dead letter in any state.
type deadLetter struct {
	*status.Failure // shared with the inventory, and with the copies of this dead letter

	recorded bool             // the store lists it as dead
	queued   *inspect.Message // its last copy in the dead-letter queue, without Body and Send, or noMessage

	earlierID status.FailureID // its ID before the group changed its protocol, if it has failed with both

	otherGroup string // a group in which the message has failed, if it has not failed in Options.Group
	retried    *Entry // the entry of its key if the dead letter is open and being retried; otherwise nil
}

// nameOf returns a short hash of a dead letter's ID.
func nameOf(id status.FailureID) string {
	digest := fnv.New64a()
	fmt.Fprint(digest, id)
	return fmt.Sprintf("%016x", digest.Sum64())
}

func (l *deadLetter) messageID() string {
	if id := cmp.Or(l.queued.ID, l.MessageID); id != "" {
		return printable.Line(id)
	}
	return nameOf(l.ID())
}

// shareTexts saves the memory of the texts that the entry has in common with its message, or with other entries.
func (l *deadLetter) shareTexts() {
	if l.Key == l.queued.Key {
		l.Key = l.queued.Key
	}
	if l.MessageID == l.queued.ID {
		l.MessageID = l.queued.ID
	}
	intern(&l.Key.Application, &l.Key.Topic, &l.Key.Tag, &l.Error, &l.Process)
	for i := range l.Groups {
		intern(&l.Groups[i])
	}
}

// intern lets equal texts share their memory.
func intern(texts ...*string) {
	for _, text := range texts {
		*text = unique.Make(*text).Value()
	}
}

// firstFailed returns when the message first failed, or else when it became a dead letter.
func (l *deadLetter) firstFailed() time.Time { return cmp.Or(l.FirstFailed, l.Died) }

// reread returns a copy of l with its current state.
func (l *deadLetter) reread(ctx context.Context, s store.Store) (*deadLetter, error) {
	entries := []status.Failure{*l.Failure}
	err := status.FillStates(ctx, s, entries)
	now := *l
	now.Failure = &entries[0]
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
	e.Message.Note = catalog.NoteRetried
	if l.retried.Status == Running {
		e.Message.Note = catalog.NoteRunning
	}
	return e
}

// entry returns the dead letter with the given ID as it is listed. queueRead means that the whole dead-letter queue was
// read.
func (l *deadLetter) entry(id status.FailureID, queueRead bool) Entry {
	fullID := id
	if l.Checksum != 0 {
		fullID = l.FullID()
	}
	m := &MessageRef{
		ID: l.messageID(), Name: nameOf(id), Topic: l.queued.Topic, Queue: l.queued.Queue, Offset: l.queued.Offset,
		deadLetter: id, fullID: fullID, withoutSteps: l.recorded && !l.Steps && !l.StepsUnknown,
		conflict: (l.Conflict && l.Key.ID != "") || l.OtherDone, tag: l.queued.Tag,
	}
	k := l.Key
	k.ID = cmp.Or(k.ID, l.queued.Key.ID) // The key setting may have been corrected since.
	switch {
	case queueRead && !l.queued.Dead:
		m.Note = catalog.NoteNotQueued
	case k.ID == "":
		m.Note = catalog.NoteNoKey
	case m.conflict:
		m.Note = catalog.NoteConflict
	case !l.recorded:
		m.Note = catalog.NoteUnlisted
	}
	e := Entry{
		Key: k, Status: Dead, Message: m, Owner: l.Process, Error: cmp.Or(l.Error, "unknown"), ErrorText: l.ErrorText,
	}
	e.setSince(l.Died)
	return e
}
