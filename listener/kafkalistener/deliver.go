package kafkalistener

import (
	"errors"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/kafkaheader"
)

// decode converts a Kafka record to the broker-independent consumer.Message.
func (l *Listener) decode(it *item, to *consumer.Message) {
	r := Record{it.record}
	to.Fields = key.Message{Topic: r.Topic, Keys: string(r.Key), WholeKeys: true, Body: r.Value, Source: r}
	to.Topic = r.Topic
	to.Number = r.messageNumber()
	to.Properties = properties{r}
	to.Origin = r.origin()
	to.Tombstone = r.Value == nil
	to.Redelivered = it.retries > 0
	to.Tried = it.tried
	to.Last = it.retries >= len(l.options.Retries)
	if r.Topic == l.options.RetryTopic {
		to.Err = dedup.Permanent(errors.New("kafkalistener: a record in the retry topic is missing the header " +
			kafkaheader.Topic))
	}
}

// copyFields returns a deep copy of the fields that decode has filled in.
func copyFields(m key.Message) *key.Message {
	r := cloneRecord(m.Source.(Record).Record)
	m.Body = r.Value
	m.Source = Record{r}
	return &m
}

// action is what happens to a Kafka record after an attempt to handle it: acknowledge, retry or dead-letter.
type action uint8

const (
	acknowledge  action = iota + 1
	retryInPlace        // run it again in this process, after a delay
	retryInTopic        // send it to the retry topic, to be retried after a delay
	deadLetter          // send it to the dead-letter topic
)

// nextAction calls [consumer.NextAction], which may increment it.retries. If the record must be delivered again, it
// also decides whether that happens in place or through the retry topic.
func (o *Options) nextAction(r *dedup.Result, it *item, interrupted bool) (action, time.Duration) {
	if r.Outcome == 0 { // It was a duplicate of another record of its batch, and has not been delivered.
		return retryInPlace, 0
	}
	if errors.Is(r.Err, consumer.ErrNoHandler) { // Waiting for a process with a handler could hold the offset forever.
		r = &dedup.Result{Outcome: dedup.Failed, Err: r.Err}
	}
	next, delay := consumer.NextAction(r, interrupted, o.Retries, &it.retries, &it.notStarted)
	switch {
	case next == consumer.Acknowledge:
		return acknowledge, 0
	case next == consumer.DeadLetter:
		return deadLetter, 0
	case o.Order != OrderNone:
		return retryInPlace, delay
	case errors.Is(r.Err, dedup.ErrBusy) && r.Outcome == dedup.Deferred && !r.Unrecorded:
		return retryInTopic, r.RetryAfter
	case next == consumer.Retry:
		return retryInTopic, delay
	}
	return retryInPlace, delay
}
