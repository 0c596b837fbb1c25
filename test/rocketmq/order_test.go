package rocketmq

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/rmqcluster"
)

// TestUserReportedOrderedConsumerProblems has the cases in which the client alone loses, blocks or reorders messages.
func TestUserReportedOrderedConsumerProblems(t *testing.T) {
	t.Parallel()
	long := tier.Current() == tier.Long
	on := underTest()
	for _, s := range []struct {
		name string
		long bool
		run  func(*ordered)
	}{
		{"a poison message takes no neighbor with it, also after a rewind", false, poisonInBatch},
		{"a tag filter skips messages around one that fails", false, filteredTags},
		{"a shutdown in the middle of a handler lets nobody overtake", false, shutdownInHandler},
		{"a queue survives more failures than the client caches messages", false, manyFailures},
		{"the next message is claimed while a success is recorded", false, func(o *ordered) { brokertest.ClaimNextEarly(o.Fixture) }},
		{"a queue moves as soon as its handler has returned", false, movingQueue},
		{"the same in shadow mode, where only the lock keeps the order", false, movingQueueInShadowMode},
		{"a failing message is listed only by the new owner of its queue", false, movingFailure},
		{"the queues of a healthy master continue when the other master dies", false, oneMasterDies},
		{"a dead letter does not depend on another master", false, deadLetterOnEachMaster},
		{"a topic gets more queues", true, moreQueues},
		{"a handler outlasts the lock and the pull expiry while its queue moves", true, slowHandler},
	} {
		if !long && (s.long || on == proxy) {
			continue
		}
		t.Run(on.name+"/"+s.name, func(t *testing.T) {
			t.Parallel()
			o := &ordered{d: newDriver(t, on, false)}
			o.Fixture = brokertest.NewFixture(t, o.d)
			o.d.orderly = true
			o.Handle = o.record
			o.Create(orders, 1)
			s.run(o)
		})
	}
}

// ordered is a fixture with orderly consumers. It keeps the order in which their handlers return.
type ordered struct {
	*brokertest.Fixture
	d      *driver
	handle func(ctx context.Context, id string, run int) error // nil: success

	moved atomic.Bool // see toSuccessor

	mu       sync.Mutex // guards returned
	returned []string
}

