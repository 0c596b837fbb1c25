package ops

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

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
	e.Message.Note = catalog.NoteRetried
	if l.retried.Status == Running {
		e.Message.Note = catalog.NoteRunning
	}
	return e
}

// entry returns the dead letter as it is listed. queueRead means that the whole dead-letter queue was read.
func (l *deadLetter) entry(queueRead bool) Entry {
	m := &MessageRef{
		ID: l.messageID(), Name: l.name(), Topic: l.queued.Topic, Queue: l.queued.Queue, Offset: l.queued.Offset,
		MessageDetails: MessageDetails{
			deadLetter: l.ID(), fullID: l.FullID(), withoutSteps: l.recorded && !l.Steps && !l.StepsUnknown,
		},
	}
	k := l.Key
	k.ID = cmp.Or(k.ID, l.queued.Key.ID) // The key setting may have been corrected since.
	switch {
	case queueRead && !l.queued.Dead:
		m.Note = catalog.NoteNotQueued
	case k.ID == "":
		m.Note = catalog.NoteNoKey
	case l.Conflict && l.Key.ID != "":
		m.Note = catalog.NoteConflict
	case !l.recorded:
		m.Note = catalog.NoteUnlisted
	}
	return Entry{
		Key: k, Status: Dead, Message: m, Since: localtime.Of(l.Died), Age: max(time.Since(l.Died), 0),
		Owner: l.Process, Error: cmp.Or(l.Error, "unknown"), ErrorText: l.ErrorText,
	}
}
