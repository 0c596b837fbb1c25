package brokers_test

import (
	"context"
	"crypto/rand"
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/sample/recipes/brokers"
)

// brokerTimeout is the consumer_timeout of scripts/services/rabbitmq.conf, and JetStream's AckWait in these tests.
const brokerTimeout = 15 * time.Second

var errHeaderLost = errors.New("the message has lost its header")

type handler func(ctx context.Context, order string) error

// driver is one queue or stream on a real broker. The body of a message is the order's number.
type driver interface {
	where() location
	send(order string)
	consume(context.Context, *anylistener.TryListener, handler) error
	undelivered() int
	deadLetters() int
	moveBack()
	declare()
	deleteDeadLetterQueue()
}

// location tells another process where the queue is. Queue is empty for JetStream.
type location struct{ URL, Queue string }

func (at location) where() location { return at }

func (at location) connect(t *testing.T) driver {
	if at.Queue == "" {
		return connectJetStream(t, at)
	}
	return connectRabbitMQ(t, at)
}

func onBothBrokers(t *testing.T, test func(*testing.T, driver)) {
	t.Parallel()
	t.Run("RabbitMQ", func(t *testing.T) {
		t.Parallel()
		test(t, newRabbitMQ(t))
	})
	t.Run("JetStream", func(t *testing.T) {
		t.Parallel()
		test(t, newJetStream(t))
	})
}

type rabbitMQ struct {
	location
	t         *testing.T
	conn      *amqp.Connection
	receiving *amqp.Connection
	ch        *amqp.Channel
	noIDs     bool
	charge    func(context.Context, amqp.Delivery, handler) error // optional
}

func newRabbitMQ(t *testing.T) *rabbitMQ {
	r := existingRabbitMQ(t, nil)
	r.declare()
	return r
}

// existingRabbitMQ declares queues without the recipe. The map has their arguments by the suffixes of their names.
func existingRabbitMQ(t *testing.T, queues map[string]amqp.Table) *rabbitMQ {
	url := "amqp://" + testserver.Shared(t, "DEDUP_TEST_RABBITMQ") + "?heartbeat=60"
	r := connectRabbitMQ(t, location{URL: url, Queue: "orders-" + rand.Text()})
	for suffix, arguments := range queues {
		_, err := r.ch.QueueDeclare(r.Queue+suffix, true, false, false, false, arguments)
		check(t, err)
	}
	t.Cleanup(func() {
		for _, suffix := range []string{".retry", "", ".dead"} {
			r.delete(suffix)
		}
	})
	return r
}

func connectRabbitMQ(t *testing.T, at location) *rabbitMQ {
	conn := dialRabbitMQ(t, at.URL, amqp.Config{})
	ch, err := conn.Channel()
	check(t, err)
	return &rabbitMQ{location: at, t: t, conn: conn, receiving: dialRabbitMQ(t, at.URL, amqp.Config{}), ch: ch}
}

func dialRabbitMQ(t *testing.T, url string, config amqp.Config) *amqp.Connection {
	conn, err := amqp.DialConfig(url, config)
	check(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// route binds the queue to an exchange of its own, which is deleted with it, and publishes there.
func (r *rabbitMQ) route(exchange, routingKey string, m amqp.Publishing) {
	exchange = r.Queue + "-" + exchange
	check(r.t, r.ch.ExchangeDeclare(exchange, "direct", true, true, false, false, nil))
	check(r.t, r.ch.QueueBind(r.Queue, routingKey, exchange, false, nil))
	check(r.t, r.ch.Publish(exchange, routingKey, false, false, m))
}

func (r *rabbitMQ) send(order string) {
	m := amqp.Publishing{Body: []byte(order), Type: "order", Headers: amqp.Table{"shop": "north"}}
	if !r.noIDs {
		m.MessageId = rand.Text()
	}
	check(r.t, r.ch.Publish("", r.Queue, false, false, m))
}

func (r *rabbitMQ) consume(ctx context.Context, l *anylistener.TryListener, h handler) error {
	charge := func(ctx context.Context, d amqp.Delivery) error {
		if r.charge != nil {
			return r.charge(ctx, d, h)
		}
		if d.Headers["shop"] != "north" || d.Type != "order" {
			return errHeaderLost
		}
		return h(ctx, string(d.Body))
	}
	recipe := brokers.RabbitMQ{Queue: r.Queue, Listener: l, Charge: charge, Receiving: r.receiving, Publishing: r.conn}
	return recipe.Consume(ctx)
}

func (r *rabbitMQ) undelivered() int { return r.length(".retry") + r.length("") }
func (r *rabbitMQ) deadLetters() int { return r.length(".dead") }
func (r *rabbitMQ) moveBack()        { check(r.t, brokers.MoveBackRabbitMQ(r.conn, r.Queue)) }

func (r *rabbitMQ) declare()               { check(r.t, brokers.DeclareRabbitMQ(r.conn, r.Queue)) }
func (r *rabbitMQ) deleteDeadLetterQueue() { r.delete(".dead") }

func (r *rabbitMQ) length(suffix string) int {
	q, err := r.ch.QueueDeclarePassive(r.Queue+suffix, true, false, false, false, nil)
	check(r.t, err)
	return q.Messages
}

func (r *rabbitMQ) delete(suffix string) {
	_, err := r.ch.QueueDelete(r.Queue+suffix, false, false, false)
	check(r.t, err)
}

type jetStream struct {
	location
	t      *testing.T
	js     jetstream.JetStream
	charge func(context.Context, jetstream.Msg, handler) error // optional
}

func newJetStream(t *testing.T) *jetStream {
	j := existingJetStream(t)
	j.declare()
	return j
}

// existingJetStream starts a server that has only the stream of orders.
func existingJetStream(t *testing.T) *jetStream {
	if testing.Short() {
		t.Skip("SKIPPED, NO SERVER: go test -short starts no servers")
	}
	s, err := server.NewServer(&server.Options{
		Host: "127.0.0.1", Port: server.RANDOM_PORT, JetStream: true, StoreDir: t.TempDir(), NoSigs: true,
	})
	check(t, err)
	s.Start()
	t.Cleanup(s.Shutdown)
	if !s.ReadyForConnections(patience) {
		t.Fatal("nats-server has not started")
	}
	j := connectJetStream(t, location{URL: s.ClientURL()})
	_, err = j.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "orders", Subjects: []string{"orders.>"}})
	check(t, err)
	return j
}

