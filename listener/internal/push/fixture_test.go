package push_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// childProcess is the environment variable that is set in the process of outputOf.
const childProcess = "PUSH_TEST_CHILD"

func TestMain(m *testing.M) {
	if os.Getenv(childProcess) == "" {
		listener.LogTo(slog.New(slog.DiscardHandler))
	}
	pushtest.Main(m, 32)
}

// outputOf runs f in a new process, where the client still has its built-in logger, and returns what it prints. The
// process gets the additional environment variables in env.
func outputOf(t *testing.T, f func(), env ...string) string {
	t.Helper()
	if os.Getenv(childProcess) != "" {
		f()
		t.SkipNow() // The parent checks the output.
	}
	t.Parallel()
	self := exec.Command(os.Args[0], "-test.run=^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$")
	self.Env = append(os.Environ(), childProcess+"=1", "ROCKETMQ_GO_LOG_LEVEL=")
	self.Env = append(self.Env, env...)
	out, err := self.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}

// fixture has a broker with the topic "orders" of one queue, for plain consumers of the group "billing".
type fixture struct {
	*testing.T
	broker *rmqtest.Broker
	calls  chan string // the key of the first message in each call of a callback
}

// newFixture marks the test as parallel, and sends a message for each key.
func newFixture(t *testing.T, keys ...string) *fixture {
	t.Parallel()
	pushtest.SkipRacyClient(t, "Shutdown")
	f := &fixture{T: t, broker: rmqtest.Start(t, rmqtest.Options{Queues: 1}), calls: make(chan string, 100)}
	f.must(f.broker.CreateTopic("orders", 1))
	for _, key := range keys {
		f.send(key, 0)
	}
	return f
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) send(key string, queue int) {
	m := primitive.NewMessage("orders", []byte(secret)).WithKeys([]string{key})
	m.Queue = &primitive.MessageQueue{QueueId: queue}
	f.must(f.broker.Produce("orders", m))
}

// plainConsumer has the methods of the client's push consumer that these tests call.
type plainConsumer interface {
	rocketmq.PushConsumer
	Rebalance()
	PersistConsumerOffset() error
}

func (f *fixture) newConsumer(more ...consumer.Option) plainConsumer {
	return pushtest.NewPushConsumer(f.T, append([]consumer.Option{
		consumer.WithNameServer([]string{f.broker.NameServer()}), consumer.WithGroupName("billing"),
		consumer.WithInstance(store.NewOwner().String()), consumer.WithConsumeGoroutineNums(1),
	}, more...)...).(plainConsumer)
}

// start runs a consumer until the test ends. first handles its first call, and all later calls succeed.
func (f *fixture) start(first listener.Callback, more ...consumer.Option) plainConsumer {
	var called atomic.Bool
	callback := func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		f.calls <- msgs[0].GetKeys()
		if called.Swap(true) {
			return consumer.ConsumeSuccess, nil
		}
		return first(ctx, msgs...)
	}
	var c plainConsumer
	var err error
	wait.Until(f, "the client has found the topic's route", func() bool { // It waits only six seconds for that.
		c = f.newConsumer(more...)
		f.must(c.Subscribe("orders", consumer.MessageSelector{}, callback))
		err = c.Start()
		return err == nil || !strings.Contains(err.Error(), "route info not found")
	})
	f.must(err)
	f.Cleanup(func() { f.stop(c) })
	return c
}

// stop calls the client's own Shutdown, but avoids the panic of a pull that returns meanwhile.
func (f *fixture) stop(c plainConsumer) {
	push.StopPulling(c)
	push.AwaitOffsets()
	f.must(c.Shutdown())
}

func returning(result consumer.ConsumeResult, err error) listener.Callback {
	return func(context.Context, ...*primitive.MessageExt) (consumer.ConsumeResult, error) { return result, err }
}

func (f *fixture) wantCalls(keys ...string) {
	f.Helper()
	for _, want := range keys {
		wait.Until(f, "a call with "+want, func() bool { return len(f.calls) > 0 })
		if got := <-f.calls; got != want {
			f.Fatalf("got a call with %s, want one with %s", got, want)
		}
	}
}

func (f *fixture) wantNoCall() {
	f.Helper()
	if len(f.calls) > 0 {
		f.Errorf("got a call with %s, want none", <-f.calls)
	}
}

// wantAcknowledged waits until c has committed every message, and checks that it has sent none back. Start c with
// noRetries, so that a message that is sent back shows up immediately.
func (f *fixture) wantAcknowledged(c plainConsumer) {
	f.Helper()
	f.awaitOffset(c, len(f.broker.Messages("orders")))
	if dead := f.broker.DLQ("billing"); len(dead) > 0 {
		f.Errorf("got %d dead letters, want none", len(dead))
	}
}

// awaitOffset makes c commit until the broker has this offset for the first queue.
func (f *fixture) awaitOffset(c plainConsumer, want int) {
	f.Helper()
	wait.Until(f, fmt.Sprint("the offset is ", want), func() bool {
		f.must(c.PersistConsumerOffset())
		return f.offset() == int64(want)
	})
}

func (f *fixture) brokers() (rmq.GroupClient, rmq.QueueSet) {
	client := rmq.NewClient(remoting.Caller{Timeout: wait.Limit}, func() []string { return []string{f.broker.NameServer()} })
	return rmq.NewGroupClient(client, rmq.Settings{Group: "billing"}), rmq.QueueSet{Topic: "orders", Master: f.broker.NameServer()}
}

func (f *fixture) offset() int64 {
	brokers, queues := f.brokers()
	position, _, err := brokers.Position(f.Context(), queues, 0)
	f.must(err)
	return position.Offset
}

func (f *fixture) commit(offset int64) {
	brokers, queues := f.brokers()
	f.must(brokers.Commit(f.Context(), queues, 0, offset))
}

// members returns the broker's list of the client IDs in a group.
func (f *fixture) members(group string) string {
	fields := map[string]string{"consumerGroup": group}
	caller := remoting.Caller{Timeout: wait.Limit}
	body, _ := caller.Call(f.Context(), f.broker.NameServer(), remoting.ConsumerIDs, fields) // An empty group is an error.
	return string(body)
}

// awaitMember waits until a consumer has joined or left a group. The client waits only three seconds for the broker.
func (f *fixture) awaitMember(group, instance string, want bool) {
	f.Helper()
	wait.Until(f, fmt.Sprintf("membership of %s is %v", group, want), func() bool {
		return strings.Contains(f.members(group), instance) == want
	})
}

func (f *fixture) wantMember(group, instance string, want bool) {
	f.Helper()
	if got := strings.Contains(f.members(group), instance); got != want {
		f.Errorf("the consumer is a member of %s: got %v, want %v", group, got, want)
	}
}
