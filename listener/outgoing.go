package listener

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// TransactionProducer sends half messages, which the broker hides from consumers until it
// knows that the sender's transaction is committed. rocketmq.TransactionProducer is one.
type TransactionProducer interface {
	// Start connects the producer.
	Start() error
	// SendMessageInTransaction sends the half of m, asks the producer's listener how
	// the transaction ended and tells the broker.
	SendMessageInTransaction(ctx context.Context, m *primitive.Message) (*primitive.TransactionSendResult, error)
}

// StepHandler is a [TxHandler] that also returns the messages for the next step. After an
// error nothing is sent, also if it is marked by [dedup.AlreadyDone]: the messages were
// sent when the work was done.
type StepHandler func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) ([]*primitive.Message, error)

// Outgoing publishes messages if a transaction commits, and only then. Use it to split long
// work into steps with short transactions: each step saves its part and sends a message to
// the topic of the next one. Pass it to the transactional producer as its listener:
//
//	out, err := l.Outgoing()
//	…
//	p, err := rocketmq.NewTransactionProducer(out, producer.WithGroupName("orders-out"), …)
//	…
//	err = out.Start(ctx, p, "shipments")
//	…
//	err = l.SubscribeTx(c, "orders", selector, out.Step(p, book))
//
// Use the same producer group in all processes of this consumer group, and nowhere else:
// when a sender has died, the broker asks another member of the group. Give each producer
// its own instance name.
//
// A message can be published twice. Set a business key on the messages that the handler
// returns, and use this package in the next step too. A message is lost only if the broker
// loses it, or if a process dies after the commit and
//
//   - the database or all members of the group are down until the broker gives up asking,
//     after about 7 minutes (transactionCheckMax), and no [Outgoing.Rescue] runs;
//   - or the record is lost or has expired before the broker asks.
//
// An Outgoing is safe for concurrent use.
type Outgoing struct {
	listener *DedupConcurrentListener
	records  store.Getter
	waiting  sync.Map // *handover, nil for a greeting, by the *primitive.Message on its way
	greeted  sync.Map // topics of Start, and others that a warning has named
}

var _ primitive.TransactionListener = (*Outgoing)(nil)

// Outgoing returns an [Outgoing] for the handlers of l. The store of l must be a
// [store.Transactor] and a [store.Getter], as mysqlstore and sqlitestore are.
func (l *DedupConcurrentListener) Outgoing() (*Outgoing, error) {
	records, ok := store.As[store.Getter](l.records)
	switch {
	case !l.guard.Transacts():
		return nil, fmt.Errorf("listener: outgoing: %w", dedup.ErrTxUnsupported)
	case !ok:
		return nil, errors.New("listener: outgoing: the store must be a store.Getter, to tell how a transaction ended")
	}
	return &Outgoing{listener: l, records: records}, nil
}

// Start starts p; call it instead of p.Start. Name all topics that steps send to, at least
// one: a warning names a topic that is missing.
//
// Start sends a message to each topic and rolls it back at once, so no consumer sees it.
// From then on the brokers ask p about transactions that a dead process has left open. The
// client logs the rollback as an error; [ClientLogger] corrects that.
//
// It fails if p does not start, if a broker does not take the message, or if o is not the
// listener of p.
func (o *Outgoing) Start(ctx context.Context, p TransactionProducer, topics ...string) error {
	switch {
	case p == nil:
		return errors.New("listener: outgoing: start: the producer is nil, make one with rocketmq.NewTransactionProducer")
	case len(topics) == 0:
		return errors.New("listener: outgoing: start: no topics: name those that steps send to")
	}
	if err := p.Start(); err != nil {
		return fmt.Errorf("listener: outgoing: start: %w", err)
	}
	for _, topic := range topics {
		if err := o.greet(ctx, p, topic); err != nil {
			return fmt.Errorf("listener: outgoing: start: topic %s: %w", topic, err)
		}
		o.greeted.Store(topic, true)
	}
	return nil
}

// greet sends a message that is taken back.
func (o *Outgoing) greet(ctx context.Context, p TransactionProducer, topic string) error {
	m := primitive.NewMessage(topic, []byte(greeting)) // a broker takes none without a body
	m.WithProperty(markProperty, greeting)
	o.waiting.Store(m, (*handover)(nil))
	_, err := p.SendMessageInTransaction(ctx, m)
	if _, waiting := o.waiting.LoadAndDelete(m); waiting && err == nil {
		return errHalf
	}
	return err
}

// Step returns a handler for [DedupConcurrentListener.Tx] that runs h and sends the
// messages which h returns through p before the commit. If the broker does not take one of
// them, nothing is committed and h runs again. A duplicate sends nothing.
//
// The transaction stays open while the broker answers, about a millisecond for all messages
// of h together. With SQLite, other writers wait that long. Messages can arrive in any
// order. Do not copy properties that the client has set on h's message. A message with a
// delay fails the handler before the commit, because RocketMQ cannot delay a transactional
// message: have the next step send it with a plain producer.
func (o *Outgoing) Step(p TransactionProducer, h StepHandler) TxHandler {
	return func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) error {
		next, err := h(ctx, tx, m)
		if err != nil || len(next) == 0 {
			return err
		}
		if err := checkOutgoing(next); err != nil {
			return fmt.Errorf("listener: outgoing: %w", err)
		}
		return o.send(ctx, p, next)
	}
}

