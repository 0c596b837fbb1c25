package txmsg

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	rmqerrors "github.com/apache/rocketmq-client-go/v2/errors"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/errortext"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/loglimit"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Handler is a [listener.TxHandler] that also returns the messages to publish. Nothing is sent if it returns an error,
// not even for [dedup.AlreadyDone], because the messages were sent when the work was first done.
type Handler func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) ([]*primitive.Message, error)

// Publisher sends the messages of a [Handler] as half messages, which the broker hides from consumers, and then
// tells the broker whether the handler's transaction was committed. It is safe for concurrent use.
type Publisher struct {
	settings rmq.Settings
	sending  sync.Map // from a *primitive.Message that is being sent to its *transaction, which is nil for a probe
	topics   sync.Map // the topics that Start has probed or that were already warned about

	countRejected atomic.Bool               // true if a broker rejects half messages that have firstCheckCount
	lookupFailed  atomic.Pointer[time.Time] // when the store last failed slowly in a check-back that cannot be postponed
	closed        atomic.Bool               // Requests has stopped the producer, which can still have check-backs queued
	answers       *answers
	warnings      loglimit.Limiter[string]
}

// firstCheckCount is where the broker starts counting a half message's check-backs. It gives up at 15, so this extends
// them from 7 minutes to 25 hours on RocketMQ 5, which is longer than the default retention of a record.
const firstCheckCount = "-3000"

var _ primitive.TransactionListener = (*Publisher)(nil)

var errNotStored = errors.New(
	"the broker did not store the message safely, or this Publisher is not the producer's listener")

// New returns a Publisher for l's handlers. The listener's store must support transactions, as mysqlstore, pgstore and
// sqlitestore do.
//
// During a backlog of check-backs, the Publisher reads the store in the background. That ends when l stops, but starts
// again if the producer gets more check-backs. To end it again, call l.Close after the producer's Shutdown.
func New(l listener.Listener) (*Publisher, error) {
	settings := rmq.SettingsOf(l)
	if _, ok := settings.Store.(store.Transactor); !ok {
		return nil, fmt.Errorf("txmsg: %w", dedup.ErrTxUnsupported)
	}
	p := newPublisher(settings)
	settings.OnStop(p.answers.interrupt)
	return p, nil
}

func newPublisher(settings rmq.Settings) *Publisher {
	p := &Publisher{settings: settings}
	p.answers = newAnswers(p.lookUp)
	return p
}

// Start starts producer; call it instead of producer.Start. Pass every topic that handlers send to (at least one).
// Sending to any other topic logs a warning.
//
// Start sends a message to each topic and immediately rolls it back, so no consumer sees it. This registers the
// producer, so that brokers check with it about transactions left open by dead processes. The client logs the rollback
// as an error unless you use [listener.LogTo].
//
// Start fails if the producer does not start, if a broker rejects the message, or if p is not the producer's listener.
// If a broker rejects only the property TRANSACTION_CHECK_TIMES, Start logs a warning, and messages go without it.
func (p *Publisher) Start(ctx context.Context, producer rocketmq.TransactionProducer, topics ...string) error {
	_, err := p.start(ctx, producer, topics)
	return err
}

// start is Start, and also returns the producer's namespace.
func (p *Publisher) start(
	ctx context.Context, producer rocketmq.TransactionProducer, topics []string,
) (namespace string, err error) {
	switch {
	case producer == nil:
		return "", errors.New("txmsg: start: the producer is nil: create one with rocketmq.NewTransactionProducer")
	case len(topics) == 0:
		return "", errors.New("txmsg: start: no topics: pass the topics that handlers send to")
	}
	if err := producer.Start(); err != nil {
		return "", fmt.Errorf("txmsg: start: %w", err)
	}
	for _, topic := range topics {
		if namespace, err = p.register(ctx, producer, topic); err != nil {
			return "", fmt.Errorf("txmsg: start: topic %s: %w", topic, err)
		}
		p.topics.Store(topic, true)
	}
	return namespace, nil
}

