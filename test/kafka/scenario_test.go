package kafka_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
)

type scenarios map[string]func(*brokertest.Fixture, *driver)

func (all scenarios) run(t *testing.T, as func(*driver) brokertest.Driver) {
	for name, scenario := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDriver(t)
			scenario(brokertest.NewFixture(t, as(d)), d)
		})
	}
}

// sharedScenarios are those that only Kafka has, for a Listener and for a Transform.
func sharedScenarios() scenarios {
	return scenarios{
		"an aborted record does not run, and markers raise no alarm": abortedTransaction,
		"a member that offers only range shares the partitions":      besideRange,
		"a member without a common balancer is a problem":            besideSticky,
		"retention overtakes a running consumer":                     trimmedUnderConsumer,
		"an offset past the end of its epoch does not rewind":        pastTheEpoch,
	}
}

func TestTheScenariosOfKafka(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	all := sharedScenarios()
	all["expired offsets are rejected"] = expiredOffsets
	all["lost offsets are reported with the default start"] = lostOffsets
	all["the lost offset of one partition is reported, and a new partition is not"] = lostPartitionOffset
	all["our topics get the retention of their source"] = retentionOfSource
	all["doctor and replay see members with the new group protocol"] = newGroupProtocol
	all["a topic is missing at the first start and filled while the group is down"] = filledWhileDown
	all["a record above the broker's default limit becomes a dead letter"] = aboveDefaultLimit
	all["a rejected dead letter is sent again without a run"] = rejectedDeadLetter
	all["headers with our names survive"] = headersWithOurNames
	all["a foreign record in the retry topic becomes a dead letter"] = foreignRetry
	all["other values at the same positions are not duplicates"] = valuesAtSamePositions
	all["other tombstones at the same positions are not duplicates"] = tombstonesAtSamePositions
	all.run(t, func(d *driver) brokertest.Driver { return d })
}

func abortedTransaction(f *brokertest.Fixture, d *driver) {
	var ran atomic.Value
	f.Handle = func(_ context.Context, m brokertest.Message, _ int) error {
		ran.Store(string(m.Body))
		return nil
	}
	f.Create(orders, 1)
	c := f.Consume()
	producer := d.client(kgo.TransactionalID(d.group + "-producer"))
	for _, amount := range []string{"999", "10"} {
		m := brokertest.Order("A")
		m.Body = []byte(amount)
		f.Must(producer.BeginTransaction())
		f.Must(producer.ProduceSync(f.Context(), d.record(orders, m)).FirstErr())
		f.Must(producer.EndTransaction(f.Context(), amount == "10"))
	}
	f.Await("the offset to pass both records and their markers", func() bool { return d.committed() == 4 })
	f.AwaitRuns(1, "A")
	if got := ran.Load(); got != "10" {
		f.Errorf("got the amount %v, want 10", got)
	}
	f.Must(c.Stop())
	f.Trim(orders)
	f.Consume()
	f.AwaitRuns(1, f.SendOrders("later", 1)...)
	f.WantNoReset()
}

// committed returns the offset of the group in the first partition of the orders.
func (d *driver) committed() int64 {
	all, err := d.admin.FetchOffsets(d.t.Context(), d.group)
	d.must(err)
	return all[d.Name(orders)][0].At
}

// foreignMember joins the group with one balancer, and counts its partitions.
func foreignMember(f *brokertest.Fixture, d *driver, b kgo.GroupBalancer) (_ *kgo.Client, partitions *atomic.Int64) {
	partitions = new(atomic.Int64)
	c := d.client(kgo.ConsumerGroup(d.group), kgo.ConsumeTopics(d.Name(orders)), kgo.Balancers(b),
		kgo.DisableAutoCommit(),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, got map[string][]int32) {
			partitions.Store(int64(len(got[d.Name(orders)])))
		}))
	f.Await("the other member to join", func() bool { return partitions.Load() > 0 })
	return c, partitions
}

