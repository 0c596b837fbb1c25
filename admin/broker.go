package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/shell"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Broker reads the messages of a consumer group. For RocketMQ, get one from rmqadmin.NewBroker. For Kafka, call the
// listener's method Broker.
//
// Reading moves no offset and creates nothing. A method that can read only some of the queues delivers those, and
// returns an error that wraps [ErrIncomplete]. A topic is a name without its namespace, [RetryTopic] or
// [DeadLetterTopic].
type Broker interface {
	// Queues returns the queues or partitions of a topic. A missing topic is an error, unless it is the group's retry
	// topic or dead-letter queue.
	Queues(ctx context.Context, topic string) ([]Queue, error)

	// OffsetAt returns the offset of the first message that was stored at or after t, or q.End if there is none.
	// It fails where an optional [Range] would be left out.
	OffsetAt(ctx context.Context, q Queue, t time.Time) (int64, error)

	// Read passes the messages in the ranges to visit, one at a time, until visit returns false. Give at most one range
	// for each queue. The messages of a queue come in their order, mixed with those of the other queues. Read buffers
	// only a few responses of the broker, but a Message that is kept with its Body or Send keeps a whole response.
	Read(ctx context.Context, ranges []Range, visit func(Message) (more bool)) error

	// LookUp passes the messages that the broker's index has for business keys or message IDs to visit, until visit
	// returns false. It can miss messages without an error, and pass others.
	LookUp(ctx context.Context, topic string, ids []string, visit func(Message) (more bool)) error

	// CheckGroup returns an error if it is known that no member of the group would get a replayed message of
	// topic. It returns nil if the broker does not tell. Unless dryRun is true it may create the retry topic.
	// The error wraps errors.ErrUnsupported if the group has members, but their client reads no retry topic.
	CheckGroup(ctx context.Context, topic string, dryRun bool) error

	// KeySetting names the way in which the keys of a topic are computed, such as "json:order.no".
	KeySetting(topic string) string
}

// errNoConsumer is wrapped when no consumer would run the message of a Replay. Nothing has changed.
var errNoConsumer = errors.New("no consumer would run it")

// checkGroup sets an error on each key whose topic has no consumer in the group to receive a replayed message.
func (mf messageFinder) checkGroup(ctx context.Context, c Change, changes []keyChange) {
	refusals := map[string]error{} // by topic
	for i := range changes {
		s := &changes[i]
		topic := changes[i].Entry.Key.Topic
		if s.message == nil { // If another message was found, a refusal replaces the advice to use --message-id.
			continue
		}
		if _, asked := refusals[topic]; !asked {
			refusals[topic] = mf.broker.CheckGroup(ctx, topic, c.DryRun)
		}
		if refusals[topic] != nil {
			s.Err = fmt.Errorf("%w: %w", errNoConsumer, refusals[topic])
		}
	}
}

// These names stand for the consumer group's own topics in the calls of a [Broker].
const (
	RetryTopic      = "%RETRY%"
	DeadLetterTopic = "%DLQ%"
)

// Queue is a RocketMQ queue or a Kafka partition, with the position of the consumer group.
type Queue struct {
	Topic  string // as it was passed to Broker.Queues
	Name   string // such as "broker-a/3" on RocketMQ, and "3" on Kafka
	Oldest int64  // the offset of the oldest message that the broker still has
	End    int64  // the offset that the next new message gets

	// Compacted means that Kafka may remove messages between Oldest and End, or that the account may not ask.
	Compacted bool

	Committed    int64 // the offset of the next message that the group reads; -1 if it has none or it is unknown
	CommittedErr error // why Committed is unknown; the messages can still be read
}

// Range is the offsets of a queue from From up to, but not including, To.
type Range struct {
	Queue    Queue // only Topic and Name are needed
	From, To int64

	// Optional leaves the range out, with an error, if reading it could cancel an offset reset. That is so on RocketMQ 5
	// if the account can read only as the consumer group, and the group has members.
	Optional bool
}

