// Package inspect defines the interface that tools use to read a consumer group's queues and messages from a broker,
// along with each message's key. Start with [Broker]. The packages rmqadmin and kafkalistener implement it, and the
// tools use it for replays and audits.
package inspect

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Broker reads the messages of a consumer group. For RocketMQ, get one from rmqadmin.NewBroker or
// rmqadmin.NewGRPCBroker. For Kafka, call the listener's Broker method.
//
// Reading never moves offsets or creates anything. If only some queues can be read, methods return the partial results
// and an error that wraps [ErrIncomplete]. A topic is a name without its namespace, [RetryTopic] or [DeadLetterTopic].
type Broker interface {
	// Queues returns the queues or partitions of a topic. A missing topic is an error, unless it is the group's retry
	// topic or dead-letter queue.
	Queues(ctx context.Context, topic string) ([]Queue, error)

	// OffsetAt returns the offset of the first message that was stored at or after t, or q.End if there is none.
	// It fails if reading the queue could cancel an offset reset; see [Range.Optional].
	OffsetAt(ctx context.Context, q Queue, t time.Time) (int64, error)

	// Read calls visit for each message in the ranges, one at a time, until visit returns false. Pass at most one range
	// per queue. Each queue's messages are visited in order, interleaved with other queues. Read buffers only a few broker
	// responses, but retaining a Message's Body or Send keeps its whole response in memory.
	Read(ctx context.Context, ranges []Range, visit func(Message) (more bool)) error

	// LookUp searches the broker's index for business keys or message IDs, and calls visit for each message found until
	// visit returns false. It may silently miss messages or return unrelated ones.
	LookUp(ctx context.Context, topic string, ids []string, visit func(Message) (more bool)) error

	// CheckGroup returns an error if no group member would receive a message replayed from topic. If the broker does not
	// provide that information, CheckGroup returns nil. The error wraps errors.ErrUnsupported if the group has members
	// that a replay cannot reach. CheckGroup may create the retry topic unless dryRun is true.
	CheckGroup(ctx context.Context, topic string, dryRun bool) error

	// Members returns the number of members in the group, and whether that number is known.
	Members(ctx context.Context) (n int, known bool)

	// KeySetting describes how a topic's keys are computed, such as "json:order.no".
	KeySetting(topic string) string
}

// ErrIncomplete indicates that only some of the servers, queues or messages could be read. The messages that were
// found can be replayed.
var ErrIncomplete = errors.New("some messages could not be searched")

// These names refer to the consumer group's own topics in [Broker] calls.
const (
	RetryTopic      = "%RETRY%"
	DeadLetterTopic = "%DLQ%"
)

// Queue is a RocketMQ queue or a Kafka partition, along with the consumer group's position in it.
type Queue struct {
	Topic  string // as it was passed to Broker.Queues
	Name   string // such as "broker-a/3" on RocketMQ, and "3" on Kafka
	Oldest int64  // the offset of the oldest message that the broker still has
	End    int64  // the offset that will be assigned to the next message

	// Compacted means that Kafka may remove messages between Oldest and End. It is also set if the account cannot check.
	Compacted bool

	// Closed means that the queue is unreadable because its RocketMQ topic's read queue count was reduced.
	Closed bool

	// Delayed means that consumers leave a message in the queue until it is due, as in a retry topic on Kafka.
	Delayed bool

	Committed    int64 // the offset of the next message that the group reads; -1 if it has none or it is unknown
	CommittedErr error // why Committed is unknown; the messages can still be read

	// CommitsOnReceipt means that Committed also advances past messages that are still running or awaiting a retry, as it
	// does for a group that consumes over RocketMQ's gRPC protocol.
	CommitsOnReceipt bool
}

// Range is a range of offsets in a queue, from From (inclusive) to To (exclusive).
type Range struct {
	Queue    Queue // only Topic and Name are needed
	From, To int64

	// Optional skips the range and reports an error if reading it could cancel an offset reset. This happens on RocketMQ 5
	// if the account can read only as the consumer group, and the group has members.
	Optional bool
}

// MayBeTrimmed reports whether retention may have deleted messages that belong to r. The slice all must include r, and
// its ranges must start at the offsets that Broker.OffsetAt returned for a single point in time. A RocketMQ broker
// keeps all its queues in one log, so an older message in any queue proves that nothing later was deleted.
func (r Range) MayBeTrimmed(all []Range) bool {
	log, _, shared := strings.Cut(r.Queue.Name, "/")
	return r.Queue.Oldest > 0 && r.From == r.Queue.Oldest && !slices.ContainsFunc(all, func(other Range) bool {
		otherLog, _, _ := strings.Cut(other.Queue.Name, "/")
		return shared && otherLog == log && other.From > other.Queue.Oldest
	})
}

// Message is a message found by a [Broker].
type Message struct {
	Key    store.Key // as consumers compute it
	Number uint64    // identifies the sent message; see store.Owner.For
	ID     string    // RocketMQ's message id, or partition@offset
	Tag    string

	// OtherNumber is the message's Number under the other RocketMQ protocol (remoting or gRPC), or 0. The store uses this
	// number if the message failed before its group switched protocols.
	OtherNumber uint64

	// Checksum is a hash of a Kafka record's key and value, and 0 on RocketMQ. It distinguishes records that have the same
	// Number because their topic was recreated.
	Checksum uint32

	// A retry or dead letter has the Sent and Sequence of its original.
	Sent     time.Time
	Sequence int64 // increases with the offset among the messages that were sent to one queue

	// These fields say where and when the broker stored this copy. Key.Topic is the topic of the original.
	Topic, Queue string
	Offset       int64
	Stored       time.Time // on Kafka the record's timestamp, which its producer may have set

	Policy dedup.Policy // the policy of its topic
	Err    error        // why its key or its fingerprint cannot be computed; without a key, Key.ID is ""

	// Ordered means that the consumer preserves the order of the topic's messages with the same OrderKey. OrderKey is the
	// original's queue and, if a Kafka listener orders by key, the record's key. It is "" if the queue is unknown.
	Ordered  bool
	OrderKey string

	Retries int    // number of retries through the retry topic so far, or at the time it was dead-lettered
	Dead    bool   // it is in the dead-letter queue, where it remains even after a replay
	Body    []byte // decompressed; never log it
	Size    int    // full body size in bytes; set by the tools' search, which truncates Body

	Fingerprint store.Fingerprint // as consumers compute it; never show it, because an amount can be guessed from it
	Conflict    bool              // its key's record has a different fingerprint; set by the tools' search

	// Send republishes the message to this consumer group only. It is nil for a retry or a dead letter if the
	// broker can only redeliver the original.
	Send func(ctx context.Context) error
}

// Text returns the body as text that is safe to print. Line feeds and tabs are kept; other invisible characters, and
// bytes that are not UTF-8, are escaped as in Go, such as \x1b.
func (m Message) Text() string { return printable.Lines(string(m.Body)) }