func connectJetStream(t *testing.T, at location) *jetStream {
	conn, err := nats.Connect(at.URL, nats.Timeout(patience))
	check(t, err)
	t.Cleanup(conn.Close)
	js, err := jetstream.New(conn, jetstream.WithDefaultTimeout(patience))
	check(t, err)
	return &jetStream{location: at, t: t, js: js}
}

func (j *jetStream) declare() {
	consumer, err := brokers.DeclareJetStream(j.t.Context(), j.js, "orders", "billing")
	check(j.t, err)
	config := consumer.CachedInfo().Config
	config.AckWait = brokerTimeout
	_, err = j.js.UpdateConsumer(j.t.Context(), "orders", config)
	check(j.t, err)
}

func (j *jetStream) createConsumer(config jetstream.ConsumerConfig) {
	_, err := j.js.CreateConsumer(j.t.Context(), "orders", config)
	check(j.t, err)
}

func (j *jetStream) publish(subject, order string) {
	_, err := j.js.Publish(j.t.Context(), subject, []byte(order))
	check(j.t, err)
}

// send sets a header that makes every other stream refuse the message, so the recipe must not copy it to a dead letter.
func (j *jetStream) send(order string) {
	m := &nats.Msg{Subject: "orders.paid", Data: []byte(order), Header: nats.Header{"shop": {"north"}}}
	_, err := j.js.PublishMsg(j.t.Context(), m, jetstream.WithExpectStream("orders"), jetstream.WithMsgID(rand.Text()))
	check(j.t, err)
}

func (j *jetStream) consume(ctx context.Context, l *anylistener.TryListener, h handler) error {
	consumer, err := j.js.Consumer(ctx, "orders", "billing")
	if err != nil {
		return err
	}
	return brokers.JetStream{Client: j.js, Listener: l, Charge: func(ctx context.Context, m jetstream.Msg) error {
		if j.charge != nil {
			return j.charge(ctx, m, h)
		}
		if m.Headers().Get("shop") != "north" || m.Subject() != "orders.paid" {
			return errHeaderLost
		}
		return h(ctx, string(m.Data()))
	}}.Consume(ctx, consumer)
}

func (j *jetStream) undelivered() int { return int(j.info().NumPending) }
func (j *jetStream) moveBack()        { check(j.t, brokers.MoveBackJetStream(j.t.Context(), j.js, "billing")) }

func (j *jetStream) deadLetters() int {
	dead, err := j.js.Stream(j.t.Context(), "billing-dead")
	check(j.t, err)
	return int(dead.CachedInfo().State.Msgs)
}

func (j *jetStream) deleteDeadLetterQueue() {
	check(j.t, j.js.DeleteStream(j.t.Context(), "billing-dead"))
}

func (j *jetStream) info() *jetstream.ConsumerInfo {
	consumer, err := j.js.Consumer(j.t.Context(), "orders", "billing")
	check(j.t, err)
	return consumer.CachedInfo()
}
