package pairs

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
)

func newBroker(s *scenario) broker {
	switch {
	case s.rocketMQ():
		return newRocketMQ(s)
	case s.is("listener", "any client"):
		queues := map[string]chan message{payments: make(chan message, 8), refunds: make(chan message, 8)}
		return &anyClient{s: s, queues: queues}
	}
	return newKafka(s)
}

type rocketMQ struct {
	s      *scenario
	server *rmqtest.Broker
}

func newRocketMQ(s *scenario) *rocketMQ {
	levels := append(slices.Repeat([]time.Duration{retryDelay}, 17), requestedDelay)
	server := rmqtest.Start(s.t, rmqtest.Options{Queues: 1, DelayLevels: levels})
	must(s.t, errors.Join(server.CreateTopic(payments, 1), server.CreateTopic(refunds, 1)))
	return &rocketMQ{s, server}
}

func (b *rocketMQ) send(messages ...message) {
	byTopic := map[string][]*primitive.Message{}
	for _, m := range messages {
		p := primitive.NewMessage(m.topic, []byte(m.body))
		p.WithProperty("id", m.id)
		if m.key != "" {
			p.WithProperty(primitive.PropertyKeys, m.key+" ") // Clients up to v2.1.1 add the blank.
		}
		if m.retry {
			p.WithProperty(primitive.PropertyRetryTopic, m.topic)
			p.Topic = "%RETRY%" + b.s.group
		}
		byTopic[p.Topic] = append(byTopic[p.Topic], p)
	}
	for topic, batch := range byTopic {
		must(b.s.t, b.server.Produce(topic, batch...))
	}
}

func (b *rocketMQ) listener(topics []string) (listener.Listener, error) {
	o := listener.Options{
		Fingerprint: b.s.fingerprint(), KeyWithoutTag: b.s.withoutTag(), Logger: b.s.logger(),
		DelayLevels: b.server.DelayLevels(), Guard: b.s.guard(), NoSweep: true, PauseAfter: b.s.pauseAfter(),
	}
	for _, topic := range topics {
		o.Topics = append(o.Topics, b.s.topic(topic))
	}
	if b.s.is("push consumer", "limits in Options") {
		o.BatchSize, o.MaxReconsumeTimes = b.limits()
	}
	if b.s.orderly() {
		return listener.NewDedupOrderlyListener(b.s.group, b.s.records, o)
	}
	return listener.NewDedupConcurrentListener(b.s.group, b.s.records, o)
}

func (b *rocketMQ) limits() (batchSize int, maxReconsumeTimes int32) {
	if b.s.is("BatchSize", "8") {
		batchSize = 8
	}
	if b.s.is("listener", "orderly with defaults") {
		return batchSize, -1
	}
	return batchSize, retries
}

func (b *rocketMQ) consume(ctx context.Context, topics []string) error {
	l, err := b.listener(topics)
	if err != nil {
		return err
	}
	options := []consumer.Option{
		consumer.WithNameServer([]string{b.server.NameServer()}), consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
	}
	if b.s.is("listener", "orderly") {
		options = append(options, consumer.WithSuspendCurrentQueueTimeMillis(retryDelay))
	}
	if !b.s.is("client hook", "none") {
		options = append(options, consumer.WithInterceptor(b.intercept))
	}
	if !b.s.is("push consumer", "limits in Options") {
		batchSize, maxReconsumeTimes := b.limits()
		options = append(options, consumer.WithConsumeMessageBatchMaxSize(batchSize), consumer.WithMaxReconsumeTimes(maxReconsumeTimes))
	}
	c, err := l.NewPushConsumer(options...)
	if err != nil {
		return err
	}
	for _, topic := range topics {
		if err := b.subscribe(l, c, topic); err != nil {
			return err
		}
	}
	b.s.created(l)
	return l.Run(ctx)
}

