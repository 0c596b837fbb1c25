package brokers

import (
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
)

// JetStream reads from a consumer that [DeclareJetStream] has created.
type JetStream struct {
	Client   jetstream.JetStream
	Listener *anylistener.Listener
	Charge   func(context.Context, jetstream.Msg) error // must not change the headers or acknowledge
}

// Consume handles one message at a time until ctx ends or an error occurs. Call it in one goroutine for each worker.
// It prefetches no message, because AckWait also runs for a message that waits in the client.
func (j JetStream) Consume(ctx context.Context, consumer jetstream.Consumer) error {
	for ctx.Err() == nil {
		msg, err := consumer.Next(jetstream.FetchContext(ctx))
		if errors.Is(err, nats.ErrTimeout) || errors.Is(err, jetstream.ErrNoHeartbeat) { // The server is idle or slow.
			continue
		}
		if err != nil {
			return err
		}
		if err := j.handle(ctx, msg); err != nil {
			log.Print("the message comes again after AckWait: ", err)
		}
	}
	return ctx.Err()
}

// handle tries a message once. It acknowledges a dead letter only after the dead-letter stream has stored it.
func (j JetStream) handle(ctx context.Context, msg jetstream.Msg) error {
	meta, err := msg.Metadata()
	if err != nil {
		return err
	}
	m := anylistener.Message{Topic: msg.Subject(), Body: msg.Data(), KeepAlive: msg.InProgress}
	m.ID = fmt.Sprintf("%d@%d", meta.Sequence.Stream, meta.Timestamp.UnixNano())
	m.Redelivered = meta.NumDelivered > 1
	answer := j.Listener.Try(ctx, m, func(ctx context.Context) error { return j.Charge(ctx, msg) })
	if answer.DeadLetter { // Term would keep no copy. With the ID, the stream stores a repeated dead letter once.
		dead := &nats.Msg{Subject: "dead." + meta.Consumer + "." + msg.Subject(), Header: msg.Headers(), Data: m.Body}
		maps.DeleteFunc(dead.Header, func(name string, _ []string) bool { return strings.HasPrefix(name, "Nats-") })
		if _, err := j.Client.PublishMsg(context.WithoutCancel(ctx), dead, jetstream.WithMsgID(m.ID)); err != nil {
			return err
		}
	} else if !answer.Ack {
		return msg.NakWithDelay(answer.Delay)
	}
	return msg.Ack()
}

// DeclareJetStream creates a group's consumer on a stream, and the stream for the group's dead letters.
func DeclareJetStream(ctx context.Context, js jetstream.JetStream, stream, group string) (jetstream.Consumer, error) {
	source, err := js.Stream(ctx, stream)
	if err != nil {
		return nil, err
	}
	_, err = js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{
		Name: group + "-dead", Subjects: []string{"dead." + group + ".>"}, Replicas: source.CachedInfo().Config.Replicas,
	})
	if err != nil {
		return nil, err
	}
	return source.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{
		Durable:       group,
		AckPolicy:     jetstream.AckExplicitPolicy,
		AckWait:       30 * time.Second,
		MaxDeliver:    -1, // A limit would also count busy keys and store outages, and leave no dead letter.
		MaxAckPending: -1, // By default, 1,000 messages that wait for a retry stop all others.
	})
}

// MoveBackJetStream publishes the current dead letters of a group to their original subjects, and deletes them.
func MoveBackJetStream(ctx context.Context, js jetstream.JetStream, group string) error {
	dead, err := js.Stream(ctx, group+"-dead")
	if err != nil {
		return err
	}
	for range dead.CachedInfo().State.Msgs {
		oldest, err := dead.GetMsg(ctx, 1, jetstream.WithGetMsgSubject(">"))
		if err != nil {
			return err
		}
		subject := strings.TrimPrefix(oldest.Subject, "dead."+group+".")
		oldest.Header.Del(jetstream.MsgIDHeader) // The stream would drop a message whose ID it has just seen.
		if _, err := js.PublishMsg(ctx, &nats.Msg{Subject: subject, Header: oldest.Header, Data: oldest.Data}); err != nil {
			return err
		}
		if err := dead.DeleteMsg(ctx, oldest.Sequence); err != nil {
			return err
		}
	}
	return nil
}
