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

// ConsumeKafkaGo is like [ConsumeReader], but does not use a kafka.Reader. Partitions run in parallel, so h must be
// safe for concurrent use. It avoids four problems that the Reader has:
//
//   - It never runs an aborted record. Instead, it returns an error at the first record of any Kafka transaction.
//   - If it finds the group's offset past the end of a partition, it rewinds to the oldest record.
//   - It never commits an offset for a partition that it no longer owns.
//   - It does not panic on the empty batches of a compacted topic.
//
// A paused topic can wait for any time: kafka-go has no max.poll.interval.ms, and sends heartbeats in the background.
// The topic's partitions are not fetched meanwhile, while other topics and rebalances go on.
func ConsumeKafkaGo(ctx context.Context, c kafka.ConsumerGroupConfig, l *anylistener.Listener, h KafkaGoHandler) error {
	c.WatchPartitionChanges = true
	if err := c.Validate(); err != nil { // It also sets the default Dialer.
		return err
	}
	if c.StartOffset == kafka.LastOffset {
		return errors.New("kafka-go: LastOffset skips the first records of a partition: set StartOffset to FirstOffset")
	}
	transport := &kafka.Transport{
		Dial: c.Dialer.DialFunc, DialTimeout: c.Dialer.Timeout, TLS: c.Dialer.TLS, SASL: c.Dialer.SASLMechanism,
		ClientID: c.Dialer.ClientID, MetadataTopics: c.Topics,
	}
	defer transport.CloseIdleConnections()
	client := &kafka.Client{Addr: kafka.TCP(c.Brokers...), Transport: transport, Timeout: time.Minute}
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
			logAndWait(ctx, fmt.Errorf("join %s: %w", c.ID, err))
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

// partition consumes one partition until the next rebalance. Offset is the next record's offset.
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

// start consumes the partition in a goroutine until ctx is done or the group rebalances. It passes a fatal error to
// stop.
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
	request := &kafka.FetchRequest{Topic: p.topic, Partition: p.ID, Offset: p.Offset, MinBytes: 1, MaxBytes: 1 << 20}
	fetched, err := p.client.Fetch(ctx, request)
	if err == nil {
		err = fetched.Error
	}
	if err != nil {
		logAndWait(ctx, p.describe(err))
		if errors.Is(err, kafka.OffsetOutOfRange) {
			p.Offset = kafka.FirstOffset
		}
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
		ID: anylistener.KafkaID(p.ID, r.Offset, r.Time), NoMarkers: true, Source: cloneKafkaGo(key, r.Headers),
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

// commit saves the offset. After a rebalance Kafka rejects it, so it cannot lower the offset of the partition's new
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

// logAndWait logs err and waits for a second, unless ctx is done.
func logAndWait(ctx context.Context, err error) {
	if ctx.Err() == nil {
		log.Print("kafka-go: ", err)
		time.Sleep(time.Second)
	}
}
