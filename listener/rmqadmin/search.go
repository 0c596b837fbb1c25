package rmqadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// errStopSearch ends a search early, when the callback passed to Broker.Search has returned false.
var errStopSearch = errors.New("rmqadmin: search stopped")

// search holds the state of one call of Broker.Search.
type search struct {
	*Broker
	reader rmq.GroupClient // keeps its connections, because a broker gives only 32 messages at a time
	wanted admin.Search
	found  func(admin.Message) bool
	down   map[string]error // the errors of brokers that did not answer, by broker name if it is known
	unread map[string]error // why a part of a topic was left out, by topic
}

// Search looks in the broker's index of KEYS and message ids, then in the group's dead-letter queue, then in
// the topics from their ends. A message is sent again through the group's retry topic. If a master is down, the
// other brokers are searched, and the error wraps [admin.ErrIncomplete]. A proxy has no index.
func (b *Broker) Search(ctx context.Context, wanted admin.Search, found func(admin.Message) bool) error {
	s := search{b, b.servers, wanted, found, map[string]error{}, map[string]error{}}
	s.reader.Pool = new(remoting.Pool)
	defer s.reader.Pool.Close()
	err := s.run(ctx)
	maps.Copy(s.down, s.unread)
	if err == nil && len(s.down) > 0 {
		err = fmt.Errorf("%w: %w", admin.ErrIncomplete, errors.Join(slices.Collect(maps.Values(s.down))...))
	}
	if err == nil || errors.Is(err, errStopSearch) {
		return nil
	}
	return fmt.Errorf("rmqadmin: search: %w", err)
}

func (s search) run(ctx context.Context) error {
	for _, topic := range s.wanted.Topics() {
		if err := s.lookUp(ctx, topic); err != nil && !rmq.IsTopicMissing(err) {
			return err
		}
	}
	if s.wanted.All {
		return s.readAll(ctx)
	}
	// The dead-letter queue may be missing, or closed to this account, as it is to all before RocketMQ 4.9.
	if err := s.read(ctx, rmq.DeadLetterPrefix+s.servers.Group); err != nil && !rmq.IsRefused(err) {
		return err
	}
	for _, topic := range s.wanted.Topics() {
		if err := s.read(ctx, s.named(topic)); err != nil && !rmq.IsTopicMissing(err) {
			return err
		}
	}
	return nil
}

// readAll scans the dead-letter queue, the retry topic and the topics side by side, so that a search that runs out of
// time has seen the newest messages of each.
func (s search) readAll(ctx context.Context) error {
	topics := []string{rmq.DeadLetterPrefix + s.servers.Group, rmq.RetryPrefix + s.servers.Group}
	for _, topic := range s.wanted.Topics() {
		topics = append(topics, s.named(topic))
	}
	var all []offsetRange
	for _, topic := range topics {
		queues, err := s.queues(ctx, topic)
		if err := s.skipIfRefused(topic, err); err != nil {
			return err
		}
		all = append(all, queues...)
	}
	return s.scan(ctx, all)
}

// skipIfRefused returns nil if Search.All is set and err means that the server refused to read the topic. It saves the
// error, to be reported at the end of the search, unless the topic does not exist. Otherwise it returns err.
func (s search) skipIfRefused(topic string, err error) error {
	if !s.wanted.All || !rmq.IsRefused(err) {
		return err
	}
	if !rmq.IsTopicMissing(err) {
		s.unread[topic] = fmt.Errorf("%s cannot be read: check the account's rights and the topic's perm: %w", topic, err)
	}
	return nil
}

// skipIfDown swallows the error of a broker that does not answer, and excludes that broker from the rest of the
// search.
func (s search) skipIfDown(ctx context.Context, set rmq.QueueSet, err error) error {
	if err == nil || rmq.IsRefused(err) || errors.Is(err, errStopSearch) || ctx.Err() != nil {
		return err
	}
	s.down[set.Broker] = fmt.Errorf("the master of %s does not answer: %w", set.Broker, err)
	return nil
}

// lookUp searches the brokers' message index for the wanted keys of one topic.
func (s search) lookUp(ctx context.Context, topic string) error {
	sets, err := s.servers.QueueSets(ctx, s.named(topic))
	known, _ := s.servers.LoadHistory(ctx, s.named(topic)) // without the history, the error only names fewer brokers
	for _, p := range s.servers.UnlistedMasters(ctx, s.named(topic), known.Masters, sets) {
		s.down[p.What] = p
	}
	for _, set := range sets {
		for _, k := range s.wanted.Keys {
			if err == nil && k.Topic == topic && s.down[set.Broker] == nil {
				err = s.skipIfDown(ctx, set, s.query(ctx, set, cmp.Or(s.wanted.MessageID, k.ID)))
			}
		}
	}
	return err
}

