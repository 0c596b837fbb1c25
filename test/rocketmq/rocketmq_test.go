package rocketmq

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/rmqcluster"
)

const orders = brokertest.Orders

// TestRocketMQOnlyFeatures has the scenarios that Kafka cannot play.
func TestRocketMQOnlyFeatures(t *testing.T) {
	t.Parallel()
	all := []deployment{v5, v4, proxy}
	direct := []deployment{v5, v4}
	for _, s := range []struct {
		name  string
		on    []deployment
		trims bool
		run   func(*brokertest.Fixture, *driver)
	}{
		{"a topic spreads to a trimmed broker while the group is down", all, true, spreads},
		{"an interrupted first start is still a first start", direct, true, interruptedFirstStart},
		{"a first start logs how many messages it skips", all, true, skipsAtFirstStart},
		{"a group that has consumed nothing has offsets", direct, false, offsetsWithoutMessages},
		{"a group of another client is not new", direct, true, groupOfAnotherClient},
		{"a queue loses its end under a consumer", direct, false, truncatedUnderConsumer},
		{"a topic is closed for reading", all, false, closedForReading},
		{"tags that are not ASCII arrive", all, false, unicodeTags},
		{"a compressed body never reaches the handler", all, false, compressedBodies},
		{"only the failed message of a batch becomes a dead letter", all, false, onlyFailedIsDead},
		{"a busy message on its last try runs", all, false, busyOnLastTry},
		{"a dead letter is replayed without its original", all, false, replayFromDeadLetters},
		{"a key's message is listed with its retries and its dead letter", all, false, listedMessages},
		{"a consumer that can get nothing does not start", all, false, rejectedAtStart},
		{"an audit never pulls as a group that has members", []deployment{v5, proxy}, false, auditWithoutToolsGroup},
		{"a group is deleted under a consumer", []deployment{v5}, false, groupDeleted},
		{"a master is down", direct, true, masterDown},
		{"a master without a slave is down", direct, true, masterVanishes},
		{"a topic moves to another broker while the group is down", direct, true, moves},
		{"a topic is deleted on one of its brokers", []deployment{v5}, true, deletedOnOneBroker},
		{"deleted offsets are not taken for a new topic or a new group", []deployment{v5, proxy}, false, offsetsDeleted},
		{"deleted offsets are noticed with other name servers", []deployment{v5, proxy}, true, offsetsAndAddressLost},
		{"an offset reset skips what a paused consumer had fetched before its stop", direct, false, resetInPause},
		{"a trimmed queue whose oldest offset seems 0 is not rewound", direct, true, trimmedButFromZero},
		{"a message that was a retry of another topic gets its retries", all, false, foreignRetryTopic},
		{"our own retries and dead letters avoid a read-only broker", all, true, readOnlyBroker},
		{"a forgery that cannot be corrected becomes a dead letter", all, false, uncorrectableForgery},
		{"failures and duplicates are retried without a retry queue", all, false, retriesWithoutQueue},
		{"a retry is like the broker's own, and a duplicate gets that", all, false, likeBrokersRetry},
		{"a lock of an earlier ordered consumer makes no dead letter", all, false, retriesDespiteLock},
		{"a filter that the broker rejects fails the start", all, false, rejectedFilter},
		{"a group without retry queues does not start", direct, false, noRetryQueues},
		{"retry queues are checked on a broker that ignores unknown requests", []deployment{v4}, false, olderBroker},
		{"a group with more retry queues than its retry topic is reported", direct, false, moreRetryQueues},
		{"a retry in a queue that nobody reads is reported", direct, false, unreadRetry},
		{"the name server is a URL", all, false, nameServerURL},
		{"a consumer that shares its instance name leaves its group", direct, false, sharedInstance},
	} {
		if on := underTest(); slices.Contains(s.on, on) {
			t.Run(on.name+"/"+s.name, func(t *testing.T) {
				t.Parallel()
				d := newDriver(t, on, s.trims)
				s.run(brokertest.NewFixture(t, d), d)
			})
		}
	}
}

