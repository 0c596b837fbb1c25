package clients_test

import (
	"context"
	"errors"
	"flag"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/brokertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/sample/recipes/clients"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", testserver.KafkaParallel) // The command line can override this.
	os.Exit(m.Run())
}

// recipe runs a listener on the orders of a driver with one client, until ctx ends.
type recipe func(ctx context.Context, d *driver, l *anylistener.Listener, h brokertest.Handler) error

var recipes = map[string]recipe{"Sarama": withSarama, "kafka-go": withKafkaGo}

func withSarama(ctx context.Context, d *driver, l *anylistener.Listener, h brokertest.Handler) error {
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	config.Consumer.Group.Heartbeat.Interval = 500 * time.Millisecond
	group, err := sarama.NewConsumerGroup([]string{d.address}, d.group, config)
	if err != nil {
		return err
	}
	defer group.Close()
	handler := clients.SaramaHandler{Listener: l, Charge: func(ctx context.Context, r *sarama.ConsumerMessage) error {
		m := brokertest.Message{Body: r.Value, Headers: map[string]string{}}
		for _, header := range r.Headers {
			m.Headers[string(header.Key)] = string(header.Value)
		}
		return h(ctx, m)
	}}
	return l.Run(ctx, func(ctx context.Context) (err error) {
		for err == nil && ctx.Err() == nil {
			err = group.Consume(ctx, []string{d.Name(brokertest.Orders)}, handler)
		}
		return err
	})
}

func withKafkaGo(ctx context.Context, d *driver, l *anylistener.Listener, h brokertest.Handler) error {
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers: []string{d.address}, Topic: d.Name(brokertest.Orders), GroupID: d.group,
		IsolationLevel: kafka.ReadCommitted,
		MaxWait:        time.Second, MaxBytes: 10 << 20, HeartbeatInterval: 500 * time.Millisecond,
	})
	defer reader.Close()
	charge := func(ctx context.Context, r kafka.Message) error {
		m := brokertest.Message{Body: r.Value, Headers: map[string]string{}}
		for _, header := range r.Headers {
			m.Headers[header.Key] = string(header.Value)
		}
		return h(ctx, m)
	}
	return l.Run(ctx, func(ctx context.Context) error { return clients.ConsumeKafkaGo(ctx, reader, l, charge) })
}

// driver is the real Kafka and one recipe for package brokertest. The dead letters are those that the hook has got.
type driver struct {
	brokertest.Driver // is nil: the scenarios that call its other methods do not apply

	t                      *testing.T
	client, address, group string
	kafka                  *kgo.Client

	mu   sync.Mutex // guards dead
	dead []brokertest.Message
}

func newDriver(t *testing.T, client string) *driver {
	d := &driver{t: t, client: client, group: "billing-" + store.NewOwner().String()}
	d.address = testserver.Shared(t, "DEDUP_TEST_KAFKA")
	var err error
	d.kafka, err = kgo.NewClient(kgo.SeedBrokers(d.address), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchMaxBytes(64<<20), kgo.MetadataMinAge(100*time.Millisecond))
	d.must(err)
	t.Cleanup(d.kafka.Close)
	return d
}

func (d *driver) must(errs ...error) {
	d.t.Helper()
	if err := errors.Join(errs...); err != nil {
		d.t.Fatal(err)
	}
}

func (d *driver) Name(brokertest.Topic) string { return d.group + "-orders" }

func (d *driver) Create(t brokertest.Topic, queues int) {
	admin := kadm.NewClient(d.kafka)
	_, err := admin.CreateTopic(d.t.Context(), int32(queues), 1, nil, d.Name(t))
	d.must(err)
	d.t.Cleanup(func() {
		_, err := admin.DeleteTopic(context.Background(), d.Name(t))
		d.must(err)
	})
	// A kafka-go reader that joins before the topic is visible gets no partitions, and never asks again.
	for end := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		ends, err := admin.ListEndOffsets(d.t.Context(), d.Name(t))
		if err == nil && ends.Error() == nil && len(ends[d.Name(t)]) == queues {
			return
		}
		if time.Now().After(end) {
			d.t.Fatalf("the new topic is not visible: %v", errors.Join(err, ends.Error()))
		}
	}
}

func (d *driver) Send(t brokertest.Topic, messages ...brokertest.Message) {
	var records []*kgo.Record
	for _, m := range messages {
		r := &kgo.Record{Topic: d.Name(t), Partition: int32(m.Queue), Value: m.Body}
		for name, value := range m.Headers {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
		}
		records = append(records, r)
	}
	d.must(d.kafka.ProduceSync(d.t.Context(), records...).FirstErr())
}

// sendAborted sends an order in a transaction, and aborts the transaction.
func (d *driver) sendAborted(id string) {
	producer, err := kgo.NewClient(kgo.SeedBrokers(d.address), kgo.TransactionalID(d.group))
	d.must(err)
	defer producer.Close()
	header := kgo.RecordHeader{Key: brokertest.IDHeader, Value: []byte(id)}
	order := &kgo.Record{Topic: d.Name(brokertest.Orders), Value: []byte(id), Headers: []kgo.RecordHeader{header}}
	d.must(producer.BeginTransaction())
	d.must(producer.ProduceSync(d.t.Context(), order).FirstErr())
	d.must(producer.EndTransaction(d.t.Context(), kgo.TryAbort))
}

func (d *driver) Read(brokertest.Topic) []brokertest.Message {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.dead)
}

func (d *driver) deadLetter(_ context.Context, m anylistener.Message, _ error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dead = append(d.dead, brokertest.Message{Body: m.Body, Headers: m.Headers})
	return nil
}

func (d *driver) Operator(store.Store, brokertest.Options) brokertest.Operator { return nil }

type consumer struct {
	store.Gauger
	stop func() error
}

func (c consumer) Stop() error { return c.stop() }

func (d *driver) Start(s store.Store, o brokertest.Options, h brokertest.Handler) (brokertest.Consumer, error) {
	l, err := anylistener.New(d.group, s, anylistener.Options{
		Topics: []key.Topic{{Name: d.Name(brokertest.Orders), Fingerprint: o.Fingerprint}}, DeadLetter: d.deadLetter,
		Key: o.Key, MissingKey: o.MissingKey, Policy: o.Policy, Guard: o.Guard,
		Retries: slices.Repeat([]time.Duration{500 * time.Millisecond}, o.Retries),
	})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- recipes[d.client](ctx, d, l, h) }()
	select {
	case <-l.Ready():
		return consumer{l, func() error { cancel(); return <-ended }}, nil
	case err := <-ended:
		cancel()
		return nil, err
	}
}

// committed returns the sum of the group's offsets.
func (d *driver) committed() (sum int64) {
	all, err := kadm.NewClient(d.kafka).FetchOffsets(d.t.Context(), d.group)
	if errors.Is(err, kerr.CoordinatorNotAvailable) { // A new Kafka is still creating its topic for offsets.
		return 0
	}
	d.must(err)
	all.Each(func(o kadm.OffsetResponse) { sum += max(o.At, 0) })
	return sum
}

// members returns how many members the group has, including those that wait for a rebalance.
func (d *driver) members() int {
	groups, err := kadm.NewClient(d.kafka).DescribeGroups(d.t.Context(), d.group)
	d.must(err)
	return len(groups[d.group].Members)
}
