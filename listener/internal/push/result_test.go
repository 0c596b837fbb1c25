package push_test

import (
	"context"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
)

func TestTheConsumeTimeoutCanBeStoppedAndStarted(t *testing.T) {
	tier.Require(t, tier.Full)
	const timeout = time.Second
	f := newFixture(t, "a")
	running := make(chan *primitive.MessageExt, 1)
	f.start(func(_ context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		push.StopConsumeTimeout(msgs[0])
		running <- msgs[0]
		<-t.Context().Done()
		return consumer.ConsumeSuccess, nil
	}, consumer.WithConsumeTimeout(timeout), noRetries)
	f.wantCalls("a")
	m := <-running
	sentBack := func() bool { return len(f.broker.DLQ("billing")) > 0 }
	time.Sleep(3 * timeout) // The client would send the message back after two at most.
	if sentBack() {
		t.Fatal("the client has sent the message back although its timeout was stopped")
	}
	push.StartConsumeTimeout(m)
	wait.Until(t, "the client sends the message back", sentBack)
}

func TestTheQueuesOfAPausedTopicStayFresh(t *testing.T) {
	tier.Require(t, tier.Full)
	f := newFixture(t, "a")
	queues := make(chan primitive.MessageQueue, 1)
	c := f.start(func(_ context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		queues <- *msgs[0].Queue
		<-t.Context().Done()
		return consumer.ConsumeSuccess, nil
	})
	f.wantCalls("a")
	queue := push.QueueOf(c, <-queues).(interface{ LastPullTime() time.Time })
	before := time.Now()
	push.KeepQueues(c, "orders")
	if got := queue.LastPullTime(); got.Before(before) {
		t.Errorf("got a last pull at %v, want %v or later", got, before)
	}
}

func TestADelayIsRoundedUpToMilliseconds(t *testing.T) {
	queue := primitive.NewConsumeOrderlyContext()
	push.Suspend(queue, nil, time.Millisecond+1)
	if got := queue.SuspendCurrentQueueTimeMillis; got != 2 {
		t.Errorf("got a delay of %d ms, want 2", got)
	}
}