func spreads(f *brokertest.Fixture, d *driver) {
	d.Broker = "broker-a"
	f.Create(orders, 1)
	f.Must(f.Consume().Stop())
	d.Broker = "broker-b"
	f.Create(orders, 1)
	f.SendOrders("deleted", 3)
	f.Trim(orders)
	waiting := f.SendOrders("waiting", 20)
	c := f.Consume()
	f.AwaitRuns(1, waiting...)
	f.WantReset(c, orders, status.Trimmed, 3)
}

// offsetsWithoutMessages checks what mqadmin resetOffsetByTime needs: an offset in every queue.
func offsetsWithoutMessages(f *brokertest.Fixture, d *driver) {
	f.Create(orders, 2)
	f.Must(f.Consume().Stop())
	all := string(d.Ask(d.Masters[d.Broker], rmqcluster.AllOffsets, nil, "").Body)
	_, offsets, _ := strings.Cut(all, `"`+d.Group+"@"+d.Group+`":{`)
	offsets, _, _ = strings.Cut(offsets, "}")
	if stored := strings.Split(offsets, ","); !slices.Contains(stored, "0:0") || !slices.Contains(stored, "1:0") {
		f.Errorf("got the offsets %s, want 0 for the queues 0 and 1", offsets)
	}
}

// createOldTopic creates a topic that has old messages and has lost still older ones.
func createOldTopic(f *brokertest.Fixture) (old []string) {
	f.Create(orders, 3)
	f.SendOrders("deleted", 3, 0, 1, 2)
	f.Trim(orders)
	return f.SendOrders("old", 6, 0, 1, 2)
}

// skipsAtFirstStart also covers a group that has lost both its offsets and its history, which looks like a new one.
func skipsAtFirstStart(f *brokertest.Fixture, _ *driver) {
	old := createOldTopic(f)
	f.Must(f.Consume().Stop())
	waiting := f.SendOrders("waiting", 3, 0, 1, 2)
	f.Consume()
	f.AwaitRuns(1, waiting...)
	f.AwaitRuns(0, old...)
	wantSkipped(f, len(old))
}

// wantSkipped checks the numbers in the log's warnings about skipped messages.
func wantSkipped(f *brokertest.Fixture, want ...int) {
	f.Helper()
	var got []string
	warning := regexp.MustCompile(`level=WARN .*resetOffsetByTime.* skipped=(\d+)`)
	for _, match := range warning.FindAllStringSubmatch(f.Logged(), -1) {
		got = append(got, match[1])
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		f.Errorf("got warnings about %v skipped messages, want %v", got, want)
	}
}

// interruptedFirstStart lets each start write once more than the one before, until all queues have an offset.
func interruptedFirstStart(f *brokertest.Fixture, d *driver) {
	old := createOldTopic(f)
	var writesLeft atomic.Int64
	broker := relay(f.T, d.Masters[d.Broker], func(request *remoting.Command) bool {
		return request.Code != rmqcluster.UpdateOffset || writesLeft.Add(-1) >= 0
	}, nil)
	direct := d.Endpoint
	d.Endpoint = rerouted(d, `"`+d.Masters[d.Broker], `"`+broker)
	for range 4 { // the marker and three offsets
		writesLeft.Store(1)
		if _, err := f.TryConsume(); err == nil {
			f.Fatal("the start was not interrupted")
		}
	}
	d.Endpoint = direct
	f.Consume()
	f.AwaitRuns(1, f.SendOrders("new", 6, 0, 1, 2)...)
	f.AwaitRuns(0, old...)
	f.WantNoReset()
	// The last interrupted start warns, too. It has committed every offset, and cannot know whether its marker was saved.
	if d.on == v4 { // It counts the deleted message of each queue that has an offset, because 4.9 reports it as the oldest.
		wantSkipped(f, len(old)+2, len(old)+3)
		return
	}
	wantSkipped(f, len(old), len(old))
}

func groupOfAnotherClient(f *brokertest.Fixture, d *driver) {
	old := createOldTopic(f)
	d.CommitQueue(0, 2)
	f.Consume()
	f.AwaitRuns(1, old[1:]...)
	f.AwaitRuns(0, old[0])
}

