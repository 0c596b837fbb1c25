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

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/rmqcluster"
)

// TestWhatUsersReportOfOrderedConsumers has the cases in which the client alone loses, blocks or reorders messages.
func TestWhatUsersReportOfOrderedConsumers(t *testing.T) {
	t.Parallel()
	long := tier.Current() == tier.Long
	on := underTest()
	for _, s := range []struct {
		name string
		long bool
		run  func(*ordered)
	}{
		{"a poison message takes no neighbour with it, also after a rewind", false, poisonInBatch},
		{"a tag filter skips messages around one that fails", false, filteredTags},
		{"a shutdown in the middle of a handler lets nobody overtake", false, shutdownInHandler},
		{"a queue survives more failures than the client caches messages", false, manyFailures},
		{"the next message is claimed while a success is recorded", false, func(o *ordered) { brokertest.ClaimNextEarly(o.Fixture) }},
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

// apache/rocketmq#6163 and #5717: the message is retried for ever. rocketmq-client-go#618 and #650: it is lost.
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
	o.Await("all handlers to return", func() bool {
		o.mu.Lock()
		defer o.mu.Unlock()
		return len(o.returned) >= 2+len(behind)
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
