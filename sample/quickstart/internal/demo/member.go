package demo

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// lease is how long the orders of a crashed consumer stay blocked.
const lease = 2 * time.Second

// responseTime is how long the bank's response takes after it has charged an order.
const responseTime = 30 * time.Millisecond

// member is one consumer of the group.
type member struct {
	*simulation
	instance string
	drains   bool // false for the consumer that is meant to crash
	client   rocketmq.PushConsumer

	mu       sync.Mutex // guards the fields below
	running  int        // the handlers that have charged an order, and whose success is not recorded yet
	crashDue bool       // the consumer crashes after its next charge
	crashed  bool
}

// join starts a consumer and adds it to the consumer group. drainTimeout is passed to [listener.Options].
func (s *simulation) join(drainTimeout time.Duration) error {
	m := &member{simulation: s, instance: store.NewOwner().String(), drains: drainTimeout != noDrain}
	newPushConsumer := rocketmq.NewPushConsumer
	callback := m.consumeWithoutDedup
	if s.records != nil {
		l, err := m.newListener(drainTimeout)
		if err != nil {
			return err
		}
		newPushConsumer = l.NewPushConsumer
		callback = l.Each(m.handle)
	}
	var err error
	m.client, err = newPushConsumer(
		consumer.WithGroupName(s.name),
		consumer.WithNameServer(primitive.NamesrvAddr{s.broker.nameServer}),
		consumer.WithInstance(m.instance), // Clients in one process need different instance names.
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
	)
	if err != nil {
		return err
	}
	if err := m.client.Subscribe(s.name, consumer.MessageSelector{}, callback); err != nil {
		return err
	}
	if err := m.client.Start(); err != nil {
		return err
	}
	s.members = append(s.members, m)
	return nil
}

func (m *member) newListener(drainTimeout time.Duration) (*listener.DedupConcurrentListener, error) {
	records := storeConn{open: m.openStore, traits: m.records.Traits()} // A real service passes its store directly.
	return listener.NewDedupConcurrentListener(m.name, records, listener.Options{
		Key:          key.JSON("order.no"),
		Policy:       dedup.Policy{Lease: lease, Verifier: m.verifier},
		DelayLevels:  m.broker.delays,
		DrainTimeout: drainTimeout,
		Guard:        dedup.Options{Observer: m},
		Logger:       slog.New(slog.DiscardHandler),
	})
}

// handle is the demo's business logic.
func (m *member) handle(_ context.Context, msg *primitive.MessageExt) error {
	var body struct{ Order struct{ No string } }
	if err := json.Unmarshal(msg.Body, &body); err != nil {
		return err
	}
	m.charge(body.Order.No)
	time.Sleep(responseTime)
	m.blockIfCrashed()
	return nil
}

// charge asks the bank to charge an order. If a crash is due, it happens right after the charge.
func (m *member) charge(order string) {
	m.ifAlive(func() {
		m.ledger.charge(order)
		m.running++
		if m.crashDue {
			m.crashed = true
			m.ledger.noteCrash(m.running)
			go m.disconnect()
		}
	})
}

// consumeWithoutDedup is the callback of the plain RocketMQ client.
func (m *member) consumeWithoutDedup(
	ctx context.Context, msgs ...*primitive.MessageExt,
) (consumer.ConsumeResult, error) {
	for _, msg := range msgs {
		if err := m.handle(ctx, msg); err != nil {
			return consumer.ConsumeRetryLater, err
		}
		m.endDelivery(msg.MsgId, dedup.Ran)
	}
	return consumer.ConsumeSuccess, nil
}

// Observe implements [dedup.Observer].
func (m *member) Observe(_ context.Context, e dedup.Event) {
	m.endDelivery(e.Property(primitive.PropertyUniqueClientMessageIdKeyIndex), e.Outcome)
}

func (m *member) endDelivery(messageID string, outcome dedup.Outcome) {
	m.ifAlive(func() {
		if outcome == dedup.Ran {
			m.running--
		}
		m.ledger.endDelivery(messageID, outcome)
	})
}

func (m *member) openStore() store.Store {
	m.blockIfCrashed()
	return m.records
}

func (m *member) blockIfCrashed() { m.ifAlive(func() {}) }

// ifAlive calls f with the lock held. If the consumer has crashed, it blocks forever instead.
func (m *member) ifAlive(f func()) {
	m.mu.Lock()
	if m.crashed {
		m.mu.Unlock()
		select {}
	}
	defer m.mu.Unlock()
	f()
}

// crashAfterNextCharge makes the consumer crash as soon as the bank has charged one more of its orders.
func (m *member) crashAfterNextCharge() {
	m.ifAlive(func() { m.crashDue = true })
}

// disconnect takes a crashed consumer out of its group. It may never return, because the listener needs the store to
// finish its shutdown.
func (m *member) disconnect() {
	if m.broker.local != nil { // The connections to a real broker close when the client stops.
		m.broker.local.CutConnections(m.instance)
	}
	_ = m.shutDown() // The error only means that handlers are still running.
}

// stop shuts the consumer down, unless it has crashed. With deduplication, running handlers finish first, except in the
// consumer that was meant to crash: an interrupted run can end before its crash.
func (m *member) stop() error {
	m.mu.Lock()
	crashed := m.crashed
	m.crashDue = false
	m.mu.Unlock()
	if crashed {
		return nil
	}
	if err := m.shutDown(); m.drains || !errors.Is(err, dedup.ErrDraining) {
		return err
	}
	return nil
}

func (m *member) shutDown() error {
	if m.records == nil { // The plain client can panic if a pull returns during its shutdown.
		m.client.Suspend()
		time.Sleep(100 * time.Millisecond) // The client does not signal the end of a pull.
	}
	return m.client.Shutdown()
}
