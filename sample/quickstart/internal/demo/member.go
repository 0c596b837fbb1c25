package demo

import (
	"context"
	"encoding/json"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Lease is how long the orders of a dead consumer stay blocked.
const Lease = 2 * time.Second

// chargeTime is how long the simulated handler takes to charge an order.
const chargeTime = 30 * time.Millisecond

// member is one consumer of the group.
type member struct {
	*simulation
	instance string
	client   rocketmq.PushConsumer
	dedup    *listener.DedupConcurrentListener // nil without dedup

	crashed atomic.Bool // set when the consumer's simulated process has died
}

// callback returns the consumer's RocketMQ callback: the plain charge function, or the same function wrapped by a
// listener.
func (m *member) callback() (listener.Callback, error) {
	if m.records == nil {
		return m.charge, nil
	}
	records := crashableStore{m.records, &m.crashed} // a real application passes its store directly
	var err error
	m.dedup, err = listener.NewDedupConcurrentListener(m.name, records, listener.Options{
		Topics: []key.Topic{{
			Name:       m.name,
			Key:        key.JSON("order.no"),  // messages with the same order number are duplicates
			MissingKey: key.MissingDeadLetter, // an order without a number is not charged
			Policy:     dedup.Policy{Lease: Lease, Retention: 10 * time.Minute},
		}},
		DelayLevels: m.broker.delays,
		Guard:       dedup.Options{Observer: m},
		Logger:      slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return nil, err
	}
	return m.dedup.Wrap(m.charge), nil
}

// charge is the demo's business logic. It does not charge the orders that are running when the consumer crashes.
func (m *member) charge(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
	for _, msg := range msgs {
		var body struct{ Order struct{ No string } }
		if err := json.Unmarshal(msg.Body, &body); err != nil {
			return consumer.ConsumeRetryLater, err
		}
		if !sleep.For(ctx, chargeTime) { // the claim was lost, so another consumer may be charging the order
			return consumer.ConsumeRetryLater, nil
		}
		if m.crashed.Load() {
			return consumer.ConsumeRetryLater, nil
		}
		m.ledger.charge(body.Order.No)
	}
	return consumer.ConsumeSuccess, nil
}

// join starts a consumer and adds it to the consumer group.
func (s *simulation) join() error {
	m := &member{simulation: s, instance: store.NewOwner().String()}
	cb, err := m.callback()
	if err != nil {
		return err
	}
	newPushConsumer := rocketmq.NewPushConsumer
	if m.dedup != nil {
		newPushConsumer = m.dedup.NewPushConsumer
	}
	m.client, err = newPushConsumer(
		consumer.WithGroupName(s.name),
		consumer.WithNameServer(primitive.NamesrvAddr{s.broker.nameServer}),
		consumer.WithInstance(m.instance), // clients in one process need different instance names
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
		consumer.WithInterceptor(m.countAcks),
	)
	if err != nil {
		return err
	}
	if err := m.client.Subscribe(s.name, consumer.MessageSelector{}, cb); err != nil {
		return err
	}
	s.alive = append(s.alive, m)
	return m.client.Start()
}

// countAcks is an interceptor of the client that counts the acknowledged messages. After the consumer has crashed, it
// blocks until the simulation ends, so that the broker gets no answer.
func (m *member) countAcks(ctx context.Context, request, reply any, next primitive.Invoker) (err error) {
	answer := reply.(*consumer.ConsumeResultHolder)
	if !m.crashed.Load() {
		err = next(ctx, request, reply)
	}
	if m.crashed.Load() {
		<-m.ended
		answer.ConsumeResult = consumer.ConsumeRetryLater
		return nil
	}
	if answer.ConsumeResult == consumer.ConsumeSuccess && err == nil {
		for _, msg := range request.([]*primitive.MessageExt) {
			m.ledger.finish(msg.MsgId)
		}
	}
	return err
}

// Observe counts the outcomes of deliveries.
func (m *member) Observe(_ context.Context, e dedup.Event) {
	if !m.crashed.Load() {
		m.ledger.observe(e.Outcome)
	}
}

// leave shuts the consumer down gracefully. With deduplication, running callbacks finish first.
func (m *member) leave() error {
	if m.dedup == nil { // The plain client can panic if a pull returns during its shutdown.
		m.client.Suspend()
		time.Sleep(100 * time.Millisecond) // the client does not signal the end of a pull
	}
	return m.client.Shutdown()
}
