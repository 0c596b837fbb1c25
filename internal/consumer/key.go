package consumer

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/usercode"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/keycheck"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Reasons why a message does not run.
var (
	// ErrKey is wrapped when a message has no business key, or its key function failed or panicked.
	ErrKey = errors.New("dedup: no business key")
	// ErrKeyNotFound is wrapped along with ErrKey when the key function found nothing, as opposed to failing.
	ErrKeyNotFound = errors.New("not found in the message")
	// ErrNoHandler is wrapped when no handler is registered for a message's topic.
	ErrNoHandler = errors.New("dedup: no handler for this topic: subscribe all processes in the group to the same topics")

	errFingerprint = errors.New("dedup: cannot compute the fingerprint")
)

// undecodable is the class of Message.Err.
const undecodable = "cannot be decoded"

// Message is a broker's message in broker-neutral terms.
type Message struct {
	Fields      key.Message                                  // what key functions see
	Topic       string                                       // the topic that it was first sent to, without a namespace
	Number      uint64                                       // identifies the message across its deliveries
	Properties  interface{ GetProperty(name string) string } // for tracing
	Redelivered bool
	Tried       bool  // see [Item].Tried; Redelivered implies it
	Deliveries  int   // number of deliveries so far, including this one; only for a [OneTry]
	Last        bool  // the broker has no retry left for it
	Tombstone   bool  // it is a Kafka record with a nil value
	Err         error // why it cannot run, such as a body that cannot be decompressed

	// Origin is the original topic if the message is another group's dead letter. It becomes part of the key, because
	// one dead-letter topic holds the messages of several topics.
	Origin string

	preview bool // see Route.Preview
}

// requestPrefix starts the Topic of a request's key. No broker allows it in a topic, and fillDelivery rejects it.
const requestPrefix = "#request "

// RequestKey returns the key of a request to an endpoint. It never equals the key of a message.
func RequestKey(application, endpoint, id string) store.Key {
	return store.Key{Application: application, Topic: requestPrefix + endpoint, ID: id}
}

// fillDelivery computes the key of a message, and returns an error if the message must not run.
func (r *Rules[M]) fillDelivery(d *dedup.Delivery, m *Message, t *key.Topic) error {
	d.Key = store.Key{Application: r.Options.Application, Topic: m.Topic}
	if !t.KeyWithoutTag {
		d.Key.Tag = m.Fields.Tag
	}
	if m.Origin != "" {
		d.Key.Tag = strings.TrimSuffix(m.Origin+"/"+d.Key.Tag, "/")
	}
	d.Policy = t.Policy
	d.Redelivered = m.Redelivered
	d.Message = m.Number
	d.Properties = m.Properties
	d.MaxRetryAfter = r.broker.MaxRetryAfter
	d.Ordered = (r.broker.Ordered || r.broker.OneTry) && t.Policy.Mode != dedup.Shadow
	if strings.HasPrefix(m.Topic, requestPrefix) {
		return dedup.Permanent(fmt.Errorf("dedup: a topic must not start with %q, which marks requests", requestPrefix))
	}
	if m.Err != nil && m.Last {
		return dedup.Permanent(dedup.WithClass(undecodable, m.Err))
	}
	if m.Err != nil {
		return dedup.WithClass(undecodable, m.Err)
	}
	id, err := callKey(t.Key.Extract, &m.Fields)
	if err != nil || id == "" {
		return r.missingKey(d, m, t, err)
	}
	d.Key.ID = id
	if keyexpr.IsUnset(id) && !r.keyedByID(d, m) && r.separateUnset(d, m, t) {
		return nil
	}
	return r.fillFingerprint(d, m, t)
}

// separateUnset makes the different orders of an ID that looks unset dead letters, so that they are not skipped as
// duplicates. It reports whether it has made the body the fingerprint for that.
func (r *Rules[M]) separateUnset(d *dedup.Delivery, m *Message, t *key.Topic) bool {
	r.warnOnce(m, "a business key has only zeros, so its ID looks unset, and all such orders share one key: "+
		"fix the producer; see docs/keys.md#an-id-that-was-left-at-zero")
	d.Policy.OnConflict = dedup.DeadLetterConflict
	if t.Fingerprint != nil || r.Options.withJava {
		return false
	}
	hash, _ := key.Body().Extract(&m.Fields) // It never fails.
	d.Fingerprint = dedup.FingerprintOf(hash)
	return true
}

