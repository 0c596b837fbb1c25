package ops

import (
	"context"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// settingsLag is how much longer than it has reported a consumer may have used its settings.
const settingsLag = time.Minute

// failedMessages has the messages that the inventory lists for each key, except conflicts and resolved ones. A record
// has no fingerprint until it is done, so MarkDone takes it from these messages.
type failedMessages struct {
	byKey map[store.Key][]status.Failure
	err   error // why the inventory could not be read
}

func (rd reader) failedMessages(ctx context.Context) failedMessages {
	list, err := status.ReadInventory(ctx, rd.store, rd.application)
	byKey := map[store.Key][]status.Failure{}
	for _, m := range list.Entries {
		if !m.Conflict && m.State != status.Resolved {
			byKey[m.Key.Bounded()] = append(byKey[m.Key.Bounded()], m)
		}
	}
	return failedMessages{byKey, err}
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
