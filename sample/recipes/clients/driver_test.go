package clients_test

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/sample/recipes/clients"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
)

var transactional = flag.Bool("transactional", false, "send all orders of Sarama's shared scenarios in transactions")

// recipeLog is the set of lines that the recipes have logged.
type recipeLog struct{ sync.Map }

var logged recipeLog

func (l *recipeLog) Write(line []byte) (int, error) {
	l.Store(string(line), nil)
	return os.Stderr.Write(line)
}

func (l *recipeLog) has(text string) bool {
	for line := range l.Range {
		if strings.Contains(line.(string), text) {
			return true
		}
	}
	return false
}

func TestMain(m *testing.M) {
	if task := os.Getenv(readerEnv); task != "" {
		runReaderProcess(task)
	}
	_ = flag.Set("test.parallel", testserver.KafkaParallel) // The command line can override this.
	log.SetOutput(&logged)
	os.Exit(m.Run())
}

// recipe runs a listener on the topics of a driver with one client, until ctx ends. The client notices changes sooner
// than by default, and tolerates longer stalls. Its ID gives a single partition to the newest member.
type recipe func(ctx context.Context, d *driver, l *anylistener.Listener, h brokertest.Handler) error

var recipes = map[string]recipe{"Sarama": withSarama, "Reader": withReader, "kafka-go": withKafkaGo}

func withSarama(ctx context.Context, d *driver, l *anylistener.Listener, h brokertest.Handler) error {
	config := clients.SaramaConfig()
	config.ClientID = fmt.Sprint(999 - d.started.Add(1))
	config.Metadata.RefreshFrequency = time.Second
	config.Metadata.Full = false
	config.Consumer.Group.Session.Timeout = 30 * time.Second
	config.Consumer.Group.Heartbeat.Interval = 500 * time.Millisecond
	client, err := sarama.NewClient([]string{d.address}, config)
	if err != nil {
		return err
	}
	defer client.Close()
	handler := clients.SaramaHandler{Listener: l, Charge: func(ctx context.Context, r *sarama.ConsumerMessage) error {
		m := brokertest.Message{Body: r.Value, Headers: map[string]string{}}
		for _, header := range r.Headers {
			m.Headers[string(header.Key)] = string(header.Value)
		}
		if d.overwrite {
			defer overwriteSarama(r)
		}
		return h(ctx, m)
	}}
	return l.Run(ctx, func(ctx context.Context) error {
		return handler.Consume(ctx, client, d.group, d.topics())
	})
}

func withKafkaGo(ctx context.Context, d *driver, l *anylistener.Listener, h brokertest.Handler) error {
	group := kafka.ConsumerGroupConfig{
		Brokers: []string{d.address}, Topics: d.topics(), ID: d.group,
		HeartbeatInterval: 500 * time.Millisecond, PartitionWatchInterval: time.Second, Timeout: time.Minute,
		Dialer: &kafka.Dialer{ClientID: fmt.Sprint(100 + d.started.Add(1))},
	}
	charge := d.kafkaGoHandler(h)
	return l.Run(ctx, func(ctx context.Context) error { return clients.ConsumeKafkaGo(ctx, group, l, charge) })
}

// withReader has a reader for each topic. The first one that ends stops the others.
func withReader(ctx context.Context, d *driver, l *anylistener.Listener, h brokertest.Handler) error {
	var readers []*kafka.Reader
	for _, topic := range d.topics() {
		reader := d.newReader(topic)
		defer reader.Close()
		readers = append(readers, reader)
	}
	charge := d.kafkaGoHandler(h)
	return l.Run(ctx, func(ctx context.Context) error {
		ctx, stop := context.WithCancelCause(ctx)
		defer stop(nil)
		var loops sync.WaitGroup
		for _, reader := range readers {
			loops.Go(func() { stop(clients.ConsumeReader(ctx, reader, l, charge)) })
		}
		loops.Wait()
		return context.Cause(ctx)
	})
}

