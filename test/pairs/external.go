package pairs

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Broker is a consumer group on a shared server, with a listener that keeps no order and has neither batches nor a
// retry topic. The group allows [Retries] retries.
type Broker interface {
	// Group returns the name of the group. The names of its topics start with it.
	Group() string
	// Create creates a topic with one queue.
	Create(topic string)
	Send(Message)
	// Consume runs a member of the group until ctx ends or it fails to start.
	Consume(context.Context, Member) error
	DeadLetters() []Message
}

// Retries is how often a [Broker] retries a message.
const Retries = retries

// Message is a message of a [Broker]. ID is its property "id", and Key is what key.Keys finds.
type Message struct{ Topic, ID, Key, Body string }

// Member has the settings and the handler of a member of the group.
type Member struct {
	Store         store.Store
	Topics        []key.Topic // all are subscribed
	Fingerprint   *key.Extractor
	KeyWithoutTag bool
	Logger        *slog.Logger
	Guard         dedup.Options
	InTx          bool // Handle needs a transaction
	PauseAfter    int

	// Created must be called with the listener after it has subscribed, and before it runs.
	Created func(Listener)

	// Handle is the handler of every topic. It may call change, which must overwrite the client's message.
	Handle func(ctx context.Context, tx *sql.Tx, m Message, change func()) error
}

// Run runs the cases in which every pair occurs, each with a new broker. It stops after the first limit of them, which
// cover the most pairs.
func Run(t *testing.T, limit int, newBroker func(*testing.T) Broker) {
	values := maps.Clone(dimensions)
	values["listener"] = []string{"external"}
	for _, name := range []string{"subject", "push consumer", "client hook", "BatchSize", "BufferMB"} {
		values[name] = values[name][:1]
	}
	r := newRunner(t, func(s *scenario) broker {
		b := external{s, newBroker(s.t)}
		s.group = b.Group()
		s.prefix = s.group + "-"
		b.Create(s.prefix + payments)
		b.Create(s.prefix + refunds)
		return b
	})
	defer r.running.Wait()
	cases := values.pairwiseCases()
	for i, c := range cases[:min(limit, len(cases))] {
		r.start(fmt.Sprint("pairs ", i), c)
	}
}

// external connects a scenario to a Broker.
type external struct {
	s *scenario
	Broker
}

func (b external) convert(m Message) message {
	return message{topic: strings.TrimPrefix(m.Topic, b.s.prefix), id: m.ID, body: m.Body}
}

func (b external) send(messages ...message) {
	for _, m := range messages {
		b.Send(Message{Topic: b.s.prefix + m.topic, ID: m.id, Key: m.key, Body: m.body})
	}
}

func (b external) consume(ctx context.Context, topics []string) error {
	s := b.s
	member := Member{
		Store: s.records, Fingerprint: s.fingerprint(), KeyWithoutTag: s.withoutTag(), Logger: s.logger(), Guard: s.guard(),
		InTx: s.inTx(), PauseAfter: s.pauseAfter(), Created: s.created,
		Handle: func(ctx context.Context, tx *sql.Tx, m Message, change func()) error {
			return s.handle(ctx, tx, b.convert(m), change)
		},
	}
	for _, topic := range topics {
		member.Topics = append(member.Topics, s.topic(s.prefix+topic))
	}
	return b.Consume(ctx, member)
}

func (b external) deadLetters() (all []message) {
	for _, m := range b.DeadLetters() {
		all = append(all, b.convert(m))
	}
	return all
}
