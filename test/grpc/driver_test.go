// Package grpc tests the gRPC listener on a real proxy, whose brokers have access control and create neither topics nor
// groups. Consumers have only the minimum permissions.
package grpc

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/grpclistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/rmqcluster"
)

const orders = brokertest.Orders

// deliveryHeader is the header in which a fixture's handler finds Message.DeliveryAttempt.
const deliveryHeader = "delivery"

func TestMain(m *testing.M) {
	listener.LogTo(slog.New(slog.DiscardHandler))
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: dialDNS}
	pushtest.Main(m, 48)
}

// TestScenarios runs the whole suite only in the long tier.
func TestScenarios(t *testing.T) {
	t.Parallel()
	brokertest.Run(t, brokertest.Broker{
		New:       func(t *testing.T, _ bool) brokertest.Driver { return newDriver(t) },
		NoOffsets: true, WaitsForDeadRecord: true, Short: tier.Current() < tier.Long, MaxBody: 4 << 20,
		MaxHeaders: 32767 - 300, // The producer and the broker add the rest, and the broker more for a retry.
	})
}

func TestPauses(t *testing.T) {
	t.Parallel()
	brokertest.RunPauses(t, brokertest.Broker{
		New: func(t *testing.T, _ bool) brokertest.Driver { return newDriver(t) }, HasPauseAfter: true,
	})
}

func TestKinds(t *testing.T) {
	t.Parallel()
	brokertest.RunKinds(t, brokertest.Broker{
		New:   func(t *testing.T, _ bool) brokertest.Driver { return newDriver(t) },
		Kinds: brokertest.RocketMQKinds(true), NoOffsets: true, HasPauseAfter: true,

		ReplayUsesRetry: newDriver(t).countsReturns(),
	})
}

// A broker gives a new group its offsets at the first poll. It starts at the end if the first message is gone.
// The test is not parallel, because Trim would delete the messages that other tests have on broker-b.
func TestANewGroupThatStartsPausedSkipsNothing(t *testing.T) {
	newDriver(t).requireSecondBroker()
	f := brokertest.NewFixture(t, newDriverOn(t, true))
	f.Create(orders, 1)
	f.SendOrders("deleted", 1)
	f.Trim(orders)
	c := f.ConsumePausable(true)
	waiting := f.SendOrders("waiting", 10)
	f.Must(c.Resume(f.GroupName()))
	f.AwaitRuns(1, waiting...)
}

// driver runs the gRPC listener on a cluster. It has a group and an account, but no topic yet.
type driver struct {
	*rmqcluster.Cluster

	server grpclistener.Server         // of the consumers that start from now on
	filter string                      // likewise
	change func(*grpclistener.Options) // likewise

	retries  int                    // of the group; Start makes it follow the fixture's options
	latest   *grpclistener.Listener // the one that has started last
	operator primitive.Credentials  // created at its first use
}

var proxyIsReady sync.Once

func newDriver(t *testing.T) *driver { return newDriverOn(t, false) }

// newDriverOn uses the broker that supports Trim if trims is true.
func newDriverOn(t *testing.T, trims bool) *driver {
	if brokertest.JoinedGroup() == "" {
		proxyIsReady.Do(func() { awaitProxy(t) })
	}
	return newGroup(t, trims)
}

// awaitProxy waits until the proxy lets a listener start. A new proxy loads its classes during its first requests. On a
// busy machine, that takes longer than a listener waits for a response.
func awaitProxy(t *testing.T) {
	d := newGroup(t, false)
	f := brokertest.NewFixture(t, d)
	f.Create(orders, 1)
	first := start{Server: d.server, group: d.Group, topic: d.Group}
	wait.Until(t, "the proxy lets a listener start", func() bool {
		err := first.try(f)
		if err != nil {
			t.Log(err)
		}
		return err == nil
	})
}

func newGroup(t *testing.T, trims bool) *driver {
	endpoint := testserver.Shared(t, "DEDUP_TEST_ROCKETMQ5_GRPC")
	d := &driver{retries: -1, Cluster: rmqcluster.New(t, rmqcluster.Options{
		NameServer: testserver.Shared(t, "DEDUP_TEST_ROCKETMQ5"),
		Endpoint:   testserver.Shared(t, "DEDUP_TEST_ROCKETMQ5_PROXY"),
		Trims:      trims,
	})}
	t.Cleanup(func() { d.DeleteTopic(d.retryTopicOf(d.Group)) })
	account := d.Account("consumer", "*,*-mails", "*")
	d.server = grpclistener.Server{
		Endpoint: endpoint, AccessKey: account.AccessKey, SecretKey: account.SecretKey, NoTLS: true,
	}
	return d
}

// newFixture returns a fixture whose group allows that many retries, and whose topic has one queue on one broker.
func newFixture(t *testing.T, retries int) (*brokertest.Fixture, *driver) {
	d := newDriver(t)
	f := brokertest.NewFixture(t, d)
	f.Options.Retries = retries
	d.setRetries(retries)
	f.Create(orders, 1)
	return f, d
}

// setRetries has the group retry a message that often, each time after a second.
func (d *driver) setRetries(n int) { d.setRetriesWithDelay(n, time.Second) }