func (d *driver) newReader(topic string) *kafka.Reader {
	return kafka.NewReader(kafka.ReaderConfig{
		Brokers: []string{d.address}, Topic: topic, GroupID: d.group, StartOffset: d.startOffset,
		CommitInterval: time.Second, WatchPartitionChanges: true, ErrorLogger: kafka.LoggerFunc(log.Printf),
		HeartbeatInterval: 500 * time.Millisecond, PartitionWatchInterval: time.Second, MaxWait: time.Second,
		IsolationLevel: kafka.ReadCommitted, Dialer: &kafka.Dialer{ClientID: fmt.Sprint(100 + d.started.Add(1))},
	})
}

func (d *driver) kafkaGoHandler(h brokertest.Handler) clients.KafkaGoHandler {
	return func(ctx context.Context, r kafka.Message) error {
		if d.overwrite {
			defer overwriteKafkaGo(r)
		}
		return h(ctx, messageOf(r))
	}
}

func messageOf(r kafka.Message) brokertest.Message {
	m := brokertest.Message{Body: r.Value, Headers: map[string]string{}}
	for _, header := range r.Headers {
		m.Headers[header.Key] = string(header.Value)
	}
	return m
}

// driver is the real Kafka and one recipe for package brokertest.
type driver struct {
	t                      *testing.T
	client, address, group string
	recipe                 recipe
	kafka                  *kgo.Client
	admin                  *kadm.Client
	transactional          bool         // Send commits a transaction
	overwrite              bool         // the handler changes its record
	startOffset            int64        // for the Reader
	withMails              atomic.Bool  // the consumers also read the topic Mails
	started                atomic.Int64 // the number of clients so far
	suspended              []*consumer  // the consumers that wait until Create has created their topic

	mu        sync.Mutex // guards consumers
	consumers []*consumer
}

func newDriver(t *testing.T, client string) *driver {
	d := &driver{t: t, client: client, recipe: recipes[client]}
	d.group = cmp.Or(brokertest.JoinedGroup(), "billing-"+store.NewOwner().String())
	d.address = testserver.Shared(t, "DEDUP_TEST_KAFKA")
	d.kafka = d.newClient()
	d.admin = kadm.NewClient(d.kafka)
	t.Cleanup(func() {
		_, err := d.admin.DeleteTopics(context.Background(), d.Name(brokertest.Orders), d.Name(brokertest.DeadLetters))
		d.must(err)
	})
	return d
}

// newClient returns a new client, which knows no deleted topic.
func (d *driver) newClient(o ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(o, kgo.SeedBrokers(d.address), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchMaxBytes(64<<20), kgo.MetadataMinAge(10*time.Millisecond))...)
	d.must(err)
	d.t.Cleanup(c.Close)
	return c
}

func (d *driver) must(errs ...error) {
	d.t.Helper()
	if err := errors.Join(errs...); err != nil {
		d.t.Fatal(err)
	}
}

func (d *driver) GroupName() string { return d.group }

// topics returns the names of the subscribed topics.
func (d *driver) topics() []string {
	if d.withMails.Load() {
		return []string{d.Name(brokertest.Orders), d.Name(brokertest.Mails)}
	}
	return []string{d.Name(brokertest.Orders)}
}

func (d *driver) Name(t brokertest.Topic) string { return d.group + "-" + strings.Fields(string(t))[0] }

// ends returns the end offsets of a topic's available partitions.
func (d *driver) ends(t brokertest.Topic) map[int32]kadm.ListedOffset {
	ends, _ := d.admin.ListEndOffsets(d.t.Context(), d.Name(t)) // a partition that fails is left out
	maps.DeleteFunc(ends[d.Name(t)], func(_ int32, o kadm.ListedOffset) bool { return o.Err != nil })
	return ends[d.Name(t)]
}

// idOf returns the ID that the broker has for a topic, or the zero ID. Kafka responds to a creation or a deletion
// before its broker has applied the change.
func (d *driver) idOf(t brokertest.Topic) kadm.TopicID {
	topics, err := d.admin.ListTopics(kadm.WithAuthorizedOps(context.Background()), d.Name(t)) // This skips the cache.
	d.must(err)
	return topics[d.Name(t)].ID
}