// truncatedUnderConsumer gives the client an offset past the end, as it has after a failover to a slave. The
// second member takes the queue over at that offset. Left alone, 4.9 would rewind it to 0.
func truncatedUnderConsumer(f *brokertest.Fixture, d *driver) {
	f.Create(orders, 1)
	c := f.Consume()
	finished := f.SendOrders("finished", 10)
	f.AwaitRuns(1, finished...)
	f.Must(c.Stop())
	f.ExpireRecords()
	f.Create(orders, 0)
	f.Commit(17)
	c = f.Consume()
	f.Resize(orders, 1)
	f.WantReset(c, orders, status.Truncated, 7)
	f.AwaitRuns(1, f.SendOrders("new", 20)...)
	f.AwaitRuns(1, finished...)
}

func closedForReading(f *brokertest.Fixture, d *driver) {
	f.Create(orders, 1)
	f.Must(f.Consume().Stop())
	f.SendOrders("waiting", 3)
	d.UpdateTopic(d.Group, 1, 2)
	f.Await("a finding", func() bool {
		return slices.ContainsFunc(f.Operator(f.Store, f.Options).Examine(f.Context()), func(found diag.Finding) bool {
			return found.Level == diag.Problem && strings.Contains(found.What, "has a backlog of 3 ")
		})
	})
	if _, err := f.TryConsume(); err == nil || !strings.Contains(err.Error(), "set perm") {
		f.Errorf("got %v, want an error about the topic's permission", err)
	}
}

func unicodeTags(f *brokertest.Fixture, d *driver) {
	tags := []string{"paid", "已支付", "payé", "😀"}
	d.selector.Expression = strings.Join(tags, " || ")
	f.Create(orders, 1)
	f.Consume()
	for _, tag := range append([]string{"已取消"}, tags...) {
		m := brokertest.Order(tag)
		m.Headers[primitive.PropertyTags] = tag
		f.Send(orders, m)
	}
	f.AwaitRuns(1, tags...)
	f.AwaitRuns(0, "已取消")
}

// compressedBodies knows one of the two codecs of the Java client.
func compressedBodies(f *brokertest.Fixture, d *driver) {
	d.change = func(o *listener.Options) {
		o.Decompress = func(codec string, body []byte) ([]byte, error) {
			if codec != "lz4" {
				return nil, fmt.Errorf("no %s here", codec)
			}
			return bytes.TrimPrefix(body, []byte("packed ")), nil
		}
	}
	f.Handle = func(ctx context.Context, m brokertest.Message, run int) error {
		if string(m.Body) != "plain" {
			f.Errorf("got the body %q, want the plain one", m.Body)
		}
		return brokertest.FailByKey(ctx, m, run)
	}
	f.Create(orders, 1)
	f.Consume()
	d.SendRaw(d.Group, 0, 0x101, []byte("packed plain"), brokertest.Order("retry lz4").Headers)
	d.SendRaw(d.Group, 0, 0x201, []byte("packed plain"), brokertest.Order("zstd").Headers)
	d.SendRaw(d.Group, 0, 0x301, []byte("\x78\x9c\x4b"), brokertest.Order("damaged").Headers)
	f.AwaitRuns(2, "retry lz4")
	f.AwaitDeadLetter("damaged")
	f.AwaitDeadLetter("zstd")
	f.AwaitRuns(0, "zstd")
	f.AwaitLog("level=ERROR", "compressed with zstd")
}

// onlyFailedIsDead has one message fail for good and one use up its retries, each in a batch with healthy ones.
func onlyFailedIsDead(f *brokertest.Fixture, d *driver) {
	d.change = func(o *listener.Options) { o.BatchSize = 4 }
	f.Handle = func(ctx context.Context, m brokertest.Message, run int) error {
		if m.Headers[brokertest.IDHeader] == "permanent-0" {
			return dedup.Permanent(brokertest.ErrHandler)
		}
		return brokertest.FailByKey(ctx, m, run)
	}
	f.Create(orders, 1)
	f.Must(f.Consume().Stop())
	healthy := f.SendOrders("first", 3)
	f.SendOrders("permanent", 1)
	healthy = append(healthy, f.SendOrders("second", 3)...)
	f.SendOrders("dead", 1)
	c := f.Consume()
	f.AwaitDeadLetter("permanent-0")
	f.AwaitDeadLetter("dead-0")
	f.Must(c.Stop())
	f.AwaitRuns(1, healthy...)
	f.AwaitRuns(1+f.Options.Retries, "dead-0")
	if dead := f.Read(brokertest.DeadLetters); len(dead) != 2 {
		f.Errorf("got %d dead letters, want 2", len(dead))
	}
}

