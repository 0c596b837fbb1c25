package ops

import (
	"context"
	"errors"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// A replay leaves two traces, which show a later replay how far it got. Before it sends a message, it gives the
// key's record an owner ID from newReplayOwner. Afterwards it saves that ID with the operator's note. A consumer that
// receives the message replaces the owner ID.

// replayNode is the store.Owner.Node of the owner IDs of replays.
const replayNode = "ffffff"

func newReplayOwner(message uint64) store.Owner {
	owner := store.NewOwner().For(message)
	copy(owner[:], []byte{0xff, 0xff, 0xff})
	return owner
}

// sentReplay is what the operator's note says about the last replay of a key. It is zero if there is no such note.
type sentReplay struct {
	owner  store.Owner
	at     time.Time
	failed bool      // a consumer has saved an error since
	copy   retryCopy // set by Admin.FollowReplays
}

// reopened reports whether the record was last written by a replay. A transaction writes it only on commit.
func (e *Entry) reopened() bool {
	return (e.Status == Retrying || e.Status == Running) && e.Record.Owner.Node() == replayNode
}

// replayInterrupted reports whether a replay has written the record, but has not recorded that it sent the message.
func (e *Entry) replayInterrupted() bool { return e.reopened() && e.Record.Owner != e.replay.owner }

// replayInterrupted is Entry.replayInterrupted for the key of a dead letter, which may be nil. With shards, a replay
// cannot create a missing record, so only the dead letter's state shows that it started.
func (l *deadLetter) replayInterrupted(e Entry) bool {
	if l == nil || e.Status != Absent {
		return e.replayInterrupted()
	}
	return l.diedBefore(l.Replayed) && e.OperatorAt.Before(l.Replayed.Add(-retrySkew))
}

// LastReplay identifies the key's last change by an operator if that was a replay. Otherwise it returns zero.
func (e Entry) LastReplay() store.Owner { return e.replay.owner }

// ReplaySent returns when the key's pending replay was sent, or the zero time if there is none. A replay is pending
// until a consumer reports running it.
func (e Entry) ReplaySent() time.Time {
	if e.Status != Retrying || !e.reopened() || e.replayInterrupted() || e.replay.failed {
		return time.Time{}
	}
	return localtime.Of(e.replay.at)
}

// ReplayState describes the progress of the replay reported by [Entry.ReplaySent], or returns nil if there is none.
// Call [Admin.FollowReplays] first.
func (e Entry) ReplayState() *catalog.Code {
	switch {
	case e.ReplaySent().IsZero():
		return nil
	case e.replay.copy.waits:
		return catalog.RunPending
	case e.replay.copy.stored.IsZero():
		return catalog.ReplayUnrecorded
	}
	return catalog.ReplayConsumed
}

// FollowReplays checks whether the entries' replays are still waiting on the broker; see [Entry.ReplayState]. It does
// nothing without a broker, or if no entry has such a replay.
func (a *Admin) FollowReplays(ctx context.Context, entries []Entry) {
	var retries *retryCopies
	for i := range entries {
		e := &entries[i]
		if e.ReplaySent().IsZero() || !a.HasBroker() {
			continue
		}
		if retries == nil {
			retries = a.finder.readRetries(ctx)
		}
		found := retries.since(e.Key, e.replay.owner.Message(), e.replay.at.Add(-callTimeout))
		if !found.waits && !found.stored.IsZero() { // A consumer may have written the record since it was read.
			if r, err := a.reader.record(ctx, e.Key); err != nil || r.Owner != e.Record.Owner {
				continue
			}
		}
		e.replay.copy = found
	}
}

// resume checks for each change whether an earlier replay sent its message. If so, and the message is still in flight,
// resume sets SentBefore and Err. It returns the current entries of the keys, and only store errors.
func (rc *replayChecker) resume(ctx context.Context, changes []*keyChange) ([]Entry, error) {
	entries, err := rc.readPresent(ctx, changes)
	if err != nil {
		return nil, err
	}
	var replayed []*keyChange
	var before []*Entry
	var mayBeNewer bool // Another command may have sent a message since the retry topic was read.
	for i, s := range changes {
		if e := &entries[i]; e.reopened() || s.wasSent(*e) || s.deadLetter.replayInterrupted(*e) {
			replayed = append(replayed, s)
			before = append(before, e)
			mayBeNewer = mayBeNewer || e.replayInterrupted() || (s.wasSent(*e) && e.replay.at.After(rc.retriesAt))
		}
	}
	if len(replayed) == 0 {
		return entries, nil
	}
	_ = readEach(len(replayed), func(i int) error { // It returns no error.
		if replayed[i].deadLetter.replayInterrupted(*before[i]) && !rc.change.DryRun {
			rc.admin.writer.awaitUnlock(ctx, before[i].Key)
		}
		return nil
	})
	if rc.retries == nil || mayBeNewer {
		rc.retriesAt = time.Now()
		rc.retries = rc.admin.finder.readRetries(ctx)
	}
	// A consumer writes the record before it commits the offset, so the records must be read after the offsets.
	now, err := rc.readPresent(ctx, replayed)
	if err != nil {
		return nil, err
	}
	for i, s := range replayed {
		if now[i].replayInterrupted() && now[i].Record.Owner != before[i].Record.Owner {
			s.Err = catalog.Changed // Another command has taken the key meanwhile, and may be about to send it.
		} else {
			rc.trace(s, &now[i])
		}
		*before[i] = now[i]
	}
	return entries, nil
}

// trace looks for the message of an earlier replay in the retry topic, and notes in s and now how far that replay got.
func (rc *replayChecker) trace(s *keyChange, now *Entry) {
	since := now.replay.at.Add(-callTimeout)
	interrupted := s.deadLetter.replayInterrupted(*now)
	switch {
	case now.reopened():
		since = now.written
	case interrupted:
		since = s.deadLetter.Replayed
	}
	retry := rc.retries.since(s.message.Key, s.message.Number, since)
	switch {
	case interrupted && retry.stored.IsZero():
		s.unsent = rc.retries.complete
	case interrupted:
		now.replay = sentReplay{owner: now.Record.Owner, at: retry.stored}
		s.follow(rc.change, *now, retry)
	case s.wasSent(*now):
		s.follow(rc.change, *now, retry)
	}
}

// wasSent reports whether the note of a key says that the message of s was replayed, and that replay has not ended.
func (s *keyChange) wasSent(now Entry) bool {
	noted := !now.replay.at.IsZero() && now.replay.owner.Message() == s.message.Number
	ended := now.Status == Done || now.Status == Dead || now.Status == Corrupt
	return noted && !ended && (s.deadLetter == nil || s.deadLetter.isReplayed(now, time.Time{}))
}

// follow sets s.SentBefore and s.Err, so that the message is not sent again while an earlier replay is in progress. If
// the outcome of that replay is unknown, it sets s.untraced instead. Change.Force overrides both, unless the message is
// running or waits in the broker. Change.NeverRan does not, because the operator may have confirmed it before the
// earlier replay.
func (s *keyChange) follow(c Change, now Entry, retry retryCopy) {
	received := now.replay.failed || (now.Status == Retrying && !now.reopened())
	changedLately := now.Status != Absent && now.Age <= settings.MaxRetryAfter
	retryOverdue := !changedLately && time.Since(now.replay.at) > settings.MaxRetryAfter
	mayShowLater := now.Status != Absent || time.Since(now.replay.at) < callTimeout
	switch {
	case now.Status == Running, !received && retry.waits:
		s.Err = catalog.RunPending
	case c.Force:
		return
	case !received && retry.stored.IsZero() && mayShowLater: // The broker may not show the message yet.
		s.Err = catalog.RunPending
	case !received, retryOverdue:
		s.untraced = true
		return
	default:
		s.Err = catalog.RunRetried
	}
	s.SentBefore = now.replay.at
	s.runs = now.Record.Runs
}

// withSendTime turns the outcome of a run into the error of a Result, which says that the message was sent. before is
// when an earlier replay sent it, or zero. Other errors are returned unchanged.
func withSendTime(err error, before time.Time) error {
	switch {
	case !errors.Is(err, catalog.NotRun) && !errors.Is(err, catalog.RunFailed):
		return err
	case before.IsZero():
		return catalog.Sent.With(err)
	}
	return catalog.SentAt.With(localtime.Format(before), err)
}

// retryCopy describes the latest copy of a message in the retry topic. It is zero if there is none.
type retryCopy struct {
	stored time.Time
	waits  bool // the group has not finished it
}

// retryCopies has the messages in the retry topic.
type retryCopies struct {
	latest   map[status.FailureID]retryCopy
	complete bool // all queues could be read
}

// retrySkew is how far the broker's clock may lag ours before a copy is missed.
const retrySkew = 2 * time.Second

// since returns the copy of a message, unless the broker stored it before t.
func (all *retryCopies) since(k store.Key, message uint64, t time.Time) retryCopy {
	found := all.latest[status.FailureIDOf(k, message)]
	if found.stored.Before(t.Add(-retrySkew)) {
		return retryCopy{}
	}
	return found
}

// readRetries returns up to maxSelected of the latest messages in the retry topic.
func (mf messageFinder) readRetries(ctx context.Context) *retryCopies {
	ctx, cancel := context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	queues, errQueues := mf.broker.Queues(ctx, inspect.RetryTopic)
	byName := map[string]inspect.Queue{}
	var ranges []inspect.Range
	for _, q := range queues {
		byName[q.Name] = q
		if q.Oldest < q.End {
			ranges = append(ranges, inspect.Range{Queue: q, From: q.Oldest, To: q.End})
		}
	}
	ranges, _ = splitLatest(ranges, int64(maxSelected/max(len(ranges), 1)))
	latest := map[status.FailureID]retryCopy{}
	errRead := mf.broker.Read(ctx, ranges, func(m inspect.Message) bool {
		q := byName[m.Queue]
		mayBeHeld := q.CommitsOnReceipt && time.Since(m.Stored) < m.Policy.WithDefaults().MaxConsumeTime
		if id := status.FailureIDOf(m.Key, m.Number); !m.Stored.Before(latest[id].stored) {
			latest[id] = retryCopy{stored: m.Stored, waits: m.Offset >= q.Committed || mayBeHeld}
		}
		return true
	})
	return &retryCopies{latest: latest, complete: errQueues == nil && errRead == nil}
}

// awaitUnlock waits until no other command holds a key. If that command was killed, its claims must expire first.
func (w writer) awaitUnlock(ctx context.Context, k store.Key) {
	for end := time.Now().Add(lease); ctx.Err() == nil && !time.Now().After(end); sleep.For(ctx, pollInterval) {
		unlock, err := w.lock(context.WithoutCancel(ctx), k)
		if err == nil {
			unlock()
		}
		if !errors.Is(err, catalog.Locked) {
			break
		}
	}
	r, _ := w.reader.record(ctx, k) // The caller reads the record again, and gets the error then.
	if r.Status == store.StatusRunning && r.Owner.Node() == replayNode {
		sleep.For(ctx, min(r.LeaseLeft, lease)+settings.MinDuration)
	}
}
