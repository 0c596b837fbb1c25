package listener_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// orderedStore is a store in memory that has outages, and transactions that leave nothing behind when they fail.
type orderedStore struct {
	store.Store
	down atomic.Bool

	lookupsOnly bool // an outage hits only the records of dead letters
}

var errStoreDown = &store.Error{Driver: "test", Op: "call", Class: store.NotApplied, Err: errBoom}

func (s *orderedStore) Claim(ctx context.Context, claims []store.Claim) {
	if !s.down.Load() || (s.lookupsOnly && !strings.HasSuffix(claims[0].Key.ID, "#dead")) {
		s.Store.Claim(ctx, claims)
		return
	}
	for i := range claims {
		claims[i].Err = errStoreDown
	}
}

func (s *orderedStore) Settle(ctx context.Context, settlements []store.Settlement) {
	if !s.down.Load() || s.lookupsOnly {
		s.Store.Settle(ctx, settlements)
		return
	}
	for i := range settlements {
		settlements[i].Err = errStoreDown
	}
}

func (s *orderedStore) Transact(
	ctx context.Context, r store.TxRequest, fn func(context.Context, *sql.Tx, int) error,
) (store.ClaimResult, error) {
	one := contract.Single(s)
	result, err := one.Claim(ctx, store.Claim{Key: r.Key, Owner: r.Owner, Lease: time.Hour, AttemptRetention: time.Hour})
	if err != nil || result.State != store.Claimed {
		return result, err
	}
	if err := fn(ctx, nil, result.Attempt); err != nil {
		_ = one.Release(ctx, r.Key, r.Owner, false) // the handler's error counts
		return result, err
	}
	_, err = one.Complete(ctx, r.Key, r.Owner, r.Retention)
	return result, err
}

func (*orderedStore) TransactBatch(context.Context, []store.TxRequest, func(context.Context, *sql.Tx, []int) error) ([]store.ClaimResult, error) {
	return nil, errors.ErrUnsupported
}

func (*orderedStore) TransactStep(context.Context, store.Key, store.Owner, func(context.Context, *sql.Tx) (store.Steps, error)) error {
	return errors.ErrUnsupported
}

// orderedQueue plays one queue and the client's orderly loop, and notes runs and dead letters.
type orderedQueue struct {
	*testing.T
	store     *orderedStore
	options   listener.Options
	tx        bool
	handle    func(id string, run int) error
	published func()      // if set, it is called after each dead letter
	rejects   atomic.Bool // the broker rejects dead letters

	mu       sync.Mutex // guards what follows
	events   []string
	runs     map[string]int
	outcomes []string
}

func newOrderedQueue(t *testing.T) *orderedQueue {
	mem, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	q := &orderedQueue{T: t, store: &orderedStore{Store: mem}, runs: map[string]int{}}
	q.options = listener.Options{Key: key.Keys(), Logger: quiet(), Guard: dedup.Options{Observer: q}}
	return q
}

func (q *orderedQueue) Observe(_ context.Context, e dedup.Event) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.outcomes = append(q.outcomes, e.Outcome.String())
}

// wantDeadCounted checks that the outcome dead was reported once for each published dead letter.
func (q *orderedQueue) wantDeadCounted() {
	q.Helper()
	want := strings.Count(q.history(), "dead:")
	q.mu.Lock()
	defer q.mu.Unlock()
	if got := strings.Count(fmt.Sprint(q.outcomes), "dead"); got != want {
		q.Errorf("got %d deliveries with the outcome dead, want %d", got, want)
	}
}

func (q *orderedQueue) note(event string) int {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.events = append(q.events, event)
	q.runs[event]++
	return q.runs[event]
}

func (q *orderedQueue) run(_ context.Context, m *primitive.MessageExt) error {
	run := q.note(m.GetKeys())
	if q.handle == nil {
		return nil
	}
	return q.handle(m.GetKeys(), run)
}

func (q *orderedQueue) history() string {
	q.mu.Lock()
	defer q.mu.Unlock()
	return strings.Join(q.events, " ")
}