func (d *driver) Create(t brokertest.Topic, queues int) {
	created, err := d.admin.CreateTopic(d.t.Context(), int32(queues), 1, nil, d.Name(t))
	if t == brokertest.DeadLetters && errors.Is(err, kerr.TopicAlreadyExists) { // The hook was quicker.
		return
	}
	d.must(err)
	brokertest.Await(d.t, "the new topic", func() bool { return d.idOf(t) == created.ID && len(d.ends(t)) == queues })
	for _, c := range d.suspended {
		d.must(c.start())
	}
	d.suspended = nil
}

// Delete stops the consumers of a topic until it is created again, as docs/other-clients.md tells the user to.
func (d *driver) Delete(t brokertest.Topic) {
	for _, c := range d.consumers {
		if t == brokertest.Orders && !c.hasEnded() {
			d.must(c.Stop())
			d.suspended = append(d.suspended, c)
		}
	}
	old := d.idOf(t)
	_, err := d.admin.DeleteTopic(context.Background(), d.Name(t)) // A cleanup may call Delete.
	d.must(err)
	brokertest.Await(d.t, "the old topic to go", func() bool { return d.idOf(t) != old })
	if t == brokertest.Orders {
		brokertest.Await(d.t, "the topic and its offsets to go", func() bool {
			return len(d.ends(t)) == 0 && d.committed() == 0
		})
	}
}

func (d *driver) Resize(t brokertest.Topic, queues int) {
	resized, err := d.admin.UpdatePartitions(d.t.Context(), queues, d.Name(t))
	d.must(err, resized.Error())
	brokertest.Await(d.t, "the new partitions", func() bool { return len(d.ends(t)) == queues })
}

func (d *driver) Trim(t brokertest.Topic) {
	deleted, err := d.admin.DeleteRecords(d.t.Context(), kadm.ListedOffsets{d.Name(t): d.ends(t)}.Offsets())
	d.must(err, deleted.Error())
}

func (d *driver) Commit(offset int64) {
	var o kadm.Offsets
	o.AddOffset(d.Name(brokertest.Orders), 0, offset, -1)
	// The commit fails while a new Kafka is still creating its topic for offsets.
	brokertest.Await(d.t, "the commit", func() bool {
		return d.admin.CommitAllOffsets(d.t.Context(), d.group, o) == nil
	})
}

func (d *driver) Send(t brokertest.Topic, messages ...brokertest.Message) {
	if d.transactional && t == brokertest.Orders {
		d.must(d.begin(messages...).EndTransaction(d.t.Context(), kgo.TryCommit))
		return
	}
	d.produce(d.newClient(), t, messages)
}

// begin sends orders in a transaction, and leaves the transaction open.
func (d *driver) begin(orders ...brokertest.Message) *kgo.Client {
	producer := d.newClient(kgo.TransactionalID(store.NewOwner().String()), kgo.TransactionTimeout(5*time.Minute))
	d.must(producer.BeginTransaction())
	d.produce(producer, brokertest.Orders, orders)
	return producer
}

func (d *driver) produce(producer *kgo.Client, t brokertest.Topic, messages []brokertest.Message) {
	var records []*kgo.Record
	for _, m := range messages {
		r := &kgo.Record{Topic: d.Name(t), Partition: int32(m.Queue), Value: m.Body}
		for name, value := range m.Headers {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
		}
		records = append(records, r)
	}
	d.must(producer.ProduceSync(d.t.Context(), records...).FirstErr())
}

func (d *driver) Read(t brokertest.Topic) (all []brokertest.Message) {
	for _, r := range d.records(t) {
		m := brokertest.Message{Body: r.Value, Headers: map[string]string{}}
		for _, h := range r.Headers {
			m.Headers[h.Key] = string(h.Value)
		}
		all = append(all, m)
	}
	return all
}

func (d *driver) records(t brokertest.Topic) (all []*kgo.Record) {
	starts, _ := d.admin.ListStartOffsets(d.t.Context(), d.Name(t)) // A missing topic has no ends.
	n := 0
	for p, end := range d.ends(t) {
		n += int(end.Offset - max(starts[d.Name(t)][p].Offset, 0))
	}
	if n == 0 {
		return nil
	}
	c := d.newClient(kgo.ConsumeTopics(d.Name(t)), kgo.FetchMaxWait(100*time.Millisecond))
	defer c.Close()
	ctx, cancel := context.WithTimeout(d.t.Context(), time.Minute)
	defer cancel()
	for len(all) < n {
		all = append(all, c.PollFetches(ctx).Records()...)
		d.must(ctx.Err())
	}
	return all
}

