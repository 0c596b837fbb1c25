package kafka_test

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
)

const (
	orders      = brokertest.Orders
	retries     = brokertest.Retries
	deadLetters = brokertest.DeadLetters
)

// maxBody makes a batch with one order exactly as large as a broker allows by default.
const maxBody = 1_048_588 - 86

func TestTheScenariosOfEveryBroker(t *testing.T) {
	t.Parallel()
	testserver.Shared(t, "DEDUP_TEST_KAFKA")
	brokertest.Run(t, brokertest.Broker{
		New:         func(t *testing.T, _ bool) brokertest.Driver { return newDriver(t) },
		EmptyBodies: true, SharedWorkers: true, MaxBody: maxBody, MaxHeaders: 1_000_000,
	})
}

func TestPauses(t *testing.T) {
	t.Parallel()
	testserver.Shared(t, "DEDUP_TEST_KAFKA")
	newOrdered := func(t *testing.T, order kafkalistener.Order) *driver {
		d := newDriver(t)
		d.order = order
		return d
	}
	for _, order := range []kafkalistener.Order{kafkalistener.OrderNone, kafkalistener.OrderKey} {
		t.Run(order.String(), func(t *testing.T) {
			t.Parallel()
			brokertest.RunPauses(t, brokertest.Broker{
				New:     func(t *testing.T, _ bool) brokertest.Driver { return newOrdered(t, order) },
				Ordered: order == kafkalistener.OrderKey, SharedRetries: order == kafkalistener.OrderNone,
				HasPauseAfter: true,
			})
		})
	}
	t.Run("OrderPartition rejects PauseAfter", func(t *testing.T) {
		brokertest.RejectPauseAfter(brokertest.NewFixture(t, newOrdered(t, kafkalistener.OrderPartition)))
	})
}

func TestKinds(t *testing.T) {
	t.Parallel()
	testserver.Shared(t, "DEDUP_TEST_KAFKA")
	for _, order := range []kafkalistener.Order{
		kafkalistener.OrderNone, kafkalistener.OrderKey, kafkalistener.OrderPartition,
	} {
		t.Run(order.String(), func(t *testing.T) {
			t.Parallel()
			brokertest.RunKinds(t, brokertest.Broker{
				New: func(t *testing.T, _ bool) brokertest.Driver {
					d := newDriver(t)
					d.order = order
					return d
				},
				Kinds:   brokertest.KafkaKinds(),
				Ordered: order != kafkalistener.OrderNone, HasPauseAfter: order != kafkalistener.OrderPartition,
			})
		})
	}
}

// driver is the real Kafka for package brokertest.
type driver struct {
	t     *testing.T
	group string
	seeds kgo.Opt
	kafka []kgo.Opt // the client options of consumers
	admin *kadm.Client
	order kafkalistener.Order

	cannotJoin bool // a consumer is started when it reports a problem
}

func newDriver(t *testing.T) *driver {
	seeds := kgo.SeedBrokers(testserver.Shared(t, "DEDUP_TEST_KAFKA"))
	d := &driver{
		t: t, group: cmp.Or(brokertest.JoinedGroup(), "billing-"+store.NewOwner().String()), seeds: seeds,
		kafka: []kgo.Opt{
			seeds, kgo.ConsumeStartOffset(kgo.NewOffset().AtEnd()),
			kgo.SessionTimeout(45 * time.Second), kgo.HeartbeatInterval(3 * time.Second),
		},
		order: kafkalistener.OrderNone,
	}
	d.admin = kadm.NewClient(d.client(kgo.MetadataMinAge(10 * time.Millisecond)))
	t.Cleanup(func() {
		_, err := d.admin.DeleteTopics(context.Background(),
			d.Name(orders), d.Name(retries), d.Name(deadLetters))
		d.must(err)
	})
	return d
}

func (d *driver) must(errs ...error) {
	d.t.Helper()
	if err := errors.Join(errs...); err != nil {
		d.t.Fatal(err)
	}
}

// client returns a new client, which knows no deleted topic.
func (d *driver) client(o ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(o, d.seeds)...)
	d.must(err)
	d.t.Cleanup(c.Close)
	return c
}

func (d *driver) GroupName() string { return d.group }

