package txmsg

import (
	"context"
	"errors"
	"maps"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// GivenUpTopic is the topic where a broker moves a half message if its outcome is still unknown after
// transactionCheckMax checks. Consumers of the original topic never see the message.
const GivenUpTopic = "TRANS_CHECK_MAX_TIME_TOPIC"

// Rescue returns a callback for [GivenUpTopic]. If a message's transaction was committed, the callback publishes
// the message through producer, which must have its own instance name and no namespace. Without Rescue such a
// message is lost. Use a separate consumer in its own group, starting at the first offset:
//
//	err = c.Subscribe(txmsg.GivenUpTopic, consumer.MessageSelector{}, out.Rescue(producer))
//
// Messages that were rolled back or belong to another application are acknowledged without being published. A message
// whose key is not done yet is retried, and eventually goes to that consumer group's dead-letter queue. The broker
// creates the topic the first time it gives up on a message.
//
// The published message has the same topic, body and properties as the message that the handler returned, and the
// namespace of the producer that was passed to [Publisher.Start]. It may be published more than once. If producer
// does add a namespace, each retry sends the message to the wrong topic and logs a warning.
//
// Use Rescue only if you trust everyone who can both read an outbox topic and publish on its broker; see SECURITY.md.
func (p *Publisher) Rescue(producer rocketmq.Producer) listener.Callback {
	return func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		result := consumer.ConsumeSuccess
		for _, m := range msgs {
			if err := p.rescue(ctx, producer, m); err != nil {
				p.warn(m, "cannot publish a message that the broker gave up on; retrying later", err)
				result = consumer.ConsumeRetryLater
			}
		}
		return result, nil
	}
}

// rescue publishes a half message that the broker has given up on, if its database transaction was committed.
func (p *Publisher) rescue(ctx context.Context, producer rocketmq.Producer, m *primitive.MessageExt) (err error) {
	defer func() { // the RocketMQ client can panic while it sends
		if v := recover(); v != nil {
			err = &dedup.PanicError{Value: v}
		}
	}()
	if producer == nil {
		return errors.New("a nil producer was passed to Rescue")
	}
	if rmq.OriginalTopic(m, p.settings.Namespace) != GivenUpTopic { // the client mixes topics in a batch of retries
		return errors.New("the message is not from " + GivenUpTopic + ": use a separate consumer for Rescue")
	}
	outcome, err := p.lookUpOutcome(ctx, m)
	switch {
	case errors.Is(err, errForeign) || outcome == dedup.TxRolledBack:
		return nil
	case err != nil:
		return err
	case outcome != dedup.TxCommitted:
		return errors.New("the outcome of the message's transaction is unknown")
	}
	original := originalMessage(m)
	if _, err := producer.SendSync(ctx, original); err != nil {
		return err
	}
	if addedNamespace(original, m.GetProperty(topicProperty)) != "" {
		return errors.New("the message was sent to " + original.Topic + ": pass a producer without a namespace to Rescue")
	}
	p.settings.Log.WarnContext(ctx, "dedup: published a committed message that the broker had given up on",
		"msgId", m.MsgId, "topic", original.Topic, "consumerGroup", p.settings.Group)
	return nil
}

// originalMessage rebuilds the message that the handler returned, by removing the properties that the producer,
// the brokers and the consumer have added since.
func originalMessage(m *primitive.MessageExt) *primitive.Message {
	c := primitive.NewMessage(m.GetProperty(topicProperty), m.Body)
	c.Flag = m.Flag
	properties := maps.Clone(m.GetProperties())
	for _, added := range []string{
		rmq.TxProperty, topicProperty, rmq.OriginProperty, rmq.QueueProperty, rmq.RepublishedProperty, rmq.SentBackProperty,
		primitive.PropertyUniqueClientMessageIdKeyIndex,
		primitive.PropertyTransactionPrepared, primitive.PropertyProducerGroup, primitive.PropertyTransactionID,
		primitive.PropertyTranscationCheckTimes, primitive.PropertyTranscationPreparedQueueOffset,
		primitive.PropertyRealTopic, primitive.PropertyRealQueueId, primitive.PropertyMsgRegion,
		primitive.PropertyTraceSwitch, primitive.PropertyCluster, primitive.PropertyMinOffset,
		primitive.PropertyMaxOffset, primitive.PropertyConsumeStartTime, primitive.PropertyRetryTopic,
		primitive.PropertyOriginMessageId, primitive.PropertyReconsumeTime, primitive.PropertyMaxReconsumeTimes,
		primitive.PropertyDelayTimeLevel,
	} {
		delete(properties, added)
	}
	c.WithProperties(properties)
	return c
}