// busyOnLastTry has a dead consumer hold the key for longer than the listener waits.
func busyOnLastTry(f *brokertest.Fixture, d *driver) {
	f.Options.Retries = 1
	f.Options.Policy.Lease = time.Second
	d.change = func(o *listener.Options) { o.ConsumeTimeout = 20 * time.Second } // The listener waits for half of it.
	f.Create(orders, 1)
	f.Consume()
	_, err := contract.Single(f.Store).Claim(f.Context(), store.Claim{
		Key:   store.Key{Application: d.Group, Topic: d.Group, ID: "busy-0"},
		Owner: store.NewOwner(), Lease: 12 * time.Second, AttemptRetention: time.Hour,
	})
	f.Must(err)
	f.AwaitRuns(1, f.SendOrders("busy", 1)...)
	if dead := f.Read(brokertest.DeadLetters); len(dead) != 0 {
		f.Errorf("got %d dead letters, want none", len(dead))
	}
}

func replayFromDeadLetters(f *brokertest.Fixture, d *driver) {
	d.credentials = d.account(withDeadLetters)
	f.Handle = func(_ context.Context, _ brokertest.Message, run int) error {
		if run == 1 {
			return dedup.Permanent(brokertest.ErrHandler)
		}
		return nil
	}
	f.Create(orders, 1)
	f.Consume()
	f.AwaitDeadLetter(f.SendOrders("dead", 1)[0])
	d.Await("the route of the dead letters", func() bool { return d.Queues(d.Endpoint, d.Name(brokertest.DeadLetters)) > 0 })
	f.Delete(orders)
	f.Replay("dead-0")
	f.AwaitRuns(2, "dead-0")
}

func listedMessages(f *brokertest.Fixture, d *driver) {
	f.Handle = brokertest.FailByKey
	f.Create(orders, 1)
	f.Consume()
	f.AwaitDeadLetter(f.SendOrders("dead", 2)[0])
	d.Await("the route of the dead letters", func() bool { return d.Queues(d.Endpoint, d.Name(brokertest.DeadLetters)) > 0 })
	list := func() (inspect.Message, error) {
		a, err := admin.New(f.Store, admin.Options{Broker: d.Operator(f.Store, f.Options), Topics: []string{d.Name(orders)}})
		f.Must(err)
		found, err := (*ops.Admin)(a).Messages(f.Context(), store.Key{Topic: d.Name(orders), ID: "dead-0"}, 0)
		if len(found) != 1 || found[0].Retries != f.Options.Retries {
			f.Fatalf("got %+v, %v; want one message with %d retries", found, err, f.Options.Retries)
		}
		return found[0], err
	}
	// The accounts of RocketMQ 4.9 may read every topic.
	if _, err := list(); d.on != v4 && (!errors.Is(err, inspect.ErrIncomplete) || !strings.Contains(err.Error(), "%DLQ%")) {
		f.Errorf("without permission to read dead letters: got %v, want an error that says so", err)
	}
	d.credentials = d.account(withDeadLetters)
	if m, err := list(); err != nil || !m.Dead {
		f.Errorf("got %+v, %v; want a dead letter", m, err)
	}
}

// auditWithoutToolsGroup checks that an audit cannot take an offset reset away from the consumers.
func auditWithoutToolsGroup(f *brokertest.Fixture, d *driver) {
	f.Create(orders, 1)
	f.Consume()
	f.AwaitRuns(1, f.SendOrders("order", 1)...)
	a, err := admin.New(f.Store, admin.Options{
		Application: d.Group, Topics: []string{d.Name(orders)}, Broker: d.Operator(f.Store, f.Options),
	})
	f.Must(err)
	got, err := a.Audit(f.Context(), admin.AuditOptions{Since: time.Unix(1, 0)})
	if err != nil || got.Done+got.Pending > 0 || !strings.Contains(strings.Join(got.Unseen, ""), "needs permission for the group TOOLS_CONSUMER") {
		f.Errorf("got %+v, %v; want no message, and the missing permission", got, err)
	}
}

