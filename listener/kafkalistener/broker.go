package kafkalistener

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
)

// Broker lets package admin inspect and replay the records of one Kafka consumer group. It is safe for concurrent
// use.
type Broker struct {
	listener *Listener
	client   *kgo.Client
	admin    *kadm.Client
}

var _ admin.Broker = (*Broker)(nil)

// Broker returns the listener's [admin.Broker]. Pass a client that consumes nothing, and close it yourself.
func (l *Listener) Broker(client *kgo.Client) *Broker {
	return &Broker{listener: l, client: client, admin: kadm.NewClient(client)}
}

// Search reads the group's dead-letter topic, then the topics of the keys. A record is sent again through
// the group's retry topic, so it runs out of order. If that topic is missing, sending creates it.
func (b *Broker) Search(ctx context.Context, s admin.Search, found func(admin.Message) bool) error {
	o := &b.listener.options
	topics, err := b.admin.ListTopics(ctx, append(s.Topics(), o.DeadLetterTopic)...)
	more := true
	for _, topic := range append([]string{o.DeadLetterTopic}, s.Topics()...) {
		if err == nil && more && topics.Has(topic) {
			err = b.read(ctx, topic, s, func(r *kgo.Record) bool {
				more = b.reportMatch(r, found)
				return more
			})
		}
	}
	if err != nil {
		return fmt.Errorf("kafkalistener: search: %w", err)
	}
	return nil
}

func (b *Broker) reportMatch(r *kgo.Record, found func(admin.Message) bool) (more bool) {
	o := &b.listener.options
	if r.Topic == o.DeadLetterTopic { // restore the original position, from which the default key is made
		r = original(r)
	}
	d, err := b.listener.consumer.Delivery(&item{record: r})
	return err != nil || found(admin.Message{
		Key: d.Key, Number: d.Message, ID: fmt.Sprintf("%d@%d", r.Partition, r.Offset), Sent: r.Timestamp,
		Send: func(ctx context.Context) error { return b.send(ctx, r) },
	})
}

func (b *Broker) send(ctx context.Context, r *kgo.Record) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	retry := b.listener.options.RetryTopic
	if err := b.createRetryTopic(ctx); err != nil {
		return err
	}
	waitForTopic := []kgo.Opt{kgo.UnknownTopicRetries(-1)} // brokers learn of a new topic a moment later
	producer, err := kgo.NewClient(slices.Concat(b.client.Opts(), producerOptions(), waitForTopic)...)
	if err != nil {
		return err
	}
	defer producer.Close()
	return produce(ctx, producer, forwardedRecord(r, retry, 0, 0, nil))
}

func (b *Broker) createRetryTopic(ctx context.Context) error {
	retry := b.listener.options.RetryTopic
	found, err := describe(ctx, b.admin, retry)
	if err == nil && !found.Topics.Has(retry) {
		_, err = create(ctx, b.admin, retry, 1)
	}
	return err
}

// read passes the last s.Depth records of each partition to visit, until it returns false. It uses read_committed.
func (b *Broker) read(ctx context.Context, topic string, s admin.Search, visit func(*kgo.Record) bool) error {
	from, to, err := b.searchRange(ctx, topic, s)
	if err != nil || len(to) == 0 {
		return err
	}
	reader, err := kgo.NewClient(append(slices.Clip(b.client.Opts()), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), // the last offset may be a transaction marker
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: from}))...)
	if err != nil {
		return err
	}
	defer reader.Close()
	for len(to) > 0 {
		poll, cancel := context.WithTimeout(ctx, requestTimeout)
		fetches := reader.PollFetches(poll)
		cancel()
		if fetches.Err() != nil {
			return fmt.Errorf("read %s: %w", topic, fetches.Err())
		}
		for r := range fetches.RecordsAll() {
			if !r.Attrs.IsControl() && !visit(r) {
				return nil
			}
			if r.Offset+1 >= to[r.Partition] {
				delete(to, r.Partition)
			}
		}
	}
	return nil
}

// searchRange returns the first offset and the end offset to search in each partition that is not empty.
func (b *Broker) searchRange(
	ctx context.Context, topic string, s admin.Search,
) (from map[int32]kgo.Offset, to map[int32]int64, _ error) {
	starts, errStarts := b.admin.ListStartOffsets(ctx, topic)
	ends, errEnds := b.admin.ListCommittedOffsets(ctx, topic)
	var partition int32
	var offset int64
	parts, _ := fmt.Sscanf(s.MessageID, "%d@%d", &partition, &offset) // the ID is optional
	from, to = map[int32]kgo.Offset{}, map[int32]int64{}
	for p, end := range ends[topic] {
		first, last := end.Offset-int64(s.Depth), end.Offset
		if parts == 2 && p == partition && topic != b.listener.options.DeadLetterTopic {
			first, last = offset, min(last, offset+1)
		}
		first = max(first, starts[topic][p].Offset)
		if first < last {
			from[p], to[p] = kgo.NewOffset().At(first), last
		}
	}
	return from, to, cmp.Or(errStarts, errEnds, starts.Error(), ends.Error())
}