func (d *driver) setRetriesWithDelay(n int, delay time.Duration) {
	d.retries = n
	d.UpdateGroup(rmqcluster.GroupSettings{"retryMaxTimes": n, "groupRetryPolicy": map[string]any{
		"type": "CUSTOMIZED", "customizedRetryPolicy": map[string]any{"next": []int64{delay.Milliseconds()}},
	}})
}

// retryTopicOf returns the topic that the broker creates for the group's retries of a topic.
func (d *driver) retryTopicOf(topic string) string { return d.Name(brokertest.Retries) + "_" + topic }

// onEachBroker calls do with each broker as the chosen one. Use it sparingly: tests of retention delete all messages of
// broker-b.
func (d *driver) onEachBroker(do func()) {
	chosen := d.Broker
	for d.Broker = range d.Masters {
		do()
	}
	d.Broker = chosen
}

// inLocalMode reports whether the proxy runs inside the broker. Only then does the cluster have a single broker.
func (d *driver) inLocalMode() bool { return len(d.Masters) == 1 }

func (d *driver) requireSecondBroker() {
	if d.inLocalMode() {
		d.Skip("SKIPPED: this test needs two brokers behind a proxy in cluster mode")
	}
}

// countsReturns reports whether the broker is RocketMQ 5.3, which ignores the field suspend and counts every delivery.
func (d *driver) countsReturns() bool {
	const runtimeInfo = 28
	return bytes.Contains(d.Ask(d.Masters[d.Broker], runtimeInfo, nil, "").Body, []byte(`"V5_3_`))
}

func (d *driver) requireFreeReturns() {
	if d.countsReturns() {
		d.Skip("SKIPPED: RocketMQ 5.3 counts every delivery")
	}
}

// abandon receives n orders and never settles them, as a consumer that crashes would.
func (d *driver) abandon(n int) {
	const pop = 200050
	d.Await("the deliveries", func() bool {
		resp, err := d.Try(d.Masters[d.Broker], pop, rmqcluster.Fields{
			"consumerGroup": d.Group, "topic": d.Group, "queueId": "-1", "maxMsgNums": strconv.Itoa(n), "initMode": "0",
			"invisibleTime": "1000", "pollTime": "1000", "bornTime": strconv.FormatInt(time.Now().UnixMilli(), 10),
		}, "")
		if err == nil {
			n -= len(primitive.DecodeMessage(resp.Body))
		}
		return n == 0
	})
}

func (d *driver) Read(t brokertest.Topic) (all []brokertest.Message) {
	d.Helper()
	for _, m := range d.Pull(t) {
		all = append(all, brokertest.Message{Body: m.Body, Headers: m.GetProperties()})
	}
	return all
}

// listener returns a listener without a subscription.
func (d *driver) listener(s store.Store, o brokertest.Options) (*grpclistener.Listener, error) {
	options := grpclistener.Options{
		Topics:   []key.Topic{{Name: d.Group, Key: o.Key, MissingKey: o.MissingKey, Fingerprint: o.Fingerprint}},
		Parallel: cmp.Or(o.Workers, o.Parallel), Policy: o.Policy, Guard: o.Guard, PauseAfter: o.PauseAfter,
	}
	options.Guard.Logger = cmp.Or(o.Guard.Logger, slog.New(slog.DiscardHandler))
	if o.WithMails {
		options.Topics = append(options.Topics, key.Topic{Name: d.Name(brokertest.Mails), Key: o.Key})
	}
	if d.change != nil {
		d.change(&options)
	}
	return grpclistener.New(d.Group, s, options)
}

func (d *driver) Start(s store.Store, o brokertest.Options, h brokertest.Handler) (brokertest.Consumer, error) {
	if o.Retries != d.retries {
		d.setRetries(o.Retries)
	}
	l, err := d.listener(s, o)
	if err != nil {
		return nil, err
	}
	handle := func(ctx context.Context, m *grpclistener.Message) error {
		headers := map[string]string{deliveryHeader: strconv.Itoa(m.DeliveryAttempt)}
		maps.Copy(headers, m.Properties)
		return h(ctx, brokertest.Message{Body: m.Body, Headers: headers, ID: m.ID})
	}
	if err := l.Subscribe(d.Group, d.filter, handle); err != nil {
		return nil, err
	}
	if o.WithMails {
		if err := l.Subscribe(d.Name(brokertest.Mails), d.filter, handle); err != nil {
			return nil, err
		}
	}
	o.Prepare(l)
	if err := l.Start(d.Context(), d.server); err != nil {
		return nil, err
	}
	d.latest = l
	return member{l}, nil
}

type member struct{ *grpclistener.Listener }

func (m member) Stop() error { return m.Close() }

func (d *driver) Operator(s store.Store, o brokertest.Options) brokertest.Operator {
	if d.operator.AccessKey == "" {
		d.operator = d.Account("operator", "*,%DLQ%*", "*,TOOLS_CONSUMER")
	}
	l, err := d.listener(s, o)
	d.Must(err)
	d.Must(l.Subscribe(d.Group, d.filter, succeed))
	broker := rmqadmin.NewGRPCBroker(l, []string{d.NameServer}, rmqadmin.Options{Credentials: d.operator})
	return broker.(brokertest.Operator)
}