func (b *rocketMQ) intercept(ctx context.Context, request, reply any, next primitive.Invoker) error {
	call := b.s.record(hookCalls)
	if call == 1 && b.s.is("client hook", "fails once") {
		return dedup.NotStarted(errFailure) // Without the mark, the failure would count like one of the handler.
	}
	if b.s.is("client hook", "replaces the context") {
		ctx = context.Background()
	}
	if !b.s.is("client hook", "passes one by one") {
		return next(ctx, request, reply)
	}
	var errs []error
	for _, m := range request.([]*primitive.MessageExt) {
		errs = append(errs, next(ctx, []*primitive.MessageExt{m}, reply))
	}
	return errors.Join(errs...)
}

func (b *rocketMQ) subscribe(l listener.Listener, c rocketmq.PushConsumer, topic string) error {
	handle := func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) error {
		return b.s.handle(ctx, tx, message{topic: topic, id: m.GetProperty("id"), body: string(m.Body)}, func() {
			m.Topic = "changed"
			m.WithProperty("id", "changed")
			clear(m.Body)
		})
	}
	batch := func(ctx context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		for _, m := range messages {
			if err := handle(ctx, nil, m); err != nil {
				if len(messages) > 1 {
					b.s.record(failedInBatch + m.GetProperty("id"))
				}
				return consumer.ConsumeRetryLater, err
			}
		}
		return consumer.ConsumeSuccess, nil
	}
	switch {
	case b.s.is("handler", "batch transaction"):
		return c.Subscribe(topic, listener.Tags(), l.TxBatch(forEach(handle)))
	case b.s.inTx():
		return c.Subscribe(topic, listener.Tags(), l.Tx(handle))
	case b.s.is("handler", "batch"):
		return c.Subscribe(topic, listener.Tags(), l.Wrap(batch))
	}
	return c.Subscribe(topic, listener.Tags(), l.Each(func(ctx context.Context, m *primitive.MessageExt) error {
		return handle(ctx, nil, m)
	}))
}

func (b *rocketMQ) deadLetters() (all []message) {
	for _, m := range b.server.DLQ(b.s.group) {
		topic := m.GetProperty(primitive.PropertyRetryTopic)
		all = append(all, message{topic: topic, id: m.GetProperty("id"), body: string(m.Body)})
	}
	return all
}

type kafka struct {
	s       *scenario
	options []kgo.Opt
	client  *kgo.Client // sends messages and reads dead letters
	dead    []message
}

func newKafka(s *scenario) *kafka {
	var network kfake.VirtualNetwork
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(9092), kfake.ListenFn(network.Listen),
		kfake.SeedTopics(1, payments, refunds, s.group+"-retry", s.group+"-dead"))
	must(s.t, err)
	s.t.Cleanup(cluster.Close)
	b := &kafka{s: s, options: []kgo.Opt{kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.Dialer(network.DialContext)}}
	b.client, err = kgo.NewClient(append(b.options, kgo.ConsumeTopics(s.group+"-dead"))...)
	must(s.t, err)
	s.t.Cleanup(b.client.Close)
	if !s.is("client hook", "none") {
		b.options = append(b.options, kgo.WithHooks(b))
	}
	return b
}

// OnFetchRecordBuffered is a hook of the Kafka client.
func (b *kafka) OnFetchRecordBuffered(*kgo.Record) { b.s.record(hookCalls) }

func (b *kafka) send(messages ...message) {
	var records []*kgo.Record
	for _, m := range messages {
		r := kgo.KeySliceRecord([]byte(m.key), []byte(m.body))
		r.Topic = m.topic
		r.Headers = []kgo.RecordHeader{{Key: "id", Value: []byte(m.id)}}
		if m.retry {
			r.Topic = b.s.group + "-retry"
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: "dedup-topic", Value: []byte(m.topic)})
		}
		records = append(records, r)
	}
	must(b.s.t, b.client.ProduceSync(b.s.t.Context(), records...).FirstErr())
}

var kafkaOrders = map[string]kafkalistener.Order{
	"Kafka by key":       kafkalistener.OrderKey,
	"Kafka by key only":  kafkalistener.OrderKeyOnly,
	"Kafka by partition": kafkalistener.OrderPartition,
	"Kafka unordered":    kafkalistener.OrderNone,
}