func (q *orderedQueue) want(history string) {
	q.Helper()
	if got := q.history(); got != history {
		q.Errorf("got %q, want %q", got, history)
	}
}

// member returns a new listener with its callback.
func (q *orderedQueue) member() (*listener.DedupOrderlyListener, listener.Callback) {
	l, err := listener.NewDedupOrderlyListener("billing", q.store, q.options)
	if err != nil {
		q.Fatal(err)
	}
	l.SendWith(func(_ context.Context, m *primitive.Message, _ int32) error {
		if q.rejects.Load() {
			return errBoom
		}
		q.note("dead:" + m.GetKeys())
		if q.published != nil {
			q.published()
		}
		return nil
	})
	if q.tx {
		return l, l.Tx(func(ctx context.Context, _ *sql.Tx, m *primitive.MessageExt) error { return q.run(ctx, m) })
	}
	return l, l.Each(q.run)
}

// pulled returns the messages of a queue from the start. The ID "-" stands for a message without a key, and "lz4"
// for one whose body cannot be decompressed.
func pulled(ids string) (msgs []*primitive.MessageExt) {
	for i, id := range strings.Fields(ids) {
		m := delivered("orders", strings.Trim(id, "-"), 0)
		m.QueueOffset = int64(i)
		m.OffsetMsgId = fmt.Sprint("offset-", i)
		if id == "lz4" {
			m.SysFlag = primitive.FlagCompressed | 1<<8
		}
		msgs = append(msgs, m)
	}
	return msgs
}

// once calls cb and waits as the client does, with a retry limit of 0. It reports whether the batch is committed.
func (q *orderedQueue) once(cb listener.Callback, msgs []*primitive.MessageExt) bool {
	c := primitive.NewConsumeOrderlyContext()
	result, err := cb(primitive.WithOrderlyCtx(context.Background(), c), msgs...)
	if result == success && err == nil {
		return true
	}
	if result != consumer.SuspendCurrentQueueAMoment || err != nil || c.SuspendCurrentQueueTimeMillis > 10_000 {
		q.Errorf("got %v for %d ms, %v; want a suspension of up to 10 s", result, c.SuspendCurrentQueueTimeMillis, err)
	}
	for _, m := range msgs {
		if m.ReconsumeTimes > 0 {
			q.Error("the client would dead-letter", m.GetKeys())
		}
		m.ReconsumeTimes++
	}
	time.Sleep(time.Duration(c.SuspendCurrentQueueTimeMillis) * time.Millisecond)
	return false
}

func (q *orderedQueue) consume(cb listener.Callback, ids string) {
	for msgs, end := pulled(ids), time.Now().Add(24*time.Hour); !q.once(cb, msgs); {
		if time.Now().After(end) {
			q.Error("the queue is blocked forever")
			return
		}
	}
}

