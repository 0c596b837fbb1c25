//go:build unix

package dedupctl

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/txmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/reconcile"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/firstchecks"
)

// deployment runs the consumers of a setup, written in Go as the manual shows. The fixture's file names the servers.
type deployment struct {
	fixture
	t *testing.T

	// These are the settings of the consumers that start from now on.
	group, application string
	topics, tags       []string
	key, fingerprint   *key.Extractor
	missingKey         key.Missing
	policy             dedup.Policy
	handler            handlerKind
	work               func(context.Context) error
	kafkaOrder         kafkalistener.Order
	orderly, fromLast  bool
	framework          bool // creates and starts the RocketMQ consumer
	otherClient        bool // reads Kafka, with package anylistener
	reconciles         bool
	shards             *shards // replace the store of the file; may be nil

	withoutBroker bool // the tool does not get the broker's address

	log      *buffer
	metrics  []*firstchecks.Metrics // of every consumer so far
	sent     int                    // messages that the consumers must finish
	finished *atomic.Int64
}

type handlerKind int

const (
	plainHandler handlerKind = iota
	batchHandler
	txHandler
	txBatchHandler
	outboxHandler
)

func newDeployment(t *testing.T, s fixture) *deployment {
	silenceClients()
	d := &deployment{
		fixture: s, t: t, group: s.topic, topics: []string{s.topic}, key: key.JSON("no"),
		work: func(context.Context) error { return nil }, log: new(buffer), finished: new(atomic.Int64),
	}
	t.Cleanup(func() { t.Logf("the consumers' log:\n%s", d.log) })
	return d
}

func (d *deployment) must(err error) {
	d.t.Helper()
	check(d.t, err)
}

// edit replaces pairs of old and new text in the configuration file.
func (d *deployment) edit(changes ...string) { d.variant(d.t, "consumer.yaml", changes...) }

func (d *deployment) config() config.Config {
	c, err := config.Load(d.file)
	d.must(err)
	return c
}

func (d *deployment) useOwnRedis(arguments ...string) {
	d.edit(testserver.Shared(d.t, "DEDUP_TEST_REDIS"), testserver.Redis(d.t, arguments...).Addr())
}

func (d *deployment) useMySQL() {
	_, _, table, _ := inMySQL(d.t)
	d.edit("store: {", "store: {type: mysql, mysql: {address: '"+testserver.SharedSQL(d.t)+
		"', database: dedup, username: root, table: "+table+"}} #")
}

func (d *deployment) useLayers(settings string) {
	d.withLayers(d.t, "redis")
	d.edit("recent: redis", settings)
}

func (d *deployment) useFilter(kind string) {
	d.useLayers("filter_keys: 1000, filter: " + kind)
	d.handler = txHandler
}

func (d *deployment) addTopic() { d.topics = append(d.topics, d.createTopic("-refunds")) }

func (d *deployment) createTopic(suffix string) (name string) {
	name = d.topic + suffix
	if d.broker == "Kafka" {
		_, err := kadm.NewClient(d.kafkaClient()).CreateTopic(d.t.Context(), 1, 1, nil, name)
		d.must(err)
		return name
	}
	wait.UntilSuccess(d.t, "create the topic", func() error {
		return rmqadmin.CreateTopic(d.t.Context(), name, 1, []string{d.address}, rmqadmin.Options{})
	})
	return name
}

func (d *deployment) kafkaClient(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(d.address))...)
	d.must(err)
	d.t.Cleanup(client.Close)
	return client
}

func inSteps(ctx context.Context) error {
	call := func(context.Context) (int, error) { return 1, nil }
	if _, err := dedup.Step(ctx, "lock", call); err != nil {
		return err
	}
	_, err := dedup.StepOnce(ctx, "pay", call)
	return err
}

// failOnce returns work that fails only in its first run, for whichever order that is.
func failOnce() func(context.Context) error {
	var failed atomic.Bool
	return func(context.Context) error {
		if failed.Swap(true) {
			return nil
		}
		return errors.New("timeout")
	}
}

