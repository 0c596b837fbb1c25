package clients_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/sample/internal/clients"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// ledger counts charges, and fails the first one of each fifth order.
type ledger struct {
	mu      sync.Mutex
	charges map[string]int
	failed  map[string]bool
	all     chan struct{} // closed when each order is charged
}

const orders = 50

func (b *ledger) charge(order string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if order[len(order)-1] == '5' && !b.failed[order] {
		b.failed[order] = true
		return errors.New("try again")
	}
	if b.charges[order]++; len(b.charges) == orders && b.charges[order] == 1 {
		close(b.all)
	}
	return nil
}

func newGuard(t *testing.T) *dedup.Guard {
	records, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	guard, err := dedup.New(records, dedup.Options{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return guard
}

func TestOtherKafkaClientsChargeEachOrderOnce(t *testing.T) {
	for name, consume := range map[string]func(ctx context.Context, address, topic string, guard *dedup.Guard, b *ledger) error{
		"Sarama": func(ctx context.Context, address, topic string, guard *dedup.Guard, b *ledger) error {
			config := sarama.NewConfig()
			config.Consumer.Offsets.Initial = sarama.OffsetOldest
			group, err := sarama.NewConsumerGroup([]string{address}, topic, config)
			if err != nil {
				return err
			}
			defer group.Close()
			handler := clients.SaramaHandler{
				Guard: guard, Charge: func(_ context.Context, m *sarama.ConsumerMessage) error { return b.charge(string(m.Key)) },
			}
			for err == nil && ctx.Err() == nil {
				err = group.Consume(ctx, []string{topic}, handler)
			}
			return err
		},
		"kafka-go": func(ctx context.Context, address, topic string, guard *dedup.Guard, b *ledger) error {
			r := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{address}, Topic: topic, GroupID: topic, StartOffset: kafka.FirstOffset})
			defer r.Close()
			return clients.ConsumeKafkaGo(ctx, r, guard, func(_ context.Context, m kafka.Message) error { return b.charge(string(m.Key)) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			address, topic := testserver.Shared(t, "DEDUP_TEST_KAFKA"), "clients-"+store.NewOwner().String()
			send(t, address, topic)
			b := &ledger{charges: map[string]int{}, failed: map[string]bool{}, all: make(chan struct{})}
			ctx, stop := context.WithTimeout(t.Context(), time.Minute)
			defer stop()
			ended := make(chan error, 1)
			go func() { ended <- consume(ctx, address, topic, newGuard(t), b) }()
			select {
			case <-b.all:
			case err := <-ended:
				t.Fatalf("it ended early: %v", err)
			}
			time.Sleep(time.Second) // for a duplicate that would be charged
			stop()
			if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
			for order, n := range b.charges {
				if n != 1 {
					t.Errorf("%s was charged %d times", order, n)
				}
			}
		})
	}
}

// send publishes each order twice.
func send(t *testing.T, address, topic string) {
	w := &kafka.Writer{
		Addr: kafka.TCP(address), Topic: topic, AllowAutoTopicCreation: true, BatchTimeout: 10 * time.Millisecond,
		RequiredAcks: kafka.RequireAll, // by default nobody notices that a new partition is not ready
	}
	defer w.Close()
	var all []kafka.Message
	for i := range 2 * orders {
		all = append(all, kafka.Message{Key: fmt.Append(nil, "order-", i%orders)})
	}
	err := errors.New("not sent")
	for end := time.Now().Add(30 * time.Second); err != nil && time.Now().Before(end); {
		err = w.WriteMessages(t.Context(), all...) // fails until the topic is there
	}
	if err != nil {
		t.Fatal(err)
	}
}

type view struct{ keys []string }

func (v *view) GetTopic() string  { return "orders" }
func (v *view) GetKeys() []string { return v.keys }
func (v *view) GetBody() []byte   { return nil }

type simple struct{ acked, later int }

func (s *simple) Ack(context.Context, *view) error                   { s.acked++; return nil }
func (s *simple) ChangeInvisibleDuration(*view, time.Duration) error { s.later++; return nil }

func TestAViewIsAcknowledgedWhenItsOrderIsCharged(t *testing.T) {
	guard, c, runs := newGuard(t), &simple{}, 0
	charge := func(context.Context, *view) error {
		if runs++; runs == 1 {
			return errors.New("try again")
		}
		return nil
	}
	for range 3 {
		if err := clients.HandleView(t.Context(), c, guard, &view{[]string{"A1"}}, charge); err != nil {
			t.Fatal(err)
		}
	}
	if runs != 2 || c.acked != 2 || c.later != 1 {
		t.Errorf("got %d runs, %+v, want 2, 2 acknowledged and 1 later", runs, *c)
	}
}
