// Package rocketmq runs the scenarios of package brokertest with the RocketMQ listener, on brokers with
// access control that create neither topics nor groups. Consumers have the least rights of docs/rocketmq.md.
package rocketmq

import (
	"bytes"
	"cmp"
	"compress/zlib"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
)

func TestMain(m *testing.M) {
	listener.LogTo(slog.New(slog.DiscardHandler))
	if settings := os.Getenv(processEnv); settings != "" {
		if err := runProcess(settings); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	pushtest.Main(m, 48)
}

// deployment is a way to reach a cluster of scripts/services.sh.
type deployment struct {
	name       string
	nameServer string // the variable with its address
	endpoint   string // the variable with the address that consumers use
}

// retention is held by the one test that uses broker-b, where Trim deletes from all topics.
var retention sync.Mutex

var (
	v4    = deployment{"4.9", "DEDUP_TEST_ROCKETMQ4", "DEDUP_TEST_ROCKETMQ4"}
	v5    = deployment{"5.5", "DEDUP_TEST_ROCKETMQ5", "DEDUP_TEST_ROCKETMQ5"}
	proxy = deployment{"proxy", "DEDUP_TEST_ROCKETMQ5", "DEDUP_TEST_ROCKETMQ5_PROXY"}
)

// underTest returns the deployment that this run tests. scripts/matrix.sh sets the variables of 4.9 or of the proxy.
func underTest() deployment {
	for _, on := range []deployment{v4, proxy} {
		if os.Getenv(on.endpoint) != "" {
			return on
		}
	}
	return v5
}

func TestScenarios(t *testing.T) {
	t.Parallel()
	on := underTest()
	// Only the long tier runs the whole suite on 4.9, through the proxy and with orderly consumers.
	short := tier.Current() < tier.Long
	t.Run(on.name, func(t *testing.T) {
		t.Parallel()
		brokertest.Run(t, brokertest.Broker{
			New:   func(t *testing.T, trims bool) brokertest.Driver { return newDriver(t, on, trims) },
			Short: on != v5 && short, Shrinks: true, MaxBody: 4 << 20,
			MaxHeaders: 32767 - 130, // the producer and the broker add the rest
		})
	})
	if on == proxy && short {
		return
	}
	t.Run(on.name+" orderly", func(t *testing.T) {
		t.Parallel()
		brokertest.Run(t, brokertest.Broker{
			New: func(t *testing.T, trims bool) brokertest.Driver {
				d := newDriver(t, on, trims)
				d.orderly = true
				return d
			},
			Ordered: true, Short: short, Shrinks: true, MaxBody: 4 << 20, MaxHeaders: 32767 - 130,
		})
	})
}

// The requests that tests send, by their codes in the remoting protocol.
const (
	sendMessage  = 10
	pullMessage  = 11
	queryOffset  = 14
	updateOffset = 15
	updateTopic  = 17
	deleteTopic  = 215
	deleteRoute  = 216
	getRoute     = 105
	updateConfig = 25
	maxOffset    = 30
	minOffset    = 31
	getCluster   = 106
	updateGroup  = 200
	deleteGroup  = 207
	allOffsets   = 43
	createUser   = 3001
	createACL    = 3006
)

type fields = map[string]string

var administrator = remoting.Caller{
	Credentials: primitive.Credentials{AccessKey: "rootadmin", SecretKey: "adminsecret1"}, Pool: new(remoting.Pool),
	Timeout: time.Minute,
}

// driver has a topic and a group with the same name.
type driver struct {
	*testing.T
	on                   deployment
	name                 string
	nameServer, endpoint string
	masters              map[string]string // by broker name
	broker               string            // the one that the methods act on

	credentials primitive.Credentials    // of the consumers that start from now on
	selector    consumer.MessageSelector // likewise
	more        []consumer.Option        // likewise
	change      func(*listener.Options)
	orderly     bool
	fromFirst   bool
}

func newDriver(t *testing.T, on deployment, trims bool) *driver {
	d := &driver{
		T: t, on: on, name: "t" + store.NewOwner().String()[:12], masters: map[string]string{}, broker: "broker-a",
		nameServer: testserver.Shared(t, on.nameServer), endpoint: testserver.Shared(t, on.endpoint),
	}
	if trims {
		d.broker = "broker-b"
		retention.Lock()
		t.Cleanup(retention.Unlock)
	}
	brokers, err := remoting.ParseCluster(d.ask(d.nameServer, getCluster, nil, "").Body)
	d.must(err)
	for name, b := range brokers {
		d.masters[name] = b.Master()
	}
	if trims { // once the very first message of a 4.9 broker is deleted, a pull for it returns another one
		d.updateTopic("filler", 1, 6)
		d.sendRaw("filler", 0, 0, []byte("first"), nil)
	}
	d.askAll(updateGroup, nil, fmt.Sprintf(`{"groupName":%q}`, d.name))
	d.credentials = d.account(leastRights)
	t.Cleanup(func() {
		for _, topic := range []brokertest.Topic{brokertest.Orders, brokertest.Retries, brokertest.DeadLetters} {
			d.Delete(topic)
		}
		d.askAll(deleteGroup, fields{"groupName": d.name}, "")
	})
	return d
}

func (d *driver) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

// changing has a mutex for each server. A broker saves a file for each change, on one of a few threads. If all
// scenarios made their changes at once, the proxy's requests for accounts would time out behind them.
var changing sync.Map

func (d *driver) try(addr string, code int, f fields, body string) (*remoting.Command, error) {
	switch code {
	case updateTopic, deleteTopic, updateGroup, deleteGroup, createUser, createACL:
		mu, _ := changing.LoadOrStore(addr, new(sync.Mutex))
		mu.(*sync.Mutex).Lock()
		defer mu.(*sync.Mutex).Unlock()
	}
	return administrator.Ask(context.Background(), addr, &remoting.Command{Code: code, ExtFields: f, Body: []byte(body)})
}

func (d *driver) ask(addr string, code int, f fields, body string) *remoting.Command {
	d.Helper()
	answer, err := d.try(addr, code, f, body)
	if err != nil {
		d.Fatalf("request %d: %v", code, err)
	}
	return answer
}

func (d *driver) askAll(code int, f fields, body string) {
	d.Helper()
	for _, master := range d.masters {
		d.ask(master, code, f, body)
	}
}

func (d *driver) await(what string, ok func() bool) {
	d.Helper()
	for end := time.Now().Add(2 * time.Minute); !ok(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			d.Fatalf("waited in vain for %s", what)
		}
	}
}