func TestAnOrderedQueueContinuesOnlyAfterASuccessOrADeadLetter(t *testing.T) {
	fails := func(times int, err error) func(string, int) error {
		return func(id string, run int) error {
			if id == "b" && run <= times {
				return err
			}
			return nil
		}
	}
	const always = 1000
	for name, c := range map[string]struct {
		options   listener.Options
		handle    func(string, int) error
		ids, want string
		takes     time.Duration // 0: not checked
	}{
		"duplicates": {ids: "a b a c b", want: "a b c"},
		"failures have no limit": {
			handle: fails(20, errBoom), ids: "a b c", want: "a " + strings.Repeat("b ", 21) + "c",
			takes: (1 + 2 + 4 + 8 + 16 + 15*30) * time.Second,
		},
		"RetryAfter": {handle: fails(1, dedup.RetryAfter(errBoom, time.Hour)), ids: "b c", want: "b b c", takes: time.Hour},
		"a panic": {handle: func(id string, run int) error {
			if id == "b" && run == 1 {
				panic(errBoom)
			}
			return nil
		}, ids: "a b c", want: "a b b c", takes: time.Second},
		"Permanent": {handle: fails(always, dedup.Permanent(errBoom)), ids: "a b c", want: "a b dead:b c"},
		"a dead letter and its duplicate": {
			handle: fails(always, dedup.Permanent(errBoom)), ids: "a b c b", want: "a b dead:b c b dead:b",
		},
		"MaxAttempts": {
			options: listener.Options{Policy: dedup.Policy{MaxAttempts: 2}},
			handle:  fails(always, errBoom), ids: "a b c", want: "a b b dead:b c",
		},
		"MaxReconsumeTimes": {
			options: listener.Options{MaxReconsumeTimes: 2},
			handle:  fails(always, errBoom), ids: "a b c", want: "a b b b dead:b c", takes: 3 * time.Second,
		},
		"MaxAttempts for a message that needs a key": {
			options: listener.Options{MissingKey: key.MissingRetry, Policy: dedup.Policy{MaxAttempts: 2}},
			ids:     "a - c", want: "a dead: c", takes: time.Second,
		},
		"MaxAttempts for a body that cannot be decompressed": {
			options: listener.Options{Policy: dedup.Policy{MaxAttempts: 2}}, ids: "a lz4 c", want: "a dead:lz4 c",
		},
		"a missing key": {options: listener.Options{MissingKey: key.MissingDeadLetter}, ids: "a - c", want: "a dead: c"},
	} {
		for _, tx := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, transaction %t", name, tx), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					q := newOrderedQueue(t)
					c.options.Key = q.options.Key
					c.options.Guard = q.options.Guard
					q.options = c.options
					q.tx = tx
					q.handle = c.handle
					_, first := q.member()
					start := time.Now()
					q.consume(first, c.ids)
					q.want(c.want)
					q.wantDeadCounted()
					if took := time.Since(start).Round(time.Second); c.takes > 0 && took != c.takes {
						t.Errorf("it took %v, want %v", took, c.takes)
					}
					_, second := q.member()
					q.consume(first, c.ids) // The offset is rewound.
					q.consume(second, c.ids)
					q.want(c.want)
				})
			})
		}
	}
}

func TestAnOrderedQueueWaitsWithoutUsingAnAttempt(t *testing.T) {
	for name, c := range map[string]struct {
		arrange      func(*orderedQueue)
		during, want string
	}{
		"for a busy key":            {func(q *orderedQueue) { claimFor(q.T, q.store, "b", 2*time.Hour) }, "a", "a b c"},
		"for the store":             {func(q *orderedQueue) { q.store.down.Store(true) }, "", "a b c"},
		"for the record of success": {outageIn("b", nil), "a b", "a b c"},
		"to look for a dead letter": {outageIn("b", dedup.Permanent(errBoom)), "a b", "a b dead:b c"},
		"to learn whether a retry is a dead letter": {func(q *orderedQueue) {
			q.options.Policy.MaxAttempts = 2
			q.store.lookupsOnly = true
			q.store.down.Store(true)
			q.handle = func(id string, run int) error { return map[string]error{"b1": errBoom}[fmt.Sprint(id, run)] }
		}, "a b", "a b b c"},
		"for the record of a dead letter": {func(q *orderedQueue) {
			q.handle = func(id string, _ int) error { return map[string]error{"b": errBoom}[id] }
			q.published = func() { q.store.down.Store(true) }
		}, "a b dead:b", "a b dead:b c"},
		"for the dead-letter queue": {func(q *orderedQueue) {
			q.rejects.Store(true)
			q.handle = func(id string, _ int) error { return map[string]error{"b": errBoom}[id] }
		}, "a b", "a b dead:b c"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newOrderedQueue(t)
				q.options.Policy.MaxAttempts = 1
				c.arrange(q)
				l, cb := q.member()
				var consuming sync.WaitGroup
				consuming.Go(func() { q.consume(cb, "a b c") })
				time.Sleep(time.Hour)
				q.want(c.during)
				q.wantDeadCounted()
				wantBlocked(t, l, time.Hour)
				q.store.down.Store(false)
				q.rejects.Store(false)
				consuming.Wait()
				q.want(c.want)
				q.wantDeadCounted()
				wantBlocked(t, l, 0)
			})
		})
	}
}

