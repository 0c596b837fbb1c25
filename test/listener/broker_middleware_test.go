package listener

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

type (
	message       = *primitive.MessageExt
	consumeResult = consumer.ConsumeResult

	// middleware is code between the client and the handler.
	middleware func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error)
)

// These are the positions where middleware can be installed.
const (
	inInterceptor = "interceptor" // around the handler
	inFramework   = "framework"   // around the listener's callback
)

// badOrder is the only order whose handler may fail. Others come before and after it, in its batch and in its queue.
const badOrder = "queue0-2"

// middlewareCase is what happens to badOrder with one middleware. All other orders must succeed once.
type middlewareCase struct {
	middleware       middleware
	handle           func(ctx context.Context, run int) error // the handler of badOrder; nil succeeds
	maxAttempts      int
	runs, dead       int  // how often badOrder runs, and how many dead letters there are
	inFramework      bool // the listener also copes with this middleware in a framework
	notInInterceptor bool // an interceptor cannot do this; see the test of late calls
	unordered        bool // the middleware does not keep order, with any consumer
	single           bool // the middleware would fail a whole batch with any consumer, so the test uses none
}

func failsOnce(_ context.Context, run int) error {
	if run == 1 {
		return errBoom
	}
	return nil
}

func failsAlways(context.Context, int) error { return errBoom }

func failsPermanently(context.Context, int) error { return dedup.Permanent(errBoom) }

func waitsForTheContext(ctx context.Context, _ int) error {
	<-ctx.Done()
	return ctx.Err()
}

func hasBadOrder(msgs []message) bool {
	return slices.ContainsFunc(msgs, func(m message) bool { return m.GetKeys() == badOrder })
}

// onlyForBadOrder applies a middleware only to the batches that have badOrder. So no other order can meet its timeout.
func onlyForBadOrder(m middleware) middleware {
	return func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
		if hasBadOrder(msgs) {
			return m(ctx, msgs, next)
		}
		return next(ctx, msgs...)
	}
}

// returning creates a middleware that replaces every result other than success.
func returning(res consumeResult) middleware {
	return func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
		if result, err := next(ctx, msgs...); result != success || err != nil {
			return res, nil
		}
		return success, nil
	}
}

// failureOf returns the result with which a plain callback asks for a retry.
func failureOf(ctx context.Context) consumeResult {
	if _, orderly := primitive.GetOrderlyCtx(ctx); orderly {
		return consumer.SuspendCurrentQueueAMoment
	}
	return retry
}

func oneByOne(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
	for _, m := range msgs {
		if result, err := next(ctx, m); result != success || err != nil {
			return result, err
		}
	}
	return success, nil
}

// abandoning returns a middleware that reports a failure after a timeout and leaves the callback running.
func abandoning(timeout time.Duration) middleware {
	return func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		res := make(chan consumeResult, 1)
		go func() {
			result, _ := next(ctx, msgs...)
			res <- result
		}()
		select {
		case result := <-res:
			return result, nil
		case <-ctx.Done():
			return failureOf(ctx), nil
		}
	}
}

