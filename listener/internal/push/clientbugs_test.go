package push_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/hooks"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/earlytest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Each test in this file shows a bug of the plain client. If one fails after an update of the client, search for its
// name to find the work-around. Delete both once no supported version of the client has the bug.

var (
	succeed    = returning(consumer.ConsumeSuccess, nil)
	retryLater = returning(consumer.ConsumeRetryLater, nil)
	suspend    = returning(consumer.SuspendCurrentQueueAMoment, nil)

	orderly   = consumer.WithConsumerOrder(true)
	noRetries = consumer.WithMaxReconsumeTimes(0)
)

func TestClientNamesItselfByItsProcessID(t *testing.T) {
	f := newFixture(t)
	c := pushtest.NewPushConsumer(t, consumer.WithNameServer([]string{f.broker.NameServer()}), consumer.WithGroupName("billing"))
	f.must(c.Subscribe("orders", consumer.MessageSelector{}, succeed))
	f.must(c.Start())
	defer f.stop(c.(plainConsumer))
	f.awaitMember("billing", "@", true)
	if got := f.members("billing"); !strings.Contains(got, fmt.Sprintf(`@%d"`, os.Getpid())) {
		t.Errorf("got the members %s, want one that is named by the process ID alone", got)
	}
}

func TestClientRejectsHostNames(t *testing.T) {
	_, err := consumer.NewPushConsumer(consumer.WithNameServer([]string{"localhost:9876"}))
	pushtest.WantError(t, err, "IP addr error")
}

func TestClientSendsWrongSelectors(t *testing.T) {
	for expression, want := range map[string]string{
		"已支付":        `"codeSet":["1010222080"]`, // The broker's hash is 23935227.
		" * ":        `"tagsSet":["*"]`,
		"paid":       `"expressionType":""`,
		`say "paid"`: "invalid character",
	} {
		c, err := consumer.NewPushConsumer(consumer.WithNameServer([]string{"127.0.0.1:1"}), consumer.WithInstance(t.Name()))
		if err == nil {
			err = c.Subscribe("orders", consumer.MessageSelector{Expression: expression}, succeed)
		}
		if err != nil {
			t.Fatal(err)
		}
		sent, err := json.Marshal(c.SubscriptionDataList())
		if got := fmt.Sprint(string(sent), err); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s in it", expression, got, want)
		}
	}
}

func TestClientLogsMessageBodies(t *testing.T) {
	pushtest.SkipRacyClient(t, "Shutdown")
	out := outputOf(t, func() {
		earlytest.SetLogger()
		f := newFixture(t, "a", "b")
		f.start(returning(consumer.ConsumeSuccess, pushtest.ErrBoom))
		f.wantCalls("a", "b")
	})
	if !strings.Contains(out, secret) {
		t.Errorf("got the log %s, want the body in it", out)
	}
}

func TestClientAcknowledgesAfterAnError(t *testing.T) {
	t.Parallel()
	t.Run("of the callback", func(t *testing.T) {
		f := newFixture(t, "a")
		f.wantAcknowledged(f.start(returning(0, pushtest.ErrBoom), noRetries))
	})
	t.Run("of an interceptor", func(t *testing.T) {
		f := newFixture(t, "a")
		fail := func(context.Context, any, any, primitive.Invoker) error { return pushtest.ErrBoom }
		f.wantAcknowledged(f.start(succeed, noRetries, consumer.WithInterceptor(fail)))
	})
}

func TestClientSkipsMessagesIfAFilterHookFails(t *testing.T) {
	f := newFixture(t, "a")
	var failed atomic.Bool
	failOnce := func(pull *hooks.FilterMessageContext) ([]*primitive.MessageExt, error) {
		if failed.Swap(true) {
			return pull.Msg, nil
		}
		return nil, pushtest.ErrBoom
	}
	f.start(succeed, consumer.WithFilterMessageHook([]hooks.FilterMessageHook{failOnce}))
	wait.Until(t, "the hook has failed", failed.Load)
	f.send("b", 0)
	f.wantCalls("b")
}