func (o *ordered) record(ctx context.Context, m brokertest.Message, run int) (err error) {
	id := m.Headers[brokertest.IDHeader]
	if o.handle != nil {
		err = o.handle(ctx, id, run)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.returned = append(o.returned, id)
	return err
}

// send sends a message for each word of ids. What comes before a colon is its tag.
func (o *ordered) send(queue int, ids string) {
	for id := range strings.FieldsSeq(ids) {
		m := brokertest.Order(id)
		if tag, _, tagged := strings.Cut(id, ":"); tagged {
			m.Headers[primitive.PropertyTags] = tag
		}
		m.Queue = queue
		o.Send(orders, m)
	}
}

// want waits until the queue is committed to its end, and checks all runs so far.
func (o *ordered) want(queue int, ids string, deadLetters int) {
	o.Helper()
	o.Await("the commit", func() bool {
		return o.d.Offset(rmqcluster.QueryOffset, orders, queue) == o.d.Offset(rmqcluster.MaxOffset, orders, queue)
	})
	dead := len(o.Read(brokertest.DeadLetters))
	o.mu.Lock()
	defer o.mu.Unlock()
	if !slices.Equal(o.returned, strings.Fields(ids)) || dead != deadLetters {
		o.Errorf("got the runs %.200q and %d dead letters, want %.200q and %d", o.returned, dead, ids, deadLetters)
	}
}

// apache/rocketmq#6163 and #5717: the message is retried forever. rocketmq-client-go#618 and #650: it is lost.
func poisonInBatch(o *ordered) {
	o.d.change = func(options *listener.Options) { options.BatchSize = 4 }
	o.handle = func(_ context.Context, id string, run int) error {
		switch {
		case id == "poison" && run <= 3:
			return brokertest.ErrHandler
		case id == "permanent" && run == 1:
			return dedup.Permanent(brokertest.ErrHandler)
		}
		return nil
	}
	o.Must(o.Consume().Stop())
	o.send(0, "a poison b permanent c")
	c := o.Consume()
	o.AwaitRuns(1, "c")
	o.Must(c.Stop())
	o.Commit(0)
	o.Consume()
	o.want(0, "a poison poison poison b permanent c", 2)
	o.Replay("poison")
	o.Replay("permanent")
	o.AwaitRuns(4, "poison")
	o.AwaitRuns(2, "permanent")
}

// The client commits the offsets of filtered messages by itself. It must not pass a message that is still failing.
func filteredTags(o *ordered) {
	o.d.selector = listener.Tags("已支付", "已发货")
	o.Options.Retries = 0
	var fixed atomic.Bool
	o.handle = func(context.Context, string, int) error {
		if !fixed.Load() {
			return brokertest.ErrHandler
		}
		return nil
	}
	c := o.Consume()
	o.send(0, "已取消:甲 已支付:乙 已取消:丙 已取消:丁")
	o.Await("three failures", func() bool { return o.Runs()["已支付:乙"] >= 3 })
	o.Must(c.Stop())
	failures := strings.Repeat("已支付:乙 ", o.Runs()["已支付:乙"])
	fixed.Store(true)
	o.Consume()
	o.send(0, "已取消:戊 已发货:乙")
	o.want(0, failures+"已支付:乙 已发货:乙", 0)
}

// alibaba/rocketmq#367: Shutdown does not wait for the handler.
func shutdownInHandler(o *ordered) {
	o.handle = func(_ context.Context, id string, _ int) error {
		if id == "slow" {
			time.Sleep(25 * time.Second) // The successor rebalances every 20 seconds.
		}
		return nil
	}
	first := o.Consume()
	o.send(0, "a slow b c")
	o.AwaitRuns(1, "slow")
	o.Consume()
	o.Must(first.Stop())
	o.want(0, "a slow b c", 0)
}

// takeOver starts another consumer, and returns when the group's earlier consumer has lost all its queues to it.
func (o *ordered) takeOver() {
	o.d.more = []consumer.Option{consumer.WithInstance(o.d.Group + "-successor"), consumer.WithStrategy(o.toSuccessor)}
	o.Consume()
	o.Await("the rebalance", o.moved.Load)
}

// toSuccessor is a strategy that gives all queues to the consumer of takeOver once it has joined.
func (o *ordered) toSuccessor(_, id string, all []*primitive.MessageQueue, ids []string) []*primitive.MessageQueue {
	isSuccessor := func(id string) bool { return strings.HasSuffix(id, "-successor") }
	if isSuccessor(id) || !slices.ContainsFunc(ids, isSuccessor) {
		return all
	}
	if all[0].Topic == o.d.Group {
		o.moved.Store(true)
	}
	return nil
}

// rocketmq-client-go#1220: a queue pauses until the lock of its previous owner has expired.
func movingQueue(o *ordered) {
	moveDuringAHandler(o)
	o.want(0, "slow b c", 0)
}

// The client does not commit a message of a lost queue, so it runs again, as it does without the listener.
func movingQueueInShadowMode(o *ordered) {
	o.Options.Policy.Mode = dedup.Shadow
	moveDuringAHandler(o)
	o.want(0, "slow slow b c", 0)
}

// oldLock is the shortest time for which a broker keeps the lock of a lost queue unless it is unlocked. The lock lasts
// for 60 seconds, and the client renews it every 20.
const oldLock = 40 * time.Second

// moveDuringAHandler has a bound on real time, because nothing else tells an unlock from an expiry on a real broker.
func moveDuringAHandler(o *ordered) {
	o.handle = func(_ context.Context, id string, run int) error {
		if id != "slow" || run > 1 {
			return nil
		}
		for !o.moved.Load() && o.Context().Err() == nil {
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(8 * time.Second) // The successor would start within this time if it got the lock.
		return nil
	}
	o.d.more = []consumer.Option{consumer.WithStrategy(o.toSuccessor)}
	o.Consume()
	o.send(0, "slow b c")
	o.AwaitRuns(1, "slow")
	o.takeOver()
	startedAt := time.Now()
	stalls := wait.WatchStalls(o.Context())
	o.AwaitRuns(1, "b")
	if took := time.Since(startedAt) - stalls.Total(); took >= oldLock {
		o.Errorf("the queue has waited for %v, want less than %v", took.Round(time.Second), oldLock)
	}
}

func movingFailure(o *ordered) {
	o.Options.Retries = 0
	o.handle = func(context.Context, string, int) error { return brokertest.ErrHandler }
	o.d.more = []consumer.Option{consumer.WithStrategy(o.toSuccessor)}
	first := o.Consume()
	o.send(0, "failing behind")
	o.Await("two failures", func() bool { return o.Runs()["failing"] >= 2 })
	o.takeOver()
	runs := o.Runs()["failing"]
	o.Await("failures in the successor", func() bool { return o.Runs()["failing"] >= runs+2 })
	for _, g := range first.Gauges() {
		if g.Name == "queue_blocked_seconds" && g.Value > 0 {
			o.Errorf("the previous owner reports a queue that has been blocked for %.0f s, want none", g.Value)
		}
	}
}

// oneMasterDies gives broker-a's two queues to one member, and broker-b's to another. When the name server no longer
// lists broker-b, one of broker-a's queues moves.
func oneMasterDies(o *ordered) {
	if o.d.on == proxy {
		o.Skip("SKIPPED: the routes of a proxy do not have the addresses of the masters")
	}
	o.Resize(orders, 2)
	o.d.Broker = "broker-b"
	o.Create(orders, 2)
	o.d.Broker = "broker-a"
	kill := mortalBrokerB(o.d)
	var members sync.Map // the number of queues in the latest rebalance of each member with the whole group
	strategy := func(group, id string, all []*primitive.MessageQueue, ids []string) []*primitive.MessageQueue {
		if all[0].Topic == o.d.Group && len(ids) == 2 {
			members.Store(id, len(all))
		}
		return consumer.AllocateByAveragely(group, id, all, ids)
	}
	bothDivide := func(queues int) bool {
		n := 0
		for _, divided := range members.Range {
			n += count(divided == queues)
		}
		return n == 2
	}
	o.d.more = []consumer.Option{consumer.WithStrategy(strategy)}
	o.Consume()
	o.Consume()
	o.Await("both members", func() bool { return bothDivide(4) })
	o.AwaitRuns(1, o.SendOrders("before", 2, 0, 1)...)
	kill()
	var longest time.Duration
	for round, moved := 0, false; !moved; round++ {
		moved = bothDivide(2)
		startedAt := time.Now()
		o.AwaitRuns(1, o.SendOrders(fmt.Sprint("round-", round), 2, 0, 1)...)
		longest = max(longest, time.Since(startedAt))
	}
	o.Logf("figure: longest_stall=%.1fs", longest.Seconds())
}

// If a dead letter went to the first master of the route, that master could hold up the queues of the others.
func deadLetterOnEachMaster(o *ordered) {
	o.d.Broker = "broker-b"
	o.Create(orders, 1)
	o.handle = func(context.Context, string, int) error { return dedup.Permanent(brokertest.ErrHandler) }
	o.Consume()
	for _, broker := range []string{"broker-a", "broker-b"} {
		o.d.Broker = broker
		o.send(0, broker)
		o.AwaitDeadLetter(broker)
	}
}

// rocketmq-client-go#575: each suspension counted as a cached message, and at 1,024 the client stopped pulling.
func manyFailures(o *ordered) {
	o.Options.Retries = 0
	o.handle = func(ctx context.Context, id string, run int) error {
		if id == "a" && run <= 1100 {
			c, _ := primitive.GetOrderlyCtx(ctx)
			c.SuspendCurrentQueueTimeMillis = 1
			return brokertest.ErrHandler
		}
		return nil
	}
	o.Consume()
	o.send(0, "a")
	o.AwaitRuns(1101, "a")
	o.send(0, "b")
	o.AwaitRuns(1, "b")
	o.send(0, "c")
	o.want(0, strings.Repeat("a ", 1101)+"b c", 0)
}

// apache/rocketmq#9307 and #10955: the first messages of a queue are skipped.
func moreQueues(o *ordered) {
	o.Consume()
	o.send(0, "a b")
	o.want(0, "a b", 0)
	o.Resize(orders, 2)
	o.send(1, "c d e")
	o.AwaitRuns(1, "e")
	o.want(1, "a b c d e", 0)
}

// alibaba/rocketmq#459: a queue stays blocked after a long wait. A second member takes one of the two queues over
// when the lock expires after 60 seconds, and the client drops a queue that has not pulled for 120.
func slowHandler(o *ordered) {
	o.Resize(orders, 2)
	o.handle = func(_ context.Context, id string, _ int) error {
		if strings.HasPrefix(id, "slow") {
			time.Sleep(130 * time.Second)
		}
		return nil
	}
	o.Consume()
	o.send(0, "slow-0")
	o.send(1, "slow-1")
	o.AwaitRuns(1, "slow-0", "slow-1")
	o.Consume()
	behind := make([]string, 2200) // more than the client caches
	for i := range behind {
		behind[i] = fmt.Sprint("behind-", i)
		o.d.SendRaw(o.d.Group, i%2, 0, []byte("order"), brokertest.Order(behind[i]).Headers)
	}
	o.AwaitCount("all handlers to return", 2+len(behind), func() int {
		o.mu.Lock()
		defer o.mu.Unlock()
		return len(o.returned)
	})
	o.AwaitRuns(1, append(behind, "slow-0", "slow-1")...)
	o.mu.Lock()
	defer o.mu.Unlock()
	for queue, slow := range []string{"slow-0", "slow-1"} {
		previous := slices.Index(o.returned, slow)
		for i := queue; i < len(behind); i += 2 {
			at := slices.Index(o.returned, behind[i])
			if at < previous {
				o.Fatalf("%s has overtaken its predecessor", behind[i])
			}
			previous = at
		}
	}
}
