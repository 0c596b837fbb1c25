package listener_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/hooks"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/flakystore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

const goroutines = 4

// backlog is a listener with four goroutines and a distant store, whose client always has more messages.
type backlog struct {
	*testing.T
	*fixture
	distant flakystore.Distant
	dropped atomic.Bool
	work    time.Duration
	runs    atomic.Int64

	beforeRun func() // is called when a message has got its slot
}

func newBacklog(t *testing.T, p dedup.Policy) *backlog {
	b := &backlog{T: t, work: 4 * time.Millisecond, beforeRun: func() {}}
	b.distant.RoundTrip = time.Millisecond
	b.fixture = newFixtureOn(t, listener.Options{Policy: p}, func(s *memstore.Store) store.Store {
		b.distant.Store = s
		return &b.distant
	})
	return b
}

func (b *backlog) IsDroppd() bool { return b.dropped.Load() }

// consume delivers n messages as the client does, and returns how long each has occupied a goroutine on average.
func (b *backlog) consume(n int) time.Duration {
	each := b.Each(func(context.Context, *primitive.MessageExt) error {
		b.runs.Add(1)
		time.Sleep(b.work)
		return nil
	})
	var running atomic.Int64
	cb := b.Limit(goroutines, b,
		func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			defer running.Add(-1)
			if got := running.Add(1); got > goroutines {
				b.Errorf("%d callbacks run concurrently, want at most %d", got, goroutines)
			}
			if got, now := msgs[0].GetProperty(primitive.PropertyConsumeStartTime), nowMillis(); got != now {
				b.Errorf("the client's ConsumeTimeout counts from %s, want %s", got, now)
			}
			b.beforeRun()
			return each(ctx, msgs...)
		})
	start := time.Now()
	callbacks := make(chan struct{}, 2*goroutines)
	var all sync.WaitGroup
	for i := range n {
		callbacks <- struct{}{}
		all.Go(func() {
			defer func() { <-callbacks }()
			m := orders(fmt.Sprint(i))[0]
			m.WithProperty(primitive.PropertyConsumeStartTime, nowMillis())
			if result, _ := consume(b.T, cb, m); result != success && !b.dropped.Load() {
				b.Errorf("message %d: got %v, want success", i, result)
			}
		})
	}
	all.Wait()
	if unused := b.distant.Unused.Load(); unused > 2*goroutines {
		b.Errorf("%d early claims were wasted, want at most those of two rounds", unused)
	}
	page, err := b.store.Scan(b.Context(), store.Query{Status: store.StatusRunning, Limit: 1000})
	if err != nil || len(page.Records) > 0 {
		b.Errorf("got the claims %+v (%v), want none after the last callback", page.Records, err)
	}
	return time.Since(start) * goroutines / time.Duration(n)
}

func nowMillis() string { return fmt.Sprint(time.Now().UnixMilli()) }

func (b *backlog) wantEarly(atMost int64) {
	b.Helper()
	if got := b.distant.Early.Load(); got > atMost {
		b.Errorf("%d messages were claimed early, want at most %d", got, atMost)
	}
}

