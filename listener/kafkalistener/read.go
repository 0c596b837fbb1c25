package kafkalistener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/kafkaheader"
)

// Queues implements [inspect.Broker]. A partition ends before its first open transaction.
func (b *groupBroker) Queues(ctx context.Context, topic string) (all []inspect.Queue, _ error) {
	name := b.topicName(topic)
	topics, err := b.admin.ListTopics(ctx, name)
	switch {
	case err != nil:
		return nil, unreadable(name, err)
	case !topics.Has(name) && name != topic: // the group has not needed its retry or dead-letter topic yet
		return nil, nil
	case topics[name].Err != nil:
		return nil, unreadable(name, topics[name].Err)
	}
	committed, errCommitted := fetchOffsets(ctx, b.admin, b.listener.group) // read first, so that none is past the end
	starts, errStarts := b.admin.ListStartOffsets(ctx, name)
	written, _ := b.admin.ListEndOffsets(ctx, name) // the next request reports a partition that is not responding
	ends, errEnds := b.admin.ListCommittedOffsets(ctx, name)
	compacted := topicSetting(ctx, b.admin, name, "cleanup.policy") != "delete"
	for _, p := range topics[name].Partitions.Sorted() {
		start, hasStart := starts.Lookup(name, p.Partition)
		end, hasEnd := ends.Lookup(name, p.Partition)
		if !hasStart || !hasEnd || start.Err != nil || end.Err != nil {
			cause := cmp.Or(start.Err, end.Err, errStarts, errEnds, error(kerr.LeaderNotAvailable))
			err = leftOut(topicPartition{name, p.Partition}, cause)
			continue
		}
		q := inspect.Queue{
			Topic: topic, Name: strconv.Itoa(int(p.Partition)), Oldest: start.Offset, End: end.Offset,
			Committed: -1, CommittedErr: errCommitted, Compacted: compacted, Delayed: topic == inspect.RetryTopic,
		}
		if c, ok := committed.Lookup(name, p.Partition); ok {
			q.Committed = c.At
		}
		all = append(all, q)
		if last, _ := written.Lookup(name, p.Partition); err == nil && last.Offset > q.End {
			err = b.checkOpenTransaction(ctx, topicPartition{name, p.Partition}, q.End)
		}
	}
	return all, err
}

// longTransaction is the age at which an open transaction is reported. Younger ones are normal.
const longTransaction = 5 * time.Minute

// checkOpenTransaction returns an error if the open transaction that begins at offset is old. Consumers receive no
// records after it, even from other producers.
func (b *groupBroker) checkOpenTransaction(ctx context.Context, at topicPartition, offset int64) error {
	recent, err := b.firstOffsetSince(ctx, at, time.Now().Add(-longTransaction))
	if err != nil || (recent >= 0 && recent <= offset) {
		return err
	}
	return fmt.Errorf("%w: partition %d of %s is blocked by an open transaction at offset %d, whose "+
		"timestamp is older than %v: see kafka-transactions.sh", inspect.ErrIncomplete, at.partition, at.topic, offset,
		longTransaction)
}

// topicName returns a topic's name in Kafka.
func (b *groupBroker) topicName(topic string) string {
	switch topic {
	case inspect.RetryTopic:
		return b.listener.options.RetryTopic
	case inspect.DeadLetterTopic:
		return b.listener.options.DeadLetterTopic
	}
	return topic
}

func (b *groupBroker) locate(q inspect.Queue) (topicPartition, error) {
	partition, err := strconv.ParseUint(q.Name, 10, 31)
	if err != nil {
		return topicPartition{}, fmt.Errorf("kafkalistener: queue %q is not a partition number", q.Name)
	}
	return topicPartition{b.topicName(q.Topic), int32(partition)}, nil
}

// OffsetAt implements [inspect.Broker]. If producers set the timestamps, older records can follow that offset.
func (b *groupBroker) OffsetAt(ctx context.Context, q inspect.Queue, t time.Time) (int64, error) {
	at, err := b.locate(q)
	if err != nil {
		return 0, err
	}
	offset, err := b.firstOffsetSince(ctx, at, t)
	switch {
	case err != nil:
		return 0, err
	case offset >= 0:
		return min(max(offset, q.Oldest), q.End), nil
	case q.Oldest == q.End:
		return q.End, nil
	}
	// Old clients send the timestamp -1, and a timestamp in seconds is read as a date in 1970.
	offset, err = b.firstOffsetSince(ctx, at, time.Unix(0, 0).AddDate(1, 0, 0))
	if err == nil && offset < 0 {
		err = leftOut(at, errors.New("its records have no valid timestamps: set message.timestamp.type=LogAppendTime"))
	}
	return q.End, err
}

