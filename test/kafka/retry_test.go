package kafka_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestARetryIsDueInSpiteOfRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeFixture(t, 1)
		ran := &handlerLog{}
		fail := fails(1, errTry)
		o := kafkalistener.Options{Order: kafkalistener.OrderNone, Retries: []time.Duration{12 * time.Second}}
		r.send("a")
		for life, want := range []int{1, 2} {
			stop := r.start(o, func(_ context.Context, m *kgo.Record) error { ran.add("a"); return fail("a") })
			time.Sleep(8 * time.Second)
			if err := stop(); err != nil || len(ran.all()) != want {
				t.Errorf("life %d: got %d runs and %v, want %d", life, len(ran.all()), err, want)
			}
		}
	})
}

// Kafka rounds the timestamp of a retry record down, so the handler fails at the very end of a millisecond.
func TestARetryIsNeverEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 6 * time.Second
		r := newFakeFixture(t, 1)
		ran := make(chan time.Time, 4)
		fail := fails(1, errTry)
		o := kafkalistener.Options{Order: kafkalistener.OrderNone, Retries: []time.Duration{delay}}
		r.start(o, func(context.Context, *kgo.Record) error {
			ran <- time.Now()
			time.Sleep(time.Until(time.Now().Truncate(time.Millisecond).Add(time.Millisecond - time.Nanosecond)))
			ran <- time.Now()
			return fail("a")
		})
		r.send("a")
		if _, failed, again := <-ran, <-ran, <-ran; again.Sub(failed) < delay {
			t.Errorf("the record came again after %v, want %v or more", again.Sub(failed), delay)
		}
	})
}

// A handler that uses a Guard for another key can return ErrBusy. That must not retry the record forever.
func TestAHandlersOwnBusyErrorUsesARetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeFixture(t, 1)
		ran := &handlerLog{}
		o := kafkalistener.Options{Order: kafkalistener.OrderNone, Retries: []time.Duration{time.Second}}
		r.start(o, func(context.Context, *kgo.Record) error { ran.add("a"); return dedup.ErrBusy })
		r.send("a")
		r.eventually("it is a dead letter", func() bool { return len(ran.all()) >= 2 && r.end(r.group+"-dead") == 1 })
		if got := len(ran.all()); got != 2 {
			t.Errorf("got %d runs, want 2", got)
		}
	})
}

// transacting is a store with transactions that protect nothing. While it is down, it cannot read notes.
type transacting struct {
	store.Store
	down atomic.Bool
}

func (s *transacting) Transact(
	ctx context.Context, _ store.TxRequest, do func(context.Context, *sql.Tx, int) error,
) (store.ClaimResult, error) {
	return store.ClaimResult{State: store.Claimed, Attempt: 1}, do(ctx, nil, 1)
}

func (s *transacting) TransactBatch(
	ctx context.Context, requests []store.TxRequest, do func(context.Context, *sql.Tx, []int) error,
) ([]store.ClaimResult, error) {
	if len(requests) == 0 {
		return nil, nil
	}
	var all []int
	for i := range requests {
		all = append(all, i)
	}
	return slices.Repeat([]store.ClaimResult{{State: store.Claimed, Attempt: 1}}, len(requests)), do(ctx, nil, all)
}

func (*transacting) TransactStep(context.Context, store.Key, store.Owner, func(context.Context, *sql.Tx) (store.Steps, error)) error {
	return errors.ErrUnsupported
}

func (s *transacting) GetMetadata(ctx context.Context, boards []string) ([]store.Metadata, error) {
	if s.down.Load() {
		return nil, errDown
	}
	return s.Store.GetMetadata(ctx, boards)
}

