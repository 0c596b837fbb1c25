package push

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/parallel"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

const (
	// monitorInterval is how often the offsets of active queues are checked. It is shorter than the 10 seconds after
	// which the RocketMQ client silently moves an offset that is out of range.
	monitorInterval = 5 * time.Second
	// monitorTimeout bounds a request, so that a broker which hangs does not hold up the check of the others.
	monitorTimeout = 3 * time.Second
	// pollsPerFullCheck makes the monitor check the permissions and the idle queues of a topic once a minute. It
	// checks sooner after a problem or a change of the route.
	pollsPerFullCheck = 12
	// searchInterval is how often the monitor looks for messages in unreadable queues while producers cannot write to
	// such queues. It finds those of a queue that was added and removed between two checks.
	searchInterval = 10 * time.Minute
)

// monitor polls the brokers while a consumer runs. It corrects out-of-range offsets in the queues assigned to this
// consumer, and reports problems that keep messages from arriving, such as a deleted topic.
//
// Client bug: if an offset lies beyond the end of its queue, the client waits for 10 seconds and then takes the
// offset that the broker suggests. It only logs a warning, although that can skip messages
// (TestClientMovesAnOffsetOutOfRange).
type monitor struct {
	brokers  rmq.GroupClient
	queues   *assignment
	activity *activity
	topics   sync.Map     // of *topicState, by name
	watched  atomic.Int64 // how many topics were added

	client        any    // the push consumer; nil if the user has started it
	onRouteChange func() // called if a topic has more or fewer queues than in its latest rebalance
}

// topicState is what the offset monitor remembers of a topic between polls. Only the poll of that topic uses it.
type topicState struct {
	name     string
	polls    int64                      // starts differently for each topic, to spread out the full checks
	problems []*rmq.Problem             // of the latest check
	masters  map[string]string          // the addresses of the master brokers, by broker name
	markers  map[string]int64           // the group's start marker on each broker, as the latest poll saw it
	checked  map[rmq.QueueSet]time.Time // for queues without a problem: the latest search for unreadable messages
	reported map[string]int64           // for each queue, the offset up to which deleted messages were already reported
}

// forgetChecks makes the next poll check everything on a broker.
func (t *topicState) forgetChecks(broker string) {
	maps.DeleteFunc(t.checked, func(s rmq.QueueSet, _ time.Time) bool { return s.Broker == broker })
}

func newMonitor(brokers rmq.GroupClient) *monitor {
	brokers = brokers.Caching()
	brokers.Timeout = monitorTimeout
	return &monitor{brokers: brokers, queues: newAssignment(), activity: newActivity(), onRouteChange: func() {}}
}

// watch adds a topic to those that the monitor polls. Call it after the topic's initial offsets are committed.
func (m *monitor) watch(topic string, prepared rmq.Prepared) {
	state := &topicState{
		name: topic, polls: 1 - m.watched.Add(1), masters: map[string]string{}, markers: map[string]int64{},
		checked: map[rmq.QueueSet]time.Time{}, reported: map[string]int64{},
	}
	maps.Copy(state.masters, prepared.Masters)
	m.topics.Store(topic, state)
	for _, q := range prepared.Moves {
		m.queues.move(q.Set.Queue(q.ID), move{set: q.Set, storeTime: q.StoreTime})
	}
}

