package listener_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// overwrite changes every part of the messages, and the slice.
func overwrite(msgs ...*primitive.MessageExt) {
	for i, m := range msgs {
		clear(m.Body)
		m.WithKeys([]string{"changed"})
		m.Topic = "forwarded"
		m.Queue.BrokerName = "another"
		m.QueueOffset++
		m.CommitLogOffset++
		msgs[i] = &primitive.MessageExt{Queue: m.Queue}
	}
}

// describe returns the parts of a message that overwrite changes.
func describe(m *primitive.MessageExt) string {
	return fmt.Sprintf("%s %q %s %v %d %d", m.Topic, m.Body, m.GetKeys(), m.Queue, m.QueueOffset, m.CommitLogOffset)
}

func TestChangesToAMessageReachNeitherItsRetryNorItsDeadLetter(t *testing.T) {
	t.Parallel()
	for _, orderly := range []bool{false, true} {
		for _, by := range []string{"Each", "Wrap", "Tx", "Key", "Fingerprint", "Observer", "Decompress"} {
			t.Run(fmt.Sprintf("orderly %v/%s", orderly, by), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { failAfterChange(t, orderly, by) })
			})
		}
	}
}

// failAfterChange fails a batch of two messages until both are dead letters. The argument by identifies the code that
// changes them.
func failAfterChange(t *testing.T, orderly bool, by string) {
	msgs := orders("1", "2")
	stored := map[string]bool{}
	for _, m := range msgs {
		m.Queue = &primitive.MessageQueue{Topic: "orders", BrokerName: "broker"}
		stored[describe(m)] = true
		if by == "Decompress" {
			m.SysFlag = 0x101
		}
	}
	use := func(who string, msgs ...*primitive.MessageExt) {
		for _, m := range msgs {
			if !stored[describe(m)] {
				t.Errorf("%s got %s, want a message as it was stored", who, describe(m))
			}
		}
		if who == by {
			overwrite(msgs...)
		}
	}
	keyFunc := func(who string) *key.Extractor {
		return key.Func(func(m *key.Message) (string, error) {
			use(who, m.Source.(*primitive.MessageExt))
			if who == by {
				clear(m.Body)
			}
			return m.Keys, nil
		})
	}
	o := listener.Options{
		Key: keyFunc("Key"), Topics: []key.Topic{{Name: "orders", Fingerprint: keyFunc("Fingerprint")}},
		BatchSize: 2, BatchParallel: 1, MaxReconsumeTimes: 1, Logger: quiet(),
		Decompress: func(_ string, body []byte) ([]byte, error) {
			clear(body)
			return nil, errBoom
		},
	}
	o.Guard.Observer = dedup.ObserverFunc(func(ctx context.Context, _ dedup.Event) {
		if c, ok := primitive.GetConsumerCtx(ctx); ok {
			use("Observer", c.Msgs...)
		}
	})
	l := newListenerOfKind(t, orderly, "billing", newOrderedQueue(t).store, o)
	dead := 0
	l.SendWith(func(_ context.Context, m *primitive.Message, _ int32) error {
		dead++
		if string(m.Body) != "body of "+m.GetKeys() || m.GetProperty(primitive.PropertyRetryTopic) != "orders" {
			t.Errorf("got the dead letter %q, want the message as it was stored", m)
		}
		return nil
	})
	handle := func(who string, msgs ...*primitive.MessageExt) error {
		err := errBoom
		if msgs[0].ReconsumeTimes > 0 {
			err = dedup.Permanent(err)
		}
		use(who, msgs...)
		return err
	}
	cb := l.Each(func(_ context.Context, m *primitive.MessageExt) error { return handle("Each", m) })
	switch by {
	case "Tx":
		cb = l.Tx(func(_ context.Context, _ *sql.Tx, m *primitive.MessageExt) error { return handle(by, m) })
	case "Wrap":
		cb = l.Wrap(func(_ context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			return retry, handle(by, msgs...)
		})
	}
	ctx := primitive.WithConsumerCtx(context.Background(), &primitive.ConsumeMessageContext{Msgs: msgs})
	if !orderly {
		ctx = primitive.WithConcurrentlyCtx(ctx, primitive.NewConsumeConcurrentlyContext())
	}
	for range 3 {
		result, _ := cb(ctx, msgs...)
		use("the client", msgs...)
		if result == success {
			break
		}
		again(msgs...)
		time.Sleep(time.Minute)
	}
	if dead != 2 {
		t.Errorf("got %d dead letters, want 2", dead)
	}
}