// The first letter of a record is its Kafka key.
func TestABatchTransactionTakesOneWorkerAndKeepsTheOrderOfKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeFixture(t, 1)
		ran := &handlerLog{}
		l, err := kafkalistener.New(r.group, &transacting{Store: r.store}, kafkalistener.Options{
			Topics:   []key.Topic{{Name: r.orders, Key: body}},
			Parallel: 1, Retries: []time.Duration{10 * time.Second}, Guard: dedup.Options{Logger: slog.New(slog.DiscardHandler)},
		})
		r.must(err)
		r.must(l.SubscribeTxBatch(r.orders, func(_ context.Context, _ *sql.Tx, records []*kgo.Record) error {
			time.Sleep(time.Second)
			var ids []string
			for _, m := range records {
				ids = append(ids, string(m.Value))
			}
			ran.add(strings.Join(ids, "+"))
			if slices.Contains(ids, "b1") {
				return errTry
			}
			return nil
		}))
		r.send("a1", "a2", "b1", "b2", "c1", "c2")
		c := runInBackground(func(ctx context.Context) error { return l.Run(ctx, r.kafka...) })
		time.Sleep(time.Minute)
		r.must(c.Stop())
		if got, want := strings.Join(ran.all(), " "), "a1+b1+c1 a1 b1 c1 a2+c2 b1 b2"; got != want || r.lag() != 0 {
			t.Errorf("got %s and a lag of %d, want %s and none", got, r.lag(), want)
		}
	})
}

func TestRecordsWithoutAKafkaKeyShareATransactionOnlyIfTheyNeedNoOrder(t *testing.T) {
	for order, want := range map[kafkalistener.Order]string{kafkalistener.OrderKey: "1 1 1", kafkalistener.OrderKeyOnly: "3"} {
		synctest.Test(t, func(t *testing.T) {
			r := newFakeFixture(t, 1)
			sizes := &handlerLog{}
			logged := &handlerLog{}
			l, err := kafkalistener.New(r.group, &transacting{Store: r.store}, kafkalistener.Options{
				Key: body, Order: order, Logger: slog.New(slog.NewTextHandler(logged, nil)),
			})
			r.must(err)
			r.must(l.SubscribeTxBatch(r.orders, func(_ context.Context, _ *sql.Tx, records []*kgo.Record) error {
				sizes.add(fmt.Sprint(len(records)))
				return nil
			}))
			for _, body := range numbered("a", 3) {
				r.produce(&kgo.Record{Topic: r.orders, Value: []byte(body)})
			}
			r.must(l.Start(t.Context(), r.kafka...))
			time.Sleep(time.Minute)
			r.must(l.Close())
			warnings := strings.Count(fmt.Sprint(logged.all()), "OrderKeyOnly")
			if got := strings.Join(sizes.all(), " "); got != want || (warnings == 1) != (order == kafkalistener.OrderKey) {
				t.Errorf("%v: got the batches %s and %d warnings, want %s", order, got, warnings, want)
			}
		})
	}
}

func TestAnOutageDuringATransactionCostsNoRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeFixture(t, 1)
		ran := &handlerLog{}
		records := &transacting{Store: r.store}
		l, err := kafkalistener.New(r.group, records, kafkalistener.Options{
			Retries: []time.Duration{}, Guard: dedup.Options{Logger: slog.New(slog.DiscardHandler)},
		})
		if err != nil {
			t.Fatal(err)
		}
		err = l.SubscribeTx(r.orders, func(context.Context, *sql.Tx, *kgo.Record) error {
			records.down.Store(ran.add("a") == 1)
			return errTry
		})
		r.send("a")
		c := runInBackground(func(ctx context.Context) error { return l.Run(ctx, r.kafka...) })
		time.Sleep(time.Minute)
		err = errors.Join(err, c.Stop())
		if runs, dead := len(ran.all()), r.end(r.group+"-dead"); err != nil || runs != 2 || dead != 1 {
			t.Errorf("got %d runs, %d dead letters and %v, want the second failure to count", runs, dead, err)
		}
	})
}

// Both records go through the same partition of the retry topic.
func TestLongRetryAfterSurvivesRestartAndBlocksNoRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeFixture(t, 1)
		ran := &handlerLog{}
		fail := fails(1, errTry)
		o := kafkalistener.Options{Order: kafkalistener.OrderNone, Retries: []time.Duration{time.Second}}
		handle := func(_ context.Context, m *kgo.Record) error {
			id := string(m.Value)
			ran.add(id)
			if err := fail(id); err != nil {
				return dedup.RetryAfter(err, map[string]time.Duration{"slow": 50 * time.Second}[id])
			}
			return nil
		}
		r.send("slow")
		for life, want := range []int{3, 3, 4} {
			stop := r.start(o, handle)
			time.Sleep(5 * time.Second)
			r.send("quick")
			time.Sleep(15 * time.Second)
			if err := stop(); err != nil || len(ran.all()) != want {
				t.Errorf("life %d: got the runs %v and %v, want %d", life, ran.all(), err, want)
			}
		}
	})
}