func TestClientFailsABatchThatStartsWithAnUnknownTopic(t *testing.T) {
	f := newFixture(t)
	for _, topic := range []string{"refunds", "orders"} {
		m := primitive.NewMessage("%RETRY%billing", []byte("body"))
		m.WithProperty(primitive.PropertyRetryTopic, topic)
		f.must(f.broker.Produce(m.Topic, m))
	}
	f.start(succeed, noRetries, consumer.WithConsumeMessageBatchMaxSize(2))
	wait.Until(t, "both have ended", func() bool { return len(f.broker.DLQ("billing"))+len(f.calls) >= 2 })
	f.wantNoCall()
}

// The listener therefore looks up the handler of each message, and the manual warns users of frameworks.
func TestClientMixesTopicsInABatchOfRetries(t *testing.T) {
	f := newFixture(t)
	for _, topic := range []string{"orders", "refunds"} {
		m := primitive.NewMessage("%RETRY%billing", []byte("body"))
		m.WithProperty(primitive.PropertyRetryTopic, topic)
		f.must(f.broker.Produce(m.Topic, m))
	}
	f.must(f.broker.CreateTopic("refunds", 1))
	c := f.newConsumer(consumer.WithConsumeMessageBatchMaxSize(2))
	for _, topic := range []string{"orders", "refunds"} {
		note := func(_ context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			for _, m := range msgs {
				f.calls <- m.Topic + " in the callback of " + topic
			}
			return consumer.ConsumeSuccess, nil
		}
		f.must(c.Subscribe(topic, consumer.MessageSelector{}, note))
	}
	f.must(c.Start())
	defer f.stop(c)
	f.wantCalls("orders in the callback of orders", "refunds in the callback of orders")
}

func TestClientCommitsByTheCallbacksMessage(t *testing.T) {
	f := newFixture(t, "a", "b", "c")
	c := f.start(func(_ context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		msgs[1].QueueOffset = 100
		return consumer.ConsumeSuccess, nil
	}, consumer.WithConsumeMessageBatchMaxSize(3))
	f.awaitOffset(c, 1)
}

func TestClientIgnoresAckIndex(t *testing.T) {
	f := newFixture(t, "a", "b", "c")
	f.wantAcknowledged(f.start(func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		c, _ := primitive.GetConcurrentlyCtx(ctx)
		c.AckIndex = 1
		return consumer.ConsumeSuccess, nil
	}, noRetries, consumer.WithConsumeMessageBatchMaxSize(3)))
}

func TestClientDropsTheLevelOfARejectedRetry(t *testing.T) {
	f := newFixture(t, "a")
	f.broker.RejectSendBack(-1)
	f.start(func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		c, _ := primitive.GetConcurrentlyCtx(ctx)
		c.DelayLevelWhenNextConsume = 5
		return consumer.ConsumeRetryLater, nil
	})
	f.wantCalls("a", "a")
	if got := f.broker.Messages("%RETRY%billing")[0].GetProperty(primitive.PropertyDelayTimeLevel); got != "3" {
		t.Errorf("got the delay level %q, want the default of 3", got)
	}
}

func TestClientRunsARejectedRetryAgain(t *testing.T) {
	tier.Require(t, tier.Full)
	f := newFixture(t, "a")
	f.broker.RejectSendBack(-1)
	f.broker.RejectRequests(rmqtest.SendMessage, -1, remoting.NoPermission)
	f.start(retryLater)
	f.wantCalls("a", "a")
}

func TestClientSkipsRetryLaterIfOrderly(t *testing.T) {
	tier.Require(t, tier.Full)
	f := newFixture(t, "a", "b")
	f.start(retryLater, orderly)
	f.wantCalls("a", "b")
}

func TestClientSkipsASuspendedMessageWithoutAutoCommit(t *testing.T) {
	tier.Require(t, tier.Full)
	f := newFixture(t, "a", "b")
	f.start(suspend, orderly, consumer.WithAutoCommit(false))
	f.wantCalls("a", "b")
}