func (b *kafka) consume(ctx context.Context, topics []string) error {
	o := kafkalistener.Options{
		Fingerprint: b.s.fingerprint(), Logger: b.s.logger(),
		Order: kafkaOrders[b.s.testCase["listener"]], Retries: retryDelays, Guard: b.s.guard(), NoSweep: true,
		PauseAfter: b.s.pauseAfter(),
	}
	for _, topic := range topics {
		o.Topics = append(o.Topics, b.s.topic(topic))
	}
	if b.s.is("BufferMB", "1") {
		o.BufferMB = 1
	}
	l, err := kafkalistener.New(b.s.group, b.s.records, o)
	if err != nil {
		return err
	}
	for _, topic := range topics {
		if err := b.subscribe(l, topic); err != nil {
			return err
		}
	}
	b.s.created(l)
	return l.Run(ctx, b.options...)
}

func (b *kafka) subscribe(l *kafkalistener.Listener, topic string) error {
	handle := func(ctx context.Context, tx *sql.Tx, r *kgo.Record) error {
		return b.s.handle(ctx, tx, message{topic: topic, id: header(r, "id"), body: string(r.Value)}, func() {
			r.Topic = "changed"
			clear(r.Headers)
			clear(r.Value)
		})
	}
	if b.s.is("handler", "batch transaction") {
		return l.SubscribeTxBatch(topic, forEach(handle))
	}
	if b.s.inTx() {
		return l.SubscribeTx(topic, handle)
	}
	return l.Subscribe(topic, func(ctx context.Context, r *kgo.Record) error { return handle(ctx, nil, r) })
}

func (b *kafka) deadLetters() []message {
	if b.client.BufferedFetchRecords() > 0 {
		for _, r := range b.client.PollFetches(b.s.t.Context()).Records() {
			b.dead = append(b.dead, message{topic: header(r, "dedup-topic"), id: header(r, "id"), body: string(r.Value)})
		}
	}
	return b.dead
}

func header(r *kgo.Record, name string) string {
	return kafkalistener.Record{Record: r}.GetProperty(name)
}

// anyClient uses a channel as the queue of each topic.
type anyClient struct {
	s      *scenario
	queues map[string]chan message

	mu   sync.Mutex // guards dead
	dead []message
}

func (b *anyClient) send(messages ...message) {
	for _, m := range messages {
		b.queues[m.topic] <- m
	}
}

func (b *anyClient) consume(ctx context.Context, topics []string) error {
	o := anylistener.Options{
		Fingerprint: b.s.fingerprint(), KeyWithoutTag: b.s.withoutTag(), Logger: b.s.logger(),
		Retries: retryDelays, Guard: b.s.guard(), NoSweep: true,
	}
	subscribed := map[string]chan message{}
	for _, topic := range topics {
		o.Topics = append(o.Topics, b.s.topic(topic))
		subscribed[topic] = b.queues[topic]
	}
	l, err := anylistener.New(b.s.group, b.s.records, b.deadLetter, o)
	if err != nil {
		return err
	}
	b.s.created(l)
	return l.Run(ctx, func(ctx context.Context) (err error) {
		for err == nil {
			select {
			case m := <-subscribed[payments]:
				err = b.deliver(ctx, l, m)
			case m := <-subscribed[refunds]:
				err = b.deliver(ctx, l, m)
			case <-ctx.Done():
				err = ctx.Err()
			}
		}
		return err
	})
}

func (b *anyClient) deliver(ctx context.Context, l *anylistener.Listener, sent message) error {
	m := anylistener.Message{
		Topic: sent.topic, ID: sent.id, Key: sent.key, Body: []byte(sent.body), Headers: map[string]string{"id": sent.id},
	}
	handle := func(ctx context.Context, tx *sql.Tx) error {
		return b.s.handle(ctx, tx, message{topic: m.Topic, id: m.Headers["id"], body: string(m.Body)}, func() {
			clear(m.Body)
		})
	}
	if b.s.inTx() {
		return l.HandleTx(ctx, m, handle)
	}
	return l.Handle(ctx, m, func(ctx context.Context) error { return handle(ctx, nil) })
}

func (b *anyClient) deadLetter(_ context.Context, m anylistener.Message, _ error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.dead = append(b.dead, message{topic: m.Topic, id: m.Headers["id"], body: string(m.Body)})
	return nil
}

func (b *anyClient) deadLetters() []message {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.dead)
}