// firstOffsetSince returns the offset of the first record, committed or not, with a timestamp at or after t, or else
// -1.
func (b *groupBroker) firstOffsetSince(ctx context.Context, at topicPartition, t time.Time) (int64, error) {
	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Partition = at.partition
	partition.Timestamp = max(t.UnixMilli(), 0) // negative values have other meanings
	request := kmsg.NewPtrListOffsetsRequest()
	request.Topics = []kmsg.ListOffsetsRequestTopic{
		{Topic: at.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{partition}},
	}
	response, err := request.RequestWith(ctx, b.client)
	if err != nil {
		return 0, unreadable(at.topic, err)
	}
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return 0, leftOut(at, err)
			}
			if p.Offset >= 0 {
				return p.Offset, nil
			}
		}
	}
	return -1, nil
}

// LookUp implements [inspect.Broker]. Kafka has no index, so it finds only IDs of the form partition@offset.
func (b *groupBroker) LookUp(ctx context.Context, topic string, ids []string, visit func(inspect.Message) bool) error {
	more := true
	for _, id := range ids {
		partition, number, _ := strings.Cut(id, "@")
		offset, err := strconv.ParseInt(number, 10, 64)
		if err != nil {
			continue
		}
		queues, err := b.Queues(ctx, topic)
		i := slices.IndexFunc(queues, func(q inspect.Queue) bool { return q.Name == partition })
		if i >= 0 && offset >= queues[i].Oldest && offset < queues[i].End {
			err = b.Read(ctx, []inspect.Range{{Queue: queues[i], From: offset, To: offset + 1}}, func(m inspect.Message) bool {
				more = visit(m)
				return more
			})
		}
		if err != nil || !more {
			return err
		}
	}
	return nil
}

// These values limit the memory of a Read. Kafka counts compressed bytes, and always returns at least one batch.
const (
	readBytes       = 256 << 10
	parallelFetches = 2
	readWait        = 100 * time.Millisecond // a broker without new records must not delay the other fetches
)

// Read implements [inspect.Broker]. It does not join the group. It skips aborted records, and the retries and dead
// letters of other groups. Message.Send publishes to the group's retry topic, and creates it if it is missing.
func (b *groupBroker) Read(ctx context.Context, ranges []inspect.Range, visit func(inspect.Message) bool) (err error) {
	r := rangeReader{broker: b, open: map[topicPartition]*inspect.Range{}, gaps: map[topicPartition]int64{}}
	for _, wanted := range ranges {
		at, err := b.locate(wanted.Queue)
		if err != nil {
			return err
		}
		if wanted.From < wanted.To {
			r.open[at] = &wanted
		}
	}
	if len(r.open) == 0 {
		return nil
	}
	r.client, err = b.newClient(kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), // the last offset may be a transaction marker
		kgo.FetchMaxBytes(readBytes), kgo.MaxConcurrentFetches(parallelFetches), kgo.FetchMaxWait(readWait),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.ConsumePartitions(r.firstOffsets()))
	if err != nil {
		return fmt.Errorf("kafkalistener: %w", err)
	}
	defer r.client.Close()
	return r.run(ctx, visit)
}

// rangeReader holds the state of one call of groupBroker.Read.
type rangeReader struct {
	broker *groupBroker
	client *kgo.Client
	open   map[topicPartition]*inspect.Range // the offsets that are not read yet
	gaps   map[topicPartition]int64          // the first offset for which no record arrived
}

func (r rangeReader) firstOffsets() offsets {
	first := offsets{}
	for at, wanted := range r.open {
		if first[at.topic] == nil {
			first[at.topic] = map[int32]kgo.Offset{}
		}
		first[at.topic][at.partition] = kgo.NewOffset().At(max(wanted.From, 0))
	}
	return first
}

func (r rangeReader) run(ctx context.Context, visit func(inspect.Message) bool) error {
	unseen := map[string]error{} // one reason for each topic
	var batch []conversion
	flush := func() (more bool) {
		more = r.broker.visitAll(batch, visit)
		clear(batch)
		batch = batch[:0]
		return more
	}
	for len(r.open) > 0 {
		poll, cancel := context.WithTimeout(ctx, requestTimeout)
		fetches := r.client.PollFetches(poll)
		cancel()
		if ctx.Err() != nil {
			return fmt.Errorf("kafkalistener: %w", ctx.Err())
		}
		for record := range fetches.RecordsAll() {
			if q := r.advance(record); q != nil {
				batch = append(batch, conversion{queue: q, record: record})
			}
			if len(batch) == maxConversions && !flush() {
				return nil
			}
		}
		if !flush() {
			return nil
		}
		for _, f := range fetches.Errors() {
			for at := range r.open {
				inTopic := f.Topic == "" || f.Topic == at.topic
				if inTopic && (f.Partition < 0 || f.Partition == at.partition) {
					unseen[at.topic] = leftOut(at, f.Err)
					r.finish(at)
				}
			}
		}
	}
	return errors.Join(append(slices.Collect(maps.Values(unseen)), r.checkGaps(ctx))...)
}

