package rmq

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
)

const (
	// routeInterval is how often a Publisher looks up the route of the retry topic.
	routeInterval = 10 * time.Second
	// maxRouteAge is how long it uses a route while the name servers do not respond. A broker may have become read-only
	// in that time, and "Remove a broker" in docs/maintenance.md waits only a minute for cached routes.
	maxRouteAge = 30 * time.Second
	// maxProbeAge is how long it remembers whether a broker accepts requests for a retry.
	maxProbeAge = time.Second
)

// ErrSkipped means that [Publisher.TrySend] has sent nothing.
var ErrSkipped = errors.New("the route of the retry topic is unknown, or its brokers have failed recently")

// Publisher sends a group's retries and dead letters to its brokers. It is safe for concurrent use.
type Publisher struct {
	Brokers GroupClient // for the sends
	Lookups GroupClient // for the other requests; it should be Caching, with a shorter timeout

	route   atomic.Pointer[retryRoute]
	breaker circuitBreaker
	probes  sync.Map // of *probe, by broker name
}

type retryRoute struct {
	sets    []QueueSet
	fetched time.Time
}

// Run calls Refresh periodically until ctx ends.
func (p *Publisher) Run(ctx context.Context) {
	for sleep.For(ctx, routeInterval) {
		p.Refresh(ctx)
	}
}

// Refresh remembers the route of the retry topic, so that no send has to wait for a name server.
func (p *Publisher) Refresh(ctx context.Context) {
	if sets, err := p.Lookups.QueueSets(ctx, RetryPrefix+p.Lookups.Group); err == nil { // The monitor reports errors.
		p.route.Store(&retryRoute{sets, time.Now()})
	}
}

// knownRoute returns the route from Refresh, or nil if it is too old. The caller must not change it.
func (p *Publisher) knownRoute() []QueueSet {
	if r := p.route.Load(); r != nil && time.Since(r.fetched) < maxRouteAge {
		return r.sets
	}
	return nil
}

// Send publishes m, a new result of [CopyTo], with the given number of retries already used. With synchronous
// replication, the broker responds once its replica has m. If Send knows no route, it asks the name servers.
func (p *Publisher) Send(ctx context.Context, m *primitive.MessageExt, reconsumeTimes int32) error {
	_, _, err := p.send(ctx, m, reconsumeTimes, true)
	return err
}

// TrySend is like Send, for a caller that has another way to send m. It never asks the name servers, and it skips the
// brokers that have failed recently.
func (p *Publisher) TrySend(ctx context.Context, m *primitive.MessageExt, reconsumeTimes int32) error {
	_, _, err := p.send(ctx, m, reconsumeTimes, false)
	return err
}

// send is Send if required is true, and otherwise TrySend. It also returns the broker that has stored m, and the offset
// ID from that broker's response, or "" if the response has none.
func (p *Publisher) send(
	ctx context.Context, m *primitive.MessageExt, reconsumeTimes int32, required bool,
) (_ QueueSet, id string, err error) {
	known := p.knownRoute()
	sets := known
	if sets == nil && required {
		sets, err = p.lookUpRoute(ctx, m)
	}
	encode := sync.OnceValues(func() (map[string]string, []byte) { return p.Brokers.encodeSend(m, reconsumeTimes) })
	for _, s := range sendOrder(sets, m) {
		if !required && !p.breaker.allow(s) {
			continue
		}
		queue := 0
		if known != nil {
			queue = p.chooseQueue(ctx, s)
		}
		fields, body := encode()
		if m.GetProperty(primitive.PropertyDelayTimeLevel) != "" && p.hasTimers(ctx, s) {
			fields = maps.Clone(fields)
			fields["properties"] += invalidTimer
		}
		response, failure := p.Brokers.Request(ctx, remoting.SendMessage, s, queue, fields, body)
		if m.GetProperty(primitive.PropertyWaitStoreMsgOk) != "false" { // Such a send says nothing about the replica.
			p.breaker.note(s, failure)
		}
		if failure == nil {
			return s, response.ExtFields["msgId"], nil
		}
		if stored(failure) {
			return s, "", nil
		}
		err = errors.Join(err, failure)
	}
	if required {
		return QueueSet{}, "", cmp.Or(err, errNoMaster)
	}
	return QueueSet{}, "", cmp.Or(err, ErrSkipped)
}

// chooseQueue returns a random queue of the retry topic below the group's retryQueueNums, as the broker would. If the
// server does not report that setting, it returns the first.
func (p *Publisher) chooseQueue(ctx context.Context, s QueueSet) int {
	n := min(s.Read, s.Write)
	if n > 1 {
		setting, _ := p.Lookups.retryQueues(ctx, s)
		n = min(n, setting)
	}
	return rand.N(max(n, 1))
}

// hasTimers reports whether the broker of s may run RocketMQ 5. Version 4 would store invalidTimer.
func (p *Publisher) hasTimers(ctx context.Context, s QueueSet) bool {
	v4, _ := p.Lookups.isV4(ctx, s) // After an error, a useless property is better than a dead letter.
	return !v4
}

// lookUpRoute asks the name servers for the brokers that can take a retry of m.
func (p *Publisher) lookUpRoute(ctx context.Context, m *primitive.MessageExt) ([]QueueSet, error) {
	sets, err := p.Brokers.QueueSets(ctx, RetryPrefix+p.Brokers.Group)
	if IsTopicMissing(err) { // a broker creates the retry topic when a message is sent to it
		return p.Brokers.QueueSets(ctx, m.GetProperty(primitive.PropertyRetryTopic))
	}
	return sets, err
}

// SendBack asks the broker that has delivered m for a retry or a dead letter, as the client would. The broker copies
// the message that it has stored, and does not wait for its replica.
func (p *Publisher) SendBack(ctx context.Context, m *primitive.MessageExt, level int, maxReconsumeTimes int32) error {
	sets := p.knownRoute()
	own := deliveredBy(sets, m)
	if own < 0 {
		return errNoMaster
	}
	offset, err := commitLogOffset(m.OffsetMsgId) // CommitLogOffset may have been set to MissingOffset.
	if err != nil {
		return err
	}
	return p.Lookups.sendBack(ctx, sets[own], m.Topic, offset, level, maxReconsumeTimes)
}

// RefusesSendBack reports whether the broker that has delivered m is known to be read-only or to have no retry queue.
// It would then reject or discard the client's request for a retry.
func (p *Publisher) RefusesSendBack(ctx context.Context, m *primitive.MessageExt) bool {
	sets := p.knownRoute()
	own := deliveredBy(sets, m)
	if own < 0 {
		return false
	}
	s := sets[own]
	if !s.Writable {
		return true
	}
	latest, found := p.probes.Load(s.Broker)
	if !found || time.Since(latest.(*probe).started) > maxProbeAge {
		latest = &probe{time.Now(), sync.OnceValue(func() error { return p.Lookups.sendNothingBack(ctx, s, m.Topic) })}
		p.probes.Store(s.Broker, latest)
	}
	err := latest.(*probe).result()
	return err == nil || HasCode(err, remoting.NoPermission)
}

// probe is a request for the retry of a message that does not exist. A broker without a retry queue confirms it, and a
// read-only one denies the permission. Unlike a request for the group's settings, it also works through a proxy.
type probe struct {
	started time.Time
	result  func() error
}