// register makes the producer known to a broker of the topic, and learns whether it accepts firstCheckCount.
func (p *Publisher) register(
	ctx context.Context, producer rocketmq.TransactionProducer, topic string,
) (namespace string, err error) {
	namespace, err = p.probe(ctx, producer, topic, p.checkCount())
	if !mayBeRejection(err) || p.countRejected.Load() {
		return namespace, err
	}
	if namespace, err = p.probe(ctx, producer, topic, ""); err != nil {
		return "", err
	}
	// The client's errors have no codes, so try the property again to rule out a transient failure.
	_, err = p.probe(ctx, producer, topic, firstCheckCount)
	if !mayBeRejection(err) {
		return namespace, err
	}
	p.countRejected.Store(true)
	p.settings.Log.Warn("dedup: the broker rejects the property "+primitive.PropertyTranscationCheckTimes+", so an "+
		"outage of over 7 minutes can lose committed messages: raise the broker's transactionCheckMax",
		"topic", topic, "consumerGroup", p.settings.Group, errortext.Attr("error", err))
	return namespace, nil
}

// mayBeRejection reports whether err is an error other than a network error, a timeout or errNotStored.
func mayBeRejection(err error) bool {
	_, isNetwork := errors.AsType[net.Error](err)
	return err != nil && !isNetwork && !errors.Is(err, rmqerrors.ErrRequestTimeout) && !errors.Is(err, errNotStored)
}

// checkCount returns firstCheckCount, or "" if a broker has rejected it.
func (p *Publisher) checkCount() string {
	if p.countRejected.Load() {
		return ""
	}
	return firstCheckCount
}

// probe sends a half message and rolls it back. It returns the namespace that the client has added to the topic.
func (p *Publisher) probe(
	ctx context.Context, producer rocketmq.TransactionProducer, topic, checkCount string,
) (namespace string, err error) {
	m := primitive.NewMessage(topic, []byte(rmq.TxProbe)) // brokers reject an empty body
	m.WithProperty(rmq.TxProperty, rmq.TxProbe)
	m.WithProperty(primitive.PropertyTranscationCheckTimes, checkCount) // An empty value is not set.
	p.sending.Store(m, (*transaction)(nil))
	_, err = producer.SendMessageInTransaction(ctx, m)
	_, unconfirmed := p.sending.LoadAndDelete(m)
	if err != nil {
		return "", err
	}
	if unconfirmed {
		return "", errNotStored
	}
	if namespace, _, found := strings.Cut(m.Topic, "%"+topic); found {
		return namespace, nil
	}
	return "", nil
}

// Wrap returns a handler for [listener.DedupConcurrentListener.Tx] that runs h and sends its messages
// through producer before the commit. If the broker rejects any of them, nothing is committed and h is retried. Nothing
// is sent for duplicates.
//
// The transaction stays open until the broker responds, which takes about a millisecond for all of h's messages. With
// SQLite, other writers are blocked for that time. Messages can arrive in any order. Do not copy properties that the
// client has set on the incoming message. Returning a delayed message is an error, because RocketMQ cannot delay a
// transactional message.
func (p *Publisher) Wrap(producer rocketmq.TransactionProducer, h Handler) listener.TxHandler {
	return wrap(p, producer, h)
}

// WrapBatch is like [Publisher.Wrap], but for [listener.DedupConcurrentListener.TxBatch]. The messages that h returns
// are published if that call's transaction commits.
func (p *Publisher) WrapBatch(
	producer rocketmq.TransactionProducer,
	h func(ctx context.Context, tx *sql.Tx, msgs []*primitive.MessageExt) ([]*primitive.Message, error),
) listener.TxBatchHandler {
	return wrap(p, producer, h)
}

// wrap returns a handler that runs h and sends its messages. M is a consumed message, or a slice of them.
func wrap[M any](
	p *Publisher, producer rocketmq.TransactionProducer, h func(context.Context, *sql.Tx, M) ([]*primitive.Message, error),
) func(context.Context, *sql.Tx, M) error {
	return func(ctx context.Context, tx *sql.Tx, m M) error {
		messages, err := h(ctx, tx, m)
		return p.sendUnlessFailed(ctx, producer, messages, err)
	}
}

// sendUnlessFailed takes the results of a handler, and returns the error with which its transaction ends.
func (p *Publisher) sendUnlessFailed(
	ctx context.Context, producer rocketmq.TransactionProducer, messages []*primitive.Message, err error,
) error {
	if err != nil || len(messages) == 0 {
		return err
	}
	if err := validate(messages); err != nil {
		return fmt.Errorf("txmsg: %w", err)
	}
	return p.send(ctx, producer, messages)
}

