package kafka_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// failingDecompressor fails like a batch with invalid compression. It takes a millisecond, so that the fake clock
// advances even in a busy loop.
type failingDecompressor struct{ calls *atomic.Int64 }

func (d failingDecompressor) Decompress([]byte, kgo.CompressionCodecType) ([]byte, error) {
	d.calls.Add(1)
	time.Sleep(time.Millisecond)
	return nil, errTry
}

// failFetches responds to each fetch with an error code and counts the fetches.
func failFetches(c *kfake.Cluster, code int16, fetches *atomic.Int64) {
	c.ControlKey(int16(kmsg.Fetch), func(request kmsg.Request) (kmsg.Response, error, bool) {
		if fetches.Add(1) > 1000 { // A busy loop would stop the fake clock.
			return nil, nil, false
		}
		c.KeepControl()
		response := request.ResponseKind().(*kmsg.FetchResponse)
		for _, t := range request.(*kmsg.FetchRequest).Topics {
			p := kmsg.NewFetchResponseTopicPartition()
			p.ErrorCode = code
			response.Topics = append(response.Topics, kmsg.FetchResponseTopic{
				Topic: t.Topic, TopicID: t.TopicID, Partitions: []kmsg.FetchResponseTopicPartition{p},
			})
		}
		return response, nil, true
	})
}

func TestAPartitionThatCannotBeReadStaysAProblem(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(*fixture, *kfake.Cluster, *atomic.Int64){
		"the broker finds a corrupt batch": func(_ *fixture, c *kfake.Cluster, tries *atomic.Int64) {
			failFetches(c, kerr.CorruptMessage.Code, tries)
		},
		"a batch cannot be decompressed": func(r *fixture, _ *kfake.Cluster, tries *atomic.Int64) {
			r.kafka = append(r.kafka, kgo.WithDecompressor(failingDecompressor{tries}))
		},
		"a batch is above the client's limit": func(r *fixture, _ *kfake.Cluster, _ *atomic.Int64) {
			r.kafka = append(r.kafka, kgo.MaxDecompressBatchBytes(2000))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var cluster *kfake.Cluster
				var tries atomic.Int64
				r := newFakeFixture(t, 1, func(c *kfake.Cluster) { cluster = c })
				r.send(strings.Repeat("a", 10_000))
				damage(r, cluster, &tries)
				log := &handlerLog{}
				o := kafkalistener.Options{Guard: dedup.Options{Logger: slog.New(slog.NewTextHandler(log, nil))}}
				r.start(o, func(context.Context, *kgo.Record) error { return nil })
				time.Sleep(time.Minute)
				got := fmt.Sprint(log.all())
				if !strings.Contains(got, "cannot be read") || strings.Contains(got, "all its messages again") {
					t.Errorf("got the log %.1000s, want a lasting problem", got)
				}
				if n := tries.Load(); n > 120 {
					t.Errorf("got %d tries in a minute, want about 60 at most", n)
				}
			})
		})
	}
}

// removeLeader makes a partition look as if its only broker had stopped, until the fault is removed.
func removeLeader(c *kfake.Cluster, topic string, partition int32) *kfake.FaultHandle {
	return c.Fault(kfake.Fault{
		Keys:  []kmsg.Key{kmsg.Metadata, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch},
		Topic: topic, Partitions: []int32{partition}, Err: kerr.LeaderNotAvailable, Count: -1,
	})
}

func (r *fixture) awaitProblems(g store.Gauger, want float64) {
	r.Helper()
	r.eventually(fmt.Sprint("broker_problems is ", want), func() bool {
		return slices.ContainsFunc(g.Gauges(), func(g store.Gauge) bool {
			return g.Name == "broker_problems" && g.Value == want
		})
	})
}

func TestAPartitionWithoutALeaderIsAProblemButDoesNotDelayAStart(t *testing.T) {
	t.Parallel()
	startListener := func(r *fixture) (store.Gauger, *handlerLog) {
		l, logged := r.listenerOf(kafkalistener.OrderNone, r.orders)
		ctx, cancel := context.WithTimeout(r.Context(), r.limit)
		defer cancel()
		r.must(l.Start(ctx, r.kafka...))
		return l, logged
	}
	startTransform := func(r *fixture) (store.Gauger, *handlerLog) {
		logged := &handlerLog{}
		gauges := make(chan store.Gauger, 1)
		transform := kafkalistener.Transform{
			Group: r.group, ID: store.NewOwner().String(), Topics: []string{r.orders},
			Logger:  slog.New(slog.NewTextHandler(logged, nil)),
			Metrics: func(g store.Gauger) error { gauges <- g; return nil },
			Make:    func(context.Context, *kgo.Record) ([]*kgo.Record, error) { return nil, nil },
		}
		ended := make(chan error)
		go func() { ended <- transform.Run(r.Context(), r.kafka...) }()
		r.Cleanup(func() { r.must(<-ended) })
		r.eventually("it is running", func() bool { return strings.Contains(fmt.Sprint(logged.all()), "is running") })
		return <-gauges, logged
	}
	orders := func(r *fixture) string { return r.orders }
	for name, c := range map[string]struct {
		start func(*fixture) (store.Gauger, *handlerLog) // returns when the consumer is ready
		topic func(*fixture) string
	}{
		"a subscribed topic": {startListener, orders},
		"the retry topic":    {startListener, func(r *fixture) string { return r.group + "-retry" }},
		"a transform":        {startTransform, orders},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var cluster *kfake.Cluster
				r := newFakeFixture(t, 2, func(c *kfake.Cluster) { cluster = c })
				first, logged := c.start(r)
				outage := removeLeader(cluster, c.topic(r), 1)
				r.awaitProblems(first, 1)
				second, _ := c.start(r)
				r.awaitProblems(second, 1)
				outage.Remove()
				r.awaitProblems(first, 0)
				r.awaitProblems(second, 0)
				want := c.topic(r) + " has no leader for partitions [1]"
				if got := fmt.Sprint(logged.all()); strings.Count(got, want) != 1 {
					t.Errorf("got the log %s, want %q once", got, want)
				}
			})
		})
	}
}

func TestTheDoctorNamesThePartitionsWithoutALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cluster *kfake.Cluster
		r := newFakeFixture(t, 3, func(c *kfake.Cluster) { cluster = c })
		removeLeader(cluster, r.orders, 0)
		removeLeader(cluster, r.orders, 2)
		l, _ := r.listenerOf(kafkalistener.OrderNone, r.orders)
		all := l.Broker(r.client).(diag.Examiner).Examine(t.Context())
		want := r.orders + " has no leader for partitions [0 2]"
		if !slices.ContainsFunc(all, func(f diag.Finding) bool { return f.What == want && f.Level == diag.Problem }) {
			t.Errorf("got %q, want the problem %q", all, want)
		}
	})
}
