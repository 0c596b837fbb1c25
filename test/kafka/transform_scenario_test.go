package kafka_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
)

// transformDriver starts a Transform that copies each order to the topic of dead letters.
type transformDriver struct{ *driver }

func (d transformDriver) Start(_ store.Store, o brokertest.Options, h brokertest.Handler) (brokertest.Consumer, error) {
	gauges := make(chan store.Gauger, 1)
	c := runInBackground(func(ctx context.Context) error {
		return kafkalistener.Transform{
			Group: d.group, ID: d.group, Topics: []string{d.Name(orders)}, Logger: o.Guard.Logger,
			Metrics: func(g store.Gauger) error { gauges <- g; return nil },
			Make: func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
				return []*kgo.Record{d.record(deadLetters, messageOf(r))}, h(ctx, messageOf(r))
			},
		}.Run(ctx, append(slices.Clip(d.kafka), kgo.TransactionTimeout(15*time.Second))...)
	})
	c.Gauger = <-gauges
	return d.awaitStart(c, func() bool { return true })
}

func TestTheScenariosOfATransform(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	all := sharedScenarios()
	// A rebalance aborts the transaction, so records can be transformed twice when there is another member.
	delete(all, "a member that offers only range shares the partitions")
	all["a topic is missing, grows and is created again"] = transformedTopicLife
	all["slow records are committed before the transaction times out"] = slowTransform
	all["large records are published"] = largeTransform
	all.run(t, func(d *driver) brokertest.Driver {
		d.Create(deadLetters, 1)
		d.order = kafkalistener.OrderPartition // it has no retry topic
		return transformDriver{d}
	})
}

func transformedTopicLife(f *brokertest.Fixture, d *driver) {
	run := func(prefix string, queues ...int) {
		ids := f.SendOrders(prefix, 6, queues...)
		f.Await("the orders to be published", func() bool {
			return slices.Contains(d.readCommitted(deadLetters), ids[5])
		})
	}
	f.AwaitGauge(f.Consume(), "broker_problems", 1)
	f.Create(orders, 1)
	run("first")
	f.AwaitLog("the consumer is running", "transactionalId="+d.group)
	f.Resize(orders, 2)
	run("grown", 1)
	f.Delete(orders)
	f.Create(orders, 1)
	run("again")
	f.AwaitLog("level=ERROR", "cause=recreated")
	if got := d.readCommitted(deadLetters); len(got) != 18 {
		f.Errorf("got %v, want each of 18 orders once", got)
	}
	f.Delete(deadLetters)
	f.Create(deadLetters, 1)
	run("to a new topic")
}

// readCommitted returns the keys in a topic with one partition whose records are all in transactions.
func (d *driver) readCommitted(t brokertest.Topic) (ids []string) {
	ends, err := d.admin.ListCommittedOffsets(d.t.Context(), d.Name(t))
	d.must(err, ends.Error())
	c := d.client(kgo.ConsumeTopics(d.Name(t)), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer c.Close()
	ctx, cancel := context.WithTimeout(d.t.Context(), wait.Limit)
	defer cancel()
	for next := int64(0); next < ends[d.Name(t)][0].Offset; d.must(ctx.Err()) {
		for r := range c.PollFetches(ctx).RecordsAll() {
			next = r.Offset + 1
			if !r.Attrs.IsControl() {
				ids = append(ids, messageOf(r).Headers[brokertest.IDHeader])
			}
		}
	}
	return ids
}

func slowTransform(f *brokertest.Fixture, d *driver) {
	f.Handle = func(context.Context, brokertest.Message, int) error {
		time.Sleep(100 * time.Millisecond)
		return nil
	}
	f.Create(orders, 1)
	f.Consume()
	ids := f.SendOrders("slow", 300)
	f.Await("all to be committed", func() bool { return d.committed() == 300 })
	f.AwaitRuns(1, ids...)
}

func largeTransform(f *brokertest.Fixture, d *driver) {
	f.Create(orders, 1)
	f.Must(f.Consume().Stop())
	compressible := brokertest.Order("compressible")
	compressible.Body = make([]byte, 2_000_000)
	f.Send(orders, compressible)
	for _, id := range []string{"a", "b", "c", "d"} {
		f.Send(orders, randomOrder(id, 600_000))
	}
	f.Consume()
	f.Await("all to be published", func() bool { return len(d.readCommitted(deadLetters)) == 5 })
}
