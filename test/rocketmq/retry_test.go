package rocketmq

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
)

func foreignRetryTopic(f *brokertest.Fixture, _ *driver) {
	f.Handle = brokertest.FailByKey
	f.Create(orders, 1)
	f.Consume()
	m := brokertest.Order("retry")
	m.Headers[primitive.PropertyRetryTopic] = "another"
	f.Send(orders, m)
	f.AwaitRuns(2, "retry")
}

// readOnlyBroker makes only the retry topic read-only on broker-a, because other tests share that broker. The topic's
// route is the same as with brokerPermission=4, and the broker accepts sends in both cases.
func readOnlyBroker(f *brokertest.Fixture, d *driver) {
	const readOnly = 4
	f.Handle = func(context.Context, brokertest.Message, int) error {
		return dedup.RetryAfter(brokertest.ErrHandler, time.Second)
	}
	f.Options.Retries = 1
	f.Create(brokertest.Retries, 1)
	d.Broker = "broker-a"
	f.Create(orders, 1)
	d.UpdateTopic(d.Name(brokertest.Retries), 1, readOnly)
	f.Consume()
	f.AwaitRuns(2, f.SendOrders("failing", 5)...)
	d.Broker = "broker-b"
	f.Await("all dead letters on the writable broker", func() bool { return len(d.Pull(brokertest.DeadLetters)) == 5 })
	if got := len(d.Pull(brokertest.Retries)); got != 5 {
		f.Errorf("got %d retries on the writable broker, want 5", got)
	}
}

// occupy claims keys as another consumer would, and returns a function that releases them.
func occupy(f *brokertest.Fixture, d *driver, ids ...string) (release func()) {
	records := contract.Single(f.Store)
	owner := store.NewOwner()
	keyOf := func(id string) store.Key { return store.Key{Application: d.Group, Topic: d.Group, ID: id} }
	for _, id := range ids {
		claim := store.Claim{Key: keyOf(id), Owner: owner, Lease: time.Hour, AttemptRetention: time.Hour}
		_, err := records.Claim(f.Context(), claim)
		f.Must(err)
	}
	return func() {
		for _, id := range ids {
			f.Must(records.Release(f.Context(), keyOf(id), owner, false))
		}
	}
}

// withShortDelays makes a duplicate of an occupied key return after three seconds.
func withShortDelays(o *listener.Options) { o.DelayLevels = o.DelayLevels[:3] }

func retriesWithoutQueue(f *brokertest.Fixture, d *driver) {
	d.change = withShortDelays
	f.Handle = brokertest.FailByKey
	f.Create(orders, 1)
	f.Consume()
	d.setRetryQueues(0) // The listener has not asked about it yet, so it has no earlier answer.
	release := occupy(f, d, "busy-0")
	f.SendOrders("busy", 1)
	d.Await("the duplicate's retry", func() bool { return len(d.Pull(brokertest.Retries)) > 0 })
	release()
	f.AwaitRuns(2, f.SendOrders("retry", 20)...)
	f.AwaitRuns(1, "busy-0")
}

func retriesDespiteLock(f *brokertest.Fixture, d *driver) {
	f.Handle = func(ctx context.Context, m brokertest.Message, run int) error {
		if run == 1 && m.Headers[brokertest.IDHeader] == "delayed-0" {
			return dedup.RetryAfter(brokertest.ErrHandler, time.Second)
		}
		return brokertest.FailByKey(ctx, m, run)
	}
	f.Create(orders, 1)
	f.Consume()
	d.Ask(d.Masters[d.Broker], remoting.LockQueues, nil, fmt.Sprintf(
		`{"consumerGroup":%q,"clientId":"gone","mqSet":[{"topic":%[1]q,"brokerName":%q,"queueId":0}]}`, d.Group, d.Broker))
	f.AwaitRuns(2, append(f.SendOrders("retry", 10), f.SendOrders("delayed", 1)...)...)
	if dead := f.Read(brokertest.DeadLetters); len(dead) != 0 {
		f.Errorf("got %d dead letters, want none", len(dead))
	}
}

