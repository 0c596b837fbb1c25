package kafkalistener

import (
	"errors"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
)

// Reasons for which a record fails without a run.
var (
	// ErrKey is wrapped when a record has no business key, or its key function failed.
	ErrKey = consumer.ErrKey
	// ErrTopic is wrapped when a record in the retry topic is of a topic without a handler. It
	// waits until its partition goes to a process that has one.
	ErrTopic = consumer.ErrNoHandler
)

// decode converts a Kafka record to the broker-independent consumer.Message.
func (l *Listener) decode(it *item, to *consumer.Message) {
	r := Record{it.record}
	to.Fields = key.Message{Topic: r.Topic, Keys: string(r.Key), WholeKeys: true, Body: r.Value, Source: r}
	to.Topic, to.Number, to.Properties = r.Topic, r.messageNumber(), r
	to.Redelivered, to.Last = it.retries > 0, it.retries >= len(l.options.Retries)
	if r.Topic == l.options.RetryTopic {
		to.Err = dedup.Permanent(errors.New("kafkalistener: a record in the retry topic lacks the header " + headerTopic))
	}
}

// action is what happens to a Kafka record after an attempt to handle it: acknowledge, retry or dead-letter.
type action uint8

const (
	acknowledge  action = iota + 1
	retryInPlace        // run it again in this process, after a pause
	retryInTopic        // send it to the retry topic, from where it runs after a pause
	deadLetter          // send it to the dead-letter topic
)

// The pauses before a record runs again that was deferred through no fault of its own.
const (
	shortPause     = 50 * time.Millisecond
	longPause      = time.Second
	noHandlerPause = time.Minute // Meanwhile its partition may go to a process that has a handler.
)

// nextAction decides whether a record is acknowledged, retried (and after what delay) or dead-lettered. A failure
// increments it.retries, unless interrupted says that a store outage or shutdown has caused it.
func (o *Options) nextAction(r *dedup.Result, it *item, interrupted bool) (action, time.Duration) {
	retry := retryInPlace
	if o.Order == OrderNone {
		retry = retryInTopic
	}
	countsAsFailure := r.Outcome == dedup.Failed || errors.Is(r.Err, ErrKey) || errors.Is(r.Err, dedup.ErrCorrupt)
	switch {
	case r.Outcome == 0: // It was a duplicate of another record of its batch, and has not been delivered.
		return retryInPlace, 0
	case r.Unrecorded && !r.Unprotected && !r.Shadow: // Its offset is committed only after the store has its record.
		return retryInPlace, shortPause
	case r.Outcome.Finished():
		return acknowledge, 0
	case r.Dead():
		return deadLetter, 0
	case errors.Is(r.Err, ErrTopic):
		return retryInPlace, noHandlerPause
	case errors.Is(r.Err, dedup.ErrBusy) && o.Order == OrderNone:
		return retryInTopic, r.RetryAfter
	case interrupted, !countsAsFailure:
		return retryInPlace, min(max(r.RetryAfter, shortPause), longPause)
	case dedup.IsNotStarted(r.Err):
		return retry, longPause
	case it.retries >= len(o.Retries):
		return deadLetter, 0
	}
	it.retries++
	return retry, o.Retries[it.retries-1]
}
