package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestMembersThatJoinAndLeaveRepeatNothing(t *testing.T) {
	tier.Require(t, tier.Full)
	onEach(t, 6, func(r *fixture) {
		const records = 600
		ran := &handlerLog{}
		handle := func(_ context.Context, m *kgo.Record) error {
			time.Sleep(time.Millisecond)
			ran.add(string(m.Value))
			return nil
		}
		var want []string
		for i := range records {
			want = append(want, fmt.Sprintf("%c-%03d", 'a'+i%26, i))
		}
		first := r.start(kafkalistener.Options{Parallel: 4}, handle)
		r.send(want[:200]...)
		r.start(kafkalistener.Options{Parallel: 4}, handle)
		r.send(want[200:400]...)
		if err := first(); err != nil {
			r.Fatal(err)
		}
		r.start(kafkalistener.Options{Parallel: 4}, handle)
		r.send(want[400:]...)
		r.eventually("all run", func() bool { return len(ran.all()) >= records })
		got := ran.all()
		if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			r.Errorf("got %d runs, want each of %d once", len(got), records)
		}
	})
}

// number takes what is behind the dash: equal ones are duplicates in any partition.
func number(m *key.Message) (string, error) {
	_, id, _ := strings.Cut(string(m.Body), "-")
	return id, nil
}

func TestADuplicateWaitsForTheRunningRecord(t *testing.T) {
	for _, order := range []kafkalistener.Order{kafkalistener.OrderKey, kafkalistener.OrderPartition, kafkalistener.OrderNone} {
		t.Run(order.String(), func(t *testing.T) {
			onEach(t, 3, func(r *fixture) {
				ran := &handlerLog{}
				release := make(chan struct{})
				stop := r.start(kafkalistener.Options{
					Key: key.Func(number), Order: order, Policy: dedup.Policy{Lease: time.Second},
				}, func(_ context.Context, m *kgo.Record) error {
					if ran.add(string(m.Value)) == 1 {
						<-release
					}
					return nil
				})
				r.send("a-1")
				r.eventually("the first runs", func() bool { return len(ran.all()) == 1 })
				r.send("b-1", "c-1", "a-2", "b-3", "c-4")
				time.Sleep(1500 * time.Millisecond) // longer than a duplicate waits before it moves to the retry topic
				close(release)
				r.eventually("the others run", func() bool { return len(ran.all()) >= 4 })
				r.eventually("the duplicates are skipped", func() bool { return r.duplicates.Load() == 2 })
				if err := stop(); err != nil {
					r.Fatal(err)
				}
				got := ran.all()
				if slices.Sort(got); !slices.Equal(got, []string{"a-1", "a-2", "b-3", "c-4"}) {
					r.Errorf("got %v, want each number once", got)
				}
				if n := r.lag(); n != 0 {
					r.Errorf("got %d records that are not committed, want none", n)
				}
			})
		})
	}
}

func TestASlowRecordBlocksItsPartitionOnlyWhenTheWindowIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeFixture(t, 1)
		ran := &handlerLog{}
		release := make(chan struct{})
		stop := r.start(kafkalistener.Options{Window: 20, Parallel: 4}, func(_ context.Context, m *kgo.Record) error {
			if string(m.Value) == "a-slow" {
				<-release
			}
			ran.add(string(m.Value))
			return nil
		})
		r.send("a-slow")
		for i := range 100 {
			if r.send(fmt.Sprintf("b-%02d", i)); i == 29 {
				time.Sleep(time.Minute) // in which the window fills
			}
		}
		time.Sleep(time.Minute)
		if n := len(ran.all()); n < 19 || n > 30 {
			t.Errorf("got %d runs beside the slow one, want 19 to 30", n)
		}
		close(release)
		r.eventually("all run", func() bool { return len(ran.all()) == 101 })
		if err := stop(); err != nil {
			t.Fatal(err)
		}
		if n := r.lag(); n != 0 {
			t.Errorf("got %d records that are not committed, want none", n)
		}
	})
}

// failing is a store that can be down.
type failing struct {
	store.Store
	down atomic.Bool
}

var errDown = errors.New("the store is down")

