package rmq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/health"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/keycheck"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
)

// GroupClient sends requests on behalf of one consumer group.
type GroupClient struct {
	Client
	Group        string // with its namespace
	Orderly      bool
	OverGRPC     bool // the members consume through a proxy, so brokers cannot see them
	KeepResets   bool // Read fails if it could cancel an offset reset
	Health       *health.Reporter
	Keys         *keycheck.Checker
	namespace    string
	application  string
	behindProxy  *atomic.Bool // a request has shown that the servers are a proxy
	toolRejected *atomic.Bool // Read had to use the listener's group; nil unless the client is Pooled
	cache        *sync.Map    // used by once; only Caching sets it
}

// requestTimeout is long enough for a busy broker to respond during startup or to accept a large message.
const requestTimeout = 10 * time.Second

// NewGroupClient returns a client for the consumer group of a listener.
func NewGroupClient(c Client, s Settings) GroupClient {
	c.Timeout = requestTimeout
	return GroupClient{
		Client: c, Group: s.QualifiedGroup(), Orderly: s.Orderly, Health: s.Health, Keys: s.Keys,
		namespace: s.Namespace, application: s.Application, behindProxy: new(atomic.Bool),
	}
}

// Pooled returns a client that reuses its connections, for making many reads. Close its Pool afterwards.
func (g GroupClient) Pooled() GroupClient {
	g.Pool = new(remoting.Pool)
	g.toolRejected = new(atomic.Bool)
	return g
}

// AsTool returns a client for the consumer group that RocketMQ's own tools use. Every broker has that group, so a pull
// does not create it.
func (g GroupClient) AsTool() GroupClient {
	g.Group = settings.ToolsGroup
	return g
}

// QueueSet describes the queues of one topic on one broker. Their IDs start at 0.
type QueueSet struct {
	Topic, Broker string
	Master        string // host:port; "" while the broker has only slaves
	Read, Write   int    // how many queues consumers and producers use
	Readable      bool   // the topic's permissions let consumers read it
	Writable      bool   // the topic's permissions let producers write to it
}

// Queue returns the queue with this ID.
func (s QueueSet) Queue(id int) primitive.MessageQueue {
	return primitive.MessageQueue{Topic: s.Topic, BrokerName: s.Broker, QueueId: id}
}

// QueueName returns the name of a queue in logs and findings, such as "broker-a/3".
func QueueName(q primitive.MessageQueue) string { return q.BrokerName + "/" + strconv.Itoa(q.QueueId) }

var errNoMaster = errors.New("the name servers list no master for this broker")

// QueueSets returns the queues of a topic on each of its brokers.
func (c Client) QueueSets(ctx context.Context, topic string) (sets []QueueSet, _ error) {
	const (
		permRead  = 4
		permWrite = 2
	)
	route, err := c.Route(ctx, topic)
	for _, q := range route.Queues {
		sets = append(sets, QueueSet{
			Topic: topic, Broker: q.Broker, Master: route.Master(q.Broker), Read: q.Read, Write: q.Write,
			Readable: q.Perm&permRead != 0, Writable: q.Perm&permWrite != 0,
		})
	}
	return sets, err
}

// Request sends a request about one queue to the queue's master. It includes the broker's name, which a RocketMQ
// proxy needs.
func (g GroupClient) Request(
	ctx context.Context, code int, s QueueSet, id int, more map[string]string, body []byte,
) (*remoting.Command, error) {
	if s.Master == "" {
		return nil, errNoMaster
	}
	fields := map[string]string{"topic": s.Topic, "queueId": strconv.Itoa(id), "bname": s.Broker, "consumerGroup": g.Group}
	maps.Copy(fields, more)
	return g.Ask(ctx, s.Master, &remoting.Command{Code: code, ExtFields: fields, Body: body})
}

// offset sends a request about one queue, such as MaxOffset, and parses the offset in the response.
func (g GroupClient) offset(ctx context.Context, code int, s QueueSet, id int, more map[string]string) (int64, error) {
	response, err := g.Request(ctx, code, s, id, more, nil)
	if err != nil {
		return 0, err
	}
	offset, err := strconv.ParseInt(response.ExtFields["offset"], 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%s: response to request %d: %w", s.Master, code, err)
	}
	return offset, nil
}

// committed returns the group's committed offset in a queue, or 0 and false if it has none. RocketMQ 4 returns 0 and
// true for a queue without an offset if nothing was deleted from that queue yet.
func (g GroupClient) committed(ctx context.Context, s QueueSet, id int) (_ int64, found bool, _ error) {
	offset, err := g.offset(ctx, remoting.QueryOffset, s, id, map[string]string{"setZeroIfNotFound": "false"})
	if HasCode(err, remoting.OffsetNotFound) {
		return 0, false, nil
	}
	return offset, err == nil, err
}

