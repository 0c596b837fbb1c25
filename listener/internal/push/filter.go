package push

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/hooks"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/errortext"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// retryDelay is how long an orderly consumer waits before retrying to publish a dead letter.
const retryDelay = time.Second

// pullFilter sees the messages of each pull before the client forms batches of them.
type pullFilter struct {
	hooks     []hooks.FilterMessageHook // the user's filter hooks
	namespace string
	orderly   bool
	batches   bool            // the batch size is above 1
	pulled    *pulledMessages // nil unless the consumer is orderly
	last      *lastOffsets    // nil unless the consumer is orderly

	subscriptions func() map[string]consumer.MessageSelector // returns nil if they are unknown
	handledTopics func() []string
	hold          func(primitive.MessageQueue) // nil if the consumer is orderly
	decompress    func(*primitive.MessageExt) error
	sender        *Sender
	stopped       <-chan struct{}
	log           *slog.Logger
}

// apply runs the user's filter hooks, and returns the messages to deliver. If a hook fails, it keeps the messages.
//
// Client bug: the client ignores the error of a hook and skips all its messages
// (TestClientSkipsMessagesIfAFilterHookFails).
func (f *pullFilter) apply(pull *hooks.FilterMessageContext) ([]*primitive.MessageExt, error) {
	if f.hold != nil {
		f.hold(*pull.MQ)
	}
	msgs := pull.Msg
	for _, hook := range f.hooks {
		pull.Msg = slices.Clone(msgs)
		kept, err := hook(pull)
		if err != nil {
			f.log.Error("dedup: a WithFilterMessageHook hook failed, so the pulled messages were not filtered",
				"topic", pull.MQ.Topic, errortext.Attr("error", err))
			continue
		}
		msgs = kept
	}
	// The client adds the size of each body to its prefetched bytes after this hook, and subtracts it after the callback.
	// If a body shrank in between, the client would eventually stop pulling.
	for _, m := range msgs {
		m.Queue = pull.MQ   // The client sets it only after the hooks.
		_ = f.decompress(m) // After an error, the message has a property that names its compression.
	}
	if f.last != nil && len(msgs) > 0 {
		f.last.set(*pull.MQ, msgs[len(msgs)-1].QueueOffset)
	}
	if pull.MQ.Topic == rmq.RetryPrefix+f.sender.group {
		return f.checkRetries(msgs), nil
	}
	if f.pulled != nil && len(msgs) > 1 {
		f.pulled.add(*pull.MQ, msgs)
	}
	return msgs, nil
}

// checkRetries logs the retries of topics for which the client has no callback, and returns the messages to deliver.
//
// Client bug: the client returns ConsumeRetryLater for a whole batch that starts with such a retry
// (TestClientFailsABatchThatStartsWithAnUnknownTopic). An orderly consumer would skip the retry, so it becomes a dead
// letter here. With a concurrent consumer, checkRetries sends the retry back separately if a later message of the pull
// has a callback.
func (f *pullFilter) checkRetries(msgs []*primitive.MessageExt) (kept []*primitive.MessageExt) {
	subscribed := f.subscriptions()
	if subscribed == nil {
		return msgs
	}
	handled := f.handledTopics() // The client keeps a callback after Unsubscribe.
	canRun := func(m *primitive.MessageExt) bool {
		_, ok := subscribed[rmq.OriginalTopic(m, "")]
		return ok || slices.Contains(handled, rmq.OriginalTopic(m, f.namespace))
	}
	for i, m := range msgs {
		if canRun(m) {
			kept = append(kept, m)
			continue
		}
		f.log.Error("dedup: received a retry for an unsubscribed topic: all group members must subscribe to the topic",
			"topic", rmq.OriginalTopic(m, f.namespace), "msgId", m.MsgId,
			"deadLetter", f.orderly || f.sender.noRetryLeft(m))
		sharesBatch := f.batches && slices.ContainsFunc(msgs[i:], canRun)
		if !f.orderly && !sharesBatch {
			kept = append(kept, m)
			continue
		}
		rmq.SetTransactionID(m) // The client sets it only after the hooks.
		if f.orderly {
			f.awaitDeadLetter(m)
			continue
		}
		sent := f.sender.SendBack(context.Background(), m, 0)
		if !sent {
			kept = append(kept, m)
		}
	}
	return kept
}

// awaitDeadLetter publishes m to the dead-letter queue, and tries again until that works or the consumer has stopped.
func (f *pullFilter) awaitDeadLetter(m *primitive.MessageExt) {
	for !f.sender.SendDeadLetter(context.Background(), m, m.ReconsumeTimes+1) {
		select {
		case <-f.stopped:
			return
		case <-time.After(retryDelay):
		}
	}
}
