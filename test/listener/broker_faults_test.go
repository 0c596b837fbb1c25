package listener

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// shortSendTimeout is the time after which the producers of these tests send again.
const shortSendTimeout = 2 * time.Second

// brokerFaults are what strikes an environment while messages flow, each with what it
// leaves behind.
var brokerFaults = []struct {
	name   string
	strike func(s *testEnv, cut string)
	trace  func(*testEnv) int // more than 0 in the end
}{
	{"replies to sends are lost", func(s *testEnv, _ string) {
		s.rmq.DropReplies(rmqtest.SendMessage, 2) // the producer tries three times
	}, (*testEnv).copies},
	{"replies to sends are late", func(s *testEnv, _ string) {
		s.rmq.DelayReplies(rmqtest.SendMessage, 2, 2*shortSendTimeout)
	}, (*testEnv).copies},
	{"send-backs are rejected", func(s *testEnv, _ string) { s.rmq.RejectSendBack(-1) }, (*testEnv).returnedByTheClient},
	{"replies to send-backs are lost", func(s *testEnv, _ string) {
		s.rmq.DropReplies(rmqtest.SendBack, 4)
	}, (*testEnv).returnedByTheClient},
	{"messages are stored twice", func(s *testEnv, _ string) { s.rmq.DuplicateDeliveries(30, 1) }, (*testEnv).copies},
	{"a consumer is cut off", (*testEnv).cutOff, (*testEnv).takenOver},
	{"a consumer is cut off, offsets are forgotten", func(s *testEnv, cut string) {
		s.cutOff(cut)
		s.rmq.ForgetOffsets(s.Group)
	}, (*testEnv).copies},
	{"all at once", func(s *testEnv, cut string) {
		s.rmq.DuplicateDeliveries(30, 2)
		s.rmq.DropReplies(rmqtest.SendMessage, 1)
		s.rmq.DelayReplies(rmqtest.PullMessage, 20, 50*time.Millisecond)
		s.rmq.RejectSendBack(4)
		s.rmq.DropReplies(rmqtest.SendBack, 4)
		s.cutOff(cut)
		s.rmq.ForgetOffsets(s.Group)
	}, (*testEnv).copies},
}

func TestBrokerFaultsUnderLoadLoseNothingAndRunNothingTwice(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	for _, fault := range brokerFaults {
		t.Run(fault.name, func(t *testing.T) {
			t.Parallel()
			s := newEnv(t, inProcess, 4)
			s.ClientConsumer = strings.Contains(fault.name, "send-backs") // Our own consumer publishes these retries.
			s.startProducer(shortSendTimeout)
			a := s.join(listener.Options{}, s.failsEveryTenthOnce)
			b := s.join(listener.Options{}, s.failsEveryTenthOnce)
			f := s.startFlow("order", 4*time.Millisecond)
			s.work(a, b)
			fault.strike(s, s.instance(a.name))
			f.more(200)
			wait.Until(t, "the fault has left a trace", func() bool { return fault.trace(s) > 0 })
			keys := f.stop()
			s.catchUp(keys, 4)
			s.wantRuns(t, 1, slices.DeleteFunc(slices.Clone(keys), tenth)...)
			s.wantRuns(t, 2, slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !tenth(key) })...)
			if n := s.dead(); n > 0 {
				t.Errorf("%d messages are in the dead-letter queue, want none", n)
			}
		})
	}
}

// cutOff keeps the member out of its group, too: it would be given its queues
// back, and its client would not take from them for the rest of its long polls.
func (s *testEnv) cutOff(instance string) {
	s.rmq.RejectRequests(rmqtest.Heartbeat, -1, 1)
	s.rmq.CutConnections(instance)
}

func tenth(key string) bool { return strings.HasSuffix(key, "0") }

// failsEveryTenthOnce keeps some send-backs coming.
func (s *testEnv) failsEveryTenthOnce(ctx context.Context, m *primitive.MessageExt) error {
	if body := string(m.Body); tenth(body) && s.runs(body) == 1 {
		return errBoom
	}
	return taking(10*time.Millisecond)(ctx, m)
}

// copies are the deliveries that met a claim or a record of their key.
func (s *testEnv) copies() int {
	return s.count(outcome(dedup.Skipped)) + s.count(because(dedup.ErrBusy))
}

// returnedByTheClient returns the messages that consumers sent to the retry topic themselves. Their origin is a
// UNIQ_KEY rather than an offset message ID.
func (s *testEnv) returnedByTheClient() (n int) {
	for _, m := range s.rmq.Messages("%RETRY%" + s.Group) {
		if m.GetProperty(primitive.PropertyOriginMessageId) == m.MsgId {
			n++
		}
	}
	return n
}

// takenOver are the queues of the topic from which more than one member took.
func (s *testEnv) takenOver() (n int) {
	owners := map[int]string{}
	for _, d := range s.rmq.DeliveriesTo(s.Group) {
		if before, seen := owners[d.Queue]; d.Topic == s.Topic && seen && before != d.Client {
			n++
		}
		if d.Topic == s.Topic {
			owners[d.Queue] = d.Client
		}
	}
	return n
}