func rejectedAtStart(f *brokertest.Fixture, d *driver) {
	f.Create(orders, 1)
	good := d.credentials
	wantRejected := func(name, want string) {
		f.Helper()
		if _, err := f.TryConsume(); err == nil || !strings.Contains(err.Error(), want) {
			f.Errorf("%s: got %v, want an error with %q", name, err, want)
		}
		f.WantProblem(d.Group)
	}
	for name, c := range map[string]primitive.Credentials{
		"a wrong secret":              {AccessKey: good.AccessKey, SecretKey: "wrong-secret"},
		"no credentials":              {},
		"no permission for the topic": d.account(withoutTopic),
		"no permission for the group": d.account(withoutGroup),
	} {
		d.credentials = c
		wantRejected(name, "secret key")
	}
	d.credentials = good
	d.UpdateGroup(rmqcluster.GroupSettings{"consumeEnable": false})
	wantRejected("a disabled group", "consumeEnable")
	d.AskAll(rmqcluster.DeleteGroup, rmqcluster.Fields{"groupName": d.Group}, "")
	wantRejected("a missing group", "updateSubGroup")
}

func groupDeleted(f *brokertest.Fixture, d *driver) {
	f.Create(orders, 1)
	f.Consume()
	f.AwaitRuns(1, f.SendOrders("before", 1)...)
	d.AskAll(rmqcluster.DeleteGroup, rmqcluster.Fields{"groupName": d.Group}, "")
	f.AwaitLog("level=ERROR", "the consumer group "+d.Group+" does not exist")
}

// masterDown has the name server list only a slave of broker-b, as it does after the master has stopped.
func masterDown(f *brokertest.Fixture, d *driver) {
	f.Create(orders, 1)
	d.Broker = "broker-a"
	f.Create(orders, 1)
	direct := d.Endpoint
	degraded := rerouted(d, `0:"`+d.Masters["broker-b"], `1:"`+d.Masters["broker-b"])
	d.Endpoint = degraded
	if _, err := f.TryConsume(); err == nil || !strings.Contains(err.Error(), "broker-b") {
		f.Fatalf("first start: got %v, want an error that names broker-b", err)
	}
	d.Endpoint = direct
	f.Must(f.Consume().Stop())
	d.Endpoint = degraded
	f.Consume()
	f.AwaitRuns(1, f.SendOrders("a", 1)...)
	f.AwaitLog("level=ERROR", "the master of broker-b")
	f.WantProblem("the master of broker-b")
	f.Replay("a-0")
	f.AwaitRuns(2, "a-0")
}

// masterVanishes makes broker-b stop responding and the name server forget it.
func masterVanishes(f *brokertest.Fixture, d *driver) {
	f.Create(orders, 1)
	d.Broker = "broker-a"
	f.Create(orders, 1)
	kill := mortalBrokerB(d)
	c := f.Consume()
	kill()
	f.AwaitLog("level=ERROR", "the master of broker-b", "removed on purpose")
	f.Must(c.Stop())
	f.WantProblem("the master of broker-b")
}

// mortalBrokerB returns a function after which broker-b seems dead to the consumers that start from now on: it refuses
// connections, and the name server does not list it.
func mortalBrokerB(d *driver) (kill func()) {
	var down atomic.Bool
	master := testserver.NewProxy(d.T, d.Masters["broker-b"])
	entry := regexp.MustCompile(`\{"brokerName":"broker-b","perm"[^}]*\}`)
	d.Endpoint = relay(d.T, d.NameServer, nil, func(resp *remoting.Command) {
		resp.Body = bytes.ReplaceAll(resp.Body, []byte(d.Masters["broker-b"]), []byte(master.Addr()))
		if down.Load() {
			resp.Body = entry.ReplaceAll(resp.Body, nil)
			resp.Body = []byte(strings.NewReplacer("[,", "[", ",]", "]").Replace(string(resp.Body)))
		}
	})
	return func() {
		down.Store(true)
		master.Refuse(true)
	}
}