// middlewareCases returns new cases, because some of them keep state.
func middlewareCases(t *testing.T) map[string]middlewareCase {
	const timeout = 300 * time.Millisecond
	newContext := func(_ context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
		return next(context.Background(), msgs...)
	}
	deadline := onlyForBadOrder(func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return next(ctx, msgs...)
	})
	var panicked, failed atomic.Bool
	return map[string]middlewareCase{
		"passes on a new context": {middleware: newContext, runs: 1, inFramework: true},
		"passes on a new context, and an order fails once": {
			middleware: newContext, handle: failsOnce, runs: 2, inFramework: true,
		},
		"passes on a new context and copies, and an error is permanent": {
			middleware: func(_ context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
				return next(context.Background(), cloneAll(msgs)...)
			},
			handle: failsPermanently, runs: 1, dead: 1,
		},
		"changes the messages": {
			middleware: func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
				result, err := next(ctx, msgs...)
				for _, m := range msgs {
					m.Topic = "other"
					m.QueueOffset += 1000
					m.CommitLogOffset = 0
				}
				return result, err
			},
			handle: failsOnce, runs: 2,
		},
		"returns ConsumeRetryLater":          {middleware: returning(retry), handle: failsOnce, runs: 2},
		"returns SuspendCurrentQueueAMoment": {middleware: returning(consumer.SuspendCurrentQueueAMoment), handle: failsOnce, runs: 2, inFramework: true},
		"returns Rollback":                   {middleware: returning(consumer.Rollback), handle: failsOnce, runs: 2},
		"hides a failure":                    {middleware: returning(success), handle: failsOnce, runs: 2},
		"returns Commit for a success": {
			middleware: func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
				result, err := next(ctx, msgs...)
				if result == success && failureOf(ctx) != retry {
					return consumer.Commit, err
				}
				return result, err
			},
			runs: 1, inFramework: true,
		},
		"panics once": {
			middleware: func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
				if hasBadOrder(msgs) && !panicked.Swap(true) {
					panic("broken")
				}
				return next(ctx, msgs...)
			},
			runs: 1,
		},
		"always rejects one order": {
			middleware: onlyForBadOrder(func(ctx context.Context, _ []message, _ listener.Callback) (consumeResult, error) {
				return failureOf(ctx), nil
			}),
			dead: 1, single: true, inFramework: true,
		},
		"has a timeout that one order always reaches": {
			middleware: deadline, handle: waitsForTheContext, maxAttempts: 2, runs: 2, dead: 1, single: true,
		},
		"has such a timeout, and only the client's limit is set": {
			middleware: deadline, handle: waitsForTheContext, runs: 1 + middlewareRetries, dead: 1, single: true,
		},
		"cancels the context after a timeout": {
			middleware: onlyForBadOrder(func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
				ctx, cancel := context.WithCancel(ctx)
				defer time.AfterFunc(timeout, cancel).Stop()
				return next(ctx, msgs...)
			}),
			handle: waitsForTheContext, runs: 1 + middlewareRetries, dead: 1, single: true,
		},
		"does not wait for the callback after a timeout": {
			middleware: onlyForBadOrder(abandoning(timeout)), handle: waitsForTheContext, maxAttempts: 2, runs: 2, dead: 1,
			single: true,
		},
		"returns immediately and calls next later": {
			middleware: func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
				time.AfterFunc(10*time.Millisecond, func() { _, _ = next(ctx, msgs...) })
				return success, nil
			},
			runs: 1, inFramework: true, notInInterceptor: true, unordered: true,
		},
		"calls next for each message, and an error is permanent": {
			middleware: oneByOne, handle: failsPermanently, runs: 1, dead: 1,
		},
		"calls next for each message, and one always fails": {
			middleware: oneByOne, handle: failsAlways, runs: 1 + middlewareRetries, dead: 1,
		},
		"calls next for each message in parallel": {
			middleware: func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
				results := make(chan consumeResult)
				for _, m := range msgs {
					go func() {
						result, _ := next(ctx, m)
						results <- result
					}()
				}
				res := success
				for range msgs {
					res = cmp.Or(res, <-results)
				}
				return res, nil
			},
			handle: failsOnce, runs: 2, inFramework: true, unordered: true,
		},
		"commits its own work after a success, and an error is permanent": {
			middleware: onlyForBadOrder(func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
				result, err := next(ctx, msgs...)
				if result == success {
					t.Error("the middleware sees a success although the handler failed")
				}
				return result, err
			}),
			handle: failsPermanently, runs: 1, dead: 1,
		},
		"builds new messages and always returns success": {
			middleware: func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
				for _, m := range msgs {
					rebuilt := &primitive.MessageExt{QueueOffset: m.QueueOffset}
					rebuilt.Topic = m.Topic
					rebuilt.Queue = m.Queue
					rebuilt.Body = m.Body
					rebuilt.WithKeys([]string{m.GetKeys()})
					_, _ = next(ctx, rebuilt)
				}
				return success, nil
			},
			handle: failsOnce, runs: 2,
		},
		"passes on two parts of a message, and one always fails": {
			middleware: onlyForBadOrder(func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
				part := cloneAll(msgs)[0]
				part.Body = []byte("part")
				part.WithKeys([]string{"part"})
				return oneByOne(ctx, []message{part, msgs[0]}, next)
			}),
			handle: failsAlways, runs: 1 + middlewareRetries, dead: 1, single: true,
		},
		"gives up by ReconsumeTimes": {
			middleware: func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
				if msgs[0].ReconsumeTimes == 2 {
					msgs[0].WithKeys([]string{"given-up"}) // The handler then succeeds.
				}
				return next(ctx, msgs...)
			},
			handle: failsAlways, runs: 3, single: true,
		},
		"has a deadline that is over already": {
			middleware: onlyForBadOrder(func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
				ctx, cancel := context.WithTimeout(ctx, 0)
				defer cancel()
				return next(ctx, msgs...)
			}),
			handle: waitsForTheContext, runs: 1 + middlewareRetries, dead: 1, single: true,
		},
		"fails once after the handler has succeeded": {
			middleware: onlyForBadOrder(func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
				result, err := next(ctx, msgs...)
				if !failed.Swap(true) {
					return result, errBoom
				}
				return result, err
			}),
			runs: 1, dead: 1,
		},
		"calls next again after a failure": {
			middleware: func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
				if result, err := next(ctx, msgs...); result == success {
					return result, err
				}
				return next(ctx, msgs...)
			},
			handle: failsOnce, runs: 2, inFramework: true,
		},
	}
}