func TestARejectedDeadLetterIsNotCountedAsDead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newOrderedQueue(t)
		q.rejects.Store(true)
		q.handle = func(string, int) error { return dedup.Permanent(errBoom) }
		l, cb := q.member()
		for range 2 { // The consumer loses the queue and gets it back.
			msgs := pulled("a")
			q.once(cb, msgs)
			q.once(cb, msgs)
		}
		err := l.Drain(time.Hour, new(stopper))
		if got, want := strings.Join(q.outcomes, " "), "failed deferred"; err != nil || got != want {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	})
}

func TestUnmarkedDeadLetterIsLoggedWithoutSecrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		q := newOrderedQueue(t)
		q.options.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError}))
		q.handle = func(string, int) error { return dedup.Permanent(errors.New("https://u:SECRET@bank/SECRET: 402")) }
		q.published = func() {
			q.store.down.Store(true)
			time.AfterFunc(time.Minute, func() { q.store.down.Store(false) })
		}
		l, cb := q.member()
		q.consume(cb, "a")
		err := l.Drain(time.Hour, new(stopper))
		for _, text := range []string{"queue is blocked; retrying", "moving a message to the dead-letter queue"} {
			line := regexp.MustCompile(text + `.* key=\S+:a .*"https://bank: 402"`)
			if err != nil || !line.MatchString(log.String()) || strings.Contains(log.String(), "SECRET") {
				t.Errorf("got %v and the log\n%s\nwant %s", err, &log, line)
			}
		}
	})
}

func TestClaimCutOffByOutageIsNotAnAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newOrderedQueue(t)
		q.options.Policy.MaxAttempts = 2
		q.store.Store = &losesFirstResponse{Store: q.store.Store, down: &q.store.down}
		q.handle = func(id string, _ int) error { return map[string]error{"b": errBoom}[id] }
		_, cb := q.member()
		q.consume(cb, "a b c")
		q.want("a b b dead:b c")
	})
}

// losesFirstResponse applies the first claim of the key b, loses the response, and starts an outage of 45 seconds.
type losesFirstResponse struct {
	store.Store
	down *atomic.Bool
	cut  atomic.Bool
}

func (s *losesFirstResponse) Claim(ctx context.Context, claims []store.Claim) {
	s.Store.Claim(ctx, claims)
	if claims[0].Key.ID == "b" && s.cut.CompareAndSwap(false, true) {
		claims[0].Err = &store.Error{Driver: "test", Op: "claim", Class: store.MaybeApplied, Err: errBoom}
		s.down.Store(true)
		time.AfterFunc(45*time.Second, func() { s.down.Store(false) })
	}
}

// outageIn takes the store down while the handler of a key runs. That handler then returns err.
func outageIn(id string, err error) func(*orderedQueue) {
	return func(q *orderedQueue) {
		q.handle = func(running string, _ int) error {
			if running != id {
				return nil
			}
			q.store.down.Store(true)
			return err
		}
	}
}

func wantBlocked(t *testing.T, l listener.Listener, want time.Duration) {
	t.Helper()
	gauges := l.Gauges()
	i := slices.IndexFunc(gauges, func(g store.Gauge) bool { return g.Name == "queue_blocked_seconds" })
	if got := time.Duration(gauges[i].Value * float64(time.Second)).Round(time.Second); got != want {
		t.Errorf("got a queue that is blocked for %v, want %v", got, want)
	}
}

func TestAShutdownDoesNotLetTheSuccessorOvertake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newOrderedQueue(t)
		q.handle = func(id string, _ int) error {
			if id == "b" {
				time.Sleep(5 * time.Minute)
				q.note("b-ends")
			}
			return nil
		}
		old, first := q.member()
		var consuming sync.WaitGroup
		consuming.Go(func() { q.once(first, pulled("a b c")) })
		time.Sleep(time.Minute)
		wantBlocked(t, old, time.Minute)
		wantError(t, old.Drain(time.Second, new(stopper)), "handlers are still running (1 left)")
		_, second := q.member()
		q.consume(second, "a b c")
		consuming.Wait()
		q.once(first, pulled("d"))
		q.want("a b b-ends c")
	})
}

