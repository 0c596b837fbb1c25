package ops

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// settingsLag is how much longer than it has reported a consumer may have used its settings.
const settingsLag = time.Minute

// failedMessages has the messages that the inventory lists for each key, except conflicts and resolved ones. A record
// has no fingerprint until it is done, so MarkDone takes it from these messages.
type failedMessages struct {
	byKey    map[store.Key][]status.Failure
	err      error     // why the inventory could not be read
	unlisted error     // why retrying messages that have left no record may be missing
	readAt   time.Time // when the reading started
}

// MarkDeadLettersDone is [Admin.Apply] with MarkDone for the keys of some dead letters in from. It marks only keys that
// are dead or have no record, and that have no other open message, even with Force: a done key would stop or close
// that message too. It skips those that are retrying after a replay. It calls onResult for each dead letter, and does
// not support a dry run.
func (a *Admin) MarkDeadLettersDone(
	ctx context.Context, c Change, from DeadLetters, letters []Entry, onResult func(Result),
) error {
	byKey := map[store.Key][]Entry{}
	var keys []store.Key
	c.selectedDead = map[status.FailureID]bool{}
	for _, l := range letters {
		if l.Status == Retrying { // It must keep the other dead letters of its key open too.
			continue
		}
		c.selectedDead[l.Message.deadLetter] = true
		c.selectedDead[from.all.byID[l.Message.deadLetter].earlierID] = true
	}
	unselected := map[store.Key]bool{}
	for id, l := range from.all.byID { // The inventory lacks those that only the broker has.
		if l.State == status.Open && !l.Conflict && !c.selectedDead[id] {
			unselected[l.Key.Bounded()] = true
		}
	}
	for _, l := range letters {
		if l.Status == Retrying {
			onResult(Result{Entry: l, Err: catalog.ReplayRetrying})
			continue
		}
		if !a.reader.canRead(l.Key) || from.all.byID[l.Message.deadLetter].Conflict || l.IsConflict() {
			onResult(Result{Entry: l, Err: catalog.NotMarkable})
			continue
		}
		k := l.Key.Bounded()
		if unselected[k] {
			onResult(Result{Entry: l, Err: catalog.NotDead})
			continue
		}
		if byKey[k] == nil {
			keys = append(keys, l.Key)
		}
		byKey[k] = append(byKey[k], l)
	}
	var entries []Entry
	for part := range slices.Chunk(keys, pageSize) {
		read, err := a.getAll(ctx, part)
		if err != nil {
			return err
		}
		if len(read) < len(part) {
			return contract.ShardDoubt(a.store)
		}
		entries = append(entries, read...)
	}
	c.Action = MarkDone
	return a.Apply(ctx, c, entries, func(r Result) {
		for _, l := range byKey[r.Entry.Key.Bounded()] {
			r.Entry.Message = l.Message
			onResult(r)
		}
	})
}

// checkStillDead returns an error if the key of e may have another open message. The caller has checked that the
// record has not changed. A failed transaction leaves the record as it was, so it shows only in the inventory, or in
// the key's last error if it has failed since the inventory was read.
func (w writer) checkStillDead(ctx context.Context, c Change, e Entry) error {
	isOther := func(m status.Failure) bool { return m.State == status.Open && !c.selectedDead[m.ID()] }
	if (e.Status != Dead && e.Status != Absent) || slices.ContainsFunc(c.failed.byKey[e.Key.Bounded()], isOther) {
		return catalog.NotDead
	}
	if err := cmp.Or(c.failed.err, c.failed.unlisted); err != nil {
		return err
	}
	metadata, err := w.store.GetMetadata(ctx, []string{status.KeyGroup(e.Key)})
	isNewError := func(m store.Metadata) bool { return m.Name == status.MetaError && m.Age < time.Since(c.failed.readAt) }
	if slices.ContainsFunc(metadata, isNewError) {
		return catalog.NotDead
	}
	return err
}

func (rd reader) failedMessages(ctx context.Context) failedMessages {
	f := failedMessages{byKey: map[store.Key][]status.Failure{}, readAt: time.Now()}
	list, err := status.ReadInventory(ctx, rd.store, rd.application)
	f.err = err
	if rd.store.Traits().HasTransactions {
		f.unlisted = checkRecordless(list)
	}
	for _, m := range list.Entries {
		if !m.Conflict && m.State != status.Resolved {
			f.byKey[m.Key.Bounded()] = append(f.byKey[m.Key.Bounded()], m)
		}
	}
	return f
}

func hasUnsetID(e Entry) bool { return e.UnsetID() != nil }

// closesOtherOrders reports whether a done key would close several messages that only share an unset ID.
func (f failedMessages) closesOtherOrders(e Entry) bool {
	isClosed := func(m status.Failure) bool { return m.State != status.Open }
	return hasUnsetID(e) && len(slices.DeleteFunc(slices.Clone(f.byKey[e.Key.Bounded()]), isClosed)) > 1
}

// doneFingerprint returns the fingerprint with which a key is marked as done. It returns 0 if a duplicate of a failed
// message could conflict with it, and then a warning for the operator.
func (c Change) doneFingerprint(e Entry) (_ store.Fingerprint, warning catalog.Text) {
	if f := fingerprintOf(e.Record); f != 0 {
		return f, nil
	}
	if c.failed.err != nil {
		return 0, catalog.NoFingerprint
	}
	messages := c.failed.byKey[e.Key.Bounded()]
	if !slices.ContainsFunc(messages, func(m status.Failure) bool { return m.Fingerprint != 0 }) {
		if e.UnsetID() != nil {
			return 0, catalog.SkipsUnset
		}
		return 0, nil
	}
	last := e.Record.Owner.Message()
	if last != 0 && !slices.ContainsFunc(messages, func(m status.Failure) bool { return m.Number == last }) {
		return 0, catalog.NoFingerprint // The latest message is not listed, for example because it has crashed its consumer.
	}
	dismissed := func(m status.Failure) bool { return m.State == status.Dismissed }
	if open := slices.DeleteFunc(slices.Clone(messages), dismissed); len(open) > 0 {
		messages = open
	}
	latest := slices.MaxFunc(messages, func(a, b status.Failure) int { return a.LastFailed.Compare(b.LastFailed) })
	differ := slices.ContainsFunc(messages, func(m status.Failure) bool { return m.Fingerprint != latest.Fingerprint })
	if differ || c.known.ChangedFingerprint(e.Key, latest.LastFailed.Add(-settingsLag)) {
		return 0, catalog.NoFingerprint
	}
	return latest.Fingerprint, nil
}