func (d *driver) Name(t brokertest.Topic) string {
	return map[brokertest.Topic]string{brokertest.Retries: "%RETRY%", brokertest.DeadLetters: "%DLQ%"}[t] + d.name
}

// queues returns how many queues the driver's broker has of a topic, as the server at addr sees it.
func (d *driver) queues(addr, topic string) int {
	answer, err := d.try(addr, getRoute, fields{"topic": topic}, "")
	if refusal, ok := errors.AsType[*remoting.CodeError](err); ok && refusal.Code == remoting.TopicNotExist {
		return 0
	}
	d.must(err)
	route, err := remoting.ParseRoute(answer.Body)
	d.must(err)
	for _, q := range route.Queues {
		if q.Broker == d.broker {
			return q.Read
		}
	}
	return 0
}

func (d *driver) Create(t brokertest.Topic, queues int) { d.Resize(t, queues) }

func (d *driver) Resize(t brokertest.Topic, queues int) {
	d.Helper()
	d.updateTopic(d.Name(t), queues, 6)
}

func (d *driver) updateTopic(topic string, queues, perm int) {
	d.Helper()
	n := strconv.Itoa(queues)
	d.ask(d.masters[d.broker], updateTopic, fields{
		"topic": topic, "defaultTopic": "TBW102", "readQueueNums": n, "writeQueueNums": n, "perm": strconv.Itoa(perm),
		"topicFilterType": "SINGLE_TAG", "topicSysFlag": "0", "order": "false",
	}, "")
	d.await("the route of "+topic, func() bool {
		return d.queues(d.nameServer, topic) == queues && d.queues(d.endpoint, topic) == queues
	})
}