func (f *failing) Claim(ctx context.Context, claims []store.Claim) {
	if !f.down.Load() {
		f.Store.Claim(ctx, claims)
		return
	}
	for i := range claims {
		claims[i].Err = errDown
	}
}

func TestAnOutageOfTheStoreUsesUpNoRetries(t *testing.T) {
	tier.Require(t, tier.Full)
	for _, order := range []kafkalistener.Order{kafkalistener.OrderKey, kafkalistener.OrderNone} {
		synctest.Test(t, func(t *testing.T) {
			r := newFakeFixture(t, 2)
			ran := &handlerLog{}
			down := &failing{Store: r.store}
			r.store = down
			down.down.Store(true)
			r.start(kafkalistener.Options{Order: order, Retries: []time.Duration{}}, func(_ context.Context, m *kgo.Record) error {
				ran.add(string(m.Value))
				return nil
			})
			r.send("a", "b", "c", "d")
			time.Sleep(time.Hour)
			if n := len(ran.all()); n != 0 {
				t.Errorf("%v: got %d runs without a store, want none", order, n)
			}
			down.down.Store(false)
			r.eventually("all run", func() bool { return len(ran.all()) == 4 })
		})
	}
}

func TestRunReportsWhichHandlersAreLeftAtItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeFixture(t, 1)
		ran := &handlerLog{}
		l, err := kafkalistener.New(r.group, r.store, kafkalistener.Options{
			Key: body, DrainTimeout: time.Minute, Retries: []time.Duration{},
			Guard: dedup.Options{Logger: slog.New(slog.DiscardHandler)},
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Subscribe(r.orders, func(ctx context.Context, m *kgo.Record) error {
			ran.add("started")
			<-ctx.Done()
			ran.add(context.Cause(ctx).Error())
			return ctx.Err()
		}); err != nil {
			t.Fatal(err)
		}
		r.send("a")
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- l.Run(ctx, r.kafka...) }()
		r.eventually("it starts", func() bool { return len(ran.all()) == 1 })
		cancel()
		start := time.Now()
		err = <-ended
		if !errors.Is(err, dedup.ErrDraining) || !strings.Contains(err.Error(), "handlers are still running (1 left)") {
			t.Errorf("got %v, want ErrDraining and one handler", err)
		}
		if took := time.Since(start); took < time.Minute || took > 2*time.Minute {
			t.Errorf("Run took %v to end, want about the DrainTimeout of a minute", took)
		}
		synctest.Wait()
		if got := ran.all(); len(got) != 2 || got[1] != dedup.ErrDraining.Error() {
			t.Errorf("got %v, want the handler to see why it was canceled", got)
		}
		if n := r.end(r.group + "-dead"); n != 0 {
			t.Errorf("got %d dead letters because of the stop, want none", n)
		}
	})
}

func TestRecordFromRetryTopicIsUnchanged(t *testing.T) {
	onEach(t, 1, func(r *fixture) {
		seen := &handlerLog{}
		fail := fails(1, errTry)
		r.send("x", "a")
		stop := r.start(kafkalistener.Options{
			Order: kafkalistener.OrderNone, Retries: []time.Duration{time.Millisecond}, Key: kafkalistener.DefaultKey(),
		}, func(ctx context.Context, m *kgo.Record) error {
			running, _ := dedup.FromContext(ctx)
			seen.add(fmt.Sprintf("%s %s %d %d %v", m.Topic, m.Value, m.Offset, len(m.Headers), running.Key))
			return fail(string(m.Value))
		})
		r.eventually("both run twice", func() bool { return len(seen.all()) == 4 })
		if err := stop(); err != nil {
			r.Fatal(err)
		}
		got := seen.all()
		if slices.Sort(got); got[0] != got[1] || got[2] != got[3] || got[1] == got[2] {
			r.Errorf("got %q, want each twice and alike", got)
		}
		if n := r.lag(); n != 0 {
			r.Errorf("got %d records that are not committed, want none", n)
		}
	})
}