// middlewareRetries is the client's limit on retries in the tests of middleware.
const middlewareRetries = 3

func TestBrokerMiddlewareCostsNoOrder(t *testing.T) {
	tier.Require(t, tier.Full)
	skipRacyClient(t, "its orderly loop")
	onRmqtest(t, func(t *testing.T, on brokerKind) {
		for name, c := range middlewareCases(t) {
			for _, position := range []string{inInterceptor, inFramework} {
				for kind, orderly := range map[string]bool{"concurrent": false, "orderly": true} {
					if (position == inFramework && !c.inFramework) || (position == inInterceptor && c.notInInterceptor) {
						continue
					}
					t.Run(name+"/"+position+"/"+kind, func(t *testing.T) {
						t.Parallel()
						middlewareCases(t)[name].run(newEnv(t, on, 4), position, orderly)
					})
				}
			}
		}
	})
}

func (c middlewareCase) run(s *testEnv, position string, orderly bool) {
	var others []string
	for queue := range 4 {
		batch := ids(fmt.Sprint("queue", queue), 10)
		s.sendTogether(batch...)
		others = append(others, slices.DeleteFunc(batch, func(id string) bool { return id == badOrder })...)
	}
	var latest sync.Map // from a queue to the offset of its latest run
	handler := func(ctx context.Context, m message) error {
		before, found := latest.Swap(m.Queue.QueueId, m.QueueOffset)
		if orderly && !c.unordered && found && before.(int64) > m.QueueOffset {
			s.t.Errorf("%s runs after the offset %d of its queue", m.GetKeys(), before)
		}
		if m.GetKeys() == badOrder && c.handle != nil {
			return c.handle(ctx, s.runs(badOrder))
		}
		time.Sleep(time.Millisecond) // The queues then overlap.
		return nil
	}
	o := listener.Options{BatchSize: 8, Policy: dedup.Policy{MaxAttempts: c.maxAttempts}}
	if c.single {
		o.BatchSize = 1
	}
	stalls := wait.WatchStalls(s.t.Context())
	s.consumeThrough(c.middleware, position, orderly, o, handler, s.Topic)

	succeeding := others
	if c.dead == 0 {
		succeeding = append(slices.Clone(others), badOrder)
	}
	wait.Until(s.t, "every order has succeeded or is a dead letter", func() bool {
		lost, _ := s.tally(succeeding)
		return lost == 0 && s.dead() >= c.dead && (s.runs(badOrder) >= c.runs || stalls.Count() > 0)
	})
	s.wantRuns(s.t, 1, others...)
	// After a stall, a timeout can expire before the handler starts.
	if got := s.runs(badOrder); got != c.runs && stalls.Count() == 0 {
		s.t.Errorf("%s: got %d runs, want %d", badOrder, got, c.runs)
	}
	if got := s.dead(); got != c.dead {
		s.t.Errorf("got %d dead letters, want %d", got, c.dead)
	}
}

