package brokers_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/sample/recipes/brokers"
)

// The tests of this file add a recipe to a service that already has its queues, streams and handlers.

// checkTwoEvents sends two events of one order. Each must take effect once, although it is retried, becomes a dead
// letter, is moved back and is then sent again. The handler must get a text that contains the event's name.
func checkTwoEvents(t *testing.T, d driver, send func(event string)) {
	var fixed atomic.Bool
	charges := newJournal(t)
	events := start(t, d, 1, func(_ context.Context, route string) error {
		if !fixed.Load() {
			return errDeclined
		}
		charges.add(route)
		return nil
	})
	send("created")
	send("paid")
	awaitDeadLetters(t, d, 2)
	fixed.Store(true)
	d.moveBack()
	events.await("done A1", 2)
	send("created")
	send("paid")
	events.await("done A1", 4)
	got := strings.Join(charges.lines(), " ")
	if strings.Count(got, "created") != 1 || strings.Count(got, "paid") != 1 {
		t.Errorf("got the charges %q, want one for created and one for paid", got)
	}
}

func TestEachEventOfAnOrderRunsOnce(t *testing.T) {
	t.Parallel()
	for name, route := range map[string]func(event string) amqp.Delivery{
		"routing keys": func(event string) amqp.Delivery { return amqp.Delivery{RoutingKey: event} },
		"exchanges":    func(event string) amqp.Delivery { return amqp.Delivery{Exchange: event} },
		"types":        func(event string) amqp.Delivery { return amqp.Delivery{Type: event} },
	} {
		t.Run("RabbitMQ with two "+name, func(t *testing.T) {
			t.Parallel()
			r := newRabbitMQ(t)
			r.charge = func(ctx context.Context, d amqp.Delivery, h handler) error {
				defer clear(d.Headers)
				return h(ctx, d.Exchange+d.RoutingKey+d.Type)
			}
			checkTwoEvents(t, r, func(event string) {
				d := route(event)
				r.route(d.Exchange, d.RoutingKey, amqp.Publishing{Type: d.Type, Body: []byte("A1")})
			})
		})
	}
	t.Run("JetStream with two subjects", func(t *testing.T) {
		t.Parallel()
		j := newJetStream(t)
		j.charge = func(ctx context.Context, m jetstream.Msg, h handler) error { return h(ctx, m.Subject()) }
		checkTwoEvents(t, j, func(event string) { j.publish("orders."+event, "A1") })
	})
}

func TestAHandlersOwnAnswerToTheBrokerLosesNoOrder(t *testing.T) {
	onBothBrokers(t, func(t *testing.T, d driver) {
		var runs atomic.Int32
		answer := func(ack, reject func() error) error {
			switch runs.Add(1) {
			case 1:
				return reject()
			case 2:
				_ = ack()
				return errDeclined
			}
			defer reject() // Handlers defer this call, because JetStream ignores it after an acknowledgement.
			return ack()
		}
		switch d := d.(type) {
		case *rabbitMQ:
			d.charge = func(_ context.Context, m amqp.Delivery, _ handler) error {
				return answer(func() error { return m.Ack(false) }, func() error { return m.Nack(false, true) })
			}
		case *jetStream:
			d.charge = func(_ context.Context, m jetstream.Msg, _ handler) error { return answer(m.Ack, m.Nak) }
		}
		d.send("A1")
		start(t, d, 1, nil).await("done A1", 1)
		if got := runs.Load(); got != 3 {
			t.Errorf("got %d runs, want 3", got)
		}
	})
}

func TestAKeyInAHeaderSurvivesTheDeadLetterQueue(t *testing.T) {
	onBothBrokers(t, func(t *testing.T, d driver) {
		events := newJournal(t)
		switch d := d.(type) {
		case *rabbitMQ:
			events.key = key.Property("no")
			d.route("", "paid", amqp.Publishing{Type: "order", Headers: amqp.Table{"shop": "north", "no": 42}})
		case *jetStream:
			events.key = key.Property(jetstream.MsgIDHeader)
			m := &nats.Msg{Subject: "orders.paid", Header: nats.Header{"shop": {"north"}}}
			_, err := d.js.PublishMsg(t.Context(), m, jetstream.WithMsgID("42"))
			check(t, err)
		}
		events.start(d, 1, failOnce(dedup.Permanent(errDeclined)))
		awaitDeadLetters(t, d, 1)
		d.moveBack()
		events.await("done 42", 1)
	})
}

