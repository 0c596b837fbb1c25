package rmqadmin

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/grpcmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

const (
	parallelPulls = 8   // limits the connections to each broker, and the responses that wait in memory
	pullSize      = 256 // messages; a broker with default settings gives at most 32
)

// cursor is the state of one range during a Read. It belongs to one goroutine at a time.
type cursor struct {
	inspect.Range // the offsets that are not pulled yet
	set           rmq.QueueSet
	id            int
	body          []byte // the messages of the latest pull
	err           error  // the first reason why messages of the range were left out
}

// Read implements [inspect.Broker]. It pulls as the group TOOLS_CONSUMER or, if the broker rejects that, as the
// listener's group.
func (b *groupBroker) Read(ctx context.Context, ranges []inspect.Range, visit func(inspect.Message) bool) error {
	waiting, unseen := b.cursors(ctx, ranges)
	open := len(waiting)
	pulled := make(chan *cursor)
	var workers sync.WaitGroup
	defer workers.Wait()
	defer close(waiting)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for range min(open, parallelPulls) {
		workers.Go(func() { b.pullAll(ctx, waiting, pulled) })
	}
	for open > 0 {
		select {
		case <-ctx.Done():
			return fmt.Errorf("rmqadmin: %w", ctx.Err())
		case c := <-pulled:
			got := *c
			c.body = nil
			if c.From < c.To {
				waiting <- c // its next pull runs while these messages are visited
			} else {
				open--
				unseen = append(unseen, c.err)
			}
			for m, err := range rmq.Decode(got.body) {
				if err != nil {
					unseen = append(unseen, fmt.Errorf("queue %s of %s: %w", got.Queue.Name, got.set.Topic, err))
					continue
				}
				if m.QueueOffset < got.To && !visit(b.message(got.Queue.Topic, got.set, m)) {
					return nil
				}
			}
		}
	}
	return incomplete(ctx, unseen)
}

// cursors returns a channel with a cursor for each range that is not empty, and the errors of unknown queues.
func (b *groupBroker) cursors(ctx context.Context, ranges []inspect.Range) (_ chan *cursor, unseen []error) {
	cursors := make(chan *cursor, len(ranges))
	known := routes{}
	for _, r := range ranges {
		if r.From >= r.To {
			continue
		}
		set, id, err := b.locate(ctx, r.Queue, known)
		if err == nil && id >= set.Read {
			err = closedQueue(set)
		}
		if err != nil {
			unseen = append(unseen, err)
			continue
		}
		cursors <- &cursor{Range: r, set: set, id: id}
	}
	return cursors, unseen
}

// pullAll pulls once for each cursor that it gets from waiting, and passes it on to pulled.
func (b *groupBroker) pullAll(ctx context.Context, waiting <-chan *cursor, pulled chan<- *cursor) {
	reader := b.servers.Pooled()
	defer reader.Pool.Close()
	for c := range waiting {
		c.pull(ctx, reader)
		select {
		case pulled <- c:
		case <-ctx.Done():
			return
		}
	}
}

// pull gets the next messages of the range. It continues past deleted messages, and ends the range after an error.
func (c *cursor) pull(ctx context.Context, reader rmq.GroupClient) {
	reader.KeepResets = c.Optional
	body, next, err := reader.Read(ctx, c.set, c.id, c.From, min(c.To-c.From, pullSize))
	switch {
	case err != nil:
		c.err = cmp.Or(c.err, unreadable(c.set, err))
	case firstOffset(body) != c.From:
		c.err = cmp.Or(c.err, missing(c.set, c.id, c.From))
	}
	if err != nil || next <= c.From {
		next = c.To
	}
	c.body = body
	c.From = next
}

// firstOffset returns the queue offset of the first message in a broker's response, or -1 if it has none.
func firstOffset(body []byte) int64 {
	const at = 20 // after the size, the magic code, the checksum, the queue ID and the flag
	if len(body) < at+8 {
		return -1
	}
	return int64(binary.BigEndian.Uint64(body[at:]))
}