func TestBrokerARejectedRetryOrDeadLetterIsSentAgainWithoutARun(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	for name, c := range map[string]struct {
		failure error
		runs    int64
	}{"retry": {errBoom, 3}, "dead letter": {dedup.Permanent(errBoom), 1}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newEnv(t, inProcess, 1)
			s.send("order")
			s.rmq.RejectSendBack(1000)
			s.rmq.RejectRequests(rmqtest.SendMessage, 1000, 16)
			var runs atomic.Int64
			m := s.join(listener.Options{MaxReconsumeTimes: 2}, func(context.Context, *primitive.MessageExt) error {
				runs.Add(1)
				return c.failure
			})
			wait.Until(t, "the queue is blocked", func() bool {
				return slices.ContainsFunc(m.Gauges(), func(g store.Gauge) bool { return g.Name == "send_refused_queues" && g.Value == 1 })
			})
			if got := runs.Load(); got != 1 {
				t.Errorf("got %d runs while the broker rejected send-backs, want 1", got)
			}
			if got := s.count(outcome(dedup.Failed)) + s.count(outcome(dedup.Dead)); got != 1 {
				t.Errorf("got %d counted deliveries while the broker rejected send-backs, want 1", got)
			}
			s.rmq.ClearFaults()
			wait.Until(t, "it is a dead letter", func() bool { return s.dead() == 1 })
			if got := runs.Load(); got != c.runs {
				t.Errorf("got %d runs, want %d", got, c.runs)
			}
		})
	}
}

// The listener may tell only its own client "success" for a failure, and only while that client has the queue.
func TestBrokerARetryIsPublishedOnlyInPlaceOfTheClient(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	s := newEnv(t, inProcess, 1)
	var moved atomic.Bool
	var rebalances atomic.Int64 // of the topic, since the queue has moved
	strategy := func(_, _ string, all []*primitive.MessageQueue, _ []string) []*primitive.MessageQueue {
		if moved.Load() && all[0].Topic == s.Topic {
			rebalances.Add(1)
			return nil
		}
		return all
	}
	proceed := make(chan struct{})
	var cb, subscribed listener.Callback
	var results sync.Map // of the first deliveries, by body
	s.joinWith(listener.Options{}, func(m *member) error {
		cb = m.Each(s.counted(m.name, func(_ context.Context, m *primitive.MessageExt) error {
			if string(m.Body) == "slow" {
				<-proceed
			}
			return errBoom
		}))
		return pushtest.SubscribeWrapped(m.client, s.Topic, cb, func(inner listener.Callback) listener.Callback {
			subscribed = inner
			return func(ctx context.Context, msgs ...*primitive.MessageExt) (consumeResult, error) {
				result, err := inner(ctx, msgs...)
				results.LoadOrStore(string(msgs[0].Body), result)
				return result, err
			}
		})
	}, consumer.WithStrategy(strategy))
	wantResult := func(body string, want consumeResult) {
		t.Helper()
		wait.Until(t, body+" has a result", func() bool { _, found := results.Load(body); return found })
		if got, _ := results.Load(body); got != want {
			t.Errorf("%s: got the result %v, want %v", body, got, want)
		}
	}
	s.send("failing", "slow")
	wantResult("failing", success)

	for caller, call := range map[string]listener.Callback{"an outer handler": cb, "an operator": subscribed} {
		m := &primitive.MessageExt{OffsetMsgId: caller}
		m.Topic, m.Body, m.Queue = s.Topic, []byte(caller), &primitive.MessageQueue{}
		m.WithKeys([]string{caller})
		if caller != "an operator" {
			m.Queue.Topic = s.Topic
		}
		result, _ := call(primitive.WithConcurrentlyCtx(t.Context(), primitive.NewConsumeConcurrentlyContext()), m)
		results.Store(caller, result)
		wantResult(caller, retry)
	}

	wait.Until(t, "the slow order runs", func() bool { return s.runs("slow") == 1 })
	moved.Store(true)
	other := s.join(listener.Options{}, func(context.Context, *primitive.MessageExt) error { return errBoom })
	wait.Until(t, "a rebalance begins", func() bool { return rebalances.Load() > 0 })
	s.leave(other)
	wait.Until(t, "that rebalance is over", func() bool { return rebalances.Load() > 1 })
	close(proceed)
	wantResult("slow", retry)
}

func TestBrokerNoRetryIsPublishedForAHandlerThatShutdownInterrupts(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	s := newEnv(t, inProcess, 1)
	s.send("order")
	returned := make(chan struct{})
	m := s.joinWith(listener.Options{DrainTimeout: 100 * time.Millisecond}, func(m *member) error {
		cb := m.Each(s.counted(m.name, func(ctx context.Context, _ *primitive.MessageExt) error {
			<-ctx.Done()
			return ctx.Err()
		}))
		return pushtest.SubscribeWrapped(m.client, s.Topic, cb, func(inner listener.Callback) listener.Callback {
			return func(ctx context.Context, msgs ...*primitive.MessageExt) (consumeResult, error) {
				result, err := inner(ctx, msgs...)
				close(returned)
				<-t.Context().Done() // Under the race detector, the client still runs, and would send the message back.
				return result, err
			}
		})
	})
	wait.Until(t, "it runs", func() bool { return s.runs("order") == 1 })
	_ = m.drain() // It reports the handler that it has interrupted.
	<-returned
	if delayed := s.rmq.Messages("SCHEDULE_TOPIC_XXXX"); len(delayed) > 0 {
		t.Errorf("got %d retries, want none: the next member gets the original", len(delayed))
	}
}