func TestConsumerThatLostItsQueueSkipsRestOfBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newOrderedQueue(t)
		q.handle = func(id string, _ int) error {
			time.Sleep(time.Second)
			return map[string]error{"b": errBoom}[id]
		}
		l, cb := q.member()
		msgs := pulled("a b c")
		q.once(cb, msgs)
		q.want("a")
		q.once(cb, msgs)
		q.want("a b")
		time.Sleep(time.Minute)
		wantBlocked(t, l, 0)
	})
}

func TestAnOrderlyCallbackKeepsItsKeyItsDelayAndItsMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newOrderedQueue(t)
		l, _ := q.member()
		cb := l.Wrap(func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			m := msgs[0]
			q.note(fmt.Sprint(m.QueueOffset, "/", m.ReconsumeTimes))
			m.WithKeys([]string{"changed"})
			c, _ := primitive.GetOrderlyCtx(ctx)
			c.SuspendCurrentQueueTimeMillis = 45_000
			return []consumer.ConsumeResult{consumer.SuspendCurrentQueueAMoment, retry, success}[m.ReconsumeTimes], nil
		})
		start := time.Now()
		q.consume(cb, "a b a")
		q.want("0/0 0/1 0/2 1/0 1/1 1/2")
		if took := time.Since(start).Round(time.Second); took != 4*45*time.Second {
			t.Errorf("it took %v, want four delays of 45 s", took)
		}
	})
}

func TestAnOrderlyListenerRunsNothingThatItCannotKeepInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newOrderedQueue(t)
		l, cb := q.member()
		want(t, cb, consumer.SuspendCurrentQueueAMoment, 0, pulled("a")...) // a concurrent consumer
		direct := pulled("a")[0]
		direct.Queue = new(primitive.MessageQueue)
		_, err := cb(t.Context(), direct)
		wantError(t, err, "replay it through its topic")
		if q.once(l.Each(nil), pulled("a")) {
			t.Error("a nil handler has acknowledged a message")
		}
		l.SendWith(func(context.Context, *primitive.Message, int32) error { panic(errBoom) })
		if q.once(l.Each(func(context.Context, *primitive.MessageExt) error { return dedup.Permanent(errBoom) }), pulled("a")) {
			t.Error("a panic has acknowledged a message")
		}
		q.want("")
	})
}

func TestOrderlyListenerRejectsOptionsThatBreakOrder(t *testing.T) {
	t.Parallel()
	q := newOrderedQueue(t)
	for want, o := range map[string]listener.Options{
		"Options.BatchParallel":                  {BatchParallel: 2},
		"Options.Policy.Retention":               {Policy: dedup.Policy{Retention: time.Minute}},
		"Options.Policy.AttemptRetention is 15s": {Policy: dedup.Policy{AttemptRetention: 15 * time.Second}},
		"must be at least 5m30s":                 {Policy: dedup.Policy{AttemptRetention: 5 * time.Minute, Lease: 5 * time.Minute}},
		"(orders): Policy.OnStoreDown": {
			Topics: []key.Topic{{Name: "orders", Policy: dedup.Policy{OnStoreDown: dedup.RunUnprotected}}},
		},
	} {
		_, err := listener.NewDedupOrderlyListener("billing", q.store, o)
		wantError(t, err, want)
	}
	l, _ := q.member()
	for want, option := range map[string]consumer.Option{
		"use NewDedupConcurrentListener": consumer.WithConsumerOrder(false),
		"WithAutoCommit":                 consumer.WithAutoCommit(false),
	} {
		_, err := l.NewPushConsumer(unstarted(option)...)
		wantError(t, err, want)
	}
	if alerts, err := os.ReadFile("../metrics/alerts.yml"); !strings.Contains(string(alerts), "dedup_queue_blocked_seconds") {
		t.Errorf("got no alert for the gauge queue_blocked_seconds (%v)", err)
	}
}