// AllOlder reports whether all messages of a queue were stored before t, without reading them. RocketMQ 4 finds the
// nearest message even if it is older, so there the last message counts as older if the group has consumed it.
func (g GroupClient) AllOlder(ctx context.Context, s QueueSet, id int, p health.Position, t time.Time) (bool, error) {
	offset, err := g.offsetAt(ctx, s, id, t.UnixMilli())
	if err != nil {
		return false, err
	}
	if offset == p.End-1 && p.Offset >= p.End {
		return g.isV4(ctx, s)
	}
	return offset >= p.End, nil
}

// offsetAt returns the offset of the first message stored at or after a time in Unix milliseconds. RocketMQ 4 returns
// that of the nearest message.
func (g GroupClient) offsetAt(ctx context.Context, s QueueSet, id int, storeTime int64) (int64, error) {
	return g.offset(ctx, remoting.SearchOffset, s, id, map[string]string{"timestamp": strconv.FormatInt(storeTime, 10)})
}

// isV4 reports whether the broker of s runs RocketMQ 4. Only that version has an offset for a missing queue.
func (g GroupClient) isV4(ctx context.Context, s QueueSet) (bool, error) {
	return once(g, "version of "+s.Broker, func() (bool, error) {
		_, found, err := g.committed(ctx, s, markerQueue+1)
		return found, err
	})
}

// Commit stores the group's offset in one queue.
func (g GroupClient) Commit(ctx context.Context, s QueueSet, id int, offset int64) error {
	fields := map[string]string{"commitOffset": strconv.FormatInt(offset, 10)}
	_, err := g.Request(ctx, remoting.UpdateOffset, s, id, fields, nil)
	return err
}

// Position returns the group's offset in a queue with the queue's oldest and end offsets, and whether the group has
// an offset there. The end is read last, so that an offset which advances meanwhile does not seem to lie past it.
func (g GroupClient) Position(ctx context.Context, s QueueSet, id int) (p health.Position, found bool, err error) {
	p = health.Position{Topic: s.Topic, Queue: QueueName(s.Queue(id))}
	p.Offset, found, err = g.committed(ctx, s, id)
	if err == nil {
		err = g.readRange(ctx, s, id, &p)
	}
	return p, found, err
}

// readRange sets p.Oldest and p.End.
func (g GroupClient) readRange(ctx context.Context, s QueueSet, id int, p *health.Position) (err error) {
	p.Oldest, err = g.offset(ctx, remoting.MinOffset, s, id, nil)
	if err == nil {
		p.End, err = g.offset(ctx, remoting.MaxOffset, s, id, nil)
	}
	return err
}

// ExactPosition is like Position, but also finds the true oldest offset on RocketMQ 4. That version does not advance
// the oldest offset of a queue that retention has emptied, so only a pull reveals it.
func (g GroupClient) ExactPosition(ctx context.Context, s QueueSet, id int) (health.Position, bool, error) {
	p, found, err := g.Position(ctx, s, id)
	if err == nil {
		err = g.makeExact(ctx, s, id, &p)
	}
	return p, found, err
}

// makeExact refines a result of Position as described for ExactPosition.
func (g GroupClient) makeExact(ctx context.Context, s QueueSet, id int, p *health.Position) error {
	if p.Offset >= p.End {
		return nil
	}
	return unlessRejected(g.raiseOldest(ctx, s, id, p, max(p.Offset, p.Oldest)))
}

// ReadablePosition is like ExactPosition, but the oldest offset is exact even if the group has consumed past it.
func (g GroupClient) ReadablePosition(ctx context.Context, s QueueSet, id int) (health.Position, bool, error) {
	p, found, err := g.Position(ctx, s, id)
	if err != nil || p.Oldest >= p.End {
		return p, found, err
	}
	err = g.raiseOldest(ctx, s, id, &p, p.Oldest)
	return p, found, unlessRejected(err)
}

// raiseOldest corrects p.Oldest if the broker runs RocketMQ 4 and has deleted the message at the offset from.
func (g GroupClient) raiseOldest(ctx context.Context, s QueueSet, id int, p *health.Position, from int64) error {
	v4, err := g.isV4(ctx, s)
	for ; v4 && from < p.End; from = p.Oldest {
		body, next, err := g.Read(ctx, s, id, from, 1)
		if len(body) > 0 {
			next-- // the offset of the message that was returned
		}
		if next <= from {
			return err
		}
		p.Oldest = min(next, p.End)
	}
	return err
}

