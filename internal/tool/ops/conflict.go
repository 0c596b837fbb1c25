package ops

import (
	"cmp"
	"context"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/steps"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// fingerprintOf returns the fingerprint of a done key, or of an unfinished key's saved steps.
func fingerprintOf(r store.Record) store.Fingerprint {
	return cmp.Or(r.Fingerprint, steps.Fingerprint(r.Steps))
}

// conflicts reports whether m has a different fingerprint from the message that wrote r.
func conflicts(m *inspect.Message, r store.Record) bool {
	return m.Fingerprint.ConflictsWith(cmp.Or(r.Fingerprint, steps.RequiredFingerprint(r.Steps, m.Number)))
}

// conflictError rejects the replay of a conflicting message. The replay would replace the record of another message,
// or continue its steps, and the operator may not know that.
func conflictError(k store.Key, messageID string) error {
	if keyexpr.IsUnset(k.ID) {
		return catalog.OtherOrder.With(printable.Line(messageID), catalog.UnsetID)
	}
	return catalog.Conflict.With(printable.Line(messageID), catalog.ReplayAnother)
}

// UnsetID returns a warning if the entry's ID looks as if the producer had not set it, and otherwise nil.
func (e Entry) UnsetID() catalog.Text {
	if keyexpr.IsUnset(e.Key.ID) {
		return catalog.UnsetID
	}
	return nil
}

// markConflicts sets Conflict in each message whose fingerprint differs from the one in its key's record.
func (a *Admin) markConflicts(ctx context.Context, messages []inspect.Message) error {
	for i := range messages {
		m := &messages[i]
		if m.Fingerprint == 0 {
			continue
		}
		r, err := a.reader.record(ctx, m.Key)
		if err != nil {
			return catalog.Detail.With(catalog.NotCompared, err)
		}
		m.Conflict = conflicts(m, r)
	}
	return nil
}