// In besideRange the other member is like a default consumer of Sarama or kafka-go, and finishes nothing. It
// joins first, leaves, and rejoins.
func besideRange(f *brokertest.Fixture, d *driver) {
	f.Create(orders, 2)
	other, _ := foreignMember(f, d, kgo.RangeBalancer())
	f.Consume()
	first := f.SendOrders("first", 10, 0, 1)
	f.Await("one partition to run", func() bool { return len(f.Runs()) == 5 })
	other.Close()
	f.AwaitRuns(1, first...)
	foreignMember(f, d, kgo.RangeBalancer())
	f.SendOrders("second", 10, 0, 1)
	f.Await("one partition to run again", func() bool { return len(f.Runs()) == 15 })
}

func besideSticky(f *brokertest.Fixture, d *driver) {
	f.Create(orders, 2)
	other, _ := foreignMember(f, d, kgo.StickyBalancer())
	d.cannotJoin = true
	c := f.Consume()
	f.AwaitGauge(c, "broker_problems", 1)
	f.AwaitLog("level=ERROR", "cannot join its group", "INCONSISTENT_GROUP_PROTOCOL")
	f.WantProblem("balancer sticky")
	other.Close()
	f.AwaitGauge(c, "broker_problems", 0)
	f.SendOrders("new", 4, 0, 1)
	f.Await("all to run", func() bool { return len(f.Runs()) == 4 })
}

// In trimmedUnderConsumer an open transaction keeps the consumer from reading the records that are deleted.
func trimmedUnderConsumer(f *brokertest.Fixture, d *driver) {
	f.Create(orders, 1)
	c := f.Consume()
	f.AwaitRuns(1, f.SendOrders("before", 3)...)
	f.Await("the commit, from which a reset is measured", func() bool { return d.committed() == 3 })
	producer := d.client(kgo.TransactionalID(d.group + "-producer"))
	f.Must(producer.BeginTransaction())
	f.Must(producer.ProduceSync(f.Context(), d.record(orders, brokertest.Order("open"))).FirstErr())
	f.SendOrders("deleted", 4)
	f.Trim(orders)
	f.Must(producer.EndTransaction(f.Context(), kgo.TryAbort))
	f.AwaitRuns(1, f.SendOrders("after", 20)...)
	f.AwaitLog("level=ERROR", "cause=trimmed", "offsets=5 ")
	f.AwaitGauge(c, "offset_resets_total", 1)
}

// In pastTheEpoch the offset has a leader epoch, as after a failover to a replica that was behind.
func pastTheEpoch(f *brokertest.Fixture, d *driver) {
	f.Create(orders, 1)
	// If the retry topic appeared late, the consumer would join again, and report the same offset a second time.
	f.Create(retries, 1)
	old := f.SendOrders("old", 10)
	var o kadm.Offsets
	o.AddOffset(d.Name(orders), 0, 17, 0)
	f.Must(d.admin.CommitAllOffsets(f.Context(), d.group, o))
	c := f.Consume()
	f.AwaitLog("level=ERROR", "cause=truncated", "offsets=7 ")
	f.AwaitRuns(1, f.SendOrders("new", 3)...)
	f.AwaitRuns(0, old...)
	f.AwaitGauge(c, "offset_resets_total", 1)
}

func expiredOffsets(f *brokertest.Fixture, d *driver) {
	f.Create(orders, 1)
	f.Must(f.Consume().Stop())
	waiting := f.SendOrders("waiting", 5)
	_, err := d.admin.DeleteGroup(f.Context(), d.group)
	f.Must(err)
	remedy := "--group " + d.group + " --reset-offsets --execute --topic " + d.Name(orders) +
		" --to-datetime TIME, where TIME is in UTC and just before the oldest unfinished message's timestamp"
	f.WantProblem("has no offsets")
	if got := fmt.Sprint(d.Operator(f.Store, f.Options).Examine(f.Context())); !strings.Contains(got, remedy) {
		f.Errorf("got the findings %s, want the remedy", got)
	}
	_, err = f.TryConsume()
	if err == nil || !strings.Contains(err.Error(), remedy) {
		f.Fatalf("got %v, want an error with the remedy", err)
	}
	f.Commit(0)
	f.Consume()
	f.AwaitRuns(1, waiting...)
}