// advance notes that a record has arrived. It returns the record's queue if the caller wants the record, or else nil.
func (r rangeReader) advance(record *kgo.Record) *inspect.Queue {
	at := topicPartition{record.Topic, record.Partition}
	wanted := r.open[at]
	if wanted == nil || record.Offset < wanted.From {
		return nil
	}
	if _, noted := r.gaps[at]; !noted && record.Offset > wanted.From {
		r.gaps[at] = wanted.From
	}
	wanted.From = record.Offset + 1
	if wanted.From >= wanted.To {
		r.finish(at)
	}
	if record.Offset >= wanted.To || record.Attrs.IsControl() {
		return nil
	}
	forwarded := wanted.Queue.Topic == inspect.RetryTopic || wanted.Queue.Topic == inspect.DeadLetterTopic
	if forwarded && otherGroup(record, r.broker.listener.group) != "" {
		return nil
	}
	return &wanted.Queue
}

func (r rangeReader) finish(at topicPartition) {
	delete(r.open, at)
	r.client.PauseFetchPartitions(map[string][]int32{at.topic: {at.partition}})
}

// checkGaps returns an error if retention has deleted wanted records. Other gaps in the offsets come from aborted
// transactions and compaction.
func (r rangeReader) checkGaps(ctx context.Context) error {
	topics := map[string]bool{}
	for at := range r.gaps {
		topics[at.topic] = true
	}
	if len(topics) == 0 {
		return nil
	}
	starts, err := r.broker.admin.ListStartOffsets(ctx, slices.Collect(maps.Keys(topics))...)
	for at, gap := range r.gaps {
		start, _ := starts.Lookup(at.topic, at.partition)
		if err != nil || start.Err != nil || start.Offset > gap {
			return leftOut(at, cmp.Or(err, start.Err, fmt.Errorf("offset %d is no longer available", gap)))
		}
	}
	return nil
}

// KeySetting implements [inspect.Broker].
func (b *groupBroker) KeySetting(topic string) string {
	return consumer.KeyNameOf(b.listener.consumer, topic)
}

// conversion is a record that a Read wants, and the message built from it.
type conversion struct {
	queue   *inspect.Queue
	record  *kgo.Record
	message inspect.Message
}

const (
	maxConversions     = 8192
	conversionsPerTask = 256
)

// visitAll converts the records in parallel, and passes them to visit in their order until it returns false. Kafka
// delivers records faster than one processor can compute their keys.
func (b *groupBroker) visitAll(batch []conversion, visit func(inspect.Message) bool) (more bool) {
	var tasks sync.WaitGroup
	for part := range slices.Chunk(batch, conversionsPerTask) {
		tasks.Go(func() {
			for i := range part {
				part[i].message = b.message(part[i].queue, part[i].record)
			}
		})
	}
	tasks.Wait()
	for i := range batch {
		if !visit(batch[i].message) {
			return false
		}
	}
	return true
}

// message converts a stored record, and computes its key as a consumer would.
func (b *groupBroker) message(q *inspect.Queue, stored *kgo.Record) inspect.Message {
	r := stored
	dead := q.Topic == inspect.DeadLetterTopic
	retries := 0
	if dead || q.Topic == inspect.RetryTopic { // restore the original position, from which the default key is built
		_, added := splitHeaders(stored)
		retries, _ = strconv.Atoi(added[kafkaheader.Retries]) // a malformed header counts as 0
		r = original(stored)
	}
	d, err := consumer.DeliveryOf(b.listener.consumer, &item{record: r})
	id := strconv.Itoa(int(r.Partition)) + "@" + strconv.FormatInt(r.Offset, 10)
	return inspect.Message{
		Key: d.Key, Number: d.Message, Checksum: kafkaheader.Checksum(r.Key, r.Value),
		ID: id, Sent: r.Timestamp, Sequence: r.Offset,
		Topic: q.Topic, Queue: q.Name, Offset: stored.Offset, Stored: stored.Timestamp,
		Policy: d.Policy, Ordered: d.Ordered, OrderKey: b.orderKey(r), Err: err,
		Retries: retries, Dead: dead, Body: r.Value, Fingerprint: d.Fingerprint,
		Send: func(ctx context.Context) error { return b.send(ctx, r) },
	}
}

// orderKey returns a string that is the same for all records that the listener runs in order.
func (b *groupBroker) orderKey(r *kgo.Record) string {
	group, ordered := b.listener.options.Order.groupOf(r)
	if !ordered {
		return fmt.Sprintf("%d@%d", r.Partition, r.Offset)
	}
	return strconv.Itoa(int(r.Partition)) + group
}

// unreadable explains a failed request. It wraps inspect.ErrIncomplete if Kafka responded with an error code, such as
// permission denied, because other topics may still be readable.
func unreadable(topic string, err error) error {
	if _, rejected := errors.AsType[*kerr.Error](err); rejected {
		return fmt.Errorf("%w: %s cannot be read: %w", inspect.ErrIncomplete, topic, err)
	}
	return fmt.Errorf("kafkalistener: read %s: %w", topic, err)
}

func leftOut(at topicPartition, cause error) error {
	return fmt.Errorf("%w: partition %d of %s cannot be read: %w", inspect.ErrIncomplete, at.partition, at.topic, cause)
}