func moves(f *brokertest.Fixture, d *driver) {
	d.Broker = "broker-a"
	f.Create(orders, 1)
	f.Must(f.Consume().Stop())
	f.Delete(orders)
	d.Broker = "broker-b"
	waiting := createOldTopic(f)
	f.Consume()
	f.AwaitRuns(1, waiting...)
}

func deletedOnOneBroker(f *brokertest.Fixture, d *driver) {
	f.Create(orders, 1)
	d.Broker = "broker-a"
	f.Create(orders, 1)
	d.Ask(d.Masters["broker-b"], rmqcluster.DeleteTopic, rmqcluster.Fields{"topic": d.Group}, "")
	f.Consume()
	f.AwaitRuns(1, f.SendOrders("a", 1)...)
}

func (d *driver) deleteOffsets() {
	d.AskAll(rmqcluster.DeleteGroup, rmqcluster.Fields{"groupName": d.Group, "cleanOffset": "true"}, "")
	d.UpdateGroup(nil)
}

// offsetsDeleted deletes the group with its offsets, first under a consumer and then while it is down.
func offsetsDeleted(f *brokertest.Fixture, d *driver) {
	f.Create(orders, 1)
	c := f.Consume()
	f.AwaitRuns(1, f.SendOrders("finished", 10)...)
	d.deleteOffsets()
	d.Await("the monitor to restore its marker", func() bool {
		_, err := d.Try(d.Masters[d.Broker], rmqcluster.QueryOffset, rmqcluster.Fields{
			"topic": d.Group, "consumerGroup": d.Group, "queueId": "1048576", "setZeroIfNotFound": "false",
		}, "")
		return err == nil
	})
	f.Must(c.Stop())
	f.WantNoReset()
	f.Commit(10)
	d.deleteOffsets()
	f.WantProblem("has no offsets")
	if _, err := f.TryConsume(); err == nil || !strings.Contains(err.Error(), "resetOffsetByTime") {
		f.Errorf("got %v, want an error that asks where to go on", err)
	}
	d.fromFirst = true
	f.WantReset(f.Consume(), orders, "lost", 10)
}

// offsetsAndAddressLost follows the error's remedy, with the request that mqadmin resetOffsetByTime sends.
func offsetsAndAddressLost(f *brokertest.Fixture, d *driver) {
	old := createOldTopic(f)
	f.Must(f.Consume().Stop())
	stopped := time.Now().UnixMilli()
	waiting := f.SendOrders("waiting", 20, 0, 1, 2)
	d.deleteOffsets()
	d.Endpoint = "http://" + strings.Replace(d.Endpoint, "127.0.0.1", "localhost", 1)
	var starts sync.WaitGroup
	for range 3 {
		starts.Go(func() {
			if _, err := f.TryConsume(); err == nil || !strings.Contains(err.Error(), "resetOffsetByTime") {
				f.Errorf("got %v, want an error that asks where to resume", err)
			}
		})
	}
	starts.Wait()
	if f.Failed() {
		return
	}
	d.resetOffsets(stopped)
	f.Consume()
	f.AwaitRuns(1, waiting...)
	f.AwaitRuns(0, old...)
}

// resetOffsets sends the request of mqadmin resetOffsetByTime. RocketMQ 4.9 rejects it for a stopped group.
func (d *driver) resetOffsets(unixMilli int64) {
	const code = 222
	d.Ask(d.Masters[d.Broker], code, rmqcluster.Fields{
		"topic": d.Group, "group": d.Group, "timestamp": fmt.Sprint(unixMilli), "isForce": "true",
	}, "")
}