// checkOutgoing refuses messages that would be dropped or changed after the commit.
func checkOutgoing(messages []*primitive.Message) error {
	for i, m := range messages {
		if m == nil {
			return fmt.Errorf("message %d is nil", i)
		}
		for name, value := range m.GetProperties() {
			if slices.Contains(delayProperties, name) && value != "0" {
				return fmt.Errorf("the message to %s has the property %s, but RocketMQ cannot delay a transactional "+
					"message: send it without a delay, and have its consumer send the delayed one", m.Topic, name)
			}
			if strings.ContainsAny(name+value, "\x01\x02") {
				return fmt.Errorf("the property %q of the message to %s has the byte 1 or 2, which separate "+
					"properties: encode it, for example with base64", name, m.Topic)
			}
		}
	}
	return nil
}

// handover is the way of the messages of one transaction. Each has a goroutine
// from its half until the broker has been told, which the delivery waits for.
type handover struct {
	taken chan error // one answer for each message: nil once its half is stored
	over  chan struct{}
	end   dedup.TxEnd // set when over is closed
	all   sync.WaitGroup
}

// send returns when the halves of all messages are stored, or one is not.
func (o *Outgoing) send(ctx context.Context, p TransactionProducer, next []*primitive.Message) error {
	h := &handover{taken: make(chan error, len(next)), over: make(chan struct{})}
	token, err := dedup.AfterTx(ctx, func(end dedup.TxEnd) {
		h.end = end
		close(h.over)
		h.all.Wait()
	})
	running, _ := dedup.FromContext(ctx)
	k := mark{running.Key, token}
	if err == nil && len(k.String()) > maxMark {
		err = fmt.Errorf("the key has %d bytes and does not fit into a property: use a shorter one", len(running.Key.ID))
	}
	if err != nil {
		return fmt.Errorf("listener: outgoing: %w", err)
	}
	halves := make([]*primitive.Message, len(next))
	for i, m := range next {
		halves[i] = k.on(m)
		if size := len(halves[i].MarshallProperties()); size > maxProperties { // the commit adds more
			return fmt.Errorf("listener: outgoing: the properties of the message to %s have %d bytes with the key, "+
				"want up to %d: move some into the body", m.Topic, size, maxProperties)
		}
	}
	for _, half := range halves {
		o.know(half.Topic)
		o.waiting.Store(half, h)
		h.all.Go(func() { o.pass(ctx, p, half, h) })
	}
	var errs []error
	for range halves {
		errs = append(errs, <-h.taken)
	}
	return errors.Join(errs...)
}

// know warns once of a topic whose brokers Start has not made p known to.
func (o *Outgoing) know(topic string) {
	if _, known := o.greeted.LoadOrStore(topic, true); !known {
		o.listener.log.Warn("dedup: a step sends to a topic that was not passed to Outgoing.Start: add it there, so that"+
			" after a start the broker asks this process about messages of a dead one",
			"topic", topic, "consumerGroup", o.listener.group)
	}
}

// pass sends one message and stays in the call until the broker has been told how
// the transaction ended. The client may panic.
func (o *Outgoing) pass(ctx context.Context, p TransactionProducer, half *primitive.Message, h *handover) {
	err := errHalf
	defer func() {
		v := recover()
		if v != nil {
			err = &dedup.PanicError{Value: v}
		}
		if _, waiting := o.waiting.LoadAndDelete(half); waiting {
			h.taken <- fmt.Errorf("listener: outgoing: %w", err)
		} else if v != nil {
			o.listener.log.Error("dedup: could not tell the broker how a transaction ended: it will ask", "topic", half.Topic,
				"consumerGroup", o.listener.group, "error", err)
		}
	}()
	if _, errSend := p.SendMessageInTransaction(ctx, half); errSend != nil {
		err = errSend
	}
}

// errHalf is a half message that was sent, but with which nobody came to us.
var errHalf = errors.New("the broker did not store the message safely, or this is not the listener of the producer")

// ExecuteLocalTransaction waits for the end of the transaction and returns it. The producer
// calls it when the broker has stored a message; you never do. A message that was not sent
// by an [Outgoing.Step] is rolled back.
func (o *Outgoing) ExecuteLocalTransaction(m *primitive.Message) primitive.LocalTransactionState {
	v, ok := o.waiting.LoadAndDelete(m)
	if !ok {
		return primitive.RollbackMessageState
	}
	h := v.(*handover)
	if h == nil { // a greeting
		return primitive.RollbackMessageState
	}
	h.taken <- nil
	<-h.over
	switch h.end {
	case dedup.TxCommitted:
		return primitive.CommitMessageState
	case dedup.TxRolledBack:
		return primitive.RollbackMessageState
	}
	return primitive.UnkonwnState
}