func (d *driver) Operator(store.Store, brokertest.Options) brokertest.Operator { return nil }

// consumer is a member of the group that can be started again after a stop.
type consumer struct {
	store.Gauger
	start  func() error
	cancel context.CancelFunc
	ended  chan struct{}
	err    error
}

func (c *consumer) Stop() error {
	if c.cancel == nil { // Its topic was never created.
		return nil
	}
	c.cancel()
	<-c.ended
	return c.err
}

func (c *consumer) hasEnded() bool {
	select {
	case <-c.ended:
		return true
	default:
		return false
	}
}

// Start holds a consumer of kafka-go back until its topic exists, as docs/other-clients.md tells the user to.
func (d *driver) Start(s store.Store, o brokertest.Options, h brokertest.Handler) (brokertest.Consumer, error) {
	d.withMails.Store(o.WithMails)
	c := &consumer{}
	c.start = func() error { return d.run(c, s, o, h) }
	if d.client != "Sarama" && len(d.ends(brokertest.Orders)) == 0 {
		d.suspended = append(d.suspended, c)
		return c, nil
	}
	if err := c.start(); err != nil {
		return nil, err
	}
	brokertest.Await(d.t, "the topic, or a log line that it is missing", func() bool {
		return len(d.ends(brokertest.Orders)) > 0 || logged.has(d.Name(brokertest.Orders))
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	d.consumers = append(d.consumers, c)
	return c, nil
}

// awaitFailure waits until the first consumer ends by itself, and returns its error, which Stop then omits.
func (d *driver) awaitFailure() error {
	c := d.consumers[0]
	brokertest.Await(d.t, "the consumer to stop", c.hasEnded)
	err := c.err
	c.err = nil
	return err
}

func (d *driver) deadLetterFunc() (anylistener.DeadLetterFunc, error) {
	if d.client == "Sarama" {
		return clients.SaramaDeadLetter([]string{d.address}, d.Name(brokertest.DeadLetters))
	}
	return clients.KafkaGoDeadLetter([]string{d.address}, d.Name(brokertest.DeadLetters)), nil
}

// run gives c a new listener and client, and waits until the listener is ready.
func (d *driver) run(c *consumer, s store.Store, o brokertest.Options, h brokertest.Handler) error {
	saveDeadLetter, err := d.deadLetterFunc()
	if err != nil {
		return err
	}
	l, err := anylistener.New(d.group, s, saveDeadLetter, anylistener.Options{
		Topics: []key.Topic{{Name: d.Name(brokertest.Orders), Fingerprint: o.Fingerprint}},
		Key:    o.Key, MissingKey: o.MissingKey, Policy: o.Policy, Guard: o.Guard,
		Retries: slices.Repeat([]time.Duration{500 * time.Millisecond}, o.Retries),
	})
	if err != nil {
		return err
	}
	o.Prepare(l)
	ctx, cancel := context.WithCancel(context.Background())
	c.Gauger = l
	c.cancel = cancel
	c.ended = make(chan struct{})
	go func() {
		defer close(c.ended)
		c.err = d.recipe(ctx, d, l, h)
	}()
	select {
	case <-l.Ready():
	case <-c.ended:
	}
	select {
	case <-l.Ready(): // A consumer that has ended since then has still started.
		return nil
	default:
		return c.Stop()
	}
}

// committed returns the sum of the group's offsets.
func (d *driver) committed() (sum int64) {
	all, err := d.admin.FetchOffsets(d.t.Context(), d.group)
	if errors.Is(err, kerr.CoordinatorNotAvailable) { // A new Kafka is still creating its topic for offsets.
		return 0
	}
	d.must(err)
	all.Each(func(o kadm.OffsetResponse) { sum += max(o.At, 0) })
	return sum
}

// members returns how many members the group has, including those that wait for a rebalance.
func (d *driver) members() int {
	groups, err := d.admin.DescribeGroups(d.t.Context(), d.group)
	d.must(err)
	return len(groups[d.group].Members)
}
