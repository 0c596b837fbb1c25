// Package brokertest is the suite of scenarios that every listener must pass on a real broker: the life of
// a topic, the extremes of a message, and the limits of the options. Use this when you write a listener:
// implement [Driver] and call [Run].
package brokertest

import (
	"context"
	"net/http"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Topic is one of the topics of a scenario.
type Topic string

// The topics of a scenario.
const (
	Orders      Topic = "orders" // the one that the group subscribes to
	Mails       Topic = "mails"  // a second one; see Options.WithMails
	Retries     Topic = "retries"
	DeadLetters Topic = "dead letters"
)

// Message is what a scenario sends and a handler gets.
type Message struct {
	Queue   int    // for Send only
	Key     string // for Send only: the Kafka key, if it is not empty
	Kind    Kind   // for Send only; if it is set, Send may return before the message can be read
	Body    []byte
	Headers map[string]string // a received message may have more than were sent

	ID, TransactionID string // for a handler only, on RocketMQ
}

// Handler runs one message.
type Handler func(context.Context, Message) error

// Options are the settings of a consumer. All others keep the defaults of a configuration file, so a new
// group starts at the end of its topic.
type Options struct {
	Key         *key.Extractor
	MissingKey  key.Missing
	Fingerprint *key.Extractor
	Policy      dedup.Policy
	Guard       dedup.Options
	Retries     int // how often a failed message runs again, through the retry topic and after one to five seconds
	Parallel    int // how many handlers run concurrently; 0: the listener's default
	Workers     int // like Parallel, but without batches; only [RunKinds] sets it

	PauseAfter int // never set if Broker has UsersClient

	WithMails bool           // the handler also gets the topic Mails
	BeforeRun func(Listener) // optional; see Prepare
}

// Prepare must be called by Driver.Start when the listener has its subscriptions, and before it runs.
func (o Options) Prepare(l Listener) {
	if o.BeforeRun != nil {
		o.BeforeRun(l)
	}
}

// Listener has the methods of every listener that the scenarios about pauses need.
type Listener interface {
	Pause(topic string) error
	Resume(topic string) error
	Probes() http.Handler
}

// Consumer is a running member of the group.
type Consumer interface {
	store.Gauger
	// Stop lets the running handlers finish, commits the offsets and leaves the group.
	Stop() error
}

// Operator is what dedupctl uses of a broker.
type Operator interface {
	inspect.Broker
	diag.Examiner
}

// Driver is a broker and a listener for one scenario, with topics and a consumer group of its own. None of
// the topics exists at first. A method returns when its change is visible, and fails the test on an error.
type Driver interface {
	// GroupName returns the name of the consumer group; see also [JoinedGroup].
	GroupName() string
	// Name returns the name under which the broker knows a topic.
	Name(Topic) string
	// Create creates a topic with that many queues or partitions.
	Create(t Topic, queues int)
	// Resize changes the number of queues of a topic.
	Resize(t Topic, queues int)
	// Delete deletes a topic if it exists.
	Delete(Topic)
	// Trim deletes all messages of a topic as retention does: their offsets are not used again.
	Trim(Topic)
	// Send publishes messages, compressed as the broker's usual producer can.
	Send(t Topic, messages ...Message)
	// Read returns the messages that a topic has, or none if it does not exist.
	Read(Topic) []Message
	// Commit sets the offset of the stopped group in queue 0 of Orders.
	Commit(offset int64)
	// Start starts a consumer of Orders. Unless that topic is missing, it returns when the group has its offsets.
	// It is called from several goroutines concurrently.
	Start(store.Store, Options, Handler) (Consumer, error)
	// Operator returns the access to the broker that dedupctl uses, or nil if dedupctl does not support this broker.
	Operator(store.Store, Options) Operator
}

// Broker describes a broker to [Run], [RunPauses] and [RunKinds].
type Broker struct {
	// New returns the driver of a scenario. If trims is true the scenario calls Trim.
	New func(t *testing.T, trims bool) Driver

	// UsersClient says that the listener works inside a client of the user's, and handles one message of a queue at
	// a time. The client starts at the oldest message whenever it has no valid offset, and the listener reports nothing
	// about topics and offsets. The scenarios about the retry topic, the audit and parallel handlers are left out.
	UsersClient bool
	// WaitsPastTheEnd says that the user's client keeps an offset that is past the end of its queue, and so loses the
	// messages before that offset. The scenario about such an offset is left out.
	WaitsPastTheEnd bool
	// Ordered says that the listener handles one message of a queue at a time, and retries it in place. The scenarios
	// about parallel handlers are left out.
	Ordered bool
	// NoOffsets says that the listener acknowledges single messages, and that the broker alone keeps the offsets and the
	// retry topic. The scenarios about offsets, retention, the retry topic and the audit are left out.
	NoOffsets bool
	// WaitsForDeadRecord says that the listener keeps a message until the store has a record of it as a dead letter. It
	// does not warn if the business key lacks the mark.
	WaitsForDeadRecord bool
	// SharedWorkers says that all topics share the listener's workers, so that a slow topic holds up the others. The
	// scenario about a slow topic is left out.
	SharedWorkers bool
	// SharedRetries says that all topics share the retry topic, to which a paused retry is published again.
	SharedRetries bool
	// LimitsNotStarted says that a message which keeps returning NotStarted becomes a dead letter in the end.
	LimitsNotStarted bool
	// HasPauseAfter says that the listener can pause a topic automatically.
	HasPauseAfter bool
	// ReplayUsesRetry says that a replayed message has one retry less than a new one.
	ReplayUsesRetry bool

	Kinds []Kind // the kinds of messages that the broker has

	Short       bool // run only the short form of the suite
	Shrinks     bool // a topic can lose queues
	EmptyBodies bool // a message may have no body
	MaxBody     int  // the largest body that the broker takes if it cannot be compressed, in bytes
	MaxHeaders  int  // how many bytes of header names and values it takes, counting two more for each header
}
