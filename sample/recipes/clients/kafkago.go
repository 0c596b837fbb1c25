package clients

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/protocol"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
)

// KafkaGoHandler handles one record. Partitions run in parallel, so it must be safe for concurrent use.
type KafkaGoHandler func(context.Context, kafka.Message) error

// KafkaGoDeadLetter returns a function for anylistener.New that writes dead letters to a topic.
func KafkaGoDeadLetter(brokers []string, topic string) anylistener.DeadLetterFunc {
	dead := &kafka.Writer{
		Addr: kafka.TCP(brokers...), Topic: topic, AllowAutoTopicCreation: true, RequiredAcks: kafka.RequireAll,
		BatchSize: 1, BatchBytes: 100 << 20, Compression: kafka.Zstd,
	}
	return func(ctx context.Context, m anylistener.Message, cause error) error {
		headers := anylistener.KafkaDeadLetterHeaders[kafka.Header](m, cause)
		return dead.WriteMessages(ctx, kafka.Message{Key: []byte(m.Key), Value: m.Body, Headers: headers})
	}
}

// ConsumeKafkaGo passes each order to h once, until ctx ends. It returns an error at the first record of a Kafka
// transaction, which it neither runs nor commits.
//
// It does not use kafka.Reader, which delivers aborted records and commits offsets of partitions that it has lost.
func ConsumeKafkaGo(ctx context.Context, c kafka.ConsumerGroupConfig, l *anylistener.Listener, h KafkaGoHandler) error {
	c.WatchPartitionChanges = true
	if err := c.Validate(); err != nil { // It also sets the default Dialer.
		return err
	}
	if c.StartOffset == kafka.LastOffset {
		log.Print("kafka-go: the first records of a new partition are skipped: set StartOffset to FirstOffset")
	}
	transport := &kafka.Transport{
		Dial: c.Dialer.DialFunc, DialTimeout: c.Dialer.Timeout, TLS: c.Dialer.TLS, SASL: c.Dialer.SASLMechanism,
		ClientID: c.Dialer.ClientID, MetadataTopics: c.Topics,
	}
	defer transport.CloseIdleConnections()
	client := &kafka.Client{Addr: kafka.TCP(c.Brokers...), Transport: transport, Timeout: time.Minute}
	// A member that joins before its topic exists can remain without partitions.
	for err := findTopics(ctx, client, c.Topics); err != nil; err = findTopics(ctx, client, c.Topics) {
		logAndPause(ctx, fmt.Errorf("waiting for the topics %v: %w", c.Topics, err))
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	group, err := kafka.NewConsumerGroup(c)
	if err != nil {
		return err
	}
	defer group.Close()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	for ctx.Err() == nil {
		generation, err := group.Next(ctx)
		if err != nil {
			logAndPause(ctx, fmt.Errorf("join %s: %w", c.ID, err))
			continue
		}
		for topic, assignments := range generation.Assignments {
			for _, a := range assignments {
				p := partition{
					PartitionAssignment: a, topic: topic, generation: generation, client: client, listener: l, handler: h,
				}
				p.start(ctx, stop)
			}
		}
	}
	return context.Cause(ctx)
}

// partition consumes one partition until the next rebalance. Its Offset is that of the next record.
type partition struct {
	kafka.PartitionAssignment
	topic      string
	generation *kafka.Generation
	client     *kafka.Client
	listener   *anylistener.Listener
	handler    KafkaGoHandler
	commitAt   time.Time
	commitErr  error // the result of the last commit
}

// start consumes the partition in a goroutine until ctx ends or the group rebalances. It passes a fatal error to stop.
func (p *partition) start(ctx context.Context, stop func(error)) {
	p.generation.Start(func(assigned context.Context) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(assigned, cancel)()
		for ctx.Err() == nil {
			if err := p.poll(ctx); err != nil && ctx.Err() == nil {
				stop(p.describe(err))
			}
		}
	})
}

