package txmsg

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/errortext"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const (
	// checkTimeout limits the store lookup for one check-back, because the client handles check-backs one at a time.
	checkTimeout = 3 * time.Second
	// If a lookup takes slowFailure to fail, the store is not asked for skipTime. The client would otherwise queue
	// check-backs during an outage, and the broker would publish a message once for each of them afterward. A lookup that
	// fails sooner builds no queue, and the next key may be on a healthy shard.
	slowFailure = 100 * time.Millisecond
	skipTime    = 5 * time.Second
	// warnAfter is how long a transaction's outcome may be unknown without a warning.
	warnAfter = 15 * time.Minute
)

// CheckLocalTransaction reports the outcome of a message's transaction to the broker. The producer calls it when the
// broker checks back; do not call it yourself. The outcome depends on the business key's record:
//
//   - done by this message's transaction: commit;
//   - done by another transaction: roll back;
//   - anything else: unknown, and the broker checks again later. The transaction may still be running. If it was rolled
//     back, the next attempt completes the key.
//
// The outcome is also unknown if the store fails, for five seconds after a slow failure, or if no Publisher of this
// application sent the message.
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
	if err != nil {
		p.warn(m, "the broker asks about a message from a different sender", errortext.Attr("error", err))
		return rmq.TxUnknown
	}
	outcome, err := p.lookUpOutcome(id)
	if err != nil {
		p.warn(m, "cannot determine a transaction's outcome; the broker will check again", errortext.Attr("error", err))
	}
	// Age is no reason to roll back: the commit may be waiting for a standby, or the record may be in another database.
	if outcome == dedup.TxUnknown && time.Since(time.UnixMilli(m.BornTimestamp)) >= warnAfter {
		p.warn(m, "a message is still unpublished after 15 minutes, because the outcome of its transaction is "+
			"unknown: see docs/transactions.md#when-a-message-stays-unpublished",
			slog.String("key", errortext.Cut(id.key.String())))
	}
	return stateOf(outcome)
}

// lookUpOutcome reads from the store how a transaction ended. With an error it returns TxUnknown. It recovers from
// panics, which would otherwise stop the client from handling any further check-backs.
func (p *Publisher) lookUpOutcome(id txID) (outcome dedup.TxEnd, err error) {
	if failed := p.lookupFailed.Load(); failed != nil && time.Since(*failed) < skipTime {
		return dedup.TxUnknown, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), checkTimeout)
	defer cancel()
	defer func() {
		if v := recover(); v != nil {
			outcome = dedup.TxUnknown
			err = &dedup.PanicError{Value: v}
		}
	}()
	started := time.Now()
	record, err := p.settings.Store.Get(ctx, id.key)
	switch {
	case errors.Is(err, store.ErrNoRecord):
		return dedup.TxUnknown, nil
	case err != nil:
		if time.Since(started) >= slowFailure {
			p.lookupFailed.Store(new(time.Now()))
		}
		return dedup.TxUnknown, err
	case record.Status != store.StatusDone:
		return dedup.TxUnknown, nil
	case record.Owner != id.owner && !record.Owner.IsZero():
		return dedup.TxRolledBack, nil
	}
	return dedup.TxCommitted, nil // if the store has not kept the owner ID, this at worst publishes a duplicate
}

// warn logs a line about a check-back. The rate is limited, because the broker repeats each one thousands of times.
func (p *Publisher) warn(m *primitive.MessageExt, text string, detail slog.Attr) {
	attrs, allowed := p.warnings.Allow(text, slog.String("msgId", m.MsgId), slog.String("topic", m.Topic),
		slog.String("consumerGroup", p.settings.Group), detail)
	if allowed {
		p.settings.Log.LogAttrs(context.Background(), slog.LevelWarn, "dedup: "+text, attrs...)
	}
}