// validate rejects messages that the broker would drop or change after the commit.
func validate(messages []*primitive.Message) error {
	for i, m := range messages {
		if m == nil {
			return fmt.Errorf("message %d is nil", i)
		}
		for name, value := range m.GetProperties() {
			if slices.Contains(rmq.DelayProperties, name) && value != "0" {
				return fmt.Errorf("message for topic %s has the property %s, but RocketMQ cannot delay a transactional "+
					"message: remove the delay, and send a delayed message from the topic's consumer instead", m.Topic, name)
			}
			if strings.ContainsAny(name+value, "\x01\x02") {
				return fmt.Errorf("message for topic %s: property %q contains the reserved byte 0x01 or 0x02: "+
					"encode the property, for example with base64", m.Topic, name)
			}
		}
	}
	return nil
}

// transaction connects a database transaction with the goroutines that send its half messages, one for each message.
// The consumed message is not acknowledged until they have sent the broker their commit or rollback.
type transaction struct {
	stored  chan error    // gets one value for each message: nil once the broker has stored it
	ended   chan struct{} // closed when the database transaction has ended
	outcome dedup.TxEnd   // valid once ended is closed
	senders sync.WaitGroup
}

// send sends the messages as half messages, and waits until the broker has stored or rejected each of them.
func (p *Publisher) send(
	ctx context.Context, producer rocketmq.TransactionProducer, messages []*primitive.Message,
) error {
	tx := &transaction{stored: make(chan error, len(messages)), ended: make(chan struct{})}
	err := dedup.AfterTx(ctx, func(outcome dedup.TxEnd) {
		tx.outcome = outcome
		close(tx.ended)
		tx.senders.Wait()
	})
	if err != nil {
		return fmt.Errorf("txmsg: %w", err)
	}
	record := contract.TxRecordFrom(ctx)
	if record.Key.Application != p.settings.Application { // The check-back would not look its record up.
		return fmt.Errorf("txmsg: the key belongs to application %q, but the Publisher to %q: create a Publisher for each "+
			"listener, and use NewRequests without one", record.Key.Application, p.settings.Application)
	}
	halves, err := txID{record.Key, record.Owner}.label(messages, p.checkCount())
	if err != nil {
		return fmt.Errorf("txmsg: %w", err)
	}
	for _, half := range halves {
		p.warnIfNotProbed(half.Topic)
		p.sending.Store(half, tx)
		tx.senders.Go(func() { p.sendHalf(ctx, producer, half, tx) })
	}
	var errs []error
	for range halves {
		errs = append(errs, <-tx.stored)
	}
	return errors.Join(errs...)
}

// warnIfNotProbed logs one warning for each topic that was not passed to Start.
func (p *Publisher) warnIfNotProbed(topic string) {
	_, known := p.topics.LoadOrStore(topic, true)
	if !known {
		p.settings.Log.Warn("dedup: a handler sent to a topic that was not passed to Publisher.Start: pass the topic, "+
			"so that this process can resolve transactions left open by a crashed process",
			"topic", topic, "consumerGroup", p.settings.Group)
	}
}

// sendHalf sends one half message and returns when the broker has been told the outcome of the transaction. It
// recovers from panics of the RocketMQ client.
func (p *Publisher) sendHalf(
	ctx context.Context, producer rocketmq.TransactionProducer, half *primitive.Message, tx *transaction,
) {
	err := errNotStored
	defer func() {
		v := recover()
		if v != nil {
			err = &dedup.PanicError{Value: v}
		}
		_, unconfirmed := p.sending.LoadAndDelete(half)
		if unconfirmed {
			tx.stored <- fmt.Errorf("txmsg: %w", err)
		} else if v != nil {
			p.settings.Log.Error("dedup: could not report a transaction's outcome; the broker will check back",
				"topic", half.Topic, "consumerGroup", p.settings.Group, "error", err)
		}
	}()
	if _, errSend := producer.SendMessageInTransaction(ctx, half); errSend != nil {
		err = errSend
	}
}

// ExecuteLocalTransaction waits for the database transaction to finish and returns its outcome. The producer calls
// it when the broker has stored a half message; do not call it yourself. A message that was not sent through
// [Publisher.Wrap] is rolled back.
func (p *Publisher) ExecuteLocalTransaction(m *primitive.Message) primitive.LocalTransactionState {
	v, _ := p.sending.LoadAndDelete(m)
	tx, _ := v.(*transaction)
	if tx == nil { // a probe, or a message of another sender
		return primitive.RollbackMessageState
	}
	tx.stored <- nil
	<-tx.ended
	return stateOf(tx.outcome)
}

func stateOf(outcome dedup.TxEnd) primitive.LocalTransactionState {
	switch outcome {
	case dedup.TxCommitted:
		return primitive.CommitMessageState
	case dedup.TxRolledBack:
		return primitive.RollbackMessageState
	}
	return rmq.TxUnknown
}