func TestWaitingCallbacksClaimEarly(t *testing.T) {
	t.Parallel()
	cannotTell := func(context.Context, store.Key) (dedup.Verdict, error) { return store.VerdictUnknown, nil }
	for name, c := range map[string]struct {
		policy dedup.Policy
		test   func(*backlog)
	}{
		"a goroutine waits for the store once for each message": {test: func(b *backlog) {
			if got := b.consume(400); got < 5*time.Millisecond || got > 5100*time.Microsecond {
				b.Errorf("a message took %v, want the handler's 4ms and one round trip of 1ms", got)
			}
		}},
		"not ahead of slow handlers": {test: func(b *backlog) {
			b.work = 60 * time.Millisecond
			b.consume(100)
			b.wantEarly(0)
		}},
		"with a near store, only to measure it": {test: func(b *backlog) {
			b.distant.RoundTrip = 100 * time.Microsecond
			b.consume(400)
			b.wantEarly(goroutines)
		}},
		"not with a Verifier": {dedup.Policy{Verifier: cannotTell}, func(b *backlog) {
			b.consume(100)
			b.wantEarly(0)
		}},
		"not in shadow mode": {dedup.Policy{Mode: dedup.Shadow}, func(b *backlog) {
			b.consume(100)
			b.wantEarly(0)
		}},
		"not with RunUnprotected": {dedup.Policy{OnStoreDown: dedup.RunUnprotected}, func(b *backlog) {
			b.consume(100)
			b.wantEarly(0)
		}},
		"claims go back when handlers become slow": {test: func(b *backlog) {
			b.beforeRun = func() {
				if b.runs.Load() > 50 {
					time.Sleep(time.Minute)
				}
			}
			b.consume(100)
			if b.distant.Unused.Load() == 0 {
				b.Error("no claim was released")
			}
			for _, e := range b.events {
				if e.Outcome != dedup.Ran || e.Attempt != 1 {
					b.Errorf("got %+v, want a first attempt", e)
				}
			}
		}},
		"the messages of a lost queue do not run": {test: func(b *backlog) {
			b.beforeRun = func() {
				if b.runs.Load() >= 40 {
					b.dropped.Store(true)
				}
			}
			b.consume(40 + 2*goroutines)
			if b.runs.Load() == 40+2*goroutines || b.distant.Unused.Load() == 0 {
				b.Errorf("got %d runs and %d released claims", b.runs.Load(), b.distant.Unused.Load())
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { c.test(newBacklog(t, c.policy)) })
		})
	}
}