// poll fetches once and handles the records. A failed fetch is only logged.
func (p *partition) poll(ctx context.Context) error {
	request := &kafka.FetchRequest{Topic: p.topic, Partition: p.ID, Offset: p.Offset, MaxBytes: 1 << 20}
	if p.Offset != kafka.LastOffset { // The fetch that only finds the end must not wait for a record.
		request.MinBytes = 1
	}
	fetched, err := p.client.Fetch(ctx, request)
	if err == nil {
		err = fetched.Error
	}
	if err != nil {
		logAndPause(ctx, p.describe(err))
		if errors.Is(err, kafka.OffsetOutOfRange) {
			p.Offset = kafka.FirstOffset
		}
		return nil
	}
	if p.Offset == kafka.LastOffset {
		p.Offset = fetched.HighWatermark
		p.commit() // Otherwise a restart or a rebalance would skip to the end again.
		return nil
	}
	batches, found := fetched.Records.(*protocol.RecordStream)
	p.Offset = max(p.Offset, fetched.LogStartOffset, 0) // FirstOffset is negative.
	if p.commitErr != nil {
		p.commit()
	}
	if !found {
		return nil
	}
	first := p.Offset
	p.commitAt = time.Now().Add(time.Second)
	defer p.commit()
	for _, batch := range batches.Records {
		if err := p.handleBatch(ctx, batch); err != nil {
			return err
		}
	}
	p.Offset = max(p.Offset, first+1) // Compaction may have removed the last records of a batch.
	return nil
}

func (p *partition) handleBatch(ctx context.Context, batch kafka.RecordReader) error {
	if marker, ok := batch.(*protocol.ControlBatch); ok {
		p.finish(marker.BaseOffset)
		return nil
	}
	r, err := batch.ReadRecord()
	for ; err == nil; r, err = batch.ReadRecord() {
		if r.Offset < p.Offset { // Kafka sends whole batches.
			continue
		}
		if b, ok := batch.(*protocol.RecordBatch); ok && b.Attributes.Transactional() {
			return errors.New("a producer uses transactions, and kafka-go does not filter aborted records: " +
				"read this topic with Sarama or kafkalistener")
		}
		if err := p.handle(ctx, r); err != nil {
			return err
		}
		p.finish(r.Offset)
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (p *partition) handle(ctx context.Context, r *kafka.Record) error {
	key, keyErr := kafka.ReadAll(r.Key)
	value, valueErr := kafka.ReadAll(r.Value)
	if err := cmp.Or(keyErr, valueErr); err != nil {
		return err
	}
	m := anylistener.Message{
		Topic: p.topic, Key: string(key), Body: value, Headers: map[string]string{},
		ID: anylistener.KafkaID(p.ID, r.Offset, r.Time), NoMarkers: true,
	}
	for _, header := range r.Headers {
		m.Headers[header.Key] = string(header.Value)
	}
	return p.listener.Handle(ctx, m, func(ctx context.Context) error {
		return p.handler(ctx, kafka.Message{
			Topic: p.topic, Partition: p.ID, Offset: r.Offset, Time: r.Time, Key: key, Value: value, Headers: r.Headers,
		})
	})
}

// finish advances the offset past a handled record. It commits at most once a second, so that progress is saved while a
// large fetch is being handled.
func (p *partition) finish(offset int64) {
	p.Offset = offset + 1
	if time.Now().After(p.commitAt) {
		p.commit()
		p.commitAt = time.Now().Add(time.Second)
	}
}

// commit saves the offset. After a rebalance Kafka refuses it, so it cannot lower the offset of the partition's new
// owner. That owner gets the uncommitted records again, and skips them as duplicates.
func (p *partition) commit() {
	p.commitErr = p.generation.CommitOffsets(map[string]map[int]int64{p.topic: {p.ID: p.Offset}})
	if p.commitErr != nil {
		log.Print("kafka-go: commit: ", p.describe(p.commitErr))
	}
}

func (p *partition) describe(err error) error {
	return fmt.Errorf("topic %s, partition %d, offset %d: %w", p.topic, p.ID, p.Offset, err)
}

// findTopics returns an error unless all topics exist.
func findTopics(ctx context.Context, client *kafka.Client, topics []string) error {
	metadata, err := client.Metadata(ctx, &kafka.MetadataRequest{Topics: topics})
	if err != nil {
		return err
	}
	for _, topic := range metadata.Topics {
		err = cmp.Or(err, topic.Error)
	}
	return err
}

// logAndPause logs err and waits for a second, unless ctx has ended.
func logAndPause(ctx context.Context, err error) {
	if ctx.Err() == nil {
		log.Print("kafka-go: ", err)
		time.Sleep(time.Second)
	}
}
