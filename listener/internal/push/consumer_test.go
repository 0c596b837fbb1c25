package push

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

func TestARebalanceGivesOnlyQueuesThatMayBeConsumed(t *testing.T) {
	c := &Consumer{
		settings: &clientSettings{Strategy: consumer.AllocateByAveragely}, monitor: newMonitor(rmq.GroupClient{}),
		log: discard, current: new(atomic.Pointer[Consumer]),
	}
	c.monitor.watch("orders", rmq.Prepared{})
	all := []*primitive.MessageQueue{{Topic: "orders"}, {Topic: "orders", QueueId: 1}}
	want := func(when string, queues []*primitive.MessageQueue) {
		t.Helper()
		if got := c.assign("billing", "me", all, []string{"me"}); !slices.Equal(got, queues) {
			t.Errorf("%s: got %v, want %v", when, got, queues)
		}
	}
	want("while the listener serves another consumer", nil)
	c.current.Store(c)
	c.monitor.queues.move(*all[0], move{})
	want("while an offset is being moved", all[1:])
	released := time.Now().Add(-releaseTime)
	c.monitor.queues.moves[*all[0]] = move{released: released}
	want("at the next rebalance", all[1:])
	if got := c.monitor.queues.pending()[*all[0]].released; !got.Equal(released) {
		t.Errorf("got a release at %v, want %v: a move never ends if each rebalance restarts its wait", got, released)
	}
	c.monitor.queues.moved(*all[0])
	want("afterwards", all)
}
