package grpc

import (
	"context"
	"database/sql"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/grpclistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/pairs"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/rmqcluster"
)

// TestEveryPairWorksOrIsRejected runs all cases only in the long tier, because each retry takes four seconds.
func TestEveryPairWorksOrIsRejected(t *testing.T) {
	t.Parallel()
	pairs.Run(t, tier.Pick(0, 8, math.MaxInt), func(t *testing.T) pairs.Broker {
		d := newDriver(t)
		d.setRetries(pairs.Retries)
		d.server.AccessKey = d.Account("pairs", "*-payments,*-refunds", "*").AccessKey
		return &pairsBroker{d: d}
	})
}

type pairsBroker struct {
	d *driver

	dead   []pairs.Message
	readAt time.Time // when dead was read
}

func (b *pairsBroker) Group() string { return b.d.Group }

func (b *pairsBroker) Create(topic string) {
	b.d.UpdateTopic(topic, 1, 6)
	b.d.Cleanup(func() {
		b.d.DeleteTopic(topic)
		b.d.DeleteTopic(b.d.retryTopicOf(topic))
	})
}

func (b *pairsBroker) Send(m pairs.Message) {
	properties := rmqcluster.Fields{"id": m.ID}
	if m.Key != "" {
		properties[primitive.PropertyKeys] = m.Key
	}
	b.d.SendRaw(m.Topic, 0, 0, []byte(m.Body), properties)
}

func (b *pairsBroker) Consume(ctx context.Context, m pairs.Member) error {
	l, err := grpclistener.New(b.d.Group, m.Store, grpclistener.Options{
		Topics: m.Topics, Fingerprint: m.Fingerprint, KeyWithoutTag: m.KeyWithoutTag, Logger: m.Logger, Guard: m.Guard,
		PauseAfter: m.PauseAfter, NoSweep: true,
	})
	if err != nil {
		return err
	}
	handle := func(ctx context.Context, tx *sql.Tx, got *grpclistener.Message) error {
		return m.Handle(ctx, tx, pairs.Message{Topic: got.Topic, ID: got.Properties["id"], Body: string(got.Body)}, func() {
			got.Topic = "changed"
			clear(got.Properties)
			clear(got.Body)
		})
	}
	for _, topic := range m.Topics {
		if m.InTx {
			err = l.SubscribeTx(topic.Name, "*", handle)
		} else {
			err = l.Subscribe(topic.Name, "*", func(ctx context.Context, got *grpclistener.Message) error {
				return handle(ctx, nil, got)
			})
		}
		if err != nil {
			return err
		}
	}
	m.Created(l)
	return l.Run(ctx, b.d.server)
}

// DeadLetters asks the broker at most twice a second, because the cases call it in a tight loop.
func (b *pairsBroker) DeadLetters() []pairs.Message {
	if time.Since(b.readAt) < 500*time.Millisecond {
		return b.dead
	}
	b.dead = nil
	b.readAt = time.Now()
	for _, m := range b.d.Pull(brokertest.DeadLetters) {
		// The topic of a retried message is the group's retry topic.
		topic := strings.TrimPrefix(m.GetProperty(primitive.PropertyRetryTopic), b.d.retryTopicOf(""))
		b.dead = append(b.dead, pairs.Message{Topic: topic, ID: m.GetProperty("id"), Body: string(m.Body)})
	}
	return b.dead
}