func (d *driver) Name(t brokertest.Topic) string {
	return d.group + map[brokertest.Topic]string{
		orders: "-orders", retries: "-retry", deadLetters: "-dead", brokertest.Mails: "-mails",
	}[t]
}

// ends returns the end offset of each of a topic's partitions that responds.
func (d *driver) ends(t brokertest.Topic) map[int32]kadm.ListedOffset {
	ends, _ := d.admin.ListEndOffsets(d.t.Context(), d.Name(t)) // a partition that fails is left out
	maps.DeleteFunc(ends[d.Name(t)], func(_ int32, o kadm.ListedOffset) bool { return o.Err != nil })
	return ends[d.Name(t)]
}

func (d *driver) Create(t brokertest.Topic, queues int) { d.createWith(t, queues, nil) }

func (d *driver) createWith(t brokertest.Topic, queues int, config map[string]*string) {
	_, err := d.admin.CreateTopic(d.t.Context(), int32(queues), 1, config, d.Name(t))
	if (t == retries || t == deadLetters) && errors.Is(err, kerr.TopicAlreadyExists) {
		queues = 1
		err = nil // a running consumer was quicker
	}
	d.must(err)
	brokertest.Await(d.t, "the new topic", func() bool { return len(d.ends(t)) >= queues })
}

func (d *driver) Resize(t brokertest.Topic, queues int) {
	resized, err := d.admin.UpdatePartitions(d.t.Context(), queues, d.Name(t))
	d.must(err, resized.Error())
	brokertest.Await(d.t, "the new partitions", func() bool { return len(d.ends(t)) == queues })
}

func (d *driver) Delete(t brokertest.Topic) {
	ctx := context.Background() // A cleanup may call Delete.
	id := func() kadm.TopicID {
		topics, err := d.admin.ListTopics(kadm.WithAuthorizedOps(ctx), d.Name(t))
		d.must(err)
		return topics[d.Name(t)].ID
	}
	if old := id(); old != (kadm.TopicID{}) {
		_, err := d.admin.DeleteTopic(ctx, d.Name(t))
		d.must(err)
		brokertest.Await(d.t, "the topic to go", func() bool { return id() != old })
	}
}

func (d *driver) Trim(t brokertest.Topic) {
	deleted, err := d.admin.DeleteRecords(d.t.Context(), kadm.ListedOffsets{d.Name(t): d.ends(t)}.Offsets())
	d.must(err, deleted.Error())
}

func (d *driver) Send(t brokertest.Topic, messages ...brokertest.Message) {
	var records []*kgo.Record
	for _, m := range messages {
		records = append(records, d.record(t, m))
	}
	options := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(64 << 20)}
	if slices.ContainsFunc(messages, func(m brokertest.Message) bool { return m.Kind == brokertest.Transactional }) {
		c := d.client(append(options, kgo.TransactionalID(store.NewOwner().String()))...)
		d.must(c.BeginTransaction())
		d.must(c.ProduceSync(d.t.Context(), records...).FirstErr())
		d.must(c.EndTransaction(d.t.Context(), kgo.TryCommit))
		return
	}
	c := d.client(options...)
	defer c.Close()
	d.must(c.ProduceSync(d.t.Context(), records...).FirstErr())
}

func (d *driver) record(t brokertest.Topic, m brokertest.Message) *kgo.Record {
	r := &kgo.Record{Topic: d.Name(t), Partition: int32(m.Queue), Value: m.Body}
	if m.Key != "" {
		r.Key = []byte(m.Key)
	}
	for name, value := range m.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	return r
}

// messageOf keeps the first of several headers with one name.
func messageOf(r *kgo.Record) brokertest.Message {
	m := brokertest.Message{Body: r.Value, Headers: map[string]string{}}
	for _, h := range slices.Backward(r.Headers) {
		m.Headers[h.Key] = string(h.Value)
	}
	return m
}