// send sends orders whose numbers start with name.
func (d *deployment) send(name string, flags ...string) {
	d.produce(d.t, name, append([]string{`--body={"no":"{key}"}`}, flags...)...)
}

// order sends ten orders and then duplicates of two, and waits until the consumers have finished them.
func (d *deployment) order(name string, flags ...string) {
	for _, count := range []int{10, 2} {
		d.send(name, append(flags, "--count="+strconv.Itoa(count))...)
		d.sent += count
		d.awaitDeliveries(d.sent)
	}
	if d.framework || d.otherClient { // Such a listener learns its topic from a message, and saves it a heartbeat later.
		records := d.openStore()
		wait.Until(d.t, "the topic is saved", func() bool {
			scopes, err := status.ReadScopes(d.t.Context(), records, cmp.Or(d.application, d.group))
			return err == nil && len(scopes) > 0
		})
	}
}

func (d *deployment) awaitDeliveries(n int) {
	wait.Until(d.t, fmt.Sprint(n, " finished deliveries"), func() bool { return d.finished.Load() >= int64(n) })
}

// sendInTransactions commits an order and aborts another, so that a partition ends with offsets that have no message.
func (d *deployment) sendInTransactions() {
	client := d.kafkaClient(kgo.TransactionalID(d.topic))
	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		d.must(client.BeginTransaction())
		r := &kgo.Record{Topic: d.topic, Key: []byte("T"), Value: fmt.Appendf(nil, `{"no":"T-%t"}`, end)}
		d.must(client.ProduceSync(d.t.Context(), r).FirstErr())
		d.must(client.EndTransaction(d.t.Context(), end))
	}
	d.sent++
	d.awaitDeliveries(d.sent)
}

// consumeWithoutLibrary has a plain client of the group consume some orders, and commit them.
func (d *deployment) consumeWithoutLibrary() {
	const orders = 8
	d.send("old", "--count="+strconv.Itoa(orders))
	if d.broker == "Kafka" {
		client := d.kafkaClient(kgo.ConsumerGroup(d.group), kgo.ConsumeTopics(d.topic))
		for n := 0; n < orders; {
			n += client.PollFetches(d.t.Context()).NumRecords()
		}
		d.must(client.CommitUncommittedOffsets(d.t.Context()))
		client.Close()
		return
	}
	c, err := rocketmq.NewPushConsumer(append(d.rocketMQOptions(), consumer.WithGroupName(d.group),
		consumer.WithInstance(d.group))...)
	d.must(err)
	d.must(c.Subscribe(d.topic, listener.Tags(), d.callback))
	d.must(c.Start())
	d.withFile(d.t).awaits("audit --verbose --recheck 1ms", "pending: +0")
	d.must(pushtest.Leave(c))
}

// member is a listener that has started.
type member interface {
	store.Gauger
	Close() error
}

// start starts a consumer, and waits for its first report. The consumer stops with the test, unless stop is called.
func (d *deployment) start() (stop func()) {
	records := d.openStore()
	metrics := firstchecks.NewMetrics(d.t, d.group, d.topics...)
	count := dedup.ObserverFunc(func(_ context.Context, e dedup.Event) {
		if e.Outcome.Finished() {
			d.finished.Add(1)
		}
	})
	guard := dedup.Options{
		Observer: dedup.Observers(metrics, count), Logger: slog.New(slog.NewTextHandler(d.log, nil)),
		CallTimeout: 5 * time.Second, // A busy machine must not look like a store that is down.
	}
	if d.reconciles {
		guard.Gaugers = []store.Gauger{d.startReconciler(records)}
	}
	var m member
	switch {
	case d.otherClient:
		m = d.startOtherClient(records, guard)
	case d.broker == "Kafka":
		m = d.startOnKafka(records, guard)
	default:
		m = d.startOnRocketMQ(records, guard)
	}
	stop = sync.OnceFunc(func() { d.must(m.Close()) })
	d.t.Cleanup(stop)
	d.must(metrics.Gauges(m))
	d.metrics = append(d.metrics, metrics)
	d.operator().awaits("stats", "reporting consumers: [1-9]")
	return stop
}

