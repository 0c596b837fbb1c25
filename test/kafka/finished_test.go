package kafka_test

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"math/rand/v2"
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

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// heldOffset is a group whose orders fail, until it is fixed, if they start with "x". Those hold the offset.
type heldOffset struct {
	*fixture
	options kafkalistener.Options
	fixed   atomic.Bool
	failed  atomic.Int64
	ran     handlerLog
}

func newHeldOffset(r *fixture) *heldOffset {
	return &heldOffset{fixture: r, options: kafkalistener.Options{Retries: []time.Duration{time.Hour}}}
}

func (h *heldOffset) handle(_ context.Context, m *kgo.Record) error {
	if m.Value[0] == 'x' && !h.fixed.Load() {
		h.failed.Add(1)
		return errTry
	}
	h.ran.add(string(m.Value))
	return nil
}

func numbered(prefix string, n int) (bodies []string) {
	for i := range n {
		bodies = append(bodies, fmt.Sprint(prefix, i))
	}
	return bodies
}

// runUntil runs a consumer until an order has failed and that many have succeeded in all.
func (h *heldOffset) runUntil(runs int) {
	h.Helper()
	h.failed.Store(0)
	stop := h.start(h.options, h.handle)
	h.eventually("the orders run", func() bool { return len(h.ran.all()) >= runs && h.failed.Load() > 0 })
	h.must(stop())
}

// finish runs a consumer until all is committed, and returns how many orders have run again.
func (h *heldOffset) finish(orders int) (repeated int) {
	h.Helper()
	h.fixed.Store(true)
	stop := h.start(h.options, h.handle)
	h.awaitCommits()
	h.must(stop())
	runs := slices.Sorted(slices.Values(h.ran.all()))
	if distinct := len(slices.Compact(slices.Clone(runs))); distinct != orders {
		h.Errorf("got %d orders that have run, want %d", distinct, orders)
	}
	return len(runs) - orders
}

// expireRecords has the effect of a downtime that is longer than the retention.
func (r *fixture) expireRecords() {
	var err error
	r.store, err = memstore.New(memstore.Options{})
	r.must(err)
}

func (r *fixture) awaitCommits() {
	r.Helper()
	r.eventually("all is committed", func() bool {
		time.Sleep(100 * time.Millisecond) // Reading the offsets takes several requests.
		end := r.end(r.orders)
		return end > 0 && r.committed().At == end
	})
}

// committed returns the group's commit for the first partition of the orders.
func (r *fixture) committed() kadm.Offset {
	all, _ := kadm.NewClient(r.client).FetchOffsets(r.Context(), r.group) // A new group is not found at first.
	return all[r.orders][0].Offset
}

func (r *fixture) commit(o kadm.Offset) {
	r.Helper()
	r.must(kadm.NewClient(r.client).CommitAllOffsets(r.Context(), r.group, kadm.OffsetsList{o}.Offsets()))
}

func TestFinishedRecordsBehindAFailingOneDoNotComeBack(t *testing.T) {
	t.Parallel()
	const behind = 500
	for name, c := range map[string]struct {
		whileDown func(*heldOffset)
		repeated  int
	}{
		"after a stop":           {func(*heldOffset) {}, 0},
		"after two stops":        {func(h *heldOffset) { h.runUntil(0) }, 0},
		"the offset is reset":    {func(h *heldOffset) { h.commit(kadm.Offset{Topic: h.orders, At: 1, LeaderEpoch: -1}) }, behind},
		"the application is new": {func(h *heldOffset) { h.options.Application = "billing-2" }, behind},
		"a reset keeps the metadata": {func(h *heldOffset) {
			o := h.committed()
			o.At = 0
			h.commit(o)
		}, behind + 1},
		"the commit is copied to another group": {func(h *heldOffset) {
			o := h.committed()
			h.options.Application = h.group
			h.group += "-2"
			h.commit(o)
		}, behind},
	} {
		t.Run(name, func(t *testing.T) {
			onEach(t, 1, func(r *fixture) {
				h := newHeldOffset(r)
				r.send(append([]string{"before", "x"}, numbered("a", behind)...)...)
				h.runUntil(behind + 1)
				r.expireRecords()
				c.whileDown(h)
				r.send("later")
				if got := h.finish(behind + 3); got != c.repeated {
					r.Errorf("got %d orders that ran again, want %d", got, c.repeated)
				}
			})
		})
	}
}