// Read pulls messages as the consumer group of RocketMQ's own tools. If the broker rejects that, it pulls as the
// listener's group, and a Pooled client keeps doing so.
func (g GroupClient) Read(ctx context.Context, s QueueSet, id int, from, n int64) (body []byte, next int64, err error) {
	if g.toolRejected == nil || !g.toolRejected.Load() {
		body, next, err = g.AsTool().pull(ctx, s, id, from, n, consumer.MessageSelector{})
		if !IsRejected(err) {
			return body, next, err
		}
		if g.KeepResets && g.pullCancelsReset(ctx, s) {
			return nil, 0, fmt.Errorf("while %s has members, the account needs permission for the group %s: %w",
				g.Group, settings.ToolsGroup, err)
		}
	}
	body, next, err = g.pull(ctx, s, id, from, n, consumer.MessageSelector{})
	if g.toolRejected != nil {
		g.toolRejected.Store(err == nil)
	}
	return body, next, err
}

// pullCancelsReset reports whether a pull as the listener's group may cancel an offset reset. RocketMQ 5 reports a
// reset only to the first pull, and a member that has missed it commits its old offset again.
func (g GroupClient) pullCancelsReset(ctx context.Context, s QueueSet) bool {
	if g.Group == settings.ToolsGroup || s.Topic == DeadLetterPrefix+g.Group {
		return false
	}
	if g.OverGRPC {
		return true
	}
	if v4, _ := g.isV4(ctx, s); v4 { // after an error it may be RocketMQ 5
		return false
	}
	_, err := g.Call(ctx, s.Master, remoting.GetConnections, map[string]string{"consumerGroup": g.Group})
	return !HasCode(err, remoting.NotOnline)
}

// pull reads up to n messages without committing or waiting. An empty response is not an error.
func (g GroupClient) pull(
	ctx context.Context, s QueueSet, id int, from, n int64, selector consumer.MessageSelector,
) (body []byte, next int64, _ error) {
	fields := map[string]string{
		"queueOffset": strconv.FormatInt(from, 10), "maxMsgNums": strconv.FormatInt(n, 10),
		"subscription": cmp.Or(selector.Expression, "*"), "expressionType": string(cmp.Or(selector.Type, consumer.TAG)),
		"sysFlag": "4", "subVersion": "0", "commitOffset": "0", "suspendTimeoutMillis": "0", // 4: with a subscription
	}
	response, err := g.Request(ctx, remoting.PullMessage, s, id, fields, nil)
	if err != nil && strings.Contains(err.Error(), "OFFSET_RESET") { // reported once after a manual reset
		response, err = g.Request(ctx, remoting.PullMessage, s, id, fields, nil)
	}
	if empty, ok := errors.AsType[*remoting.CodeError](err); ok && empty.Fields["nextBeginOffset"] != "" {
		response = &remoting.Command{ExtFields: empty.Fields}
		err = nil
	}
	if err != nil {
		return nil, 0, err
	}
	next, _ = strconv.ParseInt(response.ExtFields["nextBeginOffset"], 10, 64) // after a parse error, 0 means no progress
	return response.Body, next, nil
}

// CheckFilter returns an error if a broker of the topic rejects an SQL92 filter. The client would not report that,
// and would repeat its pulls forever.
func (g GroupClient) CheckFilter(ctx context.Context, topic string, selector consumer.MessageSelector) error {
	if selector.Type == consumer.TAG {
		return nil
	}
	sets, _ := g.QueueSets(ctx, topic) // PrepareOffsets has already reported a missing route
	for _, s := range sets {
		end, err := g.offset(ctx, remoting.MaxOffset, s, 0, nil)
		if err != nil || !s.Readable || s.Read == 0 {
			continue
		}
		_, _, err = g.pull(ctx, s, 0, end, 1, selector)
		if IsRejected(err) {
			return fmt.Errorf("%s rejected the filter for %s: correct it, or set enablePropertyFilter=true on the "+
				"broker: %w", s.Broker, topic, err)
		}
	}
	return nil
}

// checkPull tests whether the broker lets the group pull from a topic, and may auto-create the group as any pull
// does. It asks for a queue that does not exist, which the broker checks after the permissions. Pulling from a real
// queue would swallow an operator's pending offset reset, which the broker reports only once.
func (g GroupClient) checkPull(ctx context.Context, s QueueSet) error {
	_, _, err := g.pull(ctx, s, markerQueue, 0, 1, consumer.MessageSelector{})
	if rejection, ok := errors.AsType[*remoting.CodeError](err); ok && strings.Contains(rejection.Remark, "is illegal") {
		return nil
	}
	return err
}