func (d *deployment) openStore() store.Store {
	if d.shards != nil {
		return d.shards.records
	}
	records, _ := d.auditedStore(d.t)
	return records
}

func (d *deployment) startReconciler(records store.Store) *reconcile.Reconciler {
	r, err := reconcile.New(records, reconcile.Options{
		Application: d.group, Every: time.Second,
		Verifier: func(context.Context, store.Key) (store.Verdict, error) { return store.NotHappened, nil },
		Retry:    func(context.Context, store.Key) error { return nil },
	})
	d.must(err)
	ended := make(chan error)
	go func() { ended <- r.Run(d.t.Context()) }()
	d.t.Cleanup(func() { d.must(<-ended) })
	return r
}

func (d *deployment) startOnKafka(records store.Store, guard dedup.Options) member {
	l, err := kafkalistener.New(d.group, records, kafkalistener.Options{
		Application: d.application, Key: d.key, Fingerprint: d.fingerprint, Policy: d.policy, Guard: guard,
		MissingKey: d.missingKey,
		Order:      d.kafkaOrder,
	})
	d.must(err)
	for _, topic := range d.topics {
		switch d.handler {
		case txHandler:
			err = l.SubscribeTx(topic, func(ctx context.Context, _ *sql.Tx, _ *kgo.Record) error { return d.work(ctx) })
		case txBatchHandler:
			err = l.SubscribeTxBatch(topic, func(ctx context.Context, _ *sql.Tx, _ []*kgo.Record) error { return d.work(ctx) })
		default:
			err = l.Subscribe(topic, func(ctx context.Context, _ *kgo.Record) error { return d.work(ctx) })
		}
		d.must(err)
	}
	d.must(l.Start(d.t.Context(), kgo.SeedBrokers(d.address)))
	return l
}

func (d *deployment) startOtherClient(records store.Store, guard dedup.Options) member {
	saveDeadLetter := func(context.Context, anylistener.Message, error) error { return nil }
	l, err := anylistener.New(d.group, records, saveDeadLetter, anylistener.Options{
		Topics: []key.Topic{{Name: d.topic, Key: d.key}}, MissingKey: d.missingKey, Guard: guard,
	})
	d.must(err)
	client := d.kafkaClient(kgo.ConsumerGroup(d.group), kgo.ConsumeTopics(d.topic), kgo.DisableAutoCommit())
	d.must(l.Start(d.t.Context(), func(ctx context.Context) error {
		for ctx.Err() == nil {
			for r := range client.PollFetches(ctx).RecordsAll() {
				m := anylistener.Message{Topic: r.Topic, Key: string(r.Key), Body: r.Value}
				m.ID = anylistener.KafkaID(r.Partition, r.Offset, r.Timestamp)
				if err := l.Handle(ctx, m, d.work); err != nil {
					return err
				}
				_ = client.CommitRecords(ctx, r) // If the message is redelivered, it is skipped.
			}
		}
		return nil
	}))
	return l
}

func (d *deployment) rocketMQOptions() []consumer.Option {
	c := d.config().RocketMQ
	options := []consumer.Option{
		consumer.WithNameServer(c.NameServers), consumer.WithNamespace(c.Namespace),
		consumer.WithCredentials(primitive.Credentials{AccessKey: c.AccessKey, SecretKey: c.SecretKey.Reveal()}),
	}
	if !d.fromLast {
		options = append(options, consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset))
	}
	if d.handler == batchHandler || d.handler == txBatchHandler {
		options = append(options, consumer.WithConsumeMessageBatchMaxSize(8))
	}
	return options
}