// An operator has fixed the bug and sends the dead letter again, in one of two ways.
func TestADeadLetterRunsWhenItIsSentAgain(t *testing.T) {
	onEach(t, 1, func(r *fixture) {
		var fixed atomic.Bool
		ran := &handlerLog{}
		r.start(kafkalistener.Options{
			Order: kafkalistener.OrderNone, Retries: []time.Duration{}, Policy: dedup.Policy{MaxAttempts: 1},
		}, func(_ context.Context, m *kgo.Record) error {
			if !fixed.Load() {
				return errTry
			}
			ran.add(string(m.Value))
			return nil
		})
		r.send("a", "b")
		dead := r.read(r.group+"-dead", 2)
		fixed.Store(true)
		for i, topic := range []string{r.orders, r.group + "-retry"} {
			again := &kgo.Record{Topic: topic, Key: dead[i].Key, Value: dead[i].Value, Headers: dead[i].Headers}
			if err := r.client.ProduceSync(r.Context(), again).FirstErr(); err != nil {
				r.Fatal(err)
			}
		}
		r.eventually("both run", func() bool { return len(ran.all()) == 2 })
	})
}

// The consumer reaches the real broker through a proxy only.
func TestACutConnectionToKafkaLosesNothing(t *testing.T) {
	t.Parallel()
	address := testserver.Shared(t, "DEDUP_TEST_KAFKA")
	proxy := testserver.NewProxy(t, address)
	r := newFixture(t, 4, kgo.SeedBrokers(address))
	ran := &handlerLog{}
	direct := r.kafka
	r.kafka = append(r.kafka, kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, proxy.Addr())
	}))
	stop := r.start(kafkalistener.Options{Order: kafkalistener.OrderNone, Retries: []time.Duration{time.Second}},
		func(_ context.Context, m *kgo.Record) error {
			time.Sleep(time.Millisecond)
			if ran.add(string(m.Value))%20 == 0 {
				return errTry
			}
			return nil
		})
	r.kafka = direct
	var all []string
	for i, trouble := range []func(){
		func() {}, proxy.Cut, func() { proxy.Refuse(true) }, func() { proxy.BlackHole(true) }, func() { proxy.CutReplies(5) },
	} {
		trouble()
		for n := range 100 {
			all = append(all, fmt.Sprintf("%c-%d-%02d", 'a'+n%26, i, n))
		}
		r.send(all[i*100:]...)
		r.eventually("the consumer has started", func() bool { return len(ran.all()) > 0 })
		time.Sleep(time.Second)
		proxy.Heal()
	}
	r.eventuallyIn(2*time.Minute, "all is committed", func() bool { return len(ran.all()) >= len(all) && r.lag() == 0 })
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	runs := map[string]int{}
	for _, body := range ran.all() {
		runs[body]++
	}
	for _, body := range all {
		if runs[body] == 0 || runs[body] > 3 {
			t.Errorf("%s ran %d times, want once, and once more for each failure", body, runs[body])
		}
	}
}

// During a deployment, an old process can get the retries of a topic that only new ones know.
func TestARetryOfAnUnknownTopicRunsInAProcessThatKnowsIt(t *testing.T) {
	tier.Require(t, tier.Full)
	synctest.Test(t, func(t *testing.T) {
		r := newFakeFixture(t, 1)
		ran := &handlerLog{}
		fail := fails(1, errTry)
		o := kafkalistener.Options{Order: kafkalistener.OrderNone, Retries: []time.Duration{time.Minute, 4 * time.Minute}}
		stop := r.start(o, func(_ context.Context, m *kgo.Record) error { return fail(string(m.Value)) })
		r.send("a")
		r.eventually("it moves to the retry topic", func() bool { return r.lag() == 0 && r.end(r.group+"-retry") == 1 })
		if err := stop(); err != nil {
			t.Fatal(err)
		}
		orders := r.orders
		r.orders = r.create("refunds")
		log := &handlerLog{}
		o.Guard.Logger = slog.New(slog.NewTextHandler(log, nil))
		stop = r.start(o, func(_ context.Context, m *kgo.Record) error {
			t.Errorf("the handler of refunds got a record of %s", m.Topic)
			return nil
		})
		time.Sleep(2 * time.Minute)
		if got := fmt.Sprint(log.all()); !strings.Contains(got, "no handler for this topic") {
			t.Errorf("got the log %s, want it to say why the retry has failed", got)
		}
		if err := stop(); err != nil {
			t.Fatal(err)
		}
		r.orders = orders
		r.start(o, func(_ context.Context, m *kgo.Record) error { ran.add(string(m.Value)); return nil })
		r.eventuallyIn(5*time.Minute, "it runs", func() bool { return len(ran.all()) == 1 })
		if n := r.end(r.group + "-dead"); n != 0 {
			t.Errorf("got %d dead letters, want none", n)
		}
	})
}

