package listener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/admin"
)

// Broker is what operators need of RocketMQ for one consumer group. It is safe for concurrent use and
// keeps no connection.
type Broker struct {
	listener *DedupConcurrentListener
	servers  topicAdmin
}

var _ admin.Broker = (*Broker)(nil)

// Broker returns the brokers of l for package admin. Of o, only TLS and Credentials count. To send messages
// again, l needs Options.Producer.
func (l *DedupConcurrentListener) Broker(nameServers []string, o TopicOptions) *Broker {
	return &Broker{l, o.admin(nameServers)}
}

func (b *Broker) named(resource string) string {
	return inNamespace(b.listener.options.Namespace, resource)
}

// errEnough ends a search whose caller has all that it wants.
var errEnough = errors.New("listener: enough")

// search is one call of Search.
type search struct {
	*Broker
	wanted admin.Search
	found  func(admin.Message) bool
}

// Search looks in the broker's index of KEYS and message ids, then in the group's dead-letter queue, then in
// the topics from their ends. A message is sent again through the group's retry topic.
func (b *Broker) Search(ctx context.Context, wanted admin.Search, found func(admin.Message) bool) error {
	if b.listener.options.Producer == nil {
		return errors.New("listener: search: set Options.Producer to send messages again")
	}
	err := search{b, wanted, found}.run(ctx)
	if err == nil || errors.Is(err, errEnough) {
		return nil
	}
	return fmt.Errorf("listener: search: %w", err)
}

func (s search) run(ctx context.Context) error {
	places := []string{deadPrefix + s.named(s.listener.group)}
	for _, topic := range s.wanted.Topics() {
		if err := s.lookUp(ctx, topic); err != nil && !missing(err) {
			return err
		}
		places = append(places, s.named(topic))
	}
	for i, topic := range places {
		err := s.read(ctx, topic)
		closed := i == 0 && answered(err, remoting.NoPermission) // as dead-letter queues are before RocketMQ 4.9
		if err != nil && !missing(err) && !closed {
			return err
		}
	}
	return nil
}

// lookUp asks the index about the wanted keys of a topic.
func (s search) lookUp(ctx context.Context, topic string) error {
	route, err := s.servers.route(ctx, s.named(topic))
	if err != nil {
		return err
	}
	for _, k := range s.wanted.Keys {
		if k.Topic != topic {
			continue
		}
		for _, broker := range route.Brokers {
			body, err := s.servers.Call(ctx, broker.Master(), queryMessage, map[string]string{
				"topic": s.named(topic), "key": cmp.Or(s.wanted.MessageID, k.ID), "maxNum": "32",
				"beginTimestamp": "0", "endTimestamp": strconv.FormatInt(math.MaxInt64, 10),
			})
			if _, refused := errors.AsType[*remoting.CodeError](err); err != nil && !refused { // or it has none
				return err
			}
			if err := s.offer(body); err != nil {
				return err
			}
		}
	}
	return nil
}

// queue is the part of a queue that is not read yet.
type queue struct {
	master   string
	id       int
	from, to int64
}

// stride is how far a search goes back in one queue before it turns to the next.
const stride = 256

// read goes through all queues of a topic, from their ends.
func (s search) read(ctx context.Context, topic string) error {
	queues, err := s.queues(ctx, topic)
	for err == nil && len(queues) > 0 {
		q, last := queues[0], queues[0]
		last.from = max(q.from, q.to-stride)
		err = s.pull(ctx, topic, last)
		if q.to, queues = last.from, queues[1:]; q.to > q.from {
			queues = append(queues, q)
		}
	}
	return err
}

func (s search) queues(ctx context.Context, topic string) (all []queue, _ error) {
	route, err := s.servers.route(ctx, topic)
	if err != nil {
		return nil, err
	}
	for _, of := range route.Queues {
		for id := range of.Read {
			q := queue{master: route.Master(of.Broker), id: id}
			for code, offset := range map[int]*int64{getMinOffset: &q.from, getMaxOffset: &q.to} {
				fields := map[string]string{"topic": topic, "queueId": strconv.Itoa(id)}
				answer, err := s.servers.Ask(ctx, q.master, &remoting.Command{Code: code, ExtFields: fields})
				if err != nil {
					return nil, err
				}
				*offset, _ = strconv.ParseInt(answer.ExtFields["offset"], 10, 64) // 0 reads nothing
			}
			q.from = max(q.from, q.to-int64(s.wanted.Depth))
			all = append(all, q)
		}
	}
	return all, nil
}

// pull reads a part of a queue as RocketMQ's own tools do: in their group, and without a commit.
func (s search) pull(ctx context.Context, topic string, q queue) error {
	for q.from < q.to {
		answer, err := s.servers.Ask(ctx, q.master, &remoting.Command{Code: pullMessage, ExtFields: map[string]string{
			"consumerGroup": "TOOLS_CONSUMER", "topic": topic, "queueId": strconv.Itoa(q.id),
			"queueOffset": strconv.FormatInt(q.from, 10), "maxMsgNums": strconv.FormatInt(q.to-q.from, 10),
			"sysFlag": "4", "subscription": "*", "expressionType": "TAG", "subVersion": "0", // 4: with a subscription
			"commitOffset": "0", "suspendTimeoutMillis": "0",
		}})
		if err != nil {
			return err
		}
		if err := s.offer(answer.Body); err != nil {
			return err
		}
		next, _ := strconv.ParseInt(answer.ExtFields["nextBeginOffset"], 10, 64)
		q.from = max(next, q.from+1)
	}
	return nil
}

// offer passes on the messages of an answer that have a key.
func (s search) offer(body []byte) error {
	l := s.listener
	for _, m := range primitive.DecodeMessage(body) {
		m.Queue = &primitive.MessageQueue{Topic: m.Topic}
		if strings.HasPrefix(m.Topic, deadPrefix) {
			m.Topic = m.GetProperty(primitive.PropertyRetryTopic)
		}
		d, err := l.Delivery(m)
		send := func(ctx context.Context) error { return l.publish(ctx, l.copyOf(&item{msg: m}, retryPrefix)) }
		if err == nil && !s.found(admin.Message{
			Key: d.Key, Number: d.Message, ID: m.MsgId, Sent: time.UnixMilli(m.BornTimestamp), Send: send,
		}) {
			return errEnough
		}
	}
	return nil
}