func TestRabbitMQKeepsTheDeadLettersOfAnExistingQueue(t *testing.T) {
	t.Parallel()
	for name, queues := range map[string]map[string]amqp.Table{
		"classic":                     {"": nil},
		"classic with arguments":      {"": {"x-max-priority": 5, "x-dead-letter-exchange": "missing"}},
		"quorum with a limit":         {"": {"x-queue-type": "quorum", "x-delivery-limit": 1}},
		"a classic dead-letter queue": {"": nil, ".dead": nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := existingRabbitMQ(t, queues)
			r.declare()
			events := start(t, r, 1, func(context.Context, string) error { return errDeclined })
			r.send("A1")
			awaitDeadLetters(t, r, 1)
			events.want("run A1", attempts)
		})
	}
}

func TestRabbitMQRefusesARetryQueueThatWouldDeleteRetries(t *testing.T) {
	t.Parallel()
	r := existingRabbitMQ(t, map[string]amqp.Table{"": nil, ".retry": nil})
	wantError(t, brokers.DeclareRabbitMQ(r.conn, r.Queue), "retrySuffix")
	wantRefusal(t, r, "retrySuffix")
}

func TestRabbitMQRefusesASingleConnection(t *testing.T) {
	t.Parallel()
	r := existingRabbitMQ(t, map[string]amqp.Table{"": nil})
	r.receiving = r.conn
	wantRefusal(t, r, "two different connections")
}

// RabbitMQ takes the retry of an expired message for a cycle: https://github.com/celery/celery/issues/9867.
func TestRabbitMQMovesBackAnExpiredMessageWithItsRoutingKey(t *testing.T) {
	t.Parallel()
	r := newRabbitMQ(t)
	r.charge = func(ctx context.Context, d amqp.Delivery, h handler) error { return h(ctx, d.RoutingKey) }
	r.route("", "paid", amqp.Publishing{Body: []byte("A1"), Expiration: "1"})
	awaitDeadLetters(t, r, 1)
	r.moveBack()
	events := start(t, r, 1, failOnce(errDeclined))
	events.await("done A1", 1)
	events.want("run paid", 2)
}

func TestRabbitMQLeavesTheDeadLettersOfAnotherQueue(t *testing.T) {
	t.Parallel()
	r := newRabbitMQ(t)
	other := existingRabbitMQ(t, map[string]amqp.Table{
		"": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": r.Queue + ".dead"},
	})
	for i, from := range []*rabbitMQ{other, r} {
		from.route("", "paid", amqp.Publishing{Expiration: "1"})
		awaitDeadLetters(t, r, i+1)
	}
	wantError(t, brokers.MoveBackRabbitMQ(r.conn, r.Queue), "some messages stay")
	await(t, "one message in each queue", func() bool { return r.length("") == 1 && r.deadLetters() == 1 })
}

// alarmedConn behaves like a connection during RabbitMQ's memory alarm: from the first publication on, nothing reaches
// the broker. A real alarm would block all other tests.
type alarmedConn struct {
	net.Conn
	blocked *atomic.Bool
	cleared <-chan struct{}
}

func (c alarmedConn) Write(frame []byte) (int, error) {
	const headerSize = 7
	basicPublish := []byte{0, 60, 0, 40}
	if len(frame) > headerSize && bytes.HasPrefix(frame[headerSize:], basicPublish) {
		c.blocked.Store(true)
		<-c.cleared
	}
	return c.Conn.Write(frame)
}

// The client ignores contexts during an alarm: https://github.com/rabbitmq/amqp091-go/issues/178.
func TestAMemoryAlarmStopsNeitherOtherWorkersNorAShutdown(t *testing.T) {
	t.Parallel()
	r := newRabbitMQ(t)
	var blocked atomic.Bool
	alarm, clearAlarm := context.WithCancel(t.Context())
	defer clearAlarm()
	config := amqp.Config{Dial: func(network, address string) (net.Conn, error) {
		conn, err := net.Dial(network, address)
		return alarmedConn{conn, &blocked, alarm.Done()}, err
	}}
	alarmed := *r
	alarmed.conn = dialRabbitMQ(t, r.URL, config)
	alarmed.receiving = dialRabbitMQ(t, r.URL, config)
	events := newJournal(t)
	h := failOnce(errDeclined)
	stop := events.start(&alarmed, 2, h)
	r.send("failing")
	await(t, "a blocked connection", blocked.Load)
	for i := range 5 {
		r.send(fmt.Sprint(i))
		events.await(fmt.Sprint("done ", i), 1)
	}
	stop()
	clearAlarm()
	start(t, r, 1, h).await("done failing", 1)
}