func TestAPartitionThatWasPausedContinuesWhenItComesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeFixture(t, 2)
		ran := &handlerLog{}
		release := make(chan struct{})
		// A commit that waits for the client's mutex during a hand-over would stop the fake clock.
		r.kafka = append(r.kafka, kgo.AutoCommitInterval(time.Hour))
		o := kafkalistener.Options{Window: 3, Order: kafkalistener.OrderPartition}
		quick := func(_ context.Context, m *kgo.Record) error { ran.add(string(m.Value)); return nil }
		r.start(o, func(ctx context.Context, m *kgo.Record) error {
			<-release
			return quick(ctx, m)
		})
		for i := range 40 {
			r.send(fmt.Sprintf("%c-%02d", 'a'+i%20, i))
		}
		time.Sleep(time.Minute) // both partitions are paused
		stop := r.start(o, quick)
		time.Sleep(2 * time.Minute) // the second consumer has one of them, and waits for its first record
		if err := stop(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute) // the first one has it back
		close(release)
		r.eventually("all run", func() bool { return len(ran.all()) == 40 })
	})
}

func TestAPartitionMovesWithItsOffsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeFixture(t, 6)
		handle := func(context.Context, *kgo.Record) error { return nil }
		r.start(kafkalistener.Options{}, handle)
		time.Sleep(10 * time.Second)
		for i := range 100 {
			r.send(fmt.Sprintf("%c-%02d", 'a'+i%26, i))
		}
		r.start(kafkalistener.Options{}, handle) // sooner than the client commits by itself
		time.Sleep(time.Minute)
		if n := r.duplicates.Load(); n != 0 {
			t.Errorf("got %d records that came again to the new consumer, want none", n)
		}
	})
}

func TestRetriesOfAnUnknownTopicAreRetriedInABatchAndWithoutAKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeFixture(t, 1)
		o := kafkalistener.Options{Order: kafkalistener.OrderNone, Parallel: 1, MissingKey: key.MissingDeadLetter}
		r.start(o, func(context.Context, *kgo.Record) error { return nil })
		time.Sleep(time.Minute)
		var retries []*kgo.Record
		for _, body := range []string{"a", "b", "c", ""} {
			retries = append(retries, &kgo.Record{Topic: r.group + "-retry", Value: []byte(body),
				Headers: []kgo.RecordHeader{{Key: "dedup-topic", Value: []byte("refunds")}}})
		}
		if err := r.client.ProduceSync(t.Context(), retries...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Minute)
		if dead, retried := r.end(r.group+"-dead"), r.end(r.group+"-retry"); dead != 4 || retried != 4*9 {
			t.Errorf("got %d dead letters and %d retries, want 4 after 8 more retries each", dead, retried)
		}
	})
}

