package rmqadmin

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/health"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// Queues implements [inspect.Broker]. RocketMQ 4 reports a committed offset of 0 for a group that has none.
func (b *groupBroker) Queues(ctx context.Context, topic string) (all []inspect.Queue, _ error) {
	reader := b.servers.Pooled()
	defer reader.Pool.Close()
	name := b.topicName(topic)
	sets, err := reader.QueueSets(ctx, name)
	if err != nil && !rmq.IsRejected(err) {
		return nil, fmt.Errorf("rmqadmin: route of %s: %w", name, err)
	}
	unseen := b.unlistedMasters(ctx, topic, sets)
	switch {
	case err != nil && !rmq.IsTopicMissing(err):
		unseen = append(unseen, unreadable(rmq.QueueSet{Topic: name}, err))
	case err != nil && topic != inspect.RetryTopic && topic != inspect.DeadLetterTopic:
		unseen = append(unseen, fmt.Errorf("the topic %s does not exist, or all its brokers are down", name))
	}
	for _, set := range sets {
		queues, err := queuesOf(ctx, reader, topic, set)
		all = append(all, queues...)
		unseen = append(unseen, err)
	}
	return all, incomplete(ctx, unseen)
}

// topicName returns the name under which brokers know a topic.
func (b *groupBroker) topicName(topic string) string {
	switch topic {
	case inspect.RetryTopic:
		return rmq.RetryPrefix + b.servers.Group
	case inspect.DeadLetterTopic:
		return rmq.DeadLetterPrefix + b.servers.Group
	}
	return b.named(topic)
}

// unlistedMasters returns an error for each master that consumers have used and that is down. Name servers forget such
// a master, so its queues seem not to exist.
func (b *groupBroker) unlistedMasters(ctx context.Context, topic string, listed []rmq.QueueSet) (down []error) {
	consumed := topic
	if topic == inspect.DeadLetterTopic { // any broker that has retries can have dead letters
		consumed = inspect.RetryTopic
	}
	known, _ := b.servers.LoadHistory(ctx, b.topicName(consumed)) // callers notice a store that is down
	for _, p := range b.servers.AsTool().UnlistedMasters(ctx, b.topicName(topic), known.Masters, listed) {
		down = append(down, p)
	}
	return down
}

// queuesOf returns the queues of a topic on one broker.
func queuesOf(ctx context.Context, g rmq.GroupClient, topic string, set rmq.QueueSet) (all []inspect.Queue, _ error) {
	if !printable.Is(set.Broker) { // The names of its queues would be printed.
		return nil, fmt.Errorf("skipped broker %q because its name contains non-printable characters", set.Broker)
	}
	if !set.Readable {
		return nil, fmt.Errorf("%s does not allow reads: set its perm to 6 with mqadmin updateTopicPerm", set.Topic)
	}
	for id := range set.Read {
		p, found, err := g.ReadablePosition(ctx, set, id)
		if err != nil {
			return all, unreadable(set, err)
		}
		if !found {
			p.Offset = -1
		}
		all = append(all, inspect.Queue{
			Topic: topic, Name: p.Queue, Oldest: p.Oldest, End: p.End, Committed: p.Offset, CommitsOnReceipt: g.OverGRPC,
		})
	}
	closed, err := g.ClosedQueues(ctx, set)
	if err != nil {
		return all, unreadable(set, err)
	}
	for _, p := range closed {
		all = append(all, inspect.Queue{
			Topic: topic, Name: p.Queue, Oldest: p.Oldest, End: p.End, Committed: p.Offset, CommitsOnReceipt: g.OverGRPC,
			Closed: true,
		})
	}
	if p := rmq.UnreadProblem(set, closed); p != nil && topic != inspect.DeadLetterTopic { // Those are never consumed.
		return all, p
	}
	if set.Write > set.Read {
		return all, fmt.Errorf("only %d of the %d queues of %s on %s can be read: raise readQueueNums with mqadmin "+
			"updateTopic", set.Read, set.Write, set.Topic, set.Broker)
	}
	return all, nil
}