// MayBeTrimmed reports whether retention may have deleted messages that belong to r. The ranges in all, r among them,
// must begin at the offsets that Broker.OffsetAt has returned for one time. A RocketMQ broker keeps all its queues in
// one log, so an older message in any of them shows that nothing later was deleted.
func (r Range) MayBeTrimmed(all []Range) bool {
	log, _, shared := strings.Cut(r.Queue.Name, "/")
	return r.Queue.Oldest > 0 && r.From == r.Queue.Oldest && !slices.ContainsFunc(all, func(other Range) bool {
		otherLog, _, _ := strings.Cut(other.Queue.Name, "/")
		return shared && otherLog == log && other.From > other.Queue.Oldest
	})
}

// Message is a message that a [Broker] has found.
type Message struct {
	Key    store.Key // as consumers compute it
	Number uint64    // identifies the sent message; see store.Owner.For
	ID     string    // RocketMQ's message id, or partition@offset
	Tag    string

	// A retry or dead letter has the Sent and Sequence of its original.
	Sent     time.Time
	Sequence int64 // rises with the offset among the messages that were sent to one queue

	// These fields say where and when the broker stored this copy. Key.Topic is the topic of the original.
	Topic, Queue string
	Offset       int64
	Stored       time.Time // on Kafka the record's timestamp, which its producer may have set

	Policy   dedup.Policy // of its topic
	Ordered  bool         // its consumer keeps the order of messages
	OrderKey string       // if Ordered: it keeps its order with the messages of its topic that have the same OrderKey
	Fallback bool         // it has no business key, so Key.ID is the default key
	Err      error        // why its key or its fingerprint cannot be computed; without a key, Key.ID is ""

	Retries int    // how often it has come again through the retry topic, or had when it became a dead letter
	Dead    bool   // it is in the dead-letter queue, where it also stays after a replay
	Body    []byte // decompressed; never log it
	Size    int    // of the whole body, in bytes; set by Admin.Messages, which shortens Body

	Fingerprint store.Fingerprint // as consumers compute it; never show it, because an amount can be guessed from it
	Conflict    bool              // the record of its key has another fingerprint; set by Admin.Messages

	// Send publishes the message again, to this consumer group only.
	Send func(ctx context.Context) error
}

// errNoMessage is wrapped when the message for a Replay was not found. Nothing has changed.
var errNoMessage = errors.New("its message was not found")

// ErrIncomplete is wrapped when only some of the servers, queues or messages could be read. The messages that were
// found can be replayed.
var ErrIncomplete = errors.New("not everything could be searched")

// findByKey searches the broker for the message to replay for each key, and sets an error on keys without one.
// Several messages can share a key, such as an order and its correction. The newest is used only if neither the
// record nor the operator names a message.
func (mf messageFinder) findByKey(ctx context.Context, c Change, changes []*keyChange) error {
	search := query{messageID: c.MessageID, depth: cmp.Or(c.Depth, settings.ReplayDepth)}
	open := map[store.Key]*keyChange{} // the keys whose message is not found yet
	for _, s := range changes {
		search.keys = append(search.keys, s.Entry.Key)
		open[s.Entry.Key.Bounded()] = s
	}
	if len(open) == 0 {
		return nil
	}
	err := mf.scan(ctx, search, func(m Message) bool {
		if s := open[m.Key.Bounded()]; s != nil && s.consider(m, c.MessageID) {
			delete(open, m.Key.Bounded())
		}
		return len(open) > 0
	})
	incomplete := errors.Is(err, ErrIncomplete)
	for _, s := range open {
		switch {
		case incomplete:
			s.Err = fmt.Errorf("%w: %w", errNoMessage, err)
		case s.message == nil:
			s.Err = fmt.Errorf("%w among the latest %d of each queue: raise --depth, or add --message-id",
				errNoMessage, search.depth)
		case c.MessageID != "" || s.Entry.Record.Owner.Message() != 0:
			s.Err = fmt.Errorf("%w, only another one with this key: to send that, add --message-id %s",
				errNoMessage, shell.Quote(s.MessageID))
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
	exact = printable.Line(m.ID) == printable.Line(id)
	if id == "" {
		exact = m.Number == s.Entry.Record.Owner.Message()
	}
	if exact || s.message == nil || m.Sent.After(s.message.Sent) {
		s.setMessage(m)
	}
	return exact
}