// Kafka has no offset for a partition until a record of it is finished.
func TestAGroupThatStartsAtTheEndSkipsNothingAfterARestart(t *testing.T) {
	for _, order := range []kafkalistener.Order{kafkalistener.OrderKey, kafkalistener.OrderNone} {
		t.Run(order.String(), func(t *testing.T) {
			onEach(t, 1, func(r *fixture) {
				r.send("before")
				r.kafka = append(r.kafka, kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
				failed := &handlerLog{}
				ran := &handlerLog{}
				o := kafkalistener.Options{Order: order, Retries: []time.Duration{5 * time.Second, 5 * time.Second}}
				stop := r.start(o, func(_ context.Context, m *kgo.Record) error { failed.add(string(m.Value)); return errTry })
				r.eventually("a record fails", func() bool {
					r.send("a" + store.NewOwner().String())
					time.Sleep(200 * time.Millisecond)
					return len(failed.all()) > 0
				})
				if err := stop(); err != nil {
					r.Fatal(err)
				}
				r.start(o, func(_ context.Context, m *kgo.Record) error { ran.add(string(m.Value)); return nil })
				r.eventually("it runs", func() bool { return slices.Contains(ran.all(), failed.all()[0]) })
				if slices.Contains(ran.all(), "before") {
					r.Error("a record from before the first start ran")
				}
			})
		})
	}
}

func TestASearchReadsTheNewestRecordsFirstAndEachOnce(t *testing.T) {
	const (
		n     = 6000
		depth = 5500
	)
	r := newFakeFixture(t, 1)
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Topic: r.orders, Value: fmt.Append(nil, i)}
	}
	var mu sync.Mutex // guards ids
	var ids []string
	l, err := kafkalistener.New(r.group, r.store, kafkalistener.Options{Key: key.Func(func(m *key.Message) (string, error) {
		mu.Lock()
		defer mu.Unlock()
		if _, read := m.Source.(kafkalistener.Record); read {
			ids = append(ids, "0@"+string(m.Body))
		}
		return body.Extract(m)
	})})
	if err = errors.Join(err, r.client.ProduceSync(t.Context(), records...).FirstErr()); err != nil {
		t.Fatal(err)
	}
	a, err := admin.New(r.store, admin.Options{Broker: l.Broker(r.client), Topics: []string{r.orders}})
	r.must(err)
	_, err = (*ops.Admin)(a).Messages(t.Context(), store.Key{ID: "none"}, depth)
	if !errors.Is(err, inspect.ErrIncomplete) || len(ids) != depth {
		t.Fatalf("got %d records and %v, want %d and that the search is incomplete", len(ids), err, depth)
	}
	newest := slices.Index(ids, "0@5999")
	oldest := slices.Index(ids, "0@500")
	if distinct := len(slices.Compact(slices.Sorted(slices.Values(ids)))); distinct != depth || newest > oldest {
		t.Errorf("got %d distinct records, the newest at %d and the oldest at %d", distinct, newest, oldest)
	}
}

func TestASearchEndsAtATransactionMarkerAndSkipsAbortedRecords(t *testing.T) {
	r := newFakeFixture(t, 1)
	producer, err := kgo.NewClient(append(slices.Clip(r.kafka), kgo.TransactionalID("search"))...)
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		record := &kgo.Record{Topic: r.orders, Value: fmt.Append(nil, end)}
		err = errors.Join(err, producer.BeginTransaction(), producer.ProduceSync(t.Context(), record).FirstErr(),
			producer.EndTransaction(t.Context(), end))
	}
	l, errNew := kafkalistener.New(r.group, r.store, kafkalistener.Options{Key: body})
	if err = errors.Join(err, errNew); err != nil {
		t.Fatal(err)
	}
	if got, err := r.readAll(l.Broker(r.client)); err != nil || len(got) != 1 || got[0].ID != "0@0" {
		t.Errorf("got %v, %v; want only the committed record", got, err)
	}
}

// readAll returns the records in the first partition of the orders.
func (r *fixture) readAll(b inspect.Broker) (all []inspect.Message, _ error) {
	queues, err := b.Queues(context.Background(), r.orders)
	r.must(err)
	err = b.Read(context.Background(), []inspect.Range{{Queue: queues[0], To: queues[0].End}}, func(m inspect.Message) bool {
		all = append(all, m)
		return true
	})
	return all, err
}

func TestAReplayGivesUpOnASilentKafka(t *testing.T) {
	var cluster *kfake.Cluster
	r := newFakeFixture(t, 1, func(c *kfake.Cluster) { cluster = c })
	r.send("a")
	l, err := kafkalistener.New(r.group, r.store, kafkalistener.Options{Key: body})
	if err != nil {
		t.Fatal(err)
	}
	found, err := r.readAll(l.Broker(r.client))
	r.must(err)
	m := found[0]
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cluster.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		cancel()
		return nil, nil, true // no response; the client's next try would succeed
	})
	if err := m.Send(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the error of the context", err)
	}
}