func (d *driver) Read(t brokertest.Topic) (all []brokertest.Message) {
	starts, _ := d.admin.ListStartOffsets(d.t.Context(), d.Name(t)) // a missing topic has no ends
	n := 0
	for p, end := range d.ends(t) {
		n += int(end.Offset - starts[d.Name(t)][p].Offset)
	}
	if n == 0 {
		return nil
	}
	c := d.client(kgo.ConsumeTopics(d.Name(t)))
	defer c.Close()
	ctx, cancel := context.WithTimeout(d.t.Context(), wait.Limit)
	defer cancel()
	for len(all) < n {
		c.PollFetches(ctx).EachRecord(func(r *kgo.Record) { all = append(all, messageOf(r)) })
		d.must(ctx.Err())
	}
	return all
}

func (d *driver) Commit(offset int64) {
	var o kadm.Offsets
	o.AddOffset(d.Name(orders), 0, offset, -1)
	d.must(d.admin.CommitAllOffsets(d.t.Context(), d.group, o))
}

// hasOffsets reports whether a topic exists and the group has an offset for each of its partitions.
func (d *driver) hasOffsets(t brokertest.Topic) bool {
	committed, _ := d.admin.FetchOffsets(d.t.Context(), d.group) // the caller asks again
	n := len(committed[d.Name(t)])
	return n > 0 && n == len(d.ends(t))
}

func (d *driver) listener(s store.Store, o brokertest.Options) (*kafkalistener.Listener, error) {
	return kafkalistener.New(d.group, s, kafkalistener.Options{
		Topics: []key.Topic{{Name: d.Name(orders), Fingerprint: o.Fingerprint}},
		Key:    o.Key, MissingKey: o.MissingKey, Policy: o.Policy, Guard: o.Guard,
		Parallel: cmp.Or(o.Workers, o.Parallel), PauseAfter: o.PauseAfter,
		Order: d.order, Retries: append([]time.Duration{}, slices.Repeat([]time.Duration{time.Second}, o.Retries)...),
	})
}

// consumer is a running Listener or Transform.
type consumer struct {
	store.Gauger
	cancel context.CancelFunc
	ended  chan struct{}
	err    error
}

func (c *consumer) Stop() error {
	c.cancel()
	<-c.ended
	return c.err
}

func runInBackground(run func(context.Context) error) *consumer {
	ctx, cancel := context.WithCancel(context.Background())
	c := &consumer{cancel: cancel, ended: make(chan struct{})}
	go func() {
		defer close(c.ended)
		c.err = run(ctx)
	}()
	return c
}

// awaitStart returns when the group has its offsets, the consumer reports an expected problem, or Run has failed.
func (d *driver) awaitStart(c *consumer, joined func() bool) (brokertest.Consumer, error) {
	problem := func(g store.Gauge) bool { return g.Name == "broker_problems" && g.Value > 0 }
	for end := time.Now().Add(wait.Limit); time.Now().Before(end); {
		if slices.ContainsFunc(c.Gauges(), problem) && (d.cannotJoin || len(d.ends(orders)) == 0) {
			return c, nil
		}
		if joined() && d.hasOffsets(orders) && (d.order != kafkalistener.OrderNone || d.hasOffsets(retries)) {
			return c, nil
		}
		select {
		case <-c.ended:
			return nil, c.err
		case <-time.After(100 * time.Millisecond):
		}
	}
	return nil, cmp.Or(c.Stop(), errors.New("the consumer has not started"))
}

func (d *driver) Start(s store.Store, o brokertest.Options, h brokertest.Handler) (brokertest.Consumer, error) {
	l, err := d.listener(s, o)
	if err != nil {
		return nil, err
	}
	handle := func(ctx context.Context, r *kgo.Record) error { return h(ctx, messageOf(r)) }
	err = l.Subscribe(d.Name(orders), handle)
	if err == nil && o.WithMails {
		err = l.Subscribe(d.Name(brokertest.Mails), handle)
	}
	if err != nil {
		return nil, err
	}
	o.Prepare(l)
	c := runInBackground(func(ctx context.Context) error { return l.Run(ctx, d.kafka...) })
	c.Gauger = l
	return d.awaitStart(c, func() bool {
		select {
		case <-l.Ready():
			return !o.WithMails || d.hasOffsets(brokertest.Mails)
		default:
			return false
		}
	})
}

func (d *driver) Operator(s store.Store, o brokertest.Options) brokertest.Operator {
	l, err := d.listener(s, o)
	d.must(err)
	broker := l.Broker(d.client())
	return broker.(brokertest.Operator)
}
