package listener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
)

// Broker is what operators need of RocketMQ for one consumer group. It is safe for concurrent use and
// keeps no connection.
type Broker struct {
	listener *DedupConcurrentListener
	servers  groupAdmin
}

var _ admin.Broker = (*Broker)(nil)

// Broker returns the brokers of l for package admin. Of o, only TLS and Credentials count.
func (l *DedupConcurrentListener) Broker(nameServers []string, o TopicOptions) *Broker {
	return &Broker{l, l.groupAdmin(o.admin(nameServers))}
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
	down   map[string]error // why brokers did not answer; those with a route are listed by name
}

// Search looks in the broker's index of KEYS and message ids, then in the group's dead-letter queue, then in
// the topics from their ends. A message is sent again through the group's retry topic. If a master is down, the
// other brokers are searched, and the error wraps [admin.ErrIncomplete].
func (b *Broker) Search(ctx context.Context, wanted admin.Search, found func(admin.Message) bool) error {
	s := search{b, wanted, found, map[string]error{}}
	err := s.run(ctx)
	if err == nil && len(s.down) > 0 {
		err = fmt.Errorf("%w: %w", admin.ErrIncomplete, errors.Join(slices.Collect(maps.Values(s.down))...))
	}
	if err == nil || errors.Is(err, errEnough) {
		return nil
	}
	return fmt.Errorf("listener: search: %w", err)
}

func (s search) run(ctx context.Context) error {
	for _, topic := range s.wanted.Topics() {
		if err := s.lookUp(ctx, topic); err != nil && !missing(err) {
			return err
		}
	}
	// The dead-letter queue may be missing, or closed to this account, as it is to all before RocketMQ 4.9.
	if err := s.read(ctx, deadPrefix+s.servers.group); err != nil && !refused(err) {
		return err
	}
	for _, topic := range s.wanted.Topics() {
		if err := s.read(ctx, s.named(topic)); err != nil && !missing(err) {
			return err
		}
	}
	return nil
}

// skipIfDown returns nil for the error of a broker that does not answer, and leaves that broker out from now on.
func (s search) skipIfDown(ctx context.Context, set queueSet, err error) error {
	if err == nil || refused(err) || errors.Is(err, errEnough) || ctx.Err() != nil {
		return err
	}
	s.down[set.broker] = fmt.Errorf("the master of %s does not answer: %w", set.broker, err)
	return nil
}

// lookUp asks the index about the wanted keys of a topic.
func (s search) lookUp(ctx context.Context, topic string) error {
	sets, err := s.servers.queueSets(ctx, s.named(topic))
	known, _ := s.servers.loadHistory(ctx, s.named(topic)) // it only improves the error
	for _, p := range s.servers.vanished(ctx, s.named(topic), known.masters, sets) {
		s.down[p.What] = p
	}
	for _, set := range sets {
		for _, k := range s.wanted.Keys {
			if err == nil && k.Topic == topic && s.down[set.broker] == nil {
				err = s.skipIfDown(ctx, set, s.query(ctx, set, cmp.Or(s.wanted.MessageID, k.ID)))
			}
		}
	}
	return err
}

func (s search) query(ctx context.Context, set queueSet, key string) error {
	answer, err := s.servers.request(ctx, queryMessage, set, 0, map[string]string{
		"key": key, "maxNum": "32", "beginTimestamp": "0", "endTimestamp": strconv.FormatInt(math.MaxInt64, 10),
	}, nil)
	switch {
	case refused(err): // the index does not have the key, or this is a proxy
		return nil
	case err != nil:
		return err
	}
	return s.offer(answer.Body)
}

// unread is the part of a queue that a search has not read yet.
type unread struct {
	set      queueSet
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
		if s.down[q.set.broker] == nil {
			err = s.skipIfDown(ctx, q.set, s.pull(ctx, last))
		}
		if q.to, queues = last.from, queues[1:]; q.to > q.from {
			queues = append(queues, q)
		}
	}
	return err
}

func (s search) queues(ctx context.Context, topic string) (all []unread, _ error) {
	sets, err := s.servers.queueSets(ctx, topic)
	for _, set := range sets {
		for id := 0; id < set.read && set.readable && err == nil && s.down[set.broker] == nil; id++ {
			p, _, failure := s.servers.position(ctx, set, id)
			all = append(all, unread{set, id, max(p.Oldest, p.End-int64(s.wanted.Depth)), p.End})
			err = s.skipIfDown(ctx, set, failure)
		}
	}
	return all, err
}

func (s search) pull(ctx context.Context, q unread) error {
	for q.from < q.to {
		body, next, err := s.servers.read(ctx, q.set, q.id, q.from, q.to-q.from)
		if err == nil {
			err = s.offer(body)
		}
		if err != nil {
			return err
		}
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
		send := func(ctx context.Context) error { return s.servers.send(ctx, l.copyOf(m, retryPrefix), 0) }
		if err == nil && !s.found(admin.Message{
			Key: d.Key, Number: d.Message, ID: m.MsgId, Sent: time.UnixMilli(m.BornTimestamp), Send: send,
		}) {
			return errEnough
		}
	}
	return nil
}