// The real client must never run more of the user's callbacks than asked, whether it starts more for the listener or not.
func TestTheUsersNumberOfGoroutinesLimitsTheCallbacks(t *testing.T) {
	t.Parallel()
	tier.Require(t, tier.Full)
	skipRacyClient(t, "Shutdown")
	passOn := func(ctx context.Context, request, reply any, next primitive.Invoker) error {
		return next(ctx, request, reply)
	}
	for name, more := range map[string][]consumer.Option{
		"by default":          nil,
		"in a namespace":      {consumer.WithNamespace("shop")},
		"with an interceptor": {consumer.WithInterceptor(passOn)},
		"with a limiter":      {consumer.WithLimiter(func(string) {})},
		"with batches":        {consumer.WithConsumeMessageBatchMaxSize(2)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			broker := rmqtest.Start(t, rmqtest.Options{Queues: 2})
			l := newFixture(t, listener.Options{})
			c := consumerOf(t, l, append(more, consumer.WithConsumeGoroutineNums(goroutines),
				consumer.WithNameServer([]string{broker.NameServer()}),
				consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset))...)
			const messages = 40
			var finished atomic.Int64
			var running [2]atomic.Int64
			open := make(chan struct{})
			for i, topic := range []string{"orders", "refunds"} {
				err := c.Subscribe(topic, listener.Tags(),
					l.Wrap(func(_ context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
						defer finished.Add(int64(len(msgs)))
						defer running[i].Add(-1)
						if got := running[i].Add(1); got > goroutines {
							t.Errorf("%d callbacks of %s run concurrently, want at most %d", got, topic, goroutines)
						}
						<-open
						return success, nil
					}))
				if name == "in a namespace" {
					topic = "shop%" + topic
				}
				for n := range messages {
					err = errors.Join(err, broker.Produce(topic, numbered(topic, n)))
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			if err := c.Start(); err != nil {
				t.Fatal(err)
			}
			wait.Until(t, "each topic uses all goroutines", func() bool {
				return min(running[0].Load(), running[1].Load()) >= goroutines
			})
			close(open)
			wait.Until(t, "all messages have run", func() bool { return finished.Load() >= 2*messages })
			if err := c.Shutdown(); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestWaitingCallbacksOfALostQueueDoNotRun(t *testing.T) {
	t.Parallel()
	tier.Require(t, tier.Full)
	skipRacyClient(t, "Shutdown")
	broker := rmqtest.Start(t, rmqtest.Options{Queues: 1})
	var lost atomic.Bool
	strategy := func(_, _ string, all []*primitive.MessageQueue, _ []string) []*primitive.MessageQueue {
		if lost.Load() {
			return nil
		}
		return all
	}
	l := newFixture(t, listener.Options{})
	c := consumerOf(t, l, consumer.WithConsumeGoroutineNums(goroutines), consumer.WithStrategy(strategy),
		consumer.WithNameServer([]string{broker.NameServer()}),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset))
	var runs atomic.Int64
	open := make(chan struct{})
	err := c.Subscribe("orders", listener.Tags(), l.Each(func(context.Context, *primitive.MessageExt) error {
		runs.Add(1)
		<-open
		return nil
	}))
	for n := range 2 * goroutines {
		err = errors.Join(err, broker.Produce("orders", numbered("orders", n)))
	}
	if err := errors.Join(err, c.Start()); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "all goroutines are busy", func() bool { return runs.Load() == goroutines })
	time.Sleep(200 * time.Millisecond) // The other callbacks start waiting. If they do not, the client drops them.
	lost.Store(true)
	pushtest.ClientOf(c).(interface{ Rebalance() }).Rebalance()
	close(open)
	time.Sleep(200 * time.Millisecond) // A wrong run would start now.
	if err := c.Shutdown(); err != nil {
		t.Error(err)
	}
	if got := runs.Load(); got != goroutines || len(broker.Messages("%RETRY%billing")) > 0 {
		t.Errorf("got %d runs and %d retries, want %d and none", got, len(broker.Messages("%RETRY%billing")), goroutines)
	}
}

func TestAPausedConsumerFreesTheMessagesOfALostQueue(t *testing.T) {
	t.Parallel()
	tier.Require(t, tier.Full)
	skipRacyClient(t, "Shutdown")
	const messages = 20
	broker := rmqtest.Start(t, rmqtest.Options{Queues: 2})
	var queues, runs atomic.Int64
	queues.Store(1)
	strategy := func(_, _ string, all []*primitive.MessageQueue, _ []string) []*primitive.MessageQueue {
		return all[:min(int(queues.Load()), len(all))]
	}
	var freed atomic.Bool
	watch := func(pull *hooks.FilterMessageContext) ([]*primitive.MessageExt, error) {
		runtime.AddCleanup(pull.Msg[len(pull.Msg)-1], freed.Store, true)
		return pull.Msg, nil
	}
	l := newFixture(t, listener.Options{})
	c := consumerOf(t, l, consumer.WithConsumeGoroutineNums(1), consumer.WithStrategy(strategy),
		consumer.WithNamespace("shop"), consumer.WithFilterMessageHook([]hooks.FilterMessageHook{watch}),
		consumer.WithNameServer([]string{broker.NameServer()}),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset))
	err := c.Subscribe("orders", listener.Tags(), l.Each(func(context.Context, *primitive.MessageExt) error {
		defer runs.Add(1)
		if runs.Load() == 0 { // The other messages of the first queue then take all goroutines.
			return l.Pause("orders")
		}
		return nil
	}))
	for n := range messages {
		err = errors.Join(err, broker.Produce("shop%orders", numbered("shop%orders", n)))
	}
	if err := errors.Join(err, c.Start()); err != nil {
		t.Fatal(err)
	}
	own := func(n int64) {
		queues.Store(n)
		pushtest.ClientOf(c).(interface{ Rebalance() }).Rebalance()
	}
	wait.Until(t, "the topic is paused", func() bool { return runs.Load() == 1 })
	own(2)
	wait.Until(t, "both queues are pulled", func() bool { return len(broker.DeliveriesTo("shop%billing")) >= messages })
	time.Sleep(200 * time.Millisecond) // The client would queue the messages for its goroutines now.
	own(1)
	wait.Until(t, "the messages of the lost queue are freed", func() bool {
		runtime.GC()
		return freed.Load()
	})
	own(2)
	if err := l.Resume("orders"); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "all messages have run", func() bool { return runs.Load() == messages })
	if err := c.Shutdown(); err != nil {
		t.Error(err)
	}
}

func numbered(topic string, n int) *primitive.Message {
	return primitive.NewMessage(topic, []byte("body")).WithKeys([]string{fmt.Sprint(n)})
}