// OffsetAt implements [inspect.Broker] with a binary search. The broker's own search is not used, because RocketMQ 4
// returns the nearest message even if it is older, and a proxy may reject the request.
func (b *groupBroker) OffsetAt(ctx context.Context, q inspect.Queue, t time.Time) (int64, error) {
	reader := b.servers.Pooled()
	defer reader.Pool.Close()
	reader.KeepResets = true
	set, id, err := b.locate(ctx, q, routes{})
	if err != nil {
		return 0, incomplete(ctx, []error{err})
	}
	if id >= set.Read { // The queue cannot be read, but that does not matter if all its messages are older.
		position := health.Position{Offset: q.Committed, End: q.End}
		if older, err := reader.AllOlder(ctx, set, id, position, t); err != nil || !older {
			return 0, incomplete(ctx, []error{closedQueue(set)})
		}
		return q.End, nil
	}
	low := q.Oldest
	for high := q.End; low < high; {
		middle := low + (high-low)/2
		body, next, err := reader.Read(ctx, set, id, middle, 1)
		found, errDecode := rmq.DecodeFirst(body)
		switch {
		case err != nil:
			return 0, incomplete(ctx, []error{unreadable(set, err)})
		case errDecode != nil:
			return 0, incomplete(ctx, []error{fmt.Errorf("queue %s of %s: %w", q.Name, set.Topic, errDecode)})
		case next <= middle:
			return 0, incomplete(ctx, []error{missing(set, id, middle)})
		case found == nil || found.StoreTimestamp < t.UnixMilli(): // a deleted message counts as older than t
			low = middle + 1
		default:
			high = middle
		}
	}
	return low, nil
}

// routes caches name server responses by topic.
type routes map[string][]rmq.QueueSet

// locate returns the broker and the ID of a queue.
func (b *groupBroker) locate(ctx context.Context, q inspect.Queue, known routes) (_ rmq.QueueSet, id int, err error) {
	topic := b.topicName(q.Topic)
	if _, asked := known[topic]; !asked {
		if known[topic], err = b.servers.QueueSets(ctx, topic); err != nil {
			return rmq.QueueSet{}, 0, fmt.Errorf("route of %s: %w", topic, err)
		}
	}
	for _, set := range known[topic] {
		number, found := strings.CutPrefix(q.Name, set.Broker+"/")
		if id, err := strconv.Atoi(number); found && err == nil {
			return set, id, nil
		}
	}
	return rmq.QueueSet{}, 0, fmt.Errorf("the name servers do not list queue %q of %s", q.Name, topic)
}

// unreadable explains why a request to a broker has failed.
func unreadable(set rmq.QueueSet, err error) error {
	if rmq.IsRejected(err) {
		return fmt.Errorf("%s cannot be read: check the account's permissions and the topic's perm: %w", set.Topic, err)
	}
	return fmt.Errorf("the master of %s is not responding: %w", printable.Line(set.Broker), err)
}

func closedQueue(set rmq.QueueSet) error {
	return fmt.Errorf("%s has messages outside its read queues (readQueueNums=%d) on %s: raise readQueueNums with "+
		"mqadmin updateTopic", set.Topic, set.Read, set.Broker)
}

func missing(set rmq.QueueSet, id int, offset int64) error {
	return fmt.Errorf("queue %s of %s no longer contains offset %d", rmq.QueueName(set.Queue(id)), set.Topic, offset)
}

// incomplete returns an error that wraps inspect.ErrIncomplete and each distinct reason, or nil if all reasons are nil.
// If ctx has ended, that is the only reason.
func incomplete(ctx context.Context, reasons []error) error {
	var distinct []error
	seen := map[string]bool{}
	for _, err := range reasons {
		if err != nil && !seen[err.Error()] {
			seen[err.Error()] = true
			distinct = append(distinct, err)
		}
	}
	switch {
	case len(distinct) == 0:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("rmqadmin: %w", ctx.Err())
	}
	return fmt.Errorf("%w: %w", inspect.ErrIncomplete, errors.Join(distinct...))
}
