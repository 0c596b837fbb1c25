//go:build unix

package dedupctl

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// manyMessages returns how many messages the tests of large topics read.
func manyMessages() int { return tier.Pick(3000, 3000, 1_000_000) }

// parallelUnlessMeasured makes a test parallel, except in the long tier, where it compares rates.
func parallelUnlessMeasured(t *testing.T) {
	if tier.Current() < tier.Long {
		t.Parallel()
	}
}

// measuring lets the subtests for the brokers measure their rates one after another.
var measuring sync.Mutex

var silenceClients = sync.OnceFunc(func() { open.LogTo(slog.New(slog.DiscardHandler)) })

// fill sends n messages to the topic, in batches that go to its two queues in turn.
func (s fixture) fill(t *testing.T, n int, message func(i int) (key, body string)) {
	t.Helper()
	send := s.rocketMQBatches
	if s.broker == "Kafka" {
		send = s.kafkaBatches
	}
	size := min(max(n/10, 1), 500)
	err := send(t, (n+size-1)/size, func(batch int, add func(key, body string)) {
		for i := batch * size; i < min((batch+1)*size, n); i++ {
			add(message(i))
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}

func (s fixture) kafkaBatches(t *testing.T, n int, build func(int, func(key, body string))) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.address), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer client.Close()
	for i := 0; i < n && err == nil; i++ {
		var batch []*kgo.Record
		build(i, func(key, body string) {
			batch = append(batch, &kgo.Record{Topic: s.topic, Partition: int32(i % 2), Key: []byte(key), Value: []byte(body)})
		})
		err = client.ProduceSync(t.Context(), batch...).FirstErr()
	}
	return err
}

func (s fixture) rocketMQBatches(t *testing.T, n int, build func(int, func(key, body string))) error {
	silenceClients()
	c, err := config.Load(s.file)
	if err != nil {
		return err
	}
	p, err := rocketmq.NewProducer(producer.WithNameServer([]string{s.address}), producer.WithGroupName(s.topic),
		producer.WithInstanceName(store.NewOwner().String()),
		producer.WithCredentials(primitive.Credentials{AccessKey: c.RocketMQ.AccessKey, SecretKey: c.RocketMQ.SecretKey.Reveal()}),
		producer.WithRetry(0), producer.WithSendMsgTimeout(wait.Limit)) // a retry after a timeout would add duplicates
	if err != nil {
		return err
	}
	err = p.Start()
	defer p.Shutdown()
	before := s.stored(t, c)
	sent := 0
	for i := 0; i < n && err == nil; i++ {
		var batch []*primitive.Message
		build(i, func(key, body string) {
			batch = append(batch, primitive.NewMessage(s.topic, []byte(body)).WithKeys([]string{key}))
		})
		wait.Until(t, "the broker is not busy", func() bool {
			_, err = p.SendSync(t.Context(), batch...)
			return err == nil || !strings.Contains(err.Error(), "flow control")
		})
		sent += len(batch)
	}
	if err != nil {
		return err
	}
	// A broker adds messages to their queues only after it has acknowledged them.
	wait.UntilCount(t, "the queues to have the messages", sent, func() int { return int(s.stored(t, c) - before) })
	return nil
}

// stored returns how many messages a RocketMQ topic has got.
func (s fixture) stored(t *testing.T, c config.Config) (n int64) {
	records, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	l, err := open.Listener(c, records, open.Options{})
	if err != nil {
		t.Fatal(err)
	}
	b := rmqadmin.NewBroker(l, c.RocketMQ.NameServers, rmqadmin.Options{Credentials: connect.Credentials(c.RocketMQ)})
	queues, err := b.Queues(t.Context(), s.topic)
	if err != nil {
		t.Fatal(err)
	}
	for _, q := range queues {
		n += q.End
	}
	return n
}

// plainRate returns how many messages a second a consumer without this library gets, in batches, with an empty handler
// and in a new group. Like measure, it includes the start. It returns 0 on a cluster that does not create groups,
// and for a run that is too short to measure.
func (s fixture) plainRate(t *testing.T, n int) float64 {
	t.Helper()
	consume := map[string]func(context.Context, func(int)) error{"Kafka": s.plainKafka, "RocketMQ": s.plainRocketMQ}[s.broker]
	if consume == nil || tier.Current() < tier.Long {
		return 0
	}
	var got atomic.Int64
	start := time.Now()
	w := &world{fixture: s, t: t}
	stop := w.inBackground(func(ctx context.Context) error {
		return consume(ctx, func(batch int) { got.Add(int64(batch)) })
	})
	defer stop()
	wait.UntilCount(t, "the plain consumer to get all messages", n, func() int { return int(got.Load()) })
	return float64(n) / time.Since(start).Seconds()
}

func (s fixture) plainKafka(ctx context.Context, count func(int)) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.address), kgo.ConsumeTopics(s.topic), kgo.ConsumerGroup(s.topic+"-plain"))
	if err != nil {
		return err
	}
	defer client.Close()
	for ctx.Err() == nil {
		count(client.PollFetches(ctx).NumRecords())
	}
	return nil
}

func (s fixture) plainRocketMQ(ctx context.Context, count func(int)) error {
	silenceClients()
	c, err := rocketmq.NewPushConsumer(consumer.WithNameServer([]string{s.address}),
		consumer.WithGroupName(s.topic+"-plain"), consumer.WithInstance(s.topic+"-plain"),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset), consumer.WithConsumeMessageBatchMaxSize(32))
	if err != nil {
		return err
	}
	err = c.Subscribe(s.topic, consumer.MessageSelector{},
		func(_ context.Context, batch ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			count(len(batch))
			return consumer.ConsumeSuccess, nil
		})
	if err == nil {
		err = c.Start()
	}
	if err != nil {
		return err
	}
	<-ctx.Done()
	return c.Shutdown()
}

// measure runs a command that reads n messages, logs its rate and peak memory, and returns its output. In the long
// tier, it wants less than 200 MB. The rates are only logged, because other tests run at the same time.
func (s fixture) measure(t *testing.T, n int, plain float64, code int, args ...string) string {
	t.Helper()
	start := time.Now()
	p := call(t, nil, args...)
	megabytes := p.peakMemory() / 1e6
	rate := float64(n) / time.Since(start).Seconds()
	p.exits(t, code)
	t.Logf("%s on %s: %d messages, %d MB, %.0f a second; a plain consumer: %.0f a second",
		args[0], s.broker, n, megabytes, rate, plain)
	if tier.Current() == tier.Long && megabytes >= 200 {
		t.Error("want less than 200 MB")
	}
	return p.stdout.String()
}

// peakMemory waits for the end of the process, and returns its largest resident size in bytes, or 0 without /proc.
// The usage that wait returns is of no use, because on Linux it includes the peak of the parent.
func (p *process) peakMemory() int {
	kilobytes := 0
	for {
		select {
		case <-p.ended:
			return kilobytes << 10
		case <-time.After(10 * time.Millisecond):
			status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Process.Pid)) // it may have ended just now
			_, peak, _ := strings.Cut(string(status), "VmHWM:")
			_, _ = fmt.Sscan(peak, &kilobytes) // after an error the last value stays
		}
	}
}
