package txmsg

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/errortext"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const (
	checkTimeout = 3 * time.Second  // limits one lookup
	warnAfter    = 15 * time.Minute // how long a transaction's outcome may be unknown without a warning

	// If a lookup takes slowFailure to fail, check-backs that cannot be postponed skip the store for skipTime, so that
	// they do not pile up during an outage. A lookup that fails sooner builds no queue, and the next key may be on a
	// healthy shard.
	slowFailure = 100 * time.Millisecond
	skipTime    = 5 * time.Second
)

// question is a check-back, without the body of its message.
type question struct {
	id           txID
	message      digest
	msgID, topic string
	born         int64 // in Unix milliseconds
}

// digest identifies one message of one transaction.
type digest [16]byte

func newQuestion(id txID, m *primitive.MessageExt) question {
	// The ID alone is not enough, because the handler can set it.
	hash := sha256.New()
	for _, part := range []string{m.GetProperty(rmq.TxProperty), m.MsgId, m.Topic, m.GetTags(), m.GetKeys()} {
		hash.Write([]byte(part + "\x01")) // None of them can contain this byte.
	}
	hash.Write(m.Body)
	return question{id: id, message: digest(hash.Sum(nil)), msgID: m.MsgId, topic: m.Topic, born: m.BornTimestamp}
}

// hasChecksLeft reports whether the broker will ask about m many more times. That is certain only while it counts up
// from firstCheckCount and is below zero. A broker that ignores our count leaves it unchanged, or starts at one.
func hasChecksLeft(m *primitive.MessageExt) bool {
	count := m.GetProperty(primitive.PropertyTranscationCheckTimes)
	return strings.HasPrefix(count, "-") && count != firstCheckCount
}

// weight returns how many entries q counts for in the queue, so that long keys cannot inflate it.
func (q question) weight() int {
	k := q.id.key
	return 1 + (len(k.Application)+len(k.Topic)+len(k.Tag)+len(k.ID)+len(q.msgID)+len(q.topic))/256
}

// CheckLocalTransaction reports the outcome of a message's transaction to the broker. The producer calls it when the
// broker checks back; do not call it yourself. The outcome depends on the business key's record:
//
//   - done by this message's transaction: commit;
//   - done by another transaction: roll back;
//   - anything else: unknown, and the broker checks again later. The transaction may still be running. If it was rolled
//     back, the next attempt completes the key.
//
// The outcome is also unknown if the store fails, if a backlog has postponed the lookup, or if no Publisher of this
// application sent the message. After committing a message, a Publisher reports unknown for it for ten seconds,
// doubling up to ten minutes. If the broker may have few checks left, nothing is postponed, but the outcome is unknown
// for five seconds after a slow failure.
func (p *Publisher) CheckLocalTransaction(m *primitive.MessageExt) primitive.LocalTransactionState {
	text := m.GetProperty(rmq.TxProperty)
	if text == rmq.TxProbe {
		return primitive.RollbackMessageState
	}
	id, err := parseTxID(text)
	if err == nil && id.key.Application != p.settings.Application {
		err = fmt.Errorf("the message belongs to application %q, not %q: use one producer group per application",
			id.key.Application, p.settings.Application)
	}
	q := newQuestion(id, m)
	if err != nil {
		p.warn(q, "the broker asks about a message from a different sender", errortext.Attr("error", err))
		return rmq.TxUnknown
	}
	if hasChecksLeft(m) {
		return stateOf(p.answers.get(q))
	}
	// This may be the message's last check, so wait for the store, even if that causes duplicates.
	if failed := p.lookupFailed.Load(); failed != nil && time.Since(*failed) < skipTime {
		return rmq.TxUnknown
	}
	started := time.Now()
	outcome, err := p.lookUp(context.Background(), q)
	if err != nil && time.Since(started) >= slowFailure {
		p.lookupFailed.Store(new(time.Now()))
	}
	return stateOf(outcome)
}

// lookUp calls readOutcome, and logs its problems unless ctx was canceled.
func (p *Publisher) lookUp(ctx context.Context, q question) (outcome dedup.TxEnd, err error) {
	if p.closed.Load() {
		return dedup.TxUnknown, nil
	}
	defer func() { _ = recover() }() // A panic of the log handler cannot be logged.
	outcome, err = p.readOutcome(ctx, q.id)
	if ctx.Err() != nil {
		return outcome, err
	}
	if err != nil {
		p.warn(q, "cannot determine a transaction's outcome; the broker will check again", errortext.Attr("error", err))
	}
	// Age is no reason to roll back: the commit may be waiting for a standby, or the record may be in another database.
	if outcome == dedup.TxUnknown && time.Since(time.UnixMilli(q.born)) >= warnAfter {
		p.warn(q, "a message is still unpublished after 15 minutes, because the outcome of its transaction is "+
			"unknown: see docs/transactions.md#when-a-message-stays-unpublished",
			slog.String("key", errortext.Cut(q.id.key.String())))
	}
	return outcome, err
}

// readOutcome reads from the store how a transaction ended. With an error it returns TxUnknown. It recovers from
// panics, which would otherwise end the process, or stop the client from handling any further check-backs.
func (p *Publisher) readOutcome(ctx context.Context, id txID) (outcome dedup.TxEnd, err error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	defer func() {
		if v := recover(); v != nil {
			outcome = dedup.TxUnknown
			err = &dedup.PanicError{Value: v}
		}
	}()
	record, err := p.settings.Store.Get(ctx, id.key)
	switch {
	case errors.Is(err, store.ErrNoRecord):
		return dedup.TxUnknown, nil
	case err != nil:
		return dedup.TxUnknown, err
	case record.Status != store.StatusDone:
		return dedup.TxUnknown, nil
	case record.Owner != id.owner && !record.Owner.IsZero():
		return dedup.TxRolledBack, nil
	}
	return dedup.TxCommitted, nil // if the store has not kept the owner ID, this at worst publishes a duplicate
}

// warn logs a line about a check-back. The rate is limited, because the broker repeats each one thousands of times.
func (p *Publisher) warn(q question, text string, detail slog.Attr) {
	attrs, allowed := p.warnings.Allow(text, slog.String("msgId", q.msgID), slog.String("topic", q.topic),
		slog.String("consumerGroup", p.settings.Group), detail)
	if allowed {
		p.settings.Log.LogAttrs(context.Background(), slog.LevelWarn, "dedup: "+text, attrs...)
	}
}