func TestClientDeadLettersASuspendedMessage(t *testing.T) {
	tier.Require(t, tier.Full)
	f := newFixture(t, "a")
	c := f.newConsumer(orderly, noRetries)
	f.must(c.Subscribe("orders", consumer.MessageSelector{}, suspend))
	f.must(c.Start())
	defer f.stop(c)
	wait.Until(t, "a dead letter", func() bool { return len(f.broker.DLQ("billing")) > 0 })
}

func TestClientIgnoresItsSuspendTime(t *testing.T) {
	tier.Require(t, tier.Full)
	f := newFixture(t, "a")
	var calls atomic.Int64
	c := f.newConsumer(orderly, consumer.WithSuspendCurrentQueueTimeMillis(5*time.Second))
	f.must(c.Subscribe("orders", consumer.MessageSelector{}, func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		if calls.Add(1) < 100 {
			return suspend(ctx, msgs...)
		}
		return consumer.ConsumeSuccess, nil
	}))
	f.must(c.Start())
	defer f.stop(c)
	f.awaitOffset(c, 1) // With the delays, that would take eight minutes.
}

func TestClientIgnoresTheLimiterIfOrderly(t *testing.T) {
	tier.Require(t, tier.Full)
	f := newFixture(t, "a")
	f.start(succeed, orderly, consumer.WithLimiter(func(string) { f.calls <- "the limiter" }))
	f.wantCalls("a")
}

func TestClientKeepsTheLockOfALostQueue(t *testing.T) {
	f := newFixture(t, "a")
	var lost atomic.Bool
	strategy := func(_, _ string, all []*primitive.MessageQueue, _ []string) []*primitive.MessageQueue {
		if lost.Load() {
			return nil
		}
		return all
	}
	c := f.start(succeed, orderly, consumer.WithStrategy(strategy))
	f.wantCalls("a")
	lost.Store(true)
	c.Rebalance()
	brokers, queues := f.brokers()
	locked, err := brokers.Lock(t.Context(), queues.Master, "another member", []primitive.MessageQueue{queues.Queue(0)})
	f.must(err)
	if len(locked) > 0 {
		t.Error("another member has got the lock")
	}
}

func TestClientSkipsTheMessagesOfANewQueue(t *testing.T) {
	f := newFixture(t, "a")
	f.must(f.broker.CreateTopic("orders", 2))
	var added atomic.Bool // The strategy adds the queue, because the client would take 30 seconds to see a new one.
	c := f.start(succeed, consumer.WithStrategy(func(_, _ string, all []*primitive.MessageQueue, _ []string) []*primitive.MessageQueue {
		return slices.DeleteFunc(slices.Clone(all), func(q *primitive.MessageQueue) bool { return q.QueueId == 1 && !added.Load() })
	}))
	f.wantCalls("a")
	f.send("skipped", 1)
	// A real broker sends this response if the first message of the queue is no longer in its memory.
	f.broker.RejectRequests(remoting.QueryOffset, -1, remoting.OffsetNotFound)
	added.Store(true)
	c.Rebalance()
	wait.Until(t, "the new queue is consumed", func() bool {
		f.send("later", 1)
		return len(f.calls) > 0
	})
	f.wantCalls("later")
}

// Package rmqtest always has a route for a retry topic, so this test gets a missing route by subscribing late.
func TestClientDoesNotLookUpAMissingRoute(t *testing.T) {
	f := newFixture(t)
	var found sync.Map
	c := f.start(succeed, consumer.WithStrategy(func(_, _ string, all []*primitive.MessageQueue, _ []string) []*primitive.MessageQueue {
		for _, q := range all {
			found.Store(q.Topic, true)
		}
		return nil
	}))
	for _, topic := range []string{"first", "second", "third"} { // The client's timer may find one by chance.
		f.must(f.broker.CreateTopic(topic, 1))
		f.must(c.Subscribe(topic, consumer.MessageSelector{}, succeed))
		c.Rebalance()
		if _, ok := found.Load(topic); !ok {
			return
		}
	}
	t.Error("every rebalance has found the new topic")
}