func (d *deployment) startOnRocketMQ(records store.Store, guard dedup.Options) member {
	o := listener.Options{
		Application: d.application, Key: d.key, Fingerprint: d.fingerprint, Policy: d.policy, Guard: guard,
		MissingKey: d.missingKey,
	}
	var l listener.Listener
	var err error
	if d.orderly {
		l, err = listener.NewDedupOrderlyListener(d.group, records, o)
	} else {
		l, err = listener.NewDedupConcurrentListener(d.group, records, o)
	}
	d.must(err)
	if d.framework {
		d.startInFramework(l)
		return l
	}
	c, err := l.NewPushConsumer(d.rocketMQOptions()...)
	d.must(err)
	for _, topic := range d.topics {
		d.must(c.Subscribe(topic, listener.Tags(d.tags...), d.wrappedHandler(l)))
	}
	d.must(l.Start(d.t.Context()))
	return l
}

func (d *deployment) startInFramework(l listener.Listener) {
	identity := []consumer.Option{consumer.WithGroupName(d.group), consumer.WithInstance(store.NewOwner().String())}
	c, err := rocketmq.NewPushConsumer(append(d.rocketMQOptions(), identity...)...)
	d.must(err)
	next := l.Wrap(d.callback)
	middleware := func(ctx context.Context, batch ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		return next(ctx, batch...)
	}
	d.must(c.Subscribe(d.topic, listener.Tags(), middleware))
	d.must(l.Attach(d.t.Context(), struct{ listener.Stopper }{c})) // The framework hides its consumer.
	d.must(c.Start())
}

func (d *deployment) callback(ctx context.Context, _ ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
	return consumer.ConsumeSuccess, d.work(ctx)
}

func (d *deployment) wrappedHandler(l listener.Listener) listener.Callback {
	switch d.handler {
	case batchHandler:
		return l.Wrap(d.callback)
	case txHandler:
		return l.Tx(func(ctx context.Context, _ *sql.Tx, _ *primitive.MessageExt) error { return d.work(ctx) })
	case txBatchHandler:
		return l.TxBatch(func(ctx context.Context, _ *sql.Tx, _ []*primitive.MessageExt) error { return d.work(ctx) })
	case outboxHandler:
		return l.Tx(d.startOutbox(l))
	default:
		return l.Each(func(ctx context.Context, _ *primitive.MessageExt) error { return d.work(ctx) })
	}
}

func (d *deployment) startOutbox(l listener.Listener) listener.TxHandler {
	shipments := d.createTopic("-shipments")
	out, err := txmsg.New(l)
	d.must(err)
	p, err := rocketmq.NewTransactionProducer(out, producer.WithNameServer([]string{d.address}),
		producer.WithGroupName(shipments), producer.WithInstanceName(shipments))
	d.must(err)
	d.must(out.Start(d.t.Context(), p, shipments))
	d.t.Cleanup(func() { d.must(p.Shutdown()) })
	return out.Wrap(p, func(_ context.Context, _ *sql.Tx, m *primitive.MessageExt) ([]*primitive.Message, error) {
		return []*primitive.Message{primitive.NewMessage(shipments, m.Body)}, nil
	})
}

// operator knows only the group and the addresses.
func (d *deployment) operator() onCall {
	o := d.withoutFile(d.t)
	drop := func(flag string) {
		i := slices.Index(o.flags, flag)
		o.flags = slices.Delete(o.flags, i, i+2)
	}
	if d.withoutBroker {
		drop("--kafka")
	}
	if d.shards != nil {
		drop("--redis")
		drop("--prefix")
		for _, dsn := range d.shards.dsns {
			o.flags = append(o.flags, "--mysql", dsn)
		}
	}
	return o
}

func (d *deployment) check(want firstchecks.Want) {
	tool := func(line string) (string, int) {
		out := d.operator().run(line)
		end := strings.LastIndex(out, "exit code ")
		code, err := strconv.Atoi(out[end+len("exit code "):])
		d.must(err)
		return out[:end], code
	}
	firstchecks.Run(d.t, tool, want, d.metrics...)
}