func lostOffsets(f *brokertest.Fixture, d *driver) {
	d.kafka = []kgo.Opt{d.seeds}
	d.order = kafkalistener.OrderKey
	f.Create(orders, 1)
	finished := f.SendOrders("finished", 5)
	c := f.Consume()
	f.AwaitRuns(1, finished...)
	f.Must(c.Stop())
	f.WantNoReset()
	_, err := d.admin.DeleteGroup(f.Context(), d.group)
	f.Must(err)
	waiting := f.SendOrders("waiting", 2)
	f.WantReset(f.Consume(), orders, "lost", 7)
	f.AwaitLog("cause=lost", "unless this is the retry topic", "just before the oldest unfinished message's timestamp")
	f.AwaitRuns(1, append(finished, waiting...)...)
}

func lostPartitionOffset(f *brokertest.Fixture, d *driver) {
	d.order = kafkalistener.OrderKey
	f.Create(orders, 2)
	c := f.Consume()
	f.AwaitRuns(1, f.SendOrders("finished", 6, 0, 1)...)
	f.Must(c.Stop())
	d.Resize(orders, 3)
	deleted, err := d.admin.DeleteOffsets(f.Context(), d.group, kadm.TopicsSet{d.Name(orders): {1: {}}})
	d.must(err, deleted.Error())
	added := f.SendOrders("added", 2, 2)
	c = f.Consume()
	f.AwaitRuns(1, added...)
	f.AwaitLog("level=ERROR", "queue=1 cause=lost offsets=3 ")
	f.AwaitGauge(c, "offset_resets_total", 1)
}

func retentionOfSource(f *brokertest.Fixture, d *driver) {
	const month = "2592000000"
	d.createWith(orders, 1, map[string]*string{"retention.ms": new(month)})
	f.Consume()
	for _, topic := range []brokertest.Topic{retries, deadLetters} {
		f.Await("the retention of "+d.Name(topic), func() bool { return retentionOf(f.Context(), d.admin, d.Name(topic)) == month })
	}
}

func newGroupProtocol(f *brokertest.Fixture, d *driver) {
	d.kafka = append(d.kafka, kgo.ServerSideBalancer())
	f.Handle = brokertest.FailByKey
	f.Options.Retries = 0
	f.Create(orders, 1)
	f.Create(retries, 1)
	f.Consume()
	got := fmt.Sprint(d.Operator(f.Store, f.Options).Examine(f.Context()))
	if !strings.Contains(got, "the member count of "+d.group+" is 1") {
		f.Errorf("got %s, want one member", got)
	}
	f.Send(orders, brokertest.Order("dead"))
	f.AwaitDeadLetter("dead")
	f.Replay("dead")
	f.AwaitRuns(2, "dead")
}

func filledWhileDown(f *brokertest.Fixture, _ *driver) {
	f.Must(f.Consume().Stop())
	f.Create(orders, 2)
	waiting := f.SendOrders("waiting", 10, 0, 1)
	f.Consume()
	f.AwaitRuns(1, waiting...)
	f.WantNoReset()
}

func randomOrder(id string, size int) brokertest.Message {
	m := brokertest.Order(id)
	m.Body = make([]byte, size)
	_, _ = rand.Read(m.Body) // it never fails
	return m
}

func aboveDefaultLimit(f *brokertest.Fixture, d *driver) {
	f.Handle = brokertest.FailByKey
	d.order = kafkalistener.OrderKey
	d.createWith(orders, 1, map[string]*string{"max.message.bytes": new("6000000")})
	f.Consume()
	f.Send(orders, randomOrder("dead", 5_000_000))
	f.AwaitDeadLetter("dead")
	f.AwaitRuns(3, "dead")
	f.Replay("dead")
	f.Await("the replay to run", func() bool { return f.Runs()["dead"] > 3 })
}