func (s search) query(ctx context.Context, set rmq.QueueSet, key string) error {
	answer, err := s.servers.Request(ctx, remoting.QueryMessage, set, 0, map[string]string{
		"key": key, "maxNum": "32", "beginTimestamp": "0", "endTimestamp": strconv.FormatInt(math.MaxInt64, 10),
	}, nil)
	switch {
	case rmq.IsRefused(err): // the index does not have the key, or this is a proxy
		return nil
	case err != nil:
		return err
	}
	return s.report(set, answer.Body)
}

// offsetRange is the part of a queue that a search has not read yet.
type offsetRange struct {
	set      rmq.QueueSet
	id       int
	from, to int64
}

// chunkSize is how many messages a search reads in one queue before it turns to the next queue.
const chunkSize = 256

func (s search) read(ctx context.Context, topic string) error {
	queues, err := s.queues(ctx, topic)
	if err != nil {
		return err
	}
	return s.scan(ctx, queues)
}

// scan reads the queues in turn, from the newest messages to the oldest.
func (s search) scan(ctx context.Context, queues []offsetRange) (err error) {
	for err == nil && len(queues) > 0 {
		q := queues[0]
		last := queues[0]
		last.from = max(q.from, q.to-chunkSize)
		if s.down[q.set.Broker] == nil {
			err = s.skipIfDown(ctx, q.set, s.pull(ctx, last))
		}
		q.to = last.from
		queues = queues[1:]
		if err == nil && q.to > q.from {
			queues = append(queues, q)
		}
		err = s.skipIfRefused(q.set.Topic, err)
	}
	return err
}

func (s search) queues(ctx context.Context, topic string) (all []offsetRange, _ error) {
	sets, err := s.servers.QueueSets(ctx, topic)
	for _, set := range sets {
		if s.wanted.All && !set.Readable {
			s.unread[topic] = fmt.Errorf("%s is closed for reading: give it perm 6 with mqadmin updateTopicPerm", topic)
		}
		for id := 0; id < set.Read && set.Readable && err == nil && s.down[set.Broker] == nil; id++ {
			p, _, failure := s.reader.Position(ctx, set, id)
			all = append(all, offsetRange{set, id, max(p.Oldest, p.End-int64(s.wanted.Depth)), p.End})
			if s.wanted.All && p.End-p.Oldest > int64(s.wanted.Depth) {
				s.unread[topic] = fmt.Errorf("only the latest %d messages of each queue of %s were read", s.wanted.Depth, topic)
			}
			err = s.skipIfDown(ctx, set, failure)
		}
	}
	return all, err
}

func (s search) pull(ctx context.Context, q offsetRange) error {
	for q.from < q.to {
		body, next, err := s.reader.Read(ctx, q.set, q.id, q.from, q.to-q.from)
		if err == nil {
			err = s.report(q.set, body)
		}
		if err != nil {
			return err
		}
		q.from = max(next, q.from+1)
	}
	return nil
}

// report decodes the messages in a broker's response, and passes each with its idempotency key to Search's callback.
func (s search) report(from rmq.QueueSet, body []byte) error {
	for _, m := range primitive.DecodeMessage(body) {
		m.Queue = &primitive.MessageQueue{Topic: m.Topic}
		dead := m.Topic == rmq.DeadLetterPrefix+s.servers.Group
		retries := int(m.ReconsumeTimes)
		if dead { // the broker counts the move to the dead-letter queue as one more retry
			m.Topic = m.GetProperty(primitive.PropertyRetryTopic)
			retries = max(retries-1, 0)
		}
		d, err := core.DeliveryOf(s.listener, m)
		send := func(ctx context.Context) error { return s.servers.Replay(ctx, from, m) }
		if (err == nil || s.wanted.All) && !s.found(admin.Message{
			Key: d.Key, Number: d.Message, ID: m.MsgId, Sent: time.UnixMilli(m.BornTimestamp), Send: send,
			Retries: retries, Dead: dead, Body: m.Body, Fingerprint: d.Fingerprint,
		}) {
			return errStopSearch
		}
	}
	return nil
}