// The failing record is the group's first, and aborted transactions leave gaps behind it.
func TestFinishedRangesSpanTransactions(t *testing.T) {
	onEach(t, 1, func(r *fixture) {
		h := newHeldOffset(r)
		producer, err := kgo.NewClient(append(slices.Clip(r.kafka), kgo.TransactionalID(r.group))...)
		r.must(err)
		defer producer.Close()
		r.send("x")
		for i, body := range numbered("a", 9) {
			r.must(producer.BeginTransaction())
			record := &kgo.Record{Topic: r.orders, Key: []byte(body), Value: []byte(body)}
			r.must(producer.ProduceSync(r.Context(), record).FirstErr())
			r.must(producer.EndTransaction(r.Context(), i%2 == 0))
		}
		h.runUntil(5)
		r.expireRecords()
		if got := h.finish(6); got != 0 {
			r.Errorf("got %d orders that ran again, want none", got)
		}
	})
}

func TestFinishedRangesMoveWithTheirPartition(t *testing.T) {
	t.Parallel()
	for name, balancer := range map[string]kgo.Opt{
		"cooperative": kgo.Balancers(kgo.CooperativeStickyBalancer()),
		"eager":       kgo.Balancers(kgo.RangeBalancer()),
		"server side": kgo.ServerSideBalancer(),
	} {
		t.Run(name, func(t *testing.T) {
			onEach(t, 2, func(r *fixture) {
				h := newHeldOffset(r)
				for i, body := range append(numbered("x", 2), numbered("a", 40)...) {
					r.produce(&kgo.Record{Topic: r.orders, Partition: int32(i % 2), Key: []byte(body), Value: []byte(body)})
				}
				r.kafka = append(slices.Clip(r.kafka), balancer)
				stopFirst := r.start(h.options, h.handle)
				r.eventually("the orders run", func() bool { return len(h.ran.all()) == 40 && h.failed.Load() == 2 })
				r.expireRecords()
				var moved atomic.Int64
				stopSecond := r.start(h.options, func(ctx context.Context, m *kgo.Record) error {
					moved.Add(1)
					return h.handle(ctx, m)
				})
				r.eventually("a partition moves", func() bool { return moved.Load() > 0 })
				r.must(stopFirst())
				r.must(stopSecond())
				r.expireRecords()
				h.fixed.Store(true)
				r.start(h.options, h.handle)
				r.eventually("all is committed", func() bool { time.Sleep(100 * time.Millisecond); return len(h.ran.all()) >= 42 && r.lag() == 0 })
				r.wantInAnyOrder(h.ran.all(), append(numbered("x", 2), numbered("a", 40)...)...)
			})
		})
	}
}

func TestALowLimitForMetadataCostsOnlyRanges(t *testing.T) {
	for limit, someFit := range map[int]bool{0: false, 150: true} {
		synctest.Test(t, func(t *testing.T) {
			r := newFakeFixture(t, 1, func(cluster *kfake.Cluster) { limitMetadata(cluster, limit) })
			h := newHeldOffset(r)
			logged := &handlerLog{}
			h.options.Guard.Logger = slog.New(slog.NewTextHandler(logged, nil))
			r.send("before", "x")
			finished := 1
			random := rand.New(rand.NewPCG(1, 0))
			for i := range 600 {
				if random.IntN(2) == 0 {
					r.send(fmt.Sprint("x", i))
					continue
				}
				r.send(fmt.Sprint("a", i))
				finished++
			}
			h.runUntil(finished)
			if got := r.committed().At; got != 1 || !strings.Contains(fmt.Sprint(logged.all()), "some finished records") {
				t.Errorf("got the offset %d, want 1 and a warning", got)
			}
			r.expireRecords()
			if got := h.finish(602); got == 0 || (got < finished-1) != someFit {
				t.Errorf("limit %d: got %d of %d orders that ran again", limit, got, finished-1)
			}
		})
	}
}

// limitMetadata is offset.metadata.max.bytes, but it accepts the client's own metadata.
func limitMetadata(cluster *kfake.Cluster, limit int) {
	cluster.ControlKey(kmsg.OffsetCommit.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		request := r.(*kmsg.OffsetCommitRequest)
		topic := request.Topics[0]
		if text := *topic.Partitions[0].Metadata; len(text) <= limit || text == request.MemberID {
			return nil, nil, false
		}
		response := request.ResponseKind().(*kmsg.OffsetCommitResponse)
		response.Topics = []kmsg.OffsetCommitResponseTopic{{
			Topic: topic.Topic, TopicID: topic.TopicID,
			Partitions: []kmsg.OffsetCommitResponseTopicPartition{{ErrorCode: kerr.OffsetMetadataTooLarge.Code}},
		}}
		return response, nil, true
	})
}