// run polls until ctx ends. It then commits any pending offset corrections again, because the RocketMQ client
// overwrites them with its cached offsets when it shuts down.
func (m *monitor) run(ctx context.Context) {
	ticker := time.NewTicker(monitorInterval)
	defer ticker.Stop()
	for ctx.Err() == nil {
		m.poll(ctx)
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
	m.storeMoves(context.WithoutCancel(ctx))
}

func (m *monitor) poll(ctx context.Context) {
	m.brokers.ClearCache()
	topics := m.subscribedTopics()
	_ = parallel.Each(len(topics), func(i int) error { // It fails only if the monitor is stopping.
		m.pollTopic(ctx, topics[i])
		return ctx.Err()
	})
	var findings []diag.Finding
	for _, state := range topics {
		for _, p := range state.problems {
			// The next retry or heartbeat creates a retry topic that is missing.
			if !rmq.IsTopicMissing(p) || !strings.HasPrefix(state.name, rmq.RetryPrefix) {
				findings = append(findings, p.Finding)
			}
		}
	}
	m.storeMoves(ctx)
	if ctx.Err() == nil {
		m.brokers.Health.SetProblems(findings)
	}
}

// subscribedTopics returns the topics to poll, and forgets those whose subscription has ended.
func (m *monitor) subscribedTopics() (topics []*topicState) {
	subscriptions := Subscriptions(m.client)
	for topic, state := range m.topics.Range {
		if _, subscribed := subscriptions[topic.(string)]; subscribed {
			topics = append(topics, state.(*topicState))
		} else {
			m.topics.Delete(topic)
		}
	}
	return topics
}

// pollTopic checks the route and the active queues of a topic. If all queues are idle it only pings the brokers,
// unless the topic has a problem or its full check is due.
func (m *monitor) pollTopic(ctx context.Context, state *topicState) {
	full := state.polls%pollsPerFullCheck == 0 || len(state.problems) > 0 || m.hasMasterDown(ctx, state)
	state.polls++
	active := slices.DeleteFunc(m.queues.of(state.name), m.activity.isIdle)
	if !full && len(active) == 0 && m.activity.processQueues != nil {
		return
	}
	before := maps.Clone(state.masters)
	sets, err := m.brokers.QueueSets(ctx, state.name)
	state.problems = m.brokers.RouteProblems(ctx, state.name, state.masters, sets, err)
	for _, s := range sets {
		if s.Master != "" {
			state.masters[s.Broker] = s.Master
		}
		if p := m.pollQueues(ctx, s, state, active, full); p != nil {
			state.forgetChecks(s.Broker)
			state.problems = append(state.problems, p)
		}
	}
	if m.queues.isOutdated(state.name, sets) {
		m.onRouteChange()
	}
	if !maps.Equal(before, state.masters) {
		m.brokers.SaveHistory(ctx, state.name, rmq.History{Masters: state.masters})
	}
}

// hasMasterDown reports whether a master of the topic is not responding. A restart or a failover can truncate an idle
// queue, and the client's waiting pull does not show the outage for up to 30 seconds.
func (m *monitor) hasMasterDown(ctx context.Context, state *topicState) bool {
	for broker, master := range state.masters {
		if m.brokers.Ping(ctx, rmq.QueueSet{Topic: state.name, Broker: broker, Master: master}) != nil {
			return true
		}
	}
	return false
}

// pollQueues checks the active queues on one broker. A full check covers the permissions and the idle queues, too.
func (m *monitor) pollQueues(
	ctx context.Context, s rmq.QueueSet, state *topicState, active []primitive.MessageQueue, full bool,
) (found *rmq.Problem) {
	if err := m.brokers.Ping(ctx, s); err != nil { // A timeout for each topic would delay the check of other brokers.
		return m.brokers.BrokerProblem(s, err)
	}
	if _, unchanged := state.checked[s]; full || !unchanged {
		active = m.queues.on(s)
		found = m.checkReadable(ctx, s, state)
	}
	if found != nil && found.Cause != nil {
		return found
	}
	if err := m.pollOffsets(ctx, s, state, active); err != nil {
		return m.brokers.BrokerProblem(s, err)
	}
	return found
}

// checkReadable returns a problem if the group cannot read all messages of a topic on one broker.
func (m *monitor) checkReadable(ctx context.Context, s rmq.QueueSet, state *topicState) *rmq.Problem {
	if s.Readable && s.Write <= s.Read && time.Since(state.checked[s]) < searchInterval {
		return m.brokers.CheckAccess(ctx, s)
	}
	state.forgetChecks(s.Broker)
	state.checked[s] = time.Now()
	return m.brokers.CheckQueues(ctx, s)
}

// pollOffsets checks the offsets of the active queues on one broker. It also watches a dummy offset (see
// rmq.GroupClient.Marker) that RocketMQ 5 deletes with the topic: a change suggests that the topic was recreated.
func (m *monitor) pollOffsets(
	ctx context.Context, s rmq.QueueSet, state *topicState, active []primitive.MessageQueue,
) error {
	marker, err := m.brokers.Marker(ctx, s)
	if err != nil {
		return err
	}
	suspect := marker != state.markers[s.Broker]
	for _, q := range m.queues.on(s) {
		if !suspect && !slices.Contains(active, q) {
			continue
		}
		if err := m.pollQueue(ctx, s, q, state, suspect); err != nil {
			return err
		}
	}
	state.markers[s.Broker] = marker
	if marker == rmq.MarkerStarting { // Another process is storing the offsets of the first start.
		return nil
	}
	return m.brokers.SetMarkers(ctx, []rmq.QueueSet{s}, state.markers, time.Now().UnixMilli())
}

// pollQueue reports an out-of-range offset, and schedules its correction if the queue was truncated or recreated.
func (m *monitor) pollQueue(
	ctx context.Context, s rmq.QueueSet, q primitive.MessageQueue, state *topicState, suspect bool,
) error {
	// Read the saved time before the position, or a message that arrives in between would seem to have vanished.
	seen, known := m.storeTime(ctx, q)
	p, _, err := m.brokers.Position(ctx, s, q.QueueId)
	if err != nil {
		return err
	}
	reset, out := p.OutOfRange()
	recreated, storeTime, err := m.brokers.Recreated(ctx, s, q.QueueId, p, seen, suspect || out)
	switch {
	case err != nil:
		return err
	case recreated:
		delete(state.reported, p.Queue)
		reset = p.Recreated()
		out = m.queues.move(q, move{set: s, storeTime: storeTime})
	case !out || m.queues.moving(q):
		out = false
	case reset.Cause == status.Truncated:
		m.queues.move(q, move{set: s, to: reset.To, storeTime: storeTime})
	default: // Messages were deleted unread, and the client continues at the oldest one automatically.
		reset.From = max(reset.From, state.reported[p.Queue])
		out = reset.From < reset.To
		state.reported[p.Queue] = reset.To
	}
	if out {
		m.brokers.Health.Reset(ctx, reset)
	}
	if known && seen == 0 && storeTime > 0 {
		m.remember(ctx, q, storeTime)
	}
	return nil
}

// storeTime returns the remembered broker timestamp of a queue's first message, or 0. A later one on the broker
// means that the queue was recreated. It returns false while the deduplication store is down.
func (m *monitor) storeTime(ctx context.Context, q primitive.MessageQueue) (int64, bool) {
	if seen, ok := m.queues.storeTimes.Load(q); ok {
		return seen.(int64), true
	}
	h, err := m.brokers.LoadHistory(ctx, q.Topic)
	if err != nil {
		return 0, false
	}
	seen, _ := m.queues.storeTimes.LoadOrStore(q, h.StoreTimes[rmq.QueueName(q)])
	return seen.(int64), true
}

func (m *monitor) remember(ctx context.Context, q primitive.MessageQueue, storeTime int64) {
	m.queues.storeTimes.Store(q, storeTime)
	m.brokers.SaveHistory(ctx, q.Topic, rmq.History{StoreTimes: map[string]int64{rmq.QueueName(q): storeTime}})
}

// storeMoves commits all pending offset corrections. The client can overwrite one for up to releaseTime after losing
// the queue, so each is repeated on every poll until then. Only then is a recreated queue's new timestamp saved, so
// that a consumer which takes the queue over earlier also notices the recreation.
func (m *monitor) storeMoves(ctx context.Context) {
	for q, move := range m.queues.pending() {
		last := !move.released.IsZero() && time.Since(move.released) > releaseTime
		err := m.brokers.Commit(ctx, move.set, q.QueueId, move.to)
		if err == nil && last { // After an error, the next poll tries again and reports the broker.
			m.remember(ctx, q, move.storeTime)
			m.queues.moved(q)
		}
	}
}