func rejectedDeadLetter(f *brokertest.Fixture, d *driver) {
	f.Handle = brokertest.FailByKey
	f.Options.Retries = 0
	f.Options.Parallel = 1
	f.Create(orders, 1)
	d.createWith(deadLetters, 1, map[string]*string{"max.message.bytes": new("1000")})
	c := f.Consume()
	f.Send(orders, randomOrder("dead large", 2000), brokertest.Order("dead small"))
	f.AwaitGauge(c, "send_refused_queues", 1)
	f.AwaitLog("level=ERROR", "could not be sent", "MESSAGE_TOO_LARGE")
	f.AwaitDeadLetter("dead small")
	f.AwaitRuns(1, f.SendOrders("behind", 5)...)
	if got := d.committed(); got != 0 {
		f.Errorf("got the offset %d, want it to stay before the blocked record", got)
	}
	f.AwaitCounts(ops.Counts{Ran: 5, Dead: 1})
	raised, err := d.admin.AlterTopicConfigs(f.Context(),
		[]kadm.AlterConfig{{Name: "max.message.bytes", Value: new("10000")}}, d.Name(deadLetters))
	d.must(err, raised[0].Err)
	f.AwaitDeadLetter("dead large")
	f.AwaitGauge(c, "send_refused_queues", 0)
	f.AwaitRuns(1, "dead large", "dead small")
	f.AwaitCounts(ops.Counts{Ran: 5, Dead: 2})
}

// In headersWithOurNames the record is like a dead letter of another group.
func headersWithOurNames(f *brokertest.Fixture, _ *driver) {
	sent := brokertest.Order("dead")
	for _, name := range []string{"topic", "place", "retries", "pause", "error"} {
		sent.Headers["dedup-"+name] = "mine"
	}
	f.Handle = func(_ context.Context, got brokertest.Message, _ int) error {
		for name, value := range sent.Headers {
			if got.Headers[name] != value || len(got.Headers) != len(sent.Headers) {
				f.Errorf("got the headers %v, want %v", got.Headers, sent.Headers)
			}
		}
		return brokertest.ErrHandler
	}
	f.Create(orders, 1)
	f.Consume()
	f.Send(orders, sent)
	f.AwaitDeadLetter("dead")
	f.AwaitRuns(3, "dead")
	f.Replay("dead")
	f.Await("the replay to run", func() bool { return f.Runs()["dead"] > 3 })
}

func foreignRetry(f *brokertest.Fixture, _ *driver) {
	f.Create(orders, 1)
	f.Consume()
	f.Send(retries, brokertest.Order("foreign"))
	f.AwaitDeadLetter("foreign")
}

func valuesAtSamePositions(f *brokertest.Fixture, d *driver) {
	f.Options.Key = kafkalistener.DefaultKey()
	reusePositions(f, d, func(r *kgo.Record, id string) { r.Value = []byte(id) })
}

func tombstonesAtSamePositions(f *brokertest.Fixture, d *driver) {
	f.Options.Key = key.JSON("no")
	reusePositions(f, d, func(r *kgo.Record, id string) {
		r.Key = []byte(id)
		r.Value = nil
	})
}

// reusePositions recreates a topic, and sends other records with the same offsets and timestamp as before. Each must
// run once, even after a rewind.
func reusePositions(f *brokertest.Fixture, d *driver, setContent func(r *kgo.Record, id string)) {
	const count = 20
	timestamp := time.Now()
	var ids []string
	consume := func() {
		c := f.Consume()
		f.Await("the commit of all records", func() bool { return d.committed() == count })
		f.Must(c.Stop())
	}
	d.kafka = []kgo.Opt{d.seeds}
	for _, prefix := range []string{"old-", "new-"} {
		f.Delete(orders)
		f.Create(orders, 1)
		producer := d.client()
		for i := range count {
			id := fmt.Sprint(prefix, i)
			r := d.record(orders, brokertest.Order(id))
			r.Timestamp = timestamp
			setContent(r, id)
			f.Must(producer.ProduceSync(f.Context(), r).FirstErr())
			ids = append(ids, id)
		}
		consume()
	}
	f.Commit(0)
	consume()
	for _, id := range ids {
		if got := f.Runs()[id]; got != 1 {
			f.Errorf("got %d runs of %s, want 1", got, id)
		}
	}
}