// LookUp implements [inspect.Broker] with the brokers' index of KEYS and message IDs. A proxy has no index.
func (b *groupBroker) LookUp(ctx context.Context, topic string, ids []string, visit func(inspect.Message) bool) error {
	reader := b.servers.Pooled()
	defer reader.Pool.Close()
	sets, err := reader.QueueSets(ctx, b.topicName(topic))
	if err != nil && !rmq.IsRejected(err) {
		return fmt.Errorf("rmqadmin: route of %s: %w", topic, err)
	}
	var unseen []error
	for _, set := range sets {
		for _, id := range ids {
			response, err := reader.Request(ctx, remoting.QueryMessage, set, 0, map[string]string{
				"key": id, "maxNum": "32", "beginTimestamp": "0", "endTimestamp": strconv.FormatInt(math.MaxInt64, 10),
			}, nil)
			if rmq.IsRejected(err) { // the index does not have the key, or this is a proxy
				continue
			}
			if err != nil {
				unseen = append(unseen, unreadable(set, err))
				break
			}
			for m, err := range rmq.Decode(response.Body) {
				if err != nil {
					unseen = append(unseen, fmt.Errorf("index of %s: %w", set.Topic, err))
					continue
				}
				if m.Topic != set.Topic { // the index compares only hashes
					continue
				}
				if b.servers.OverGRPC && !isInQueue(ctx, reader, set, m) {
					continue
				}
				if !visit(b.message(topic, set, m)) {
					return nil
				}
			}
		}
	}
	return incomplete(ctx, unseen)
}

// KeySetting implements [inspect.Broker].
func (b *groupBroker) KeySetting(topic string) string {
	if b.servers.OverGRPC {
		return b.grpc.KeyName(topic)
	}
	return core.KeyNameOf(b.listener, topic)
}

// message converts a stored message, and computes its key as a consumer would.
func (b *groupBroker) message(topic string, set rmq.QueueSet, m *primitive.MessageExt) inspect.Message {
	*m.Queue = set.Queue(m.Queue.QueueId)
	dead := topic == inspect.DeadLetterTopic
	retries := int(m.ReconsumeTimes)
	if dead { // the broker counts the move to the dead-letter queue as one more retry
		m.Topic = rmq.TopicOfDeadLetter(m, b.servers.Group)
		retries = max(retries-1, 0)
	}
	d, otherNumber, err := b.deliveryOf(m, dead)
	sequence, born := rmq.FirstStored(m)
	if born < 0 || born > 1<<47 { // The publisher sets this time, and JSON has only the years 0 to 9999.
		born = m.StoreTimestamp
	}
	found := inspect.Message{
		Key: d.Key, Number: d.Message, ID: m.MsgId, Sent: time.UnixMilli(born), Sequence: sequence, Tag: m.GetTags(),
		Topic: topic, Queue: rmq.QueueName(*m.Queue), Offset: m.QueueOffset, Stored: time.UnixMilli(m.StoreTimestamp),
		Policy: d.Policy, Err: err, OtherNumber: otherNumber,
		Retries: retries, Dead: dead, Body: m.Body, Fingerprint: d.Fingerprint,
	}
	switch {
	case !b.servers.OverGRPC:
		found.Ordered = d.Ordered
		found.OrderKey = rmq.FirstQueue(m)
		found.Send = func(ctx context.Context) error { return b.servers.Replay(ctx, set, m) }
	case !dead && topic != inspect.RetryTopic: // A retry of such a copy would go to a topic that no consumer reads.
		found.Send = func(ctx context.Context) error { return b.servers.Redeliver(ctx, set, m.Queue.QueueId, m.QueueOffset) }
	}
	return found
}

// deliveryOf returns the key and the policy of a message, and its inspect.Message.OtherNumber. It decompresses m in
// place. The error says why m would not run.
func (b *groupBroker) deliveryOf(m *primitive.MessageExt, dead bool) (d dedup.Delivery, otherNumber uint64, err error) {
	if b.servers.OverGRPC {
		d, err = b.grpcDeliveryOf(m)
		return d, rmq.StoredNumber(m), err
	}
	d, err = core.DeliveryOf(b.listener, m)
	if dead { // Hashing every body would slow down an audit.
		otherNumber = grpcmsg.Number(m.MsgId, m.Body)
	}
	return d, otherNumber, err
}
