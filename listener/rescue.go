package listener

import (
	"context"
	"errors"
	"maps"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

// GivenUpTopic is where a broker puts a message after asking transactionCheckMax times in
// vain how its transaction ended. Consumers of the message's own topic never see it.
const GivenUpTopic = "TRANS_CHECK_MAX_TIME_TOPIC"

// Producer sends messages; rocketmq.Producer is one. It must have an instance
// name of its own and no namespace.
type Producer interface {
	SendSync(ctx context.Context, msgs ...*primitive.Message) (*primitive.SendResult, error)
}

// Rescue returns a callback for [GivenUpTopic]. If the transaction of a message there is
// committed, it publishes the message through p; without it the next step never gets the
// message. Use a separate consumer in its own group, starting at the first offset:
//
//	err = c.Subscribe(listener.GivenUpTopic, consumer.MessageSelector{}, out.Rescue(p))
//
// Messages that were rolled back or belong to another application are only acknowledged. A
// message whose key is not finished yet is retried, and goes to the dead-letter queue of c's
// group in the end. The topic exists once the broker has given up its first message.
//
// The published message has the topic, body and properties of the one that the step
// returned. It can be published twice.
func (o *Outgoing) Rescue(p Producer) Callback {
	if p == nil {
		return o.listener.refuse("Rescue was given a nil producer")
	}
	return func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		result := consumer.ConsumeSuccess
		for _, m := range msgs {
			if err := o.rescue(ctx, p, m); err != nil {
				o.warn(m, "cannot publish a message that the broker has given up: it will be retried", err)
				result = consumer.ConsumeRetryLater
			}
		}
		return result, nil
	}
}

// errOpen is a transaction that nobody knows the end of yet.
var errOpen = errors.New("no record tells how its transaction ended")

// rescue fails if m must come again.
func (o *Outgoing) rescue(ctx context.Context, p Producer, m *primitive.MessageExt) (err error) {
	defer func() { // of the client
		if v := recover(); v != nil {
			err = &dedup.PanicError{Value: v}
		}
	}()
	if o.listener.topicOf(m) != GivenUpTopic { // the client mixes topics in a batch of retries
		return errors.New("it is not from " + GivenUpTopic + ": give Rescue its own consumer")
	}
	end, err := o.endOf(ctx, m)
	switch {
	case errors.As(err, new(foreign)) || end == dedup.TxRolledBack:
		return nil
	case err != nil:
		return err
	case end != dedup.TxCommitted:
		return errOpen
	}
	c := asReturned(m)
	if _, err = p.SendSync(ctx, c); err == nil {
		o.listener.log.WarnContext(ctx, "dedup: published a committed message that the broker had given up",
			"msgId", m.MsgId, "topic", c.Topic, "consumerGroup", o.listener.group)
	}
	return err
}

// asReturned is the message that a step has returned, without what its producer, the
// brokers and a consumer have written into it since.
func asReturned(m *primitive.MessageExt) *primitive.Message {
	c := primitive.NewMessage(m.GetProperty(topicProperty), m.Body)
	c.Flag = m.Flag
	properties := maps.Clone(m.GetProperties())
	for _, later := range []string{
		markProperty, topicProperty, originProperty, copiesProperty, sentBackProperty,
		primitive.PropertyUniqueClientMessageIdKeyIndex,
		primitive.PropertyTransactionPrepared, primitive.PropertyProducerGroup, primitive.PropertyTransactionID,
		primitive.PropertyTranscationCheckTimes, primitive.PropertyTranscationPreparedQueueOffset,
		primitive.PropertyRealTopic, primitive.PropertyRealQueueId, primitive.PropertyMsgRegion,
		primitive.PropertyTraceSwitch, primitive.PropertyCluster, primitive.PropertyMinOffset,
		primitive.PropertyMaxOffset, primitive.PropertyConsumeStartTime, primitive.PropertyRetryTopic,
		primitive.PropertyOriginMessageId, primitive.PropertyReconsumeTime, primitive.PropertyMaxReconsumeTimes,
		primitive.PropertyDelayTimeLevel,
	} {
		delete(properties, later)
	}
	c.WithProperties(properties)
	return c
}