func TestJetStreamKeepsTheSettingsOfAnExistingConsumerAndStream(t *testing.T) {
	t.Parallel()
	j := existingJetStream(t)
	dead, err := j.js.CreateStream(t.Context(), jetstream.StreamConfig{
		Name: "billing-dead", Subjects: []string{"dead.>"}, MaxAge: time.Hour, AllowDirect: true,
	})
	check(t, err)
	wantStream := dead.CachedInfo().Config
	j.createConsumer(jetstream.ConsumerConfig{
		Durable: "billing", Description: "charges", FilterSubject: "orders.paid", MaxAckPending: 1,
		MaxRequestExpires: 10 * time.Second, MaxDeliver: 3, BackOff: []time.Duration{time.Minute, time.Hour},
	})
	want := j.info().Config
	want.MaxDeliver = -1
	want.BackOff = nil
	_, err = brokers.DeclareJetStream(t.Context(), j.js, "orders", "billing")
	check(t, err)
	if got := j.info().Config; !reflect.DeepEqual(got, want) {
		t.Errorf("got the consumer %+v, want %+v", got, want)
	}
	stream, err := dead.Info(t.Context())
	check(t, err)
	if !reflect.DeepEqual(stream.Config, wantStream) {
		t.Errorf("got the stream %+v, want %+v", stream.Config, wantStream)
	}

	j.publish("dead.shipping.orders.paid", "A1")
	j.publish("orders.created", "A1")
	j.send("A1")
	events := start(t, j, 1, failOnce(dedup.Permanent(errDeclined)))
	awaitDeadLetters(t, j, 2)
	j.moveBack()
	events.await("done A1", 1)
	awaitDeadLetters(t, j, 1)
}

func TestJetStreamRefusesSettingsThatLoseMessages(t *testing.T) {
	t.Parallel()
	j := existingJetStream(t)
	declare := func() error {
		_, err := brokers.DeclareJetStream(t.Context(), j.js, "orders", "billing")
		return err
	}
	for setting, config := range map[string]jetstream.ConsumerConfig{
		"AckAll":      {AckPolicy: jetstream.AckAllPolicy},
		"AckNone":     {AckPolicy: jetstream.AckNonePolicy},
		"HeadersOnly": {HeadersOnly: true},
		"MaxDeliver":  {MaxDeliver: 3},
	} {
		config.Durable = "billing"
		j.createConsumer(config)
		wantRefusal(t, j, setting)
		if setting != "MaxDeliver" {
			wantError(t, declare(), setting)
		}
		check(t, j.js.DeleteConsumer(t.Context(), "orders", "billing"))
	}
	for _, config := range []jetstream.StreamConfig{
		{Name: "billing-dead", Subjects: []string{"failed.>"}},
		{Name: "billing-dead", Subjects: []string{"dead.billing.>"}, Retention: jetstream.InterestPolicy},
	} {
		j.deleteDeadLetterQueue()
		_, err := j.js.CreateStream(t.Context(), config)
		check(t, err)
		wantError(t, declare(), "would keep no dead letters")
	}
}

func TestJetStreamMovesBackOnlyIfOtherConsumersMayGetADuplicate(t *testing.T) {
	t.Parallel()
	j := newJetStream(t)
	j.createConsumer(jetstream.ConsumerConfig{Durable: "mail", FilterSubjects: []string{"orders.created", "orders.*.eu"}})
	j.createConsumer(jetstream.ConsumerConfig{Durable: "shipping", FilterSubject: "orders.*"})
	j.publish("dead.billing.orders.paid", "A1")
	wantError(t, brokers.MoveBackJetStream(t.Context(), j.js, "billing"), "[shipping]")
	awaitDeadLetters(t, j, 1)
	check(t, brokers.MoveBackJetStream(t.Context(), j.js, "billing", "shipping"))
	await(t, "one message", func() bool { return j.undelivered() == 1 && j.deadLetters() == 0 })
}

// failOnce returns a handler whose first run fails with err.
func failOnce(err error) handler {
	var failed atomic.Bool
	return func(context.Context, string) error {
		if failed.Swap(true) {
			return nil
		}
		return err
	}
}

// wantRefusal checks that Consume returns an error with this text.
func wantRefusal(t *testing.T, d driver, text string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	wantError(t, d.consume(ctx, nil, nil), text)
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want an error with %q", err, text)
	}
}