func (d *driver) Delete(t brokertest.Topic) {
	d.Helper()
	d.askAll(deleteTopic, fields{"topic": d.Name(t)}, "")
	d.ask(d.nameServer, deleteRoute, fields{"topic": d.Name(t)}, "")
}

// Trim fills the current file of the commit log, and lets the broker delete all files but the newest.
func (d *driver) Trim(t brokertest.Topic) {
	d.Helper()
	filler := make([]byte, 3<<20)
	_, _ = rand.Read(filler) // it never fails
	for range 2 {
		d.sendRaw("filler", 0, 0, filler, nil)
	}
	d.ask(d.masters[d.broker], updateConfig, nil, "deleteWhen=0;1;2;3;4;5;6;7;8;9;10;11;12;13;14;15;16;17;18;19;20;21;22;23")
	defer d.ask(d.masters[d.broker], updateConfig, nil, "deleteWhen=24")
	d.await("the deletion", func() bool {
		for id := range d.queues(d.nameServer, d.Name(t)) {
			if d.on != v4 && d.offset(minOffset, t, id) < d.offset(maxOffset, t, id) { // 4.9 leaves it as it was
				return false
			}
		}
		return len(d.Read(t)) == 0
	})
}

func (d *driver) offset(code int, t brokertest.Topic, id int) int64 {
	d.Helper()
	answer := d.ask(d.masters[d.broker], code, fields{"topic": d.Name(t), "queueId": strconv.Itoa(id), "consumerGroup": d.name}, "")
	offset, err := strconv.ParseInt(answer.ExtFields["offset"], 10, 64)
	d.must(err)
	return offset
}

func (d *driver) Send(t brokertest.Topic, messages ...brokertest.Message) {
	d.Helper()
	ends := map[int]int64{} // by queue
	for _, m := range messages {
		var packed bytes.Buffer
		body := m.Body
		sysFlag := 0
		if len(body) > 4<<20 {
			w := zlib.NewWriter(&packed)
			_, _ = w.Write(body) // a buffer takes everything
			d.must(w.Close())
			body = packed.Bytes()
			sysFlag = primitive.FlagCompressed
		}
		ends[m.Queue] = d.sendRaw(d.Name(t), m.Queue, sysFlag, body, m.Headers)
	}
	for queue, end := range ends {
		d.await("the messages to be readable", func() bool { return d.offset(maxOffset, t, queue) >= end })
	}
}

// sendRaw returns the offset behind the message.
func (d *driver) sendRaw(topic string, queue, sysFlag int, body []byte, properties fields) int64 {
	d.Helper()
	m := primitive.NewMessage(topic, body)
	m.WithProperties(maps.Clone(properties))
	m.WithProperty(primitive.PropertyUniqueClientMessageIdKeyIndex, store.NewOwner().String()[:32])
	answer := d.ask(d.masters[d.broker], sendMessage, fields{
		"producerGroup": "tests", "topic": topic, "defaultTopic": "TBW102", "defaultTopicQueueNums": "1",
		"queueId": strconv.Itoa(queue), "sysFlag": strconv.Itoa(sysFlag), "flag": "0", "properties": m.MarshallProperties(),
		"bornTimestamp": strconv.FormatInt(time.Now().UnixMilli(), 10), "reconsumeTimes": "0", "maxReconsumeTimes": "16",
	}, string(body))
	offset, err := strconv.ParseInt(answer.ExtFields["queueOffset"], 10, 64)
	d.must(err)
	return offset + 1
}

func (d *driver) Read(t brokertest.Topic) (all []brokertest.Message) {
	d.Helper()
	records, err := memstore.New(memstore.Options{})
	d.must(err)
	l, err := d.listener(records, brokertest.Options{})
	d.must(err)
	for id := range d.queues(d.nameServer, d.Name(t)) {
		for at, end := d.offset(minOffset, t, id), d.offset(maxOffset, t, id); at < end; at++ {
			answer, err := d.try(d.masters[d.broker], pullMessage, fields{
				"consumerGroup": "TOOLS_CONSUMER", "topic": d.Name(t), "queueId": strconv.Itoa(id), "maxMsgNums": "1",
				"queueOffset": strconv.FormatInt(at, 10), "sysFlag": "4", "subscription": "*", "expressionType": "TAG",
				"subVersion": "0", "commitOffset": "0", "suspendTimeoutMillis": "0",
			}, "")
			if refusal, ok := errors.AsType[*remoting.CodeError](err); ok && refusal.Fields["nextBeginOffset"] != "" {
				continue // it is deleted
			}
			d.must(err)
			for _, m := range primitive.DecodeMessage(answer.Body) {
				_, _ = core.DeliveryOf(l, m) // it restores the properties that did not fit
				all = append(all, brokertest.Message{Body: m.Body, Headers: m.GetProperties()})
			}
		}
	}
	return all
}