func TestClientMovesAnOffsetOutOfRange(t *testing.T) {
	tier.Require(t, tier.Full)
	f := newFixture(t, "a")
	f.commit(100)
	c := f.start(succeed)
	wait.Until(t, "the queue is dropped", func() bool { return push.HasDroppedQueue(c) })
	wait.Until(t, "the offset is behind the message", func() bool { return f.offset() == 1 })
	f.wantNoCall()
}

func TestClientOverwritesAChangedOffset(t *testing.T) {
	f := newFixture(t, "a")
	c := f.start(succeed)
	f.wantCalls("a")
	f.awaitOffset(c, 1)
	f.commit(0)
	f.awaitOffset(c, 1)
	f.wantNoCall()
}

func TestClientPanicsInShutdownBeforeStart(t *testing.T) {
	c := newFixture(t).newConsumer()
	defer func() { _ = recover() }() // The expected panic skips t.Errorf.
	t.Errorf("Shutdown has returned %v, want a panic", c.Shutdown())
}

func TestClientDoesNotWaitForCallbacksInShutdown(t *testing.T) {
	f := newFixture(t, "a")
	running, cancel := context.WithTimeout(t.Context(), wait.Limit)
	defer cancel()
	c := f.start(func(context.Context, ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		<-running.Done()
		return consumer.ConsumeSuccess, nil
	})
	f.wantCalls("a")
	f.stop(c)
	if running.Err() != nil {
		t.Error("Shutdown has waited for the callback")
	}
}

// The panic itself is too rare for a test, so this one looks for its cause.
func TestClientClosesTheChannelOfARunningPull(t *testing.T) {
	f := newFixture(t, "a")
	c := f.start(succeed)
	f.wantCalls("a")
	queues := push.PrivateField[sync.Map](c, "defaultConsumer", "processQueueTable")
	var pulled chan []*primitive.MessageExt
	for _, queue := range queues.Range {
		pulled = *push.PrivateField[chan []*primitive.MessageExt](queue, "msgCh")
	}
	f.stop(c)
	select {
	case <-pulled:
	default:
		t.Error("the channel is still open")
	}
}

func TestClientDoesNotWaitForAHeartbeatInShutdown(t *testing.T) {
	tier.Require(t, tier.Full)
	f := newFixture(t)
	for range 3 { // On a busy machine, the heartbeat may time out first.
		f.broker.ClearFaults()
		c := f.start(succeed)
		f.broker.DropReplies(rmqtest.Heartbeat, -1)
		mu := push.PrivateField[sync.Mutex](c, "defaultConsumer", "client", "hbMutex")
		pending := func() bool {
			if !mu.TryLock() {
				return true
			}
			mu.Unlock()
			return false
		}
		wait.Until(t, "a heartbeat is sent", pending)
		f.stop(c)
		if pending() {
			return
		}
	}
	t.Error("Shutdown has waited for the heartbeat every time")
}

func TestClientDoesNotWaitForItsLastCommit(t *testing.T) {
	f := newFixture(t, "A-1")
	for range 3 { // On a busy machine, a shutdown may take that long for other reasons.
		if !f.waitsForCommit(push.Stopper.Shutdown) {
			return
		}
	}
	t.Error("Shutdown has waited for the commit every time")
}

func TestClientStaysInItsGroupAfterShutdown(t *testing.T) {
	f := newFixture(t)
	instance := store.NewOwner().String()
	stalls := wait.WatchStalls(t.Context())
	f.start(succeed, consumer.WithInstance(instance), consumer.WithGroupName("shipping"))
	c := f.start(succeed, consumer.WithInstance(instance))
	f.awaitMember("billing", instance, true)
	f.stop(c)
	if stalls.Count() > 0 {
		t.Skip("after a stall, the client may have closed a connection whose write has timed out")
	}
	f.wantMember("billing", instance, true)
}