// The client mixes the retries of all topics in one batch, and gives it to the callback of the first.
func TestBrokerRetriesPassTheMiddlewareOfTheirOwnTopic(t *testing.T) {
	tier.Require(t, tier.Full)
	skipRacyClient(t, "Shutdown")
	setTenant := func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
		return next(context.WithValue(ctx, tenantKey{}, msgs[0].Topic), msgs...)
	}
	onRmqtest(t, func(t *testing.T, on brokerKind) {
		s := newEnv(t, on, 1)
		topics := []string{s.Topic, s.Topic + "-refunds"}
		s.createTopic(topics[1], 1)
		all := ids("order", 64)
		for i, id := range all {
			m := order("%RETRY%"+s.Group, id)
			m.WithProperty(primitive.PropertyRetryTopic, topics[i%2])
			m.WithProperty(primitive.PropertyMaxReconsumeTimes, "16")
			s.deliver(m)
		}
		s.consumeThrough(setTenant, inInterceptor, false, listener.Options{BatchSize: 32},
			func(ctx context.Context, m message) error {
				if tenant := ctx.Value(tenantKey{}); tenant != m.Topic || m.ReconsumeTimes > 0 {
					t.Errorf("%s of %s runs for %v after %d retries, want its own topic and none",
						m.GetKeys(), m.Topic, tenant, m.ReconsumeTimes)
				}
				return nil
			}, topics...)
		wait.Until(t, "all have run", func() bool { return s.count(outcome(dedup.Ran)) >= len(all) })
		s.wantRuns(t, 1, all...)
	})
}

// An interceptor that passes a message on after it has returned is too late for the claim, and for the acknowledgement.
func TestBrokerMessageDelayedByInterceptorIsNotLost(t *testing.T) {
	tier.Require(t, tier.Full)
	skipRacyClient(t, "its orderly loop")
	onRmqtest(t, func(t *testing.T, on brokerKind) {
		for kind, orderly := range map[string]bool{"concurrent": false, "orderly": true} {
			t.Run(kind, func(t *testing.T) {
				t.Parallel()
				s := newEnv(t, on, 1)
				late := make(chan func(), 1)
				firstIsLate := func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
					if msgs[0].ReconsumeTimes > 0 {
						return next(ctx, msgs...)
					}
					late <- func() {
						if _, err := next(ctx, msgs...); err == nil {
							t.Error("got no error from the late call")
						}
					}
					return success, nil
				}
				s.send("order")
				s.consumeThrough(firstIsLate, inInterceptor, orderly, listener.Options{BatchSize: 1}, succeed, s.Topic)
				wait.Until(t, "the order is dropped", func() bool { return s.count(outcome(dedup.Skipped)) == 1 })
				(<-late)()
				wait.Until(t, "the order is retried, or a dead letter if orderly", func() bool {
					return (orderly && s.dead() == 1) || (!orderly && s.count(outcome(dedup.Ran)) == 1)
				})
			})
		}
	})
}

func TestBrokerARetryThatAnInterceptorDropsIsNotStuck(t *testing.T) {
	tier.Require(t, tier.Full)
	skipRacyClient(t, "its orderly loop")
	onRmqtest(t, func(t *testing.T, on brokerKind) {
		for kind, orderly := range map[string]bool{"concurrent": false, "orderly": true} {
			t.Run(kind, func(t *testing.T) {
				t.Parallel()
				s := newEnv(t, on, 1)
				givingUp := func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
					if msgs[0].ReconsumeTimes > 0 {
						return success, nil
					}
					return next(ctx, msgs...)
				}
				t.Cleanup(func() { // The listener has stopped and saved its list by then.
					list, err := status.ReadInventory(context.Background(), s.records, s.Group)
					if err != nil || slices.ContainsFunc(list.Entries, func(e status.Failure) bool { return e.State == status.Open }) {
						t.Errorf("got %+v, %v; want no open entry", list.Entries, err)
					}
				})
				s.send("order")
				s.consumeThrough(givingUp, inInterceptor, orderly, listener.Options{BatchSize: 1}, failingFirst(1), s.Topic)
				wait.Until(t, "the retry is dropped", func() bool { return s.count(outcome(dedup.Skipped)) == 1 })
			})
		}
	})
}

func TestBrokerWithTraceReportsEachRun(t *testing.T) {
	tier.Require(t, tier.Full)
	skipRacyClient(t, "Shutdown")
	t.Parallel()
	s := newEnv(t, realBroker, 1) // The client's trace producer is global, so a process can use only one broker.
	traceTopic := s.Topic + "-trace"
	s.createTopic(traceTopic, 1)
	var mu sync.Mutex
	var results []string // "success/code" of each trace record that follows a run
	reader := &testEnv{t: t, deployment: s.deployment, broker: s.broker, records: s.records}
	reader.Group += "-trace"
	reader.createGroup(reader.Group)
	reader.joinWith(listener.Options{Key: listener.DefaultKey()}, func(m *member) error {
		return m.client.Subscribe(traceTopic, listener.Tags(), m.Each(func(_ context.Context, m message) error {
			mu.Lock()
			defer mu.Unlock()
			for record := range strings.SplitSeq(string(m.Body), "\x02") {
				if fields := strings.Split(record, "\x01"); fields[0] == "SubAfter" {
					results = append(results, fields[4]+"/"+fields[6])
				}
			}
			return nil
		}))
	})
	trace := consumer.WithTrace(&primitive.TraceConfig{
		TraceTopic: traceTopic, GroupName: s.Group, NamesrvAddrs: []string{s.NameServer},
	})
	s.joinWith(listener.Options{}, func(m *member) error { return s.subscribe(m, s.Topic, failingFirst(1)) }, trace)
	s.send("order")
	wait.Until(t, "the trace has a failure and a success", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return slices.Contains(results, "false/4") && slices.Contains(results, "true/0")
	})
}

