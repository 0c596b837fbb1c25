package brokers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"math"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
)

// RabbitMQ consumes a queue that [DeclareRabbitMQ] has declared.
type RabbitMQ struct {
	Queue    string
	Listener *anylistener.Listener
	Charge   func(context.Context, amqp.Delivery) error // must not change the headers or acknowledge
}

// Consume handles one message at a time until ctx ends or an error occurs. Call it in one goroutine for each worker.
func (r RabbitMQ) Consume(ctx context.Context, conn *amqp.Connection) error {
	for ctx.Err() == nil {
		ch, err := conn.Channel()
		if err != nil {
			return err
		}
		closed := ch.NotifyClose(make(chan *amqp.Error, 1))
		err = r.receive(ctx, ch)
		_ = ch.Close() // It fails only if the channel is gone.
		reason := <-closed
		if reason == nil {
			return err
		}
		if reason.Code != amqp.PreconditionFailed { // After consumer_timeout, go on with a new channel.
			return reason
		}
		log.Print("opening a new channel: ", reason)
	}
	return ctx.Err()
}

// receive handles the messages of one channel. It prefetches none, because consumer_timeout also runs for a message
// that waits in the client.
func (r RabbitMQ) receive(ctx context.Context, ch *amqp.Channel) error {
	if err := errors.Join(ch.Qos(1, 0, false), ch.Confirm(false)); err != nil {
		return err
	}
	returned := ch.NotifyReturn(make(chan amqp.Return, 1))
	deliveries, err := ch.Consume(r.Queue, "", false, false, false, false, nil)
	for err == nil && ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case d, ok := <-deliveries:
			if !ok {
				return fmt.Errorf("RabbitMQ has ended the consumer of %s", r.Queue)
			}
			err = r.handle(ctx, ch, returned, d)
		}
	}
	return cmp.Or(err, ctx.Err())
}

// handle tries a message once. For a retry, it acknowledges the message only after the retry queue has stored it.
func (r RabbitMQ) handle(ctx context.Context, ch *amqp.Channel, returned chan amqp.Return, d amqp.Delivery) error {
	m := anylistener.Message{Topic: r.Queue, ID: d.MessageId, Body: d.Body, Redelivered: d.Redelivered}
	answer := r.Listener.Try(ctx, m, func(ctx context.Context) error { return r.Charge(ctx, d) })
	if answer.Ack {
		return d.Ack(false)
	}
	if answer.DeadLetter {
		return d.Reject(false) // The broker moves it to the dead-letter queue.
	}
	delete(d.Headers, "CC") // This header would send the retry to other queues, too.
	confirm, err := ch.PublishWithDeferredConfirm("", r.Queue+".retry", true, false, amqp.Publishing{
		Expiration: fmt.Sprint(answer.Delay.Milliseconds()), DeliveryMode: amqp.Persistent, Priority: d.Priority,
		MessageId: d.MessageId, CorrelationId: d.CorrelationId, ReplyTo: d.ReplyTo, Type: d.Type, AppId: d.AppId,
		ContentType: d.ContentType, ContentEncoding: d.ContentEncoding, Timestamp: d.Timestamp,
		Headers: d.Headers, Body: d.Body})
	if err != nil || !confirm.Wait() || len(returned) > 0 {
		return cmp.Or(err, fmt.Errorf("%s.retry did not take a message: check that it exists and is not full", r.Queue))
	}
	return d.Ack(false)
}

// DeclareRabbitMQ declares a queue with its retry queue and its dead-letter queue. It needs RabbitMQ 3.10 or newer.
func DeclareRabbitMQ(ch *amqp.Channel, queue string) error {
	_, err := ch.QueueDeclare(queue+".dead", true, false, false, false,
		amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": math.MaxInt32})
	if err != nil {
		return err
	}
	// A message that is rejected or expires moves from the queue on the left to the queue on the right.
	for from, to := range map[string]string{queue: queue + ".dead", queue + ".retry": queue} {
		_, err := ch.QueueDeclare(from, true, false, false, false, amqp.Table{
			"x-queue-type":              "quorum",
			"x-dead-letter-exchange":    "",
			"x-dead-letter-routing-key": to,
			"x-dead-letter-strategy":    "at-least-once",  // The default can lose a message between two queues.
			"x-overflow":                "reject-publish", // Without it, RabbitMQ ignores that strategy.
			"x-delivery-limit":          math.MaxInt32,    // RabbitMQ 4 would give up after 20 redeliveries.
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// MoveBackRabbitMQ moves the current dead letters of a queue back into it. It publishes each one anew, because a dead
// letter does not run if it arrives as a redelivery.
func MoveBackRabbitMQ(conn *amqp.Connection, queue string) error {
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	defer ch.Close()
	if err := ch.Confirm(false); err != nil {
		return err
	}
	returned := ch.NotifyReturn(make(chan amqp.Return, 1))
	dead, err := ch.QueueDeclarePassive(queue+".dead", true, false, false, false, nil)
	if err != nil {
		return err
	}
	for range dead.Messages {
		d, ok, err := ch.Get(dead.Name, false)
		if !ok {
			return err
		}
		delete(d.Headers, "CC")
		confirm, err := ch.PublishWithDeferredConfirm("", queue, true, false, amqp.Publishing{
			DeliveryMode: amqp.Persistent, Priority: d.Priority, Headers: d.Headers, Body: d.Body,
			MessageId: d.MessageId, CorrelationId: d.CorrelationId, ReplyTo: d.ReplyTo, Type: d.Type, AppId: d.AppId,
			ContentType: d.ContentType, ContentEncoding: d.ContentEncoding, Timestamp: d.Timestamp,
		})
		if err != nil || !confirm.Wait() || len(returned) > 0 {
			return cmp.Or(err, fmt.Errorf("%s did not take a message: check that it exists and is not full", queue))
		}
		if err := d.Ack(false); err != nil {
			return err
		}
	}
	return nil
}