// resetInPause follows "Reset offsets" in docs/rocketmq.md. The pause outlasts the restart.
func resetInPause(f *brokertest.Fixture, d *driver) {
	f.CreateWithMails(1)
	c := f.ConsumePausable(true)
	skipped := f.SendOrders("skipped", 50)
	f.AwaitMailRetry()
	between := time.Now().UnixMilli()
	f.Must(c.Stop())
	kept := f.SendOrders("kept", 10)
	if d.on == v4 {
		d.Commit(int64(len(skipped))) // There, mqadmin looks up the offset and commits it.
	} else {
		d.resetOffsets(between)
	}
	f.Must(f.ConsumePausable(true).Resume(d.Group))
	f.AwaitRuns(1, kept...)
	f.AwaitRuns(0, skipped...)
}

// trimmedButFromZero has the broker report 0 as the oldest offset of a trimmed queue. It does so for a while after
// tiered storage was switched on, and if retention runs just after the request. A real recreation is still found.
func trimmedButFromZero(f *brokertest.Fixture, d *driver) {
	master := d.Masters[d.Broker]
	fromZero := relay(f.T, master, nil, func(resp *remoting.Command) {
		resp.Body = bytes.ReplaceAll(resp.Body, []byte(`"minOffset":3`), []byte(`"minOffset":0`))
	})
	var switchedOn atomic.Bool
	d.Endpoint = relay(f.T, d.NameServer, nil, func(resp *remoting.Command) {
		if switchedOn.Load() {
			resp.Body = bytes.ReplaceAll(resp.Body, []byte(master), []byte(fromZero))
		}
	})
	f.Create(orders, 1)
	deleted := f.SendOrders("deleted", 3)
	d.fromFirst = true
	c := f.Consume()
	f.AwaitRuns(1, deleted...)
	f.Trim(orders)
	f.AwaitRuns(1, f.SendOrders("finished", 20)...)
	d.AwaitCommit()
	f.Must(c.Stop())
	switchedOn.Store(true)
	for _, credentials := range []primitive.Credentials{d.credentials, d.account(withToolsGroup)} {
		d.credentials = credentials
		f.Must(f.Consume().Stop())
		f.WantNoReset()
	}
	switchedOn.Store(false)
	f.Delete(orders)
	f.Create(orders, 1)
	recreated := f.SendOrders("recreated", 30)
	f.Consume()
	f.AwaitRuns(1, recreated...)
	f.AwaitLog("cause=" + string(status.Recreated))
}

func rejectedFilter(f *brokertest.Fixture, d *driver) {
	d.selector = consumer.MessageSelector{Type: consumer.SQL92, Expression: "amount > 10"}
	f.Create(orders, 1)
	if _, err := f.TryConsume(); err == nil || !strings.Contains(err.Error(), "enablePropertyFilter") {
		f.Errorf("got %v, want an error that mentions the broker's setting", err)
	}
}

func (d *driver) setRetryQueues(n int) {
	d.UpdateGroup(rmqcluster.GroupSettings{"retryQueueNums": n})
}

func noRetryQueues(f *brokertest.Fixture, d *driver) {
	f.Create(orders, 1)
	d.setRetryQueues(0)
	f.WantProblem("retryQueueNums")
	if _, err := f.TryConsume(); err == nil || !strings.Contains(err.Error(), "updateSubGroup -q 1") {
		f.Fatalf("got %v, want an error with the remedy", err)
	}
	d.setRetryQueues(1)
	f.Consume()
	d.setRetryQueues(0)
	f.Resize(brokertest.Retries, 2) // Without a change of the route, the next check may be a minute away.
	f.AwaitLog("level=ERROR", "retryQueueNums")
}

// olderBroker does not respond to requests that only RocketMQ 5 supports, like the older releases of RocketMQ 4.
func olderBroker(f *brokertest.Fixture, d *driver) {
	f.Create(orders, 1)
	d.setRetryQueues(0)
	master := d.Masters[d.Broker]
	known := func(request *remoting.Command) bool { return request.Code != remoting.GetGroup }
	d.Endpoint = rerouted(d, master, relay(d.T, master, known, nil))
	if _, err := f.TryConsume(); err == nil || !strings.Contains(err.Error(), "retryQueueNums") {
		f.Errorf("got %v, want an error about retryQueueNums", err)
	}
}

