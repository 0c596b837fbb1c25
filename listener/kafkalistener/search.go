package kafkalistener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
)

// offsetRange is the half-open range [from, to) of offsets in a partition.
type offsetRange struct{ from, to int64 }

// firstRound is how many of the latest records of each partition a search reads first. Every further round goes back
// four times as far, so a search that runs out of time has seen the newest records.
const firstRound = 1000

// Search reads the group's dead-letter topic and the topics of the keys, from their ends. A record is sent again
// through the group's retry topic, so it runs out of order. If that topic is missing, sending creates it.
func (b *Broker) Search(ctx context.Context, s admin.Search, found func(admin.Message) bool) error {
	unread, leftOut, err := b.searchRanges(ctx, s)
	more := true
	for size := int64(firstRound); err == nil && more && len(unread) > 0; size *= 4 {
		err = b.read(ctx, takeLatest(unread, size), func(r *kgo.Record) bool {
			more = b.reportMatch(r, s.All, found)
			return more
		})
	}
	if err == nil && s.All && len(leftOut) > 0 {
		err = fmt.Errorf("%w: %w", admin.ErrIncomplete, errors.Join(leftOut...))
	}
	if err != nil {
		return fmt.Errorf("kafkalistener: search: %w", err)
	}
	return nil
}

// searchRanges returns the offsets to search in each partition that is not empty, and why others are left out.
func (b *Broker) searchRanges(
	ctx context.Context, s admin.Search,
) (ranges map[topicPartition]offsetRange, leftOut []error, _ error) {
	names := append(s.Topics(), b.listener.options.DeadLetterTopic)
	if s.All {
		names = append(names, b.listener.options.RetryTopic)
	}
	ranges = map[topicPartition]offsetRange{}
	for _, topic := range names {
		older, err := b.addRanges(ctx, ranges, topic, s)
		switch {
		case err != nil && s.All && isRefusal(err):
			leftOut = append(leftOut, fmt.Errorf("%s cannot be read: %w", topic, err))
		case err != nil:
			return nil, nil, err
		case older:
			leftOut = append(leftOut, fmt.Errorf("only the latest %d records of each partition of %s were read", s.Depth, topic))
		}
	}
	return ranges, leftOut, nil
}

// isRefusal reports whether Kafka has answered with an error code, such as that of a missing right.
func isRefusal(err error) bool {
	_, refused := errors.AsType[*kerr.Error](err)
	return refused
}

// addRanges adds the offsets to search in one topic to ranges, and reports whether the topic has older records.
func (b *Broker) addRanges(
	ctx context.Context, ranges map[topicPartition]offsetRange, topic string, s admin.Search,
) (older bool, _ error) {
	topics, err := b.admin.ListTopics(ctx, topic)
	if err != nil || !topics.Has(topic) {
		return false, err
	}
	starts, errStarts := b.admin.ListStartOffsets(ctx, topic)
	ends, errEnds := b.admin.ListCommittedOffsets(ctx, topic)
	if err := cmp.Or(errStarts, errEnds, starts.Error(), ends.Error()); err != nil {
		return false, err
	}
	var partition int32
	var offset int64
	parts, _ := fmt.Sscanf(s.MessageID, "%d@%d", &partition, &offset) // the ID is optional
	for p, end := range ends[topic] {
		first := end.Offset - int64(s.Depth)
		last := end.Offset
		if parts == 2 && p == partition && topic != b.listener.options.DeadLetterTopic {
			first = offset
			last = min(last, offset+1)
		}
		older = older || first > starts[topic][p].Offset
		first = max(first, starts[topic][p].Offset)
		if first < last {
			ranges[topicPartition{topic, p}] = offsetRange{first, last}
		}
	}
	return older, nil
}

// takeLatest removes the last n offsets from each range, and returns them.
func takeLatest(ranges map[topicPartition]offsetRange, n int64) map[topicPartition]offsetRange {
	latest := map[topicPartition]offsetRange{}
	for p, r := range ranges {
		cut := max(r.from, r.to-n)
		latest[p] = offsetRange{cut, r.to}
		ranges[p] = offsetRange{r.from, cut}
		if cut == r.from {
			delete(ranges, p)
		}
	}
	return latest
}

// read passes the committed records in ranges to visit, until it returns false. It deletes the finished ranges.
func (b *Broker) read(ctx context.Context, ranges map[topicPartition]offsetRange, visit func(*kgo.Record) bool) error {
	reader, err := b.newClient(kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), // the last offset may be a transaction marker
		kgo.ConsumePartitions(firstOffsets(ranges)))
	if err != nil {
		return err
	}
	defer reader.Close()
	for len(ranges) > 0 {
		poll, cancel := context.WithTimeout(ctx, requestTimeout)
		fetches := reader.PollFetches(poll)
		cancel()
		for r := range fetches.RecordsAll() {
			p := topicPartition{r.Topic, r.Partition}
			wanted, open := ranges[p]
			if open && r.Offset < wanted.to && !r.Attrs.IsControl() && !visit(r) {
				return nil
			}
			if open && r.Offset+1 >= wanted.to {
				delete(ranges, p)
				reader.PauseFetchPartitions(map[string][]int32{r.Topic: {r.Partition}})
			}
		}
		if failed := fetches.Errors(); len(failed) > 0 {
			return fmt.Errorf("read %s: %w", cmp.Or(failed[0].Topic, "records"), failed[0].Err)
		}
	}
	return nil
}

func firstOffsets(ranges map[topicPartition]offsetRange) map[string]map[int32]kgo.Offset {
	offsets := map[string]map[int32]kgo.Offset{}
	for p, r := range ranges {
		if offsets[p.topic] == nil {
			offsets[p.topic] = map[int32]kgo.Offset{}
		}
		offsets[p.topic][p.partition] = kgo.NewOffset().At(r.from)
	}
	return offsets
}

func (b *Broker) reportMatch(r *kgo.Record, all bool, found func(admin.Message) bool) (more bool) {
	o := &b.listener.options
	dead := r.Topic == o.DeadLetterTopic
	retries := 0
	if dead || r.Topic == o.RetryTopic { // restore the original position, from which the default key is made
		_, added := splitHeaders(r)
		retries, _ = strconv.Atoi(added[headerRetries]) // a malformed header counts as 0
		r = original(r)
	}
	d, err := consumer.DeliveryOf(b.listener.consumer, &item{record: r})
	return (err != nil && !all) || found(admin.Message{
		Key: d.Key, Number: d.Message, ID: fmt.Sprintf("%d@%d", r.Partition, r.Offset), Sent: r.Timestamp,
		Retries: retries, Dead: dead, Body: r.Value, Fingerprint: d.Fingerprint,
		Send: func(ctx context.Context) error { return b.send(ctx, r) },
	})
}