// FingerprintValue returns the value that a fingerprint function extracts from a message, and whether a field was
// missing. If so, the value contains the remaining fields, so that an optional field cannot hide a changed amount.
func FingerprintValue(f *key.Extractor, m *key.Message) (value string, missing bool, err error) {
	if value, err = callKey(f.ExtractFingerprint, m); value != "" || err != nil {
		return value, false, err
	}
	partial := *m
	partial.AllowMissing = true
	value, err = callKey(f.ExtractFingerprint, &partial)
	return value, true, err
}

// fillFingerprint computes the fingerprint of a message if its topic has one. A failure is treated like that of a key
// function: the message does not run, except in shadow mode.
func (r *Rules[M]) fillFingerprint(d *dedup.Delivery, m *Message, t *key.Topic) error {
	if t.Fingerprint == nil {
		r.fillChecksumFingerprint(d, m)
		return nil
	}
	value, missing, err := FingerprintValue(t.Fingerprint, &m.Fields)
	if isPlainTombstone(m, err) {
		err = nil
	} else if missing {
		r.warnOnce(m, "a fingerprint field is missing from a message and is treated as empty: "+
			"if the field is not optional, correct the fingerprint setting")
	}
	switch {
	case err == nil:
		d.Fingerprint = dedup.FingerprintOf(value)
		return nil
	case t.Policy.Mode == dedup.Shadow:
		r.warnOnce(m, "cannot compute a message's fingerprint; outside shadow mode the handler would not be called")
		return nil
	}
	dead := m.Last || isFinal(d, t, t.Fingerprint, err)
	err = fmt.Errorf("%w: topic %s: message %s: %w", errFingerprint, m.Topic, r.messageID(m), err)
	return cannotRunError(dead, dedup.WithClass("no fingerprint", err))
}

// missingKey handles a message whose key function found nothing or failed with err, as the topic's MissingKey
// setting says. It returns nil if the message may run with a fallback key, such as its message ID. A tombstone
// has no body to take a key from, so by default it runs, and is not reported as a message without a key.
func (r *Rules[M]) missingKey(d *dedup.Delivery, m *Message, t *key.Topic, err error) error {
	if t.MissingKey == 0 && isPlainTombstone(m, err) {
		d.Key.Tag = keycheck.TombstoneTag
		d.Key.ID, err = r.broker.DefaultKey.Extract(&m.Fields)
		return err
	}
	dead := m.Last || isFinal(d, t, t.Key, err)
	if (err == nil && t.MissingKey == key.MissingRun) || t.Policy.Mode == dedup.Shadow {
		d.Fallback = true
		if d.Key.ID, err = r.broker.DefaultKey.Extract(&m.Fields); err == nil {
			r.fillChecksumFingerprint(d, m)
			return nil
		}
	}
	switch {
	case err == nil && dead: // neverRanError adds the remedy.
		err = ErrKeyNotFound
	case err == nil:
		err = fmt.Errorf("%w: correct the topic's Key and restart, or correct the producer", ErrKeyNotFound)
	}
	err = fmt.Errorf("%w: topic %s: message %s: %s: %w", ErrKey, m.Topic, r.messageID(m), keyExpression(t), err)
	return cannotRunError(dead, dedup.WithClass("no key", err))
}

// logMissingKey explains once for each topic what happens to messages without a key. A message that becomes a dead
// letter immediately has its own log line.
func (r *Rules[M]) logMissingKey(d *dedup.Delivery, m *Message, t *key.Topic) {
	text := "a message has no business key (" + keyExpression(t) + ")"
	switch {
	case d.Fallback && t.MissingKey == key.MissingRun:
		r.warnOnce(m, text+", so the handler will run again if the producer resends the message")
	case d.Fallback:
		r.warnOnce(m, text+"; outside shadow mode the handler would not be called")
	case t.MissingKey != key.MissingDeadLetter:
		r.logOnce(slog.LevelError, m, text+" and is retried without calling the handler. If the key setting is "+
			"wrong, correct it and restart, then replay any dead letters. To allow messages without a key, "+
			"set MissingKey to key.MissingRun (missing_key: run)")
	}
}

