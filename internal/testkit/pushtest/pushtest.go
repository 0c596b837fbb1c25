// Package pushtest provides shared helpers for the RocketMQ listener's tests. Most of them stand in for the push
// consumer. It must not import a database driver, or that driver would end up in users' go.sum files.
package pushtest

import (
	"context"
	"errors"
	"flag"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
)

// ErrBoom is returned by handlers that fail on purpose.
var ErrBoom = errors.New("boom")

// Delivered returns a message with the key id, as the client passes it to a callback.
func Delivered(topic, id string, reconsumed int32) *primitive.MessageExt {
	m := &primitive.MessageExt{ReconsumeTimes: reconsumed, OffsetMsgId: "offset-" + id}
	m.Topic = topic
	m.Body = []byte("body of " + id)
	m.WithKeys([]string{id})
	m.WithProperty(primitive.PropertyUniqueClientMessageIdKeyIndex, "uniq-"+id)
	return m
}

// Orders returns a first delivery on the topic "orders" for each key.
func Orders(ids ...string) (msgs []*primitive.MessageExt) {
	for _, id := range ids {
		msgs = append(msgs, Delivered("orders", id, 0))
	}
	return msgs
}

// Consume calls cb as the client does and returns its result and delay level.
func Consume(t *testing.T, cb callback, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, int) {
	t.Helper()
	cctx := primitive.NewConsumeConcurrentlyContext()
	result, err := cb(primitive.WithConcurrentlyCtx(context.Background(), cctx), msgs...)
	if err != nil {
		t.Errorf("the callback returned an error to the client: %v", err)
	}
	return result, cctx.DelayLevelWhenNextConsume
}

// Want calls cb as the client does, and checks its result and delay level.
func Want(t *testing.T, cb callback, result consumer.ConsumeResult, level int, msgs ...*primitive.MessageExt) {
	t.Helper()
	if got, gotLevel := Consume(t, cb, msgs...); got != result || gotLevel != level {
		t.Errorf("got result %v, level %d; want %v, %d", got, gotLevel, result, level)
	}
}

// Succeed is a handler that always succeeds.
func Succeed(context.Context, *primitive.MessageExt) error { return nil }

// BrokerLevels is the real test broker's messageDelayLevel: 1s 2s … 18s.
func BrokerLevels() (all []time.Duration) {
	for n := range 18 {
		all = append(all, time.Duration(n+1)*time.Second)
	}
	return all
}

// SkipRacyClient skips the test under the race detector. Use it where the client has an internal data race.
func SkipRacyClient(t *testing.T, where string) {
	t.Helper()
	if tier.Race {
		t.Skip("the client races with itself in ", where)
	}
}

// StopFunc stands in for a push consumer when a listener shuts down.
type StopFunc func()

// Shutdown calls f.
func (f StopFunc) Shutdown() error {
	f()
	return nil
}

// ClientOf returns the underlying client consumer of a consumer created by a listener. Any other consumer is returned
// unchanged.
func ClientOf(c rocketmq.PushConsumer) rocketmq.PushConsumer {
	if inner := reflect.ValueOf(c).Elem().FieldByName("PushConsumer"); inner.IsValid() {
		return inner.Interface().(rocketmq.PushConsumer)
	}
	return c
}

// DisableConsumeTimeout keeps a consumer that has not started from sending back messages that run too long. A test can
// then shorten the listener's waits with ConsumeTimeout. The client's own check also races with its pulls.
func DisableConsumeTimeout(c rocketmq.PushConsumer) {
	timeout := reflect.ValueOf(ClientOf(c)).Elem().FieldByName("option").FieldByName("ConsumeTimeout")
	*(*time.Duration)(timeout.Addr().UnsafePointer()) = time.Hour
}

// DisableRacyShutdown makes the client's Shutdown do nothing under the race detector, because it races with the
// client's own rebalance. The goroutines that remain only fail to connect.
func DisableRacyShutdown(c rocketmq.PushConsumer) {
	if tier.Race {
		once := reflect.ValueOf(ClientOf(c)).Elem().FieldByName("closeOnce")
		(*sync.Once)(once.Addr().UnsafePointer()).Do(func() {})
	}
}

// Shutdown shuts a producer or a plain consumer down, except under the race detector. The client's Shutdown races with
// all its own background requests: heartbeats, rebalances, and the responses to a broker's transaction checks. The
// goroutines that remain only fail to connect.
func Shutdown(c interface{ Shutdown() error }) {
	if !tier.Race {
		_ = c.Shutdown() // It always returns nil.
	}
}

// Leave calls the client's own Shutdown once no heartbeat is outstanding. Use it if the test still needs the group.
// A heartbeat that overlaps with Shutdown makes the consumer a member again, which then keeps its share of the queues
// for two minutes (TestClientDoesNotWaitForAHeartbeatInShutdown).
func Leave(c rocketmq.PushConsumer) error {
	c = ClientOf(c)
	fields := reflect.ValueOf(c).Elem()
	field := fields.FieldByName("client")
	client := reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem().Interface().(interface {
		UnregisterConsumer(group string)
		SendHeartbeatToAllBrokerWithLock()
	})
	client.UnregisterConsumer(fields.FieldByName("consumerGroup").String())
	client.SendHeartbeatToAllBrokerWithLock() // This waits for the previous heartbeat.
	return c.Shutdown()
}

// Main runs the tests of a package, n at a time unless -parallel is set. It is for tests that mostly wait.
func Main(m *testing.M, n int) {
	flag.Parse()
	if p := flag.Lookup("test.parallel"); p.Value.String() == p.DefValue {
		_ = p.Value.Set(strconv.Itoa(n)) // The flag accepts any number.
	}
	m.Run()
}

// WantError checks that the text of err contains part.
func WantError(t *testing.T, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		t.Errorf("got %v, want an error with %q", err, part)
	}
}

// NewPushConsumer returns a push consumer that has not started.
func NewPushConsumer(t *testing.T, options ...consumer.Option) rocketmq.PushConsumer {
	t.Helper()
	c, err := rocketmq.NewPushConsumer(options...)
	if err != nil {
		t.Fatal(err)
	}
	return c
}