// consumeThrough runs a consumer with a middleware at the given position until the test ends.
func (s *testEnv) consumeThrough(
	m middleware, position string, orderly bool, o listener.Options, h listener.Handler, topics ...string,
) {
	s.t.Helper()
	must := func(err error) {
		s.t.Helper()
		if err != nil {
			s.t.Fatal(err)
		}
	}
	o.Key = key.Keys()
	o.MaxReconsumeTimes = middlewareRetries
	o.DelayLevels = s.Levels
	o.Logger = slog.New(slog.DiscardHandler)
	o.Guard.Observer = &s.recorder
	o = withLongTimeouts(o)
	var l listener.Listener
	var err error
	if orderly {
		l, err = listener.NewDedupOrderlyListener(s.Group, s.records, o)
	} else {
		l, err = listener.NewDedupConcurrentListener(s.Group, s.records, o)
	}
	must(err)

	options := []consumer.Option{
		consumer.WithNameServer([]string{s.NameServer}), consumer.WithGroupName(s.Group),
		consumer.WithInstance(s.instance(position)), consumer.WithConsumerOrder(orderly),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset), consumer.WithMaxReconsumeTimes(middlewareRetries),
		consumer.WithConsumeMessageBatchMaxSize(o.BatchSize), consumer.WithSuspendCurrentQueueTimeMillis(10 * time.Millisecond),
	}
	var c rocketmq.PushConsumer
	if position == inInterceptor {
		c, err = l.NewPushConsumer(append(options, consumer.WithInterceptor(m.intercept))...)
	} else {
		c, err = rocketmq.NewPushConsumer(options...)
	}
	must(err)
	for _, topic := range topics {
		cb := l.Each(s.counted(position, h))
		if position != inInterceptor {
			cb = m.around(cb)
		}
		must(c.Subscribe(topic, listener.Tags(), cb))
	}
	s.t.Cleanup(func() { must(l.Close()) })
	if position != inInterceptor {
		must(l.Attach(s.t.Context(), c))
	}
	must(c.Start())
}

// around puts the middleware around a callback, as a framework does.
func (m middleware) around(next listener.Callback) listener.Callback {
	return func(ctx context.Context, msgs ...message) (consumeResult, error) { return m(ctx, msgs, next) }
}

// intercept runs the middleware as an interceptor of the client.
func (m middleware) intercept(ctx context.Context, request, reply any, next primitive.Invoker) error {
	result, err := m(ctx, request.([]message), func(ctx context.Context, msgs ...message) (consumeResult, error) {
		var res consumer.ConsumeResultHolder
		err := next(ctx, msgs, &res)
		return res.ConsumeResult, err
	})
	reply.(*consumer.ConsumeResultHolder).ConsumeResult = result
	return err
}

// cloneAll returns copies of the messages that share no memory with them.
func cloneAll(msgs []message) (copies []message) {
	for _, m := range msgs {
		queue := *m.Queue
		c := &primitive.MessageExt{
			Topic: m.Topic, Body: bytes.Clone(m.Body), Flag: m.Flag, Queue: &queue,
			MsgId: m.MsgId, OffsetMsgId: m.OffsetMsgId, StoreSize: m.StoreSize, QueueOffset: m.QueueOffset,
			SysFlag: m.SysFlag, BornTimestamp: m.BornTimestamp, BornHost: m.BornHost, StoreTimestamp: m.StoreTimestamp,
			StoreHost: m.StoreHost, CommitLogOffset: m.CommitLogOffset, BodyCRC: m.BodyCRC, ReconsumeTimes: m.ReconsumeTimes,
		}
		c.WithProperties(m.GetProperties())
		copies = append(copies, c)
	}
	return copies
}
