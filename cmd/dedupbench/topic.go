package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/admin"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
)

// queues is the number of queues that get messages.
const queues = 8

// headSize is how many bytes of a body tell the numbers of the message and its key.
const headSize = 8

// sequence is the order of keys in a queue of n messages, with so many percent of copies.
// Copies come evenly in the second half, or behind half of the keys if most messages are
// copies. So they are copies of finished work, as most are in practice: one that meets its
// running original is sent back and comes again after seconds.
func sequence(n, percent int) (keys []int, distinct int) {
	copies := n * percent / 100
	head := n / 2
	if copies > head {
		head = (n - copies) / 2
	}
	for i := range n {
		place := i - head
		if copied := place * copies / (n - head); place >= 0 && (place+1)*copies/(n-head) > copied {
			keys = append(keys, copied%head)
			continue
		}
		keys = append(keys, distinct)
		distinct++
	}
	return keys, distinct
}

// message has the format that the contract promises.
func message(topic string, size, number, key int) *primitive.Message {
	body := slices.Repeat([]byte("x"), size)
	binary.BigEndian.PutUint32(body, uint32(number))
	binary.BigEndian.PutUint32(body[4:], uint32(key))
	return primitive.NewMessage(topic, body).WithKeys([]string{"order-" + strconv.Itoa(key)})
}

// numbers reads a body back.
func numbers(body []byte) (message, key int) {
	return int(binary.BigEndian.Uint32(body)), int(binary.BigEndian.Uint32(body[4:]))
}

// oneQueue is a selector that the producer's only user sets before each message.
type oneQueue struct{ number int }

func (q *oneQueue) Select(_ *primitive.Message, all []*primitive.MessageQueue, _ string) *primitive.MessageQueue {
	return all[q.number%len(all)]
}

// removeTopic deletes a topic. One that stays does no harm.
func (s *settings) removeTopic(name string) {
	a, err := admin.NewAdmin(admin.WithResolver(primitive.NewPassthroughResolver([]string{s.NameServer})))
	if err == nil {
		_ = a.DeleteTopic(context.Background(), admin.WithTopicDelete(name))
		_ = a.Close()
	}
}

// fill makes a topic with so many messages, of which so many percent are copies, and
// returns the number of keys. Nothing is sent twice: a doubled message would be a copy that
// nobody expects.
func (s *settings) fill(ctx context.Context, topic string, messages, percent int) (distinct int, err error) {
	if err := rmqadmin.CreateTopic(ctx, topic, queues, []string{s.NameServer}, rmqadmin.Options{}); err != nil {
		return 0, err
	}
	queue := new(oneQueue)
	p, err := rocketmq.NewProducer(
		producer.WithNsResolver(primitive.NewPassthroughResolver([]string{s.NameServer})),
		producer.WithGroupName(topic), producer.WithQueueSelector(queue), producer.WithRetry(0),
	)
	if err == nil {
		err = p.Start()
	}
	if err != nil {
		return 0, fmt.Errorf("producer: %w", err)
	}
	sent := 0
	for ; err == nil && queue.number < queues; queue.number++ {
		keys, fresh := sequence(messages*(queue.number+1)/queues-sent, percent)
		var msgs []*primitive.Message
		for i, key := range keys {
			msgs = append(msgs, message(topic, s.Size, sent+i, distinct+key))
		}
		for part := range slices.Chunk(msgs, max(1, min(100, 1<<20/s.Size))) {
			if _, err = p.SendSync(ctx, part...); err != nil {
				break
			}
		}
		sent, distinct = sent+len(keys), distinct+fresh
	}
	return distinct, errors.Join(err, p.Shutdown())
}
