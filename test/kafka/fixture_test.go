package kafka_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// fixture is a Kafka with a topic for orders, a client for the test, and a store.
type fixture struct {
	*testing.T
	kafka  []kgo.Opt // how to reach it
	client *kgo.Client
	store  store.Store
	orders string // the topic
	group  string
	limit  time.Duration // how long eventually and read wait

	duplicates atomic.Int64 // that were skipped
}

// onEach runs a test in a bubble with the fake broker, and with the real one.
func onEach(t *testing.T, partitions int32, test func(r *fixture)) {
	t.Parallel()
	t.Run("kfake", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) { test(newFakeFixture(t, partitions)) })
	})
	t.Run("Kafka", func(t *testing.T) {
		t.Parallel()
		test(newFixture(t, partitions, kgo.SeedBrokers(testserver.Shared(t, "DEDUP_TEST_KAFKA"))))
	})
}

// newFakeFixture is for a bubble of synctest.
func newFakeFixture(t *testing.T, partitions int32, change ...func(*kfake.Cluster)) *fixture {
	return newFakeCluster(t, []int{9092}, partitions, change...)
}

// newFakeCluster is newFakeFixture with a broker for each port.
func newFakeCluster(t *testing.T, ports []int, partitions int32, change ...func(*kfake.Cluster)) *fixture {
	var network kfake.VirtualNetwork
	cluster, err := kfake.NewCluster(kfake.Ports(ports...), kfake.ListenFn(network.Listen))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	for _, change := range change {
		change(cluster)
	}
	r := newFixture(t, partitions, kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.Dialer(network.DialContext))
	r.limit = 30 * time.Second // Fake time does not depend on the speed of the machine.
	return r
}

func newFixture(t *testing.T, partitions int32, kafka ...kgo.Opt) *fixture {
	id := store.NewOwner().String()[:8]
	r := &fixture{T: t, kafka: kafka, orders: "orders-" + id, group: "billing-" + id, limit: wait.Limit}
	patient := kgo.UnknownTopicRetries(-1) // a busy broker shows a new topic late
	var err error
	if r.store, err = memstore.New(memstore.Options{}); err != nil {
		t.Fatal(err)
	}
	if r.client, err = kgo.NewClient(append(slices.Clip(kafka), patient)...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.client.Close)
	admin := kadm.NewClient(r.client)
	if _, err := admin.CreateTopic(t.Context(), partitions, 1, nil, r.orders); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, err := admin.DeleteTopics(context.Background(), r.orders, r.group+"-dead", r.group+"-retry"); err != nil {
			t.Error(err)
		}
	})
	return r
}

// recreateOrders replaces the topic with an empty one that has one partition.
//
// Kafka responds before its broker has applied the change. Until then, even a new client gets the old topic's ID, and
// its records are rejected or deleted with that topic. The group's old offset is deleted later still.
func (r *fixture) recreateOrders() {
	r.Helper()
	admin := kadm.NewClient(r.client)
	_, err := admin.DeleteTopic(r.Context(), r.orders)
	r.must(err)
	var created kadm.CreateTopicResponse
	r.eventually("the topic is created", func() bool {
		created, err = admin.CreateTopic(r.Context(), 1, 1, nil, r.orders)
		return err == nil
	})
	r.eventually("the broker has the new topic", func() bool {
		topics, err := admin.ListTopics(kadm.WithAuthorizedOps(r.Context()), r.orders) // This skips the cache.
		r.must(err)
		return topics[r.orders].ID == created.ID
	})
	r.eventually("the old offset is deleted", func() bool { return r.committed() == kadm.Offset{} })
	r.client.PurgeTopicsFromClient(r.orders)
}

// send publishes records with these bodies. The Kafka key is the part before a colon.
func (r *fixture) send(bodies ...string) {
	r.Helper()
	for _, body := range bodies {
		record := kgo.KeySliceRecord([]byte(body[:1]), []byte(body))
		record.Topic = r.orders
		if err := r.client.ProduceSync(r.Context(), record).FirstErr(); err != nil {
			r.Fatal(err)
		}
	}
}