func TestASilentBrokerDoesNotBlockTheDeadLettersOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cluster *kfake.Cluster
		r := newFakeFixture(t, 1, func(c *kfake.Cluster) { cluster = c })
		dead := r.group + "-dead"
		r.must(cluster.CreateTopic(dead, 2, nil))
		silent, _, err := cluster.AddNode(1, 9093)
		r.must(err)
		r.must(cluster.MoveTopicPartition(r.orders, 0, 0))
		r.must(cluster.MoveTopicPartition(dead, 0, 0))
		r.must(cluster.MoveTopicPartition(dead, 1, silent))
		var recovered atomic.Bool
		cluster.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			cluster.KeepControl()
			return nil, nil, cluster.CurrentNode() == silent && !recovered.Load()
		})
		r.start(kafkalistener.Options{}, func(context.Context, *kgo.Record) error { return dedup.Permanent(errTry) })
		r.send("a1", "b1", "c1", "d1", "e1", "f1")
		time.Sleep(35 * time.Second) // The sends to the silent broker have timed out, and are being repeated.
		healthy := r.end(dead)
		if healthy == 0 || healthy == 6 {
			t.Fatalf("got %d of 6 dead letters, want some on each broker", healthy)
		}
		r.send("a2", "b2", "c2", "d2", "e2", "f2")
		r.eventuallyIn(5*time.Second, "the healthy broker has more dead letters", func() bool { return r.end(dead) == 2*healthy })
		recovered.Store(true)
		r.eventuallyIn(5*time.Minute, "all is committed", func() bool {
			time.Sleep(time.Second)
			return r.lag() == 0
		})
	})
}

func TestAnOrderedRecordWaitsUntilThePreviousOneIsRecorded(t *testing.T) {
	tier.Require(t, tier.Full)
	synctest.Test(t, func(t *testing.T) {
		r := newFakeFixture(t, 1)
		ran := &handlerLog{}
		records := &noSettlements{Store: r.store}
		r.store = records
		records.rejects.Store(true)
		r.start(kafkalistener.Options{Order: kafkalistener.OrderPartition}, func(_ context.Context, m *kgo.Record) error {
			ran.add(string(m.Value))
			return nil
		})
		r.send("a", "b")
		time.Sleep(5 * settings.StoreWait)
		if got, lag := ran.all(), r.lag(); len(got) != 1 || lag != 2 {
			t.Errorf("got the runs %v and %d uncommitted records, want one run and no commit", got, lag)
		}
		records.rejects.Store(false)
		r.eventually("all is committed", func() bool { return r.lag() == 0 })
		if got := ran.all(); !slices.Equal(got, []string{"a", "b"}) {
			t.Errorf("got the runs %v, want a and b", got)
		}
	})
}

// A crash before the commit rewinds the offset in the same way.
func TestAnOrderedDeadLetterDoesNotRunAgainAfterARewind(t *testing.T) {
	for _, order := range []kafkalistener.Order{kafkalistener.OrderKey, kafkalistener.OrderPartition} {
		t.Run(order.String(), func(t *testing.T) {
			onEach(t, 1, func(r *fixture) {
				ran := &handlerLog{}
				o := kafkalistener.Options{Order: order, Retries: []time.Duration{}}
				r.send("a-created", "a-paid", "a-created") // The duplicate overwrites the record of the key.
				for range 2 {
					stop := r.start(o, func(_ context.Context, m *kgo.Record) error {
						ran.add(string(m.Value))
						if m.Offset != 1 {
							return errTry
						}
						return nil
					})
					r.eventually("all is committed", func() bool {
						time.Sleep(100 * time.Millisecond) // Reading the lag takes several requests.
						return len(ran.all()) >= 3 && r.lag() == 0
					})
					var start kadm.Offsets
					start.AddOffset(r.orders, 0, 0, -1)
					if err := errors.Join(stop(), kadm.NewClient(r.client).CommitAllOffsets(r.Context(), r.group, start)); err != nil {
						r.Fatal(err)
					}
				}
				if got := ran.all(); !slices.Equal(got, []string{"a-created", "a-paid", "a-created"}) {
					r.Errorf("got the runs %v, want one of each record", got)
				}
			})
		})
	}
}

// noSettlements is a store that grants claims, but records nothing while rejects is true.
type noSettlements struct {
	store.Store
	rejects atomic.Bool
}

func (s *noSettlements) Settle(ctx context.Context, settlements []store.Settlement) {
	if !s.rejects.Load() {
		s.Store.Settle(ctx, settlements)
		return
	}
	for i := range settlements {
		settlements[i].Err = errors.New("refused")
	}
}
