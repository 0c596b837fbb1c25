package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Broker finds the messages of a consumer group. For RocketMQ, get one from rmqadmin.NewBroker. For Kafka, call the
// listener's method Broker.
type Broker interface {
	// Search passes messages that may have the wanted keys to found, the likeliest first, until found
	// returns false. It changes no offset of the group.
	Search(ctx context.Context, s Search, found func(Message) (more bool)) error

	// CheckGroup returns an error if it is known that no member of the group would get a replayed message of
	// topic. It returns nil if the broker does not tell. Unless dryRun is true it may create the retry topic.
	CheckGroup(ctx context.Context, topic string, dryRun bool) error
}

// ErrNoConsumer is wrapped when no consumer would run the message of a Replay. Nothing has changed.
var ErrNoConsumer = errors.New("no consumer would run it")

// checkGroup sets an error on each key whose topic has no consumer in the group to receive a replayed message.
func (mf messageFinder) checkGroup(ctx context.Context, c Change, changes []keyChange) {
	refusals := map[string]error{} // by topic
	for i := range changes {
		s := &changes[i]
		topic := changes[i].Entry.Key.Topic
		if s.Err != nil && s.message == nil { // if a message was found, choosing it with its ID would not help either
			continue
		}
		if _, asked := refusals[topic]; !asked {
			refusals[topic] = mf.broker.CheckGroup(ctx, topic, c.DryRun)
		}
		if refusals[topic] != nil {
			s.Err = fmt.Errorf("%w: %w", ErrNoConsumer, refusals[topic])
		}
	}
}

// Search says what a [Broker] looks for.
type Search struct {
	Keys      []store.Key
	MessageID string // optional
	Depth     int    // how many of the latest messages to read in each queue or partition

	// All asks for retries and dead letters as well as their originals. The search then reads the group's retry topic
	// too, and reports with ErrIncomplete whatever it leaves out, such as the messages beyond Depth. A message
	// whose key cannot be computed is passed on too, with an empty Key.ID.
	All bool
}

// Topics returns the topics of the keys, each once.
func (s Search) Topics() (topics []string) {
	for _, k := range s.Keys {
		if !slices.Contains(topics, k.Topic) {
			topics = append(topics, k.Topic)
		}
	}
	return topics
}

// Message is a message that a [Broker] has found.
type Message struct {
	Key    store.Key // as consumers compute it
	Number uint64    // identifies the sent message; see store.Owner.For
	ID     string    // RocketMQ's message id, or partition@offset
	Sent   time.Time

	Retries int    // how often it has come again through the retry topic, or had when it became a dead letter
	Dead    bool   // it is in the dead-letter queue, where it also stays after a replay
	Body    []byte // decompressed; never log it
	Size    int    // of the whole body, in bytes; set by Admin.Messages, which shortens Body

	Fingerprint store.Fingerprint // as consumers compute it; never show it, because an amount can be guessed from it
	Conflict    bool              // the record of its key has another fingerprint; set by Admin.Messages

	// Send publishes the message again, to this consumer group only.
	Send func(ctx context.Context) error
}

// ErrNoMessage is wrapped when the message for a Replay was not found. Nothing has changed.
var ErrNoMessage = errors.New("its message was not found")

// ErrIncomplete is wrapped by [Broker.Search] when it has searched only some of the servers or, with Search.All, only
// some of the messages. The messages that it has found can be replayed.
var ErrIncomplete = errors.New("not everything could be searched")

// findMessages searches the broker for the message to replay for each key, and sets an error on keys without one.
// Several messages can share a key, such as an order and its correction. The newest is used only if neither the
// record nor the operator names a message.
func (mf messageFinder) findMessages(ctx context.Context, c Change, changes []keyChange) error {
	if mf.broker == nil {
		return errNoBroker
	}
	search := Search{MessageID: c.MessageID, Depth: cmp.Or(c.Depth, settings.ReplayDepth)}
	open := map[store.Key]*keyChange{} // the keys whose message is not found yet
	for i := range changes {
		s := &changes[i]
		if s.Err == nil && len(mf.topics) > 0 && !slices.Contains(mf.topics, s.Entry.Key.Topic) {
			s.Err = fmt.Errorf("%w: %w", ErrNoConsumer, ErrOtherConsumer)
		}
		if s.Err == nil {
			search.Keys = append(search.Keys, s.Entry.Key)
			open[s.Entry.Key.Bounded()] = s
		}
	}
	if len(open) == 0 {
		return nil
	}
	err := mf.broker.Search(ctx, search, func(m Message) bool {
		if s := open[m.Key.Bounded()]; s != nil && s.consider(m, c.MessageID) {
			delete(open, m.Key.Bounded())
		}
		return len(open) > 0
	})
	incomplete := errors.Is(err, ErrIncomplete)
	for _, s := range open {
		switch {
		case incomplete:
			s.Err = fmt.Errorf("%w: %w", ErrNoMessage, err)
		case s.message == nil:
			s.Err = fmt.Errorf("%w among the latest %d of each queue: use dedupctl replay with --depth or --message-id",
				ErrNoMessage, search.Depth)
		case c.MessageID != "" || s.Entry.Record.Owner.Message() != 0:
			s.Err = fmt.Errorf("%w, only another one with this key: to send that, use dedupctl replay with --message-id %q",
				ErrNoMessage, s.MessageID)
		}
	}
	if incomplete {
		return nil
	}
	return err
}

// consider picks m as the message to replay if the operator or the record names it (exact is then true), or if m is
// the newest found so far.
func (s *keyChange) consider(m Message, id string) (exact bool) {
	exact = m.ID == id
	if id == "" {
		exact = m.Number == s.Entry.Record.Owner.Message()
	}
	if exact || s.message == nil || m.Sent.After(s.message.Sent) {
		s.message = &m
		s.MessageID = m.ID
	}
	return exact
}