// isFinal reports whether a message becomes a dead letter immediately after its key or fingerprint function f failed. A
// nil err means that f found nothing.
func isFinal(d *dedup.Delivery, t *key.Topic, f *key.Extractor, err error) bool {
	switch {
	case dedup.IsPermanent(err):
		return true
	case asksForRetry(err):
		return false
	case err != nil && d.Ordered && (t.MissingKey == 0 || t.MissingKey == key.MissingRun):
		// A built-in function fails in the same way each time, so retries would only block the queue.
		expression, _ := f.Expression() // Validate has checked it.
		return expression != ""
	}
	return t.MissingKey == key.MissingDeadLetter
}

// isPlainTombstone reports whether m is a tombstone whose key or fingerprint function has not asked for a retry or a
// dead letter. An ordinary error is expected, because there is no body to decode.
func isPlainTombstone(m *Message, err error) bool {
	return m.Tombstone && !dedup.IsPermanent(err) && !asksForRetry(err)
}

func asksForRetry(err error) bool { return dedup.IsNotStarted(err) || retry.RequestedDelay(err) > 0 }

// cannotRunError returns the error for a message that cannot run. If dead is set, the error makes it a dead letter.
func cannotRunError(dead bool, err error) error {
	if dead {
		return dedup.Permanent(neverRanError{err})
	}
	return err
}

// DeadDelivery returns the delivery to pass to [dedup.ListenerGuard.MarkDead]. Only this delivery includes the message
// ID, because building the ID may allocate.
func (r *Rules[M]) DeadDelivery(it *Item[M]) dedup.Delivery {
	d := it.Delivery
	d.MessageID = r.messageID(&it.message)
	return d
}

// messageID identifies a message in errors: by its ID or, as in Kafka, by its partition and offset.
func (r *Rules[M]) messageID(m *Message) string {
	if r.broker.MessageID != nil {
		return r.broker.MessageID(&m.Fields)
	}
	return r.loggedID(m)
}

// loggedID identifies a message in the log. For a message without an ID it is the default key, which dedupctl can find.
func (r *Rules[M]) loggedID(m *Message) string {
	if m.Fields.ID != "" {
		return m.Fields.ID
	}
	position, _ := r.broker.DefaultKey.Extract(&m.Fields) // A message without a position has no ID.
	return position
}

func keyExpression(t *key.Topic) string {
	expression, _ := t.Key.Expression() // Validate has checked it.
	return cmp.Or(expression, "key.Func")
}

// callKey calls the user's key function and turns a panic into an error.
func callKey(extract func(*key.Message) (string, error), m *key.Message) (id string, err error) {
	err = Protect(func() error {
		id, err = extract(m)
		return err
	})
	return id, err
}

// Protect calls the user's code and turns a panic into an error. That includes a panic in the methods of the returned
// error, as with a nil pointer.
func Protect(f func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("panic: %w", &dedup.PanicError{Value: v})
		}
	}()
	return usercode.Call(f)
}

// neverRanError means that a message becomes a dead letter because its key or its fingerprint cannot be computed.
// Its advice is short, because the store saves only the start of an error.
type neverRanError struct{ err error }

func (e neverRanError) Error() string {
	field := "Key"
	if errors.Is(e.err, errFingerprint) {
		field = "Fingerprint"
	}
	return e.err.Error() + ": not run; correct the topic's " + field + " or the producer, then replay"
}

func (e neverRanError) Unwrap() error { return e.err }

// Is matches store.ErrInvalid, so that the engine logs it at error level, because an operator has to act.
func (e neverRanError) Is(target error) bool { return target == store.ErrInvalid }
