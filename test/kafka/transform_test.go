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

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Three lives of one process follow each other, of which the first hangs and wakes up, and the
// function fails now and then.
func TestATransformPublishesEachRecordOnce(t *testing.T) {
	onEach(t, 2, func(r *fixture) {
		const records = 300
		invoices := r.create("invoices")
		var want []string
		for i := range records {
			want = append(want, fmt.Sprintf("%c-%03d", 'a'+i%26, i))
		}
		r.send(want...)
		var transformed atomic.Int64
		hang := make(chan struct{})
		fail := fails(1, errTry)
		transform := kafkalistener.Transform{
			Group: r.group, ID: r.group, Topics: []string{r.orders}, Logger: slog.New(slog.DiscardHandler),
			Make: func(_ context.Context, m *kgo.Record) ([]*kgo.Record, error) {
				if transformed.Add(1) == 50 {
					<-hang
				}
				if strings.HasSuffix(string(m.Value), "50") && fail(string(m.Value)) != nil {
					return nil, errTry
				}
				return []*kgo.Record{{Topic: invoices, Key: m.Key, Value: m.Value}}, nil
			},
		}
		run := func(ctx context.Context) <-chan error {
			ended := make(chan error, 1)
			go func() {
				ended <- transform.Run(ctx, append(r.kafka[:len(r.kafka):len(r.kafka)], kgo.SessionTimeout(6*time.Second))...)
			}()
			return ended
		}
		first := run(r.Context())
		r.eventually("the first one hangs", func() bool { return transformed.Load() >= 50 })
		ctx, stop := context.WithCancel(r.Context())
		second := run(ctx)
		r.eventuallyIn(wait.Limit, "the second one works", func() bool { return transformed.Load() >= 51 })
		close(hang)
		if err := <-first; err == nil || (!strings.Contains(err.Error(), "PRODUCER_FENCED") &&
			!strings.Contains(err.Error(), "INVALID_PRODUCER_EPOCH")) {
			r.Errorf("the first one got %v, want it to be shut out", err)
		}
		stop()
		if err := <-second; err != nil {
			r.Error(err)
		}
		ctx, stop = context.WithCancel(r.Context())
		third := run(ctx)
		got := r.read(invoices, records, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		stop()
		if err := <-third; err != nil {
			r.Error(err)
		}
		var bodies []string
		for _, m := range got {
			bodies = append(bodies, string(m.Value))
		}
		if slices.Sort(bodies); !slices.Equal(bodies, slices.Sorted(slices.Values(want))) {
			r.Errorf("got %d invoices, want each of %d once", len(bodies), records)
		}
	})
}

// Of five requests in flight, Kafka stores the second one, and its acknowledgement is lost.
func TestLostAckDuplicatesRecordsOnlyWithoutIdempotence(t *testing.T) {
	for name, c := range map[string]struct {
		options []kgo.Opt
		exact   bool
	}{
		"an idempotent producer": {nil, true},
		"any other":              {[]kgo.Opt{kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(5)}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var requests int
				r := newFakeFixture(t, 1, func(c *kfake.Cluster) {
					c.Fault(kfake.Fault{
						Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.RequestTimedOut,
						When: func(kmsg.Request) bool { requests++; return requests == 2 },
					})
				})
				p, err := kgo.NewClient(append(append(r.kafka[:len(r.kafka):len(r.kafka)], c.options...),
					kgo.DefaultProduceTopic(r.orders), kgo.ProducerBatchMaxBytes(1024), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
				if err != nil {
					t.Fatal(err)
				}
				defer p.Close()
				for i := range 5 {
					p.Produce(t.Context(), kgo.StringRecord(fmt.Sprint(i)+strings.Repeat(" ", 800)), func(_ *kgo.Record, err error) {
						if err != nil {
							t.Error(err)
						}
					})
				}
				if err := p.Flush(t.Context()); err != nil {
					t.Fatal(err)
				}
				var got strings.Builder
				for _, m := range r.read(r.orders, 5) {
					got.WriteByte(m.Value[0])
				}
				if exact := got.String() == "01234"; exact != c.exact {
					t.Errorf("got the records %s, want exactly 01234: %v", got.String(), c.exact)
				}
			})
		})
	}
}

func TestATransformThatStartsAtTheEndSkipsNothingAfterARestart(t *testing.T) {
	onEach(t, 1, func(r *fixture) {
		r.send("before")
		r.kafka = append(r.kafka, kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
		firstRecord := func() string {
			seen := &handlerLog{}
			transform := kafkalistener.Transform{
				Group: r.group, ID: r.group, Topics: []string{r.orders}, Logger: slog.New(slog.DiscardHandler),
				Make: func(_ context.Context, m *kgo.Record) ([]*kgo.Record, error) {
					seen.add(string(m.Value))
					return nil, errTry
				},
			}
			ctx, stop := context.WithCancel(r.Context())
			ended := make(chan error, 1)
			go func() { ended <- transform.Run(ctx, r.kafka...) }()
			r.eventually("two tries fail", func() bool {
				r.send("a" + store.NewOwner().String())
				time.Sleep(200 * time.Millisecond)
				return len(seen.all()) > 1
			})
			stop()
			if err := <-ended; err != nil || seen.all()[0] != seen.all()[1] {
				r.Errorf("got %v and tries of %v, want the same record again", err, seen.all())
			}
			return seen.all()[0]
		}
		if failed, got := firstRecord(), firstRecord(); got != failed || got == "before" {
			r.Errorf("got %s after a restart, want %s, and nothing from before the first start", got, failed)
		}
	})
}

// create creates a topic.
func (r *fixture) create(name string) string {
	name += strings.TrimPrefix(r.orders, "orders")
	admin := kadm.NewClient(r.client)
	if _, err := admin.CreateTopic(r.Context(), 2, 1, nil, name); err != nil {
		r.Fatal(err)
	}
	r.Cleanup(func() { _, _ = admin.DeleteTopics(context.Background(), name) })
	return name
}