// The store remembers nothing, like a database whose failover has lost the commits, or whose records have expired.
func TestATransactionHandlerSkipsOnlyRecordsThatMayHaveExpired(t *testing.T) {
	for name, c := range map[string]struct {
		down, ahead time.Duration // ahead is the error of the producer's clock
		inTx        bool          // otherwise only another topic has a transaction handler
		want        string
	}{
		"the record is recent":           {time.Minute, 0, true, "a a x"},
		"it is half the retention old":   {13 * time.Hour, 0, true, "a x"},
		"its timestamp is in the future": {25 * time.Hour, 48 * time.Hour, true, "a x"},
		"its topic has a plain handler":  {time.Minute, 0, false, "a x"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newFakeFixture(t, 1)
				h := newHeldOffset(r)
				h.options.Key = body
				h.options.Guard = dedup.Options{Logger: slog.New(slog.DiscardHandler)}
				for _, body := range []string{"x", "a"} {
					r.produce(&kgo.Record{Topic: r.orders, Key: []byte(body), Value: []byte(body), Timestamp: time.Now().Add(c.ahead)})
				}
				txTopic := r.orders
				if !c.inTx {
					txTopic = r.create("refunds")
				}
				for range 2 {
					l, err := kafkalistener.New(r.group, &transacting{Store: r.store}, h.options)
					r.must(err)
					r.must(l.SubscribeTx(txTopic, func(ctx context.Context, _ *sql.Tx, m *kgo.Record) error { return h.handle(ctx, m) }))
					if !c.inTx {
						r.must(l.Subscribe(r.orders, h.handle))
					}
					r.must(l.Start(t.Context(), r.kafka...))
					time.Sleep(time.Minute)
					r.must(l.Close())
					r.expireRecords()
					h.fixed.Store(true)
					time.Sleep(c.down)
				}
				r.wantInAnyOrder(h.ran.all(), strings.Fields(c.want)...)
			})
		})
	}
}

// MirrorMaker copies a commit with its metadata.
func TestFinishedRangesDoNotApplyToAnotherTopic(t *testing.T) {
	onEach(t, 1, func(r *fixture) {
		h := newHeldOffset(r)
		r.send(append([]string{"x"}, numbered("a", 4)...)...)
		h.runUntil(4)
		copied := r.committed()
		r.fillRecreated("new", time.Now())
		r.commit(copied)
		if got := h.finish(4 + 5); got != 0 {
			r.Errorf("got %d orders that ran again, want none", got)
		}
	})
}

func TestFinishedRangesSurviveATroubledStop(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(h *heldOffset, stop func() error, finishSlow func()){
		"another member joins during the drain": func(h *heldOffset, stop func() error, finishSlow func()) {
			stopped := make(chan error, 1)
			go func() { stopped <- stop() }()
			h.expireRecords()
			h.failed.Store(0)
			stopSecond := h.start(h.options, h.handle)
			time.Sleep(10 * time.Second)
			finishSlow()
			h.must(<-stopped)
			h.eventually("the partition moves", func() bool { return h.failed.Load() > 0 })
			h.must(stopSecond())
		},
		"the commit of another topic fails": func(h *heldOffset, stop func() error, finishSlow func()) {
			finishSlow()
			other := []kgo.RecordHeader{{Key: "dedup-topic", Value: []byte(h.orders)}, {Key: "dedup-group", Value: []byte("other")}}
			h.produce(&kgo.Record{Topic: h.group + "-retry", Headers: other})
			time.Sleep(time.Second)
			_, err := kadm.NewClient(h.client).DeleteTopic(h.Context(), h.group+"-retry")
			h.must(err)
			h.must(stop())
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newFakeFixture(t, 1)
				r.createReplicated(r.group+"-retry", 1)
				r.kafka = append(r.kafka, kgo.Balancers(kgo.RangeBalancer()), kgo.AutoCommitInterval(time.Hour))
				h := newHeldOffset(r)
				r.send("x", "a", "slow")
				slow := make(chan struct{})
				stop := r.start(h.options, func(ctx context.Context, m *kgo.Record) error {
					if string(m.Value) == "slow" {
						<-slow
					}
					return h.handle(ctx, m)
				})
				time.Sleep(time.Minute)
				test(h, stop, func() { close(slow) })
				r.kafka = append(r.kafka, kgo.AutoCommitInterval(time.Second))
				r.expireRecords()
				if got := h.finish(3); got != 0 {
					t.Errorf("got %d orders that ran again, want none", got)
				}
			})
		})
	}
}
