package formats

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
)

// A commit lists the finished records behind a failing one. The reader starts with an empty store, so only these ranges
// keep it from running them again. The commit has a hash of the application. The second application samples all of
// Unicode, so it fails on a new Unicode version if that hash depends on Go's tables.
func TestKafkaRangesOfEveryVersionAreSkipped(t *testing.T) {
	t.Parallel()
	applications := []string{group, everyNthRune(16)}
	inEveryVersion(t, "kafka.txt", func(t *testing.T) (dump string) {
		for _, application := range applications {
			k := newKafka(t)
			k.consume(application, errDown, len(kafkaOrders))
			offsets, err := k.admin.FetchOffsets(t.Context(), group)
			must(t, err)
			c := offsets["orders"][0]
			dump += fmt.Sprintf("%d %d %q\n", c.At, c.LeaderEpoch, c.Metadata)
		}
		return dump
	}, func(t *testing.T, dump string) {
		commits := bytes.NewBufferString(dump)
		for i, application := range applications {
			c := kadm.Offset{Topic: "orders"}
			_, err := fmt.Fscanf(commits, "%d %d %q\n", &c.At, &c.LeaderEpoch, &c.Metadata)
			must(t, err)
			k := newKafka(t)
			must(t, k.admin.CommitAllOffsets(t.Context(), group, kadm.OffsetsList{c}.Offsets()))
			k.send("later")
			expect(t, fmt.Sprint("the orders that application ", i, " ran"), k.consume(application, nil, 3), "[later x1 x2]")
		}
	})
}

// kafkaOrders are the keys and values of the records. Those that start with x fail before the upgrade.
var kafkaOrders = []string{"a", "x1", "b", "c", "x2", "d"}

// kafka is an in-process broker that has kafkaOrders.
type kafka struct {
	t       *testing.T
	options []kgo.Opt
	client  *kgo.Client
	admin   *kadm.Client
}

func newKafka(t *testing.T) kafka {
	var network kfake.VirtualNetwork
	cluster, err := kfake.NewCluster(kfake.Ports(9092), kfake.ListenFn(network.Listen), kfake.SeedTopics(1, "orders"))
	must(t, err)
	t.Cleanup(cluster.Close)
	id := cluster.TopicInfo("orders").TopicID
	dial := func(ctx context.Context, protocol, address string) (net.Conn, error) {
		conn, err := network.DialContext(ctx, protocol, address)
		return &fixedTopicID{Conn: conn, actual: id[:]}, err
	}
	options := []kgo.Opt{kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.Dialer(dial)}
	client, err := kgo.NewClient(options...)
	must(t, err)
	t.Cleanup(client.Close)
	k := kafka{t, options, client, kadm.NewClient(client)}
	k.send(kafkaOrders...)
	return k
}

func (k kafka) send(orders ...string) {
	for _, order := range orders {
		r := &kgo.Record{Topic: "orders", Key: []byte(order), Value: []byte(order)}
		must(k.t, k.client.ProduceSync(k.t.Context(), r).FirstErr())
	}
}

// consume runs a consumer with an empty store until it has run n orders. It returns all that have run, sorted.
func (k kafka) consume(application string, resultOfX error, n int) []string {
	var mu sync.Mutex // guards ran
	var ran []string
	l, err := kafkalistener.New(group, newMemory(k.t), kafkalistener.Options{
		Application: application, Retries: []time.Duration{time.Hour},
		Guard: dedup.Options{Logger: quiet, CallTimeout: callTimeout},
	})
	must(k.t, err)
	must(k.t, l.Subscribe("orders", func(_ context.Context, r *kgo.Record) error {
		mu.Lock()
		defer mu.Unlock()
		ran = append(ran, string(r.Value))
		if r.Value[0] == 'x' {
			return resultOfX
		}
		return nil
	}))
	ctx, cancel := context.WithCancel(k.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- l.Run(ctx, k.options...) }()
	wait.Until(k.t, "the orders have run", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(ran) >= n
	})
	cancel()
	must(k.t, <-ended)
	return slices.Sorted(slices.Values(ran))
}

// fixedTopicID shows clients the same topic ID in every run, because ranges belong to one ID and kfake's is random.
type fixedTopicID struct {
	net.Conn
	actual   []byte
	response bytes.Buffer // the unread part of the current response
}

var shownTopicID = []byte("the orders topic")

func (c *fixedTopicID) Write(request []byte) (int, error) {
	return c.Conn.Write(bytes.ReplaceAll(request, shownTopicID, c.actual))
}

func (c *fixedTopicID) Read(p []byte) (int, error) {
	if c.response.Len() == 0 {
		whole := make([]byte, 1<<16) // kfake writes each response at once.
		n, err := c.Conn.Read(whole)
		if err != nil {
			return 0, err
		}
		c.response.Write(bytes.ReplaceAll(whole[:n], c.actual, shownTopicID))
	}
	return c.response.Read(p)
}