func (d *driver) Commit(offset int64) {
	d.Helper()
	d.commit(0, offset)
}

// AwaitCommit waits until a running consumer has committed the end of the first queue. The commit of a shutdown can
// lack the last message on a busy machine, because the client has no signal for its updates of the offsets.
func (d *driver) AwaitCommit() {
	d.Helper()
	d.await("the commit of the last message", func() bool {
		return d.offset(queryOffset, brokertest.Orders, 0) == d.offset(maxOffset, brokertest.Orders, 0)
	})
}

func (d *driver) commit(queue int, offset int64) {
	d.Helper()
	d.ask(d.masters[d.broker], updateOffset, fields{
		"topic": d.name, "queueId": strconv.Itoa(queue), "consumerGroup": d.name, "commitOffset": strconv.FormatInt(offset, 10),
	}, "")
}

func (d *driver) listener(s store.Store, o brokertest.Options) (listener.Listener, error) {
	options := listener.Options{
		Topics:            []key.Topic{{Name: d.name, Key: o.Key, MissingKey: o.MissingKey, Fingerprint: o.Fingerprint}},
		MaxReconsumeTimes: int32(o.Retries), BatchParallel: o.Parallel, Policy: o.Policy, Guard: o.Guard,
	}
	options.Guard.Logger = cmp.Or(o.Guard.Logger, slog.New(slog.DiscardHandler))
	for level := range 18 {
		options.DelayLevels = append(options.DelayLevels, time.Duration(level+1)*time.Second)
	}
	if o.Parallel > 0 {
		options.BatchSize = 32
	}
	if d.change != nil {
		d.change(&options)
	}
	if d.orderly {
		return listener.NewDedupOrderlyListener(d.name, s, options)
	}
	return listener.NewDedupConcurrentListener(d.name, s, options)
}

func (d *driver) Start(s store.Store, o brokertest.Options, h brokertest.Handler) (brokertest.Consumer, error) {
	l, err := d.listener(s, o)
	if err != nil {
		return nil, err
	}
	options := []consumer.Option{consumer.WithNameServer([]string{d.endpoint}), consumer.WithCredentials(d.credentials)}
	if d.fromFirst {
		options = append(options, consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset))
	}
	if o.Parallel > 0 { // it is the limit for one batch
		options = append(options, consumer.WithConsumeGoroutineNums(1))
	}
	c, err := l.NewPushConsumer(append(options, d.more...)...)
	if err != nil {
		return nil, err
	}
	handle := func(ctx context.Context, m *primitive.MessageExt) error {
		return h(ctx, brokertest.Message{Body: m.Body, Headers: m.GetProperties()})
	}
	if err := c.Subscribe(d.name, d.selector, l.Each(handle)); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- l.Run(ctx) }()
	select {
	case <-l.Ready():
		return member{l, sync.OnceValue(func() error {
			cancel()
			return <-ended
		})}, nil
	case err := <-ended:
		cancel()
		return nil, err
	}
}

type member struct {
	listener.Listener
	stop func() error
}

func (m member) Stop() error { return m.stop() }

// AllowAudits gives later consumers and operators the rights that an audit needs.
func (d *driver) AllowAudits() { d.credentials = d.account(withToolsGroup) }

func (d *driver) Operator(s store.Store, o brokertest.Options) brokertest.Operator {
	l, err := d.listener(s, o)
	d.must(err)
	broker := rmqadmin.NewBroker(l, []string{d.endpoint}, rmqadmin.Options{Credentials: d.credentials})
	return broker.(brokertest.Operator)
}