func TestRetryAfterBlocksOrderedPartitionButNotShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeFixture(t, 1)
		ran := &handlerLog{}
		o := kafkalistener.Options{Order: kafkalistener.OrderPartition}
		handle := func(_ context.Context, m *kgo.Record) error {
			ran.add(string(m.Value))
			return dedup.RetryAfter(errTry, time.Hour)
		}
		r.send("a", "b")
		for life := range 2 { // The pause is only in memory, so the record runs again after the restart.
			start := time.Now()
			stop := r.start(o, handle)
			time.Sleep(20 * time.Second)
			err := stop()
			if got := ran.all(); err != nil || len(got) != life+1 || got[life] != "a" || time.Since(start) > time.Minute {
				t.Errorf("life %d: got the runs %v and %v after %v, want one more of a", life, got, err, time.Since(start))
			}
		}
	})
}

func TestTwoGroupsCanShareTheirRetryAndDeadLetterTopics(t *testing.T) {
	onEach(t, 1, func(r *fixture) {
		ran := &handlerLog{}
		logged := &handlerLog{}
		o := kafkalistener.Options{
			Order: kafkalistener.OrderNone, Retries: slices.Repeat([]time.Duration{10 * time.Millisecond}, 2),
			RetryTopic: r.group + "-retry", DeadLetterTopic: r.group + "-dead",
			Guard: dedup.Options{Logger: slog.New(slog.NewTextHandler(logged, nil))},
		}
		groups := []string{"other-" + r.group, r.group}
		for _, group := range groups {
			r.group = group
			r.start(o, func(context.Context, *kgo.Record) error { ran.add(group); return errTry })
		}
		r.send("a")
		r.read(o.DeadLetterTopic, 2)
		for _, group := range groups {
			l, err := kafkalistener.New(group, r.store, o)
			r.must(err)
			broker := l.Broker(r.client)
			r.eventually("all retries are committed", func() bool {
				time.Sleep(time.Second) // The client commits only every five seconds.
				queues, err := broker.Queues(r.Context(), inspect.RetryTopic)
				return err == nil && queues[0].Committed == queues[0].End
			})
			queues, err := broker.Queues(r.Context(), inspect.DeadLetterTopic)
			r.must(err)
			dead := 0
			all := []inspect.Range{{Queue: queues[0], To: queues[0].End}}
			r.must(broker.Read(r.Context(), all, func(inspect.Message) bool { dead++; return true }))
			if dead != 1 {
				r.Errorf("an operator of %s sees %d dead letters, want 1", group, dead)
			}
			if got := strings.Count(strings.Join(logged.all(), ""), "otherGroup="+group); got != 1 {
				r.Errorf("got %d log lines about the retries of %s, want 1", got, group)
			}
		}
		r.wantInAnyOrder(ran.all(), slices.Repeat(groups, 3)...)
	})
}

func TestACompactedRetryOrDeadLetterTopicIsRejected(t *testing.T) {
	onEach(t, 1, func(r *fixture) {
		topic := r.group + "-dead"
		client := kadm.NewClient(r.client)
		_, err := client.CreateTopic(r.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact,delete")}, topic)
		r.must(err)
		for _, o := range []kafkalistener.Options{
			{},
			{Order: kafkalistener.OrderNone, RetryTopic: topic, DeadLetterTopic: r.group + "-retry"},
		} {
			o.Guard.Logger = slog.New(slog.DiscardHandler)
			l, err := kafkalistener.New(r.group, r.store, o)
			r.must(err)
			r.must(l.Subscribe(r.orders, func(context.Context, *kgo.Record) error { return nil }))
			r.eventually("the doctor reports it", func() bool {
				return slices.ContainsFunc(l.Broker(r.client).(diag.Examiner).Examine(r.Context()), func(f diag.Finding) bool {
					return f.What == topic+" is compacted"
				})
			})
			ctx, cancel := context.WithTimeout(r.Context(), r.limit)
			defer cancel()
			if err := l.Run(ctx, r.kafka...); err == nil || !strings.Contains(err.Error(), "cleanup.policy") {
				r.Errorf("got %v, want an error that names cleanup.policy", err)
			}
		}
	})
}