// likeBrokersRetry compares what the broker stores of a failure and of an in-flight duplicate, up to their dead
// letters. Only the listener's own copies have DEDUP_ORIGIN.
func likeBrokersRetry(f *brokertest.Fixture, d *driver) {
	const origin = "DEDUP_ORIGIN"
	d.change = withShortDelays
	f.Options.Retries = 3
	f.Handle = func(_ context.Context, m brokertest.Message, _ int) error {
		for name := range m.Headers {
			if strings.HasPrefix(name, "DEDUP_") {
				f.Errorf("the handler saw the property %s", name)
			}
		}
		return brokertest.ErrHandler
	}
	f.Create(orders, 1)
	f.Consume()
	occupy(f, d, "busy-0")
	f.SendOrders("busy", 1)
	f.AwaitDeadLetter(f.SendOrders("failing", 1)[0])
	copies := func(id string) []*primitive.MessageExt {
		all := slices.Concat(d.Pull(orders), d.Pull(brokertest.Retries), d.Pull(brokertest.DeadLetters))
		return slices.DeleteFunc(all, func(m *primitive.MessageExt) bool { return m.GetProperty(brokertest.IDHeader) != id })
	}
	d.Await("two retries of the duplicate", func() bool { return len(copies("busy-0")) > 2 })
	ours, brokers := copies("failing-0"), copies("busy-0")
	if len(ours) != 2+f.Options.Retries {
		f.Fatalf("got %d copies of the failure, want the original, the retries and a dead letter", len(ours))
	}
	describe := func(m, first *primitive.MessageExt) string {
		names := slices.DeleteFunc(slices.Sorted(maps.Keys(m.GetProperties())), func(name string) bool {
			return strings.HasPrefix(name, "DEDUP_")
		})
		return fmt.Sprint(m.ReconsumeTimes, m.MsgId == first.MsgId, m.BornTimestamp == first.BornTimestamp, names,
			m.GetProperty(primitive.PropertyOriginMessageId) == first.OffsetMsgId, m.GetProperty(primitive.PropertyRetryTopic))
	}
	for i := 1; i <= 2; i++ {
		if got, want := describe(ours[i], ours[0]), describe(brokers[i], brokers[0]); got != want {
			f.Errorf("retry %d: got %s, want %s", i, got, want)
		}
		if ours[i].GetProperty(origin) == "" || brokers[i].GetProperty(origin) != "" {
			f.Errorf("retry %d: want the listener to publish only that of the failure", i)
		}
	}
	if dead := ours[len(ours)-1]; int(dead.ReconsumeTimes) != f.Options.Retries+1 || dead.BornTimestamp != ours[0].BornTimestamp {
		f.Errorf("got a dead letter with the count %d, born at %d", dead.ReconsumeTimes, dead.BornTimestamp)
	}
}

// uncorrectableForgery sends a batch with a forged RETRY_TOPIC on a message of the largest size, and one on a small
// message, as if it was forwarded.
func uncorrectableForgery(f *brokertest.Fixture, d *driver) {
	mails := d.Name(brokertest.Mails)
	d.credentials = d.account(withDeadLetters)
	d.change = func(o *listener.Options) { o.BatchSize = 4 }
	f.Options.WithMails = true
	var ranAsMail atomic.Bool
	f.Handle = func(ctx context.Context, m brokertest.Message, run int) error {
		if running, _ := dedup.FromContext(ctx); running.Key.Topic == mails {
			ranAsMail.Store(true)
		}
		return brokertest.FailByKey(ctx, m, run)
	}
	f.Create(orders, 1)
	f.Create(brokertest.Mails, 1)
	f.Cleanup(func() { f.Delete(brokertest.Mails) })
	f.Must(f.Consume().Stop())
	forwarded, forged := brokertest.Order("retry forwarded"), brokertest.Order("retry forged")
	forwarded.Headers[primitive.PropertyRetryTopic] = mails
	forged.Headers[primitive.PropertyRetryTopic] = mails
	forged.Headers["padding"] = strings.Repeat("x", 32000) // A retry has this in its body, which is then too large.
	forged.Body = make([]byte, 4<<20)
	_, _ = rand.Read(forged.Body) // It never fails.
	f.Send(orders, forged, brokertest.Order("retry plain"), forwarded)
	f.Consume()
	f.AwaitDeadLetter("retry forged")
	f.AwaitRuns(2, "retry plain", "retry forwarded")
	d.Await("the route of the dead letters", func() bool { return d.Queues(d.Endpoint, d.Name(brokertest.DeadLetters)) > 0 })

	a, err := admin.New(f.Store, admin.Options{
		Application: d.Group, Topics: []string{d.Name(orders), mails}, Broker: d.Operator(f.Store, f.Options),
	})
	f.Must(err)
	var dead admin.DeadLetters
	f.Await("the dead letter under both topics", func() bool {
		dead, err = a.DeadLetters(f.Context(), admin.Selection{})
		f.Must(err)
		return len(dead.Open) == 2
	})
	replay := admin.Change{Action: admin.Replay, Who: "test", Reason: "fixed"}
	rejections := map[string]error{} // by topic
	// Apply fails, because the corrected message is too large for a replay, too.
	_ = a.Apply(f.Context(), replay, dead.Open, func(r admin.Result) { rejections[r.Entry.Key.Topic] = r.Err })
	if err := rejections[mails]; !strings.Contains(fmt.Sprint(err), "forged RETRY_TOPIC") {
		f.Errorf("the replay as a mail: got %v, want it rejected as a forgery", err)
	}
	if ranAsMail.Load() {
		f.Error("a message ran under the topic of its RETRY_TOPIC")
	}
}