// moreRetryQueues needs in-flight duplicates, because the broker chooses the queue of only their retries.
func moreRetryQueues(f *brokertest.Fixture, d *driver) {
	d.change = withShortDelays
	f.Create(orders, 1)
	f.Create(brokertest.Retries, 1)
	d.setRetryQueues(2)
	f.WantProblem("retryQueueNums")
	c := f.Consume()
	f.AwaitLog("level=ERROR", "retryQueueNums")
	var busy []string
	for i := range 30 {
		busy = append(busy, fmt.Sprint("busy-", i))
	}
	release := occupy(f, d, busy...)
	f.SendOrders("busy", len(busy))
	d.Await("a retry in the second queue", func() bool {
		return d.Offset(rmqcluster.MaxOffset, brokertest.Retries, 1) > 0
	})
	f.Must(c.Stop())
	release()
	f.Resize(brokertest.Retries, 2)
	f.Consume()
	f.AwaitRuns(1, busy...)
}

// unreadRetry has the state that remains after retryQueueNums was raised and lowered again.
func unreadRetry(f *brokertest.Fixture, d *driver) {
	f.Create(orders, 1)
	f.Create(brokertest.Retries, 2)
	m := brokertest.Order("unread")
	m.Queue = 1
	f.Send(brokertest.Retries, m)
	f.Resize(brokertest.Retries, 1)
	f.WantProblem("%RETRY%", "has a backlog of 1 ")
}

func nameServerURL(f *brokertest.Fixture, d *driver) {
	f.Create(orders, 1)
	d.Endpoint = "http://" + strings.Replace(d.Endpoint, "127.0.0.1", "localhost", 1)
	f.Consume()
	f.AwaitRuns(1, f.SendOrders("a", 1)...)
	f.Replay("a-0")
	f.AwaitRuns(2, "a-0")
}

// sharedInstance has a producer that keeps the connection open.
func sharedInstance(f *brokertest.Fixture, d *driver) {
	f.Create(orders, 2)
	p, err := producer.NewDefaultProducer(producer.WithNameServer([]string{d.Endpoint}),
		producer.WithInstanceName(d.Group), producer.WithGroupName(d.Group), producer.WithCredentials(d.credentials))
	f.Must(err)
	f.Must(p.Start())
	defer p.Shutdown()
	d.more = []consumer.Option{consumer.WithInstance(d.Group)}
	c := f.Consume()
	f.AwaitRuns(1, f.SendOrders("a", 1)...)
	isMember := func() bool {
		resp, err := d.Try(d.Masters[d.Broker], remoting.ConsumerIDs, rmqcluster.Fields{"consumerGroup": d.Group}, "")
		return err == nil && bytes.Contains(resp.Body, []byte("@"+d.Group))
	}
	d.Await("the consumer to join", isMember)
	f.Must(c.Stop())
	if isMember() {
		f.Error("the stopped consumer is still a member of its group")
	}
}

// rerouted returns the address of a name server that replaces a text in the routes of the real one.
func rerouted(d *driver, old, replacement string) string {
	return relay(d.T, d.NameServer, nil, func(resp *remoting.Command) {
		body := strings.ReplaceAll(string(resp.Body), `{"0":`, `{0:`)
		resp.Body = []byte(strings.ReplaceAll(body, old, replacement))
	})
}

// relay passes requests to a server, one at a time on each connection, and returns its own address. It closes
// the connection if pass returns false, and lets change edit the responses. Both may be nil.
func relay(t *testing.T, server string, pass func(*remoting.Command) bool, change func(*remoting.Command)) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	serve := func(client net.Conn) {
		defer client.Close()
		upstream, err := net.Dial("tcp", server)
		if err != nil {
			return
		}
		defer upstream.Close()
		for {
			request, err := remoting.Read(client)
			if err != nil || (pass != nil && !pass(request)) || remoting.Write(upstream, request) != nil {
				return
			}
			resp, err := remoting.Read(upstream)
			if err != nil {
				return
			}
			if change != nil {
				change(resp)
			}
			if remoting.Write(client, resp) != nil {
				return
			}
		}
	}
	var accepting sync.WaitGroup
	accepting.Go(func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			go serve(client)
		}
	})
	t.Cleanup(func() {
		l.Close()
		accepting.Wait()
	})
	return l.Addr().String()
}