// produce publishes a record to the partition that it names, with a new client, which knows no deleted topic.
func (r *fixture) produce(record *kgo.Record) {
	r.Helper()
	c, err := kgo.NewClient(append(slices.Clip(r.kafka),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1), kgo.ProducerLinger(0))...)
	r.must(err)
	defer c.Close()
	r.must(c.ProduceSync(r.Context(), record).FirstErr())
}

// start runs a consumer of the group billing until stop is called or the test ends.
func (r *fixture) start(o kafkalistener.Options, h kafkalistener.Handler) (stop func() error) {
	r.Helper()
	if o.Key == nil {
		o.Key = body
	}
	if o.Guard.Logger == nil && os.Getenv("DEDUP_TEST_LOG") == "" {
		o.Guard.Logger = slog.New(slog.DiscardHandler)
	}
	o.Guard.Observer = dedup.ObserverFunc(func(_ context.Context, e dedup.Event) {
		if e.Duplicate() {
			r.duplicates.Add(1)
		}
	})
	l, err := kafkalistener.New(r.group, r.store, o)
	if err != nil {
		r.Fatal(err)
	}
	if err := l.Subscribe(r.orders, h); err != nil {
		r.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	kafka := r.kafka
	go func() { ended <- l.Run(ctx, kafka...) }()
	stop = sync.OnceValue(func() error { cancel(); return <-ended })
	r.Cleanup(func() {
		if err := stop(); err != nil {
			r.Error(err)
		}
	})
	return stop
}

// body is a key function for bodies that are keys.
var body = key.Func(func(m *key.Message) (string, error) { return string(m.Body), nil })

// handlerLog has what ran, in order.
type handlerLog struct {
	mu   sync.Mutex
	runs []string
}

func (d *handlerLog) add(what string) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.runs = append(d.runs, what)
	return len(d.runs)
}

// Write lets a handlerLog collect the lines of a logger.
func (d *handlerLog) Write(line []byte) (int, error) {
	d.add(string(line))
	return len(line), nil
}

func (d *handlerLog) all() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return append([]string(nil), d.runs...)
}

func (r *fixture) eventually(what string, ok func() bool) {
	r.Helper()
	r.eventuallyIn(r.limit, what, ok)
}

func (r *fixture) eventuallyIn(d time.Duration, what string, ok func() bool) {
	r.Helper()
	for end := time.Now().Add(d); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			r.Fatalf("timed out after %v: %s", d, what)
		}
	}
}

// lag is how many orders are not committed by the group.
func (r *fixture) lag() int64 {
	r.Helper()
	all, err := kadm.NewClient(r.client).Lag(r.Context(), r.group)
	if err != nil {
		r.Fatal(err)
	}
	sum := int64(0)
	for _, g := range all {
		for _, p := range g.Lag[r.orders] {
			sum += p.Lag
		}
	}
	return sum
}

// end is how many records a topic has.
func (r *fixture) end(topic string) (n int64) {
	r.Helper()
	ends, err := kadm.NewClient(r.client).ListEndOffsets(r.Context(), topic)
	if err != nil {
		r.Fatal(err)
	}
	ends.Each(func(o kadm.ListedOffset) { n += max(o.Offset, 0) })
	return n
}

// read returns the first records of a topic.
func (r *fixture) read(topic string, n int, o ...kgo.Opt) (found []*kgo.Record) {
	r.Helper()
	c, err := kgo.NewClient(append(append(r.kafka[:len(r.kafka):len(r.kafka)], o...), kgo.ConsumeTopics(topic))...)
	if err != nil {
		r.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(r.Context(), r.limit)
	defer cancel()
	for len(found) < n {
		fetches := c.PollFetches(ctx)
		if ctx.Err() != nil {
			r.Fatalf("got %d records in %s, want %d", len(found), topic, n)
		}
		found = append(found, fetches.Records()...)
	}
	return found
}

var errTry = fmt.Errorf("try again")

// fails returns err the first n times for each argument.
func fails(n int, err error) func(string) error {
	var mu sync.Mutex
	runs := map[string]int{}
	return func(what string) error {
		mu.Lock()
		defer mu.Unlock()
		if runs[what]++; runs[what] <= n {
			return err
		}
		return nil
	}
}

func (r *fixture) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *fixture) wantInAnyOrder(got []string, want ...string) {
	r.Helper()
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		r.Errorf("got %q, want %q", got, want)
	}
}