func TestRetryLimitOfTheClientCausesNoDeadLetter(t *testing.T) {
	t.Parallel()
	skipRacyClient(t, "its orderly loop")
	b := rmqtest.Start(t, rmqtest.Options{Queues: 1})
	q := newOrderedQueue(t)
	for _, id := range []string{"a", "b", "a", "c"} {
		if err := b.Produce("orders", primitive.NewMessage("orders", []byte(id)).WithKeys([]string{id})); err != nil {
			t.Fatal(err)
		}
	}
	l, _ := q.member()
	c := newPushConsumer(t, unstarted(
		consumer.WithNameServer([]string{b.NameServer()}), consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
		consumer.WithConsumerOrder(true), consumer.WithConsumeMessageBatchMaxSize(4), consumer.WithMaxReconsumeTimes(1),
	)...)
	last := make(chan struct{})
	err := c.Subscribe("orders", consumer.MessageSelector{}, l.Each(func(ctx context.Context, m *primitive.MessageExt) error {
		orderly, _ := primitive.GetOrderlyCtx(ctx)
		orderly.SuspendCurrentQueueTimeMillis = 1
		if run := q.note(m.GetKeys()); m.GetKeys() == "b" && run < 6 {
			return errBoom
		}
		if m.GetKeys() == "c" {
			close(last)
		}
		return nil
	}))
	if err == nil {
		err = c.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	select {
	case <-last:
	case <-time.After(wait.Limit):
	}
	if err := l.Drain(time.Hour, c); err != nil {
		t.Error(err)
	}
	q.want("a b b b b b b c")
	if dead := b.DLQ("billing"); len(dead) > 0 {
		t.Errorf("got %d dead letters, want none", len(dead))
	}
}

func TestWrappedOrderlyCallbackMayReturnCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newOrderedQueue(t)
		l, _ := q.member()
		q.consume(l.Wrap(func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			return consumer.Commit, q.run(ctx, msgs[0])
		}), "a b a")
		q.want("a b")
	})
}

func TestDeadlineDuringOutageUsesNoOrderedRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newOrderedQueue(t)
		q.options.MaxReconsumeTimes = 1
		q.options.Policy.MaxAttempts = 1
		_, cb := q.member()
		q.store.down.Store(true)
		time.AfterFunc(time.Minute, func() { q.store.down.Store(false) })
		q.consume(func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return cb(ctx, msgs...)
		}, "a b")
		q.want("a b")
	})
}

// Middleware can pass on another part of a message, or other messages of a batch, in each call.
func TestAnOrderedQueueDoesNotMistakeOneCallForAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newOrderedQueue(t)
		q.handle = func(id string, run int) error {
			if strings.HasPrefix(id, "fails") && run == 1 {
				return errBoom
			}
			return nil
		}
		_, cb := q.member()
		msgs := pulled("a b fails1 c")
		q.once(cb, msgs[:3])
		if !q.once(cb, []*primitive.MessageExt{msgs[0], msgs[3], msgs[2]}) {
			t.Error("the batch with another message is not committed")
		}
		q.want("a b fails1 c fails1")

		m := pulled("whole")[0]
		for part := range strings.FieldsSeq("d fails2 d fails2") {
			m.WithKeys([]string{part})
			m.Body = []byte(part)
			q.once(cb, []*primitive.MessageExt{m})
		}
		q.want("a b fails1 c fails1 d fails2 fails2")
	})
}

// The client does not report that it has lost a queue. When the queue returns, another member has advanced its offset.
func TestAQueueThatReturnsAtALaterOffsetSkipsNoMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newOrderedQueue(t)
		q.handle = func(id string, run int) error {
			if id == "b" && run == 1 {
				return errBoom
			}
			return nil
		}
		_, first := q.member()
		_, second := q.member()
		if q.once(first, pulled("a b")) {
			t.Fatal("the batch is committed although b has failed")
		}
		q.consume(second, "a b")
		if !q.once(first, pulled("a b c d")[2:]) {
			t.Error("the batch of c and d is not committed")
		}
		q.want("a b b c d")
	})
}
