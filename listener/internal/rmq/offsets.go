package rmq

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/health"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
)

// ResetCommand tells an operator how to set the offsets of a group that has none.
const ResetCommand = "mqadmin resetOffsetByTime (on RocketMQ 4.9, follow docs/rocketmq.md#set-missing-offsets-on-49)"

// markerQueue is the ID of a queue that does not exist. The group's offset in it serves as a flag on each broker,
// the marker, which says whether the group has committed all its initial offsets for the topic. This distinguishes a
// queue that was added later from one that the group's first start has not reached yet.
const markerQueue = 1 << 20

// Marker values. Any greater value means that the group has started, and is the Unix time in milliseconds.
const (
	markerUnsupported = -2 // the broker rejects markers
	markerAbsent      = -1
	markerAbsentV4    = 0 // returned by RocketMQ 4, which cannot distinguish an offset of 0 from none
	MarkerStarting    = 1 // a first start is storing its offsets
)

// Marker returns the state of the group's first start on one broker; see markerQueue.
func (g GroupClient) Marker(ctx context.Context, s QueueSet) (int64, error) {
	marker, found, err := g.committed(ctx, s, markerQueue)
	switch {
	case IsRejected(err):
		return markerUnsupported, nil
	case !found:
		return markerAbsent, err
	}
	return marker, nil
}

// SetMarkers stores a marker value on each broker whose marker does not yet show that the group has started.
func (g GroupClient) SetMarkers(ctx context.Context, sets []QueueSet, markers map[string]int64, to int64) error {
	for _, s := range sets {
		if marker := markers[s.Broker]; marker == markerUnsupported || marker > MarkerStarting || marker == to {
			continue
		}
		if err := g.Commit(ctx, s, markerQueue, to); unlessRejected(err) != nil {
			return err
		}
	}
	return nil
}

// QueueState is the state of one queue when a consumer starts.
type QueueState struct {
	health.Position
	Set       QueueSet
	ID        int
	committed bool  // the group has an offset
	seen      int64 // the store time of the oldest message according to the history, or 0
	StoreTime int64 // the store time to save in the history
	recreated bool
	skip      bool // the group's first start skips the messages in this queue
}

// needsFirstOffset reports whether a first start still has to choose the group's offset in the queue.
func (q QueueState) needsFirstOffset() bool {
	_, out := q.OutOfRange()
	return q.Offset == 0 && (!q.committed || out)
}

// Prepared is the result of PrepareOffsets.
type Prepared struct {
	Masters map[string]string // addresses by broker name
	Resets  []status.Reset
	Moves   []QueueState // recreated queues whose offsets other members may still overwrite

	FirstOffsets map[string]int64 // by queue name; nil unless this is the group's first start on the topic
	Skipped      int64            // how many messages the group's first start has skipped
}

// PrepareOffsets ensures that the group has a valid offset in every queue of a topic. The result lists the offsets that
// were out of range, even if there is an error. Brokers that are down are skipped, unless they are needed for the
// group's first start.
func (g GroupClient) PrepareOffsets(ctx context.Context, topic string, fromLast bool) (done Prepared, _ error) {
	// Read the history before the offsets: if it says that the group has started, the offsets are then visible, too.
	before, errHistory := g.LoadHistory(ctx, topic)
	started := false
	if fromLast && before.Masters == nil && errHistory == nil {
		started, errHistory = g.hasStarted(ctx, topic)
	}
	sets, down, err := g.reachable(ctx, topic, before.Masters)
	if err != nil {
		return done, err
	}
	// A group without retry queues must not start. A retry topic with too few queues only delays retries.
	if !strings.HasPrefix(topic, RetryPrefix) {
		for _, s := range sets {
			if p := g.CheckRetryQueues(ctx, s); p != nil {
				return done, p
			}
		}
	}
	markers, noOffsets, err := g.LacksOffsets(ctx, sets)
	if err != nil {
		return done, fmt.Errorf("offsets of %s: %w", topic, err)
	}
	untouched := noOffsets
	for _, marker := range markers { // A marker means that another process may be committing offsets right now.
		untouched = untouched && marker == markerAbsent
	}
	var queues []QueueState
	for _, s := range sets {
		more, err := g.startingQueues(ctx, s, before, untouched)
		if err != nil {
			return done, fmt.Errorf("offsets of %s: %w", topic, err)
		}
		queues = append(queues, more...)
	}
	first := noOffsets && !strings.HasPrefix(topic, RetryPrefix)
	if first && fromLast {
		if err := errors.Join(down, errHistory); err != nil {
			return done, fmt.Errorf("%w; cannot determine whether this is the group's first start", err)
		}
		if slices.ContainsFunc(queues, func(q QueueState) bool { return q.seen > 0 && !q.recreated }) {
			return done, fmt.Errorf("the offsets of %s for %s were deleted: choose where to resume with %s, "+
				"or read from the first offset", g.Group, topic, ResetCommand)
		}
		first = before.Masters == nil
	}
	if first && fromLast {
		if err := g.chooseSkipped(ctx, queues, started); err != nil {
			return done, err
		}
	}
	if first {
		err = g.SetMarkers(ctx, sets, markers, MarkerStarting)
	}
	if err == nil {
		done, err = g.storeOffsets(ctx, queues, first)
	}
	if err == nil {
		err = g.SetMarkers(ctx, sets, markers, time.Now().UnixMilli())
	}
	if err != nil {
		return done, fmt.Errorf("offsets of %s: %w", topic, err)
	}
	now := History{Masters: map[string]string{}, StoreTimes: map[string]int64{}}
	for _, q := range queues {
		now.Masters[q.Set.Broker] = q.Set.Master
		if errHistory == nil && q.StoreTime != q.seen && !slices.Contains(done.Moves, q) {
			now.StoreTimes[q.Queue] = q.StoreTime
		}
	}
	if len(now.StoreTimes) > 0 || before.Masters == nil || !maps.Equal(now.Masters, before.Masters) {
		g.SaveHistory(ctx, topic, now)
	}
	g.saveStarted(ctx, topic)
	done.Masters = now.Masters
	return done, nil
}

// reachable returns the queues of a topic that the group can pull from; down holds the errors of unreachable
// brokers. It fails if a broker rejects the group or none responds. known lists the previously seen master addresses.
func (g GroupClient) reachable(
	ctx context.Context, topic string, known map[string]string,
) (sets []QueueSet, down, _ error) {
	all, err := g.startingRoute(ctx, topic)
	if err != nil {
		return nil, nil, g.RouteProblems(ctx, topic, maps.Clone(known), nil, err)[0]
	}
	var unusable error
	for _, s := range all {
		if !s.Readable { // an operator is taking this broker out of service
			unusable = fmt.Errorf("%s does not allow reads from %s: set perm to 6 with mqadmin updateTopic", s.Broker, topic)
			continue
		}
		err := g.checkPull(ctx, s)
		switch {
		case err == nil:
			sets = append(sets, s)
		case IsTopicMissing(err): // the name servers still list a broker on which the topic was deleted
			unusable = g.BrokerProblem(s, err)
		case IsRejected(err):
			return nil, nil, g.BrokerProblem(s, err)
		default:
			down = errors.Join(down, g.BrokerProblem(s, err))
		}
	}
	if len(sets) == 0 {
		return nil, nil, errors.Join(down, unusable)
	}
	return sets, down, nil
}

// LacksOffsets reports whether the brokers have no record of the group completing a start. It reads the offsets before
// the markers: if another consumer has stored some of its first offsets, its marker is then seen, too. A group
// with offsets and no marker was started by another client.
func (g GroupClient) LacksOffsets(ctx context.Context, sets []QueueSet) (markers map[string]int64, _ bool, _ error) {
	markers = map[string]int64{}
	hasOffsets := false
	for _, s := range sets {
		zero := false
		positive := false
		for id := 0; id < s.Read && !positive; id++ {
			offset, found, err := g.committed(ctx, s, id)
			if err != nil {
				return nil, false, err
			}
			zero = zero || found
			positive = offset > 0
		}
		marker, err := g.Marker(ctx, s)
		if err != nil {
			return nil, false, err
		}
		markers[s.Broker] = marker
		hasOffsets = hasOffsets || positive || (zero && marker != markerAbsentV4)
	}
	values := slices.Collect(maps.Values(markers))
	started := slices.ContainsFunc(values, func(marker int64) bool { return marker > MarkerStarting })
	return markers, !started && (!hasOffsets || slices.Contains(values, MarkerStarting)), nil
}

// chooseSkipped sets skip in the queues whose messages a new group skips with ConsumeFromLastOffset. It fails if there
// is such a queue and the group has started before. Call it before any commit, so that a failure changes nothing.
func (g GroupClient) chooseSkipped(ctx context.Context, queues []QueueState, started bool) error {
	for i, q := range queues {
		if !q.needsFirstOffset() || q.End <= q.Oldest || g.readsAll(ctx, q) {
			continue
		}
		if started {
			return fmt.Errorf("%s has no offsets for %s and would skip its messages, but the store shows that it has "+
				"started before with other name servers: choose where to resume with %s, or read from the first offset; "+
				"if this is a new group of the same name on another cluster, run that command with -s now",
				g.Group, q.Topic, ResetCommand)
		}
		queues[i].skip = true
	}
	return nil
}

// storeOffsets commits the offset at which the group continues in each queue. After the group's first start, a queue
// without an offset is read from its beginning.
func (g GroupClient) storeOffsets(ctx context.Context, queues []QueueState, first bool) (done Prepared, _ error) {
	offsets := map[string]int64{}
	for _, q := range queues {
		offset := q.Offset
		offsets[q.Queue] = offset
		reset, out := q.OutOfRange()
		switch {
		case q.recreated:
			offset = 0
			done.Resets = append(done.Resets, q.Recreated())
			if g.hasMembers(ctx, q.Set) {
				done.Moves = append(done.Moves, q)
			}
		case first && q.Offset == 0 && q.seen > 0: // The history shows that this is not the first start.
			offset = q.Oldest
			done.Resets = append(done.Resets, q.Lost())
		case first && q.needsFirstOffset():
			offset = q.Oldest
			if q.skip {
				offset = q.End
			}
		case out:
			offset = reset.To
			done.Resets = append(done.Resets, reset)
		case q.committed && q.Offset > 0: // RocketMQ 4 also returns 0 if it has no offset
			continue
		}
		if err := g.Commit(ctx, q.Set, q.ID, offset); err != nil {
			return done, err
		}
		offsets[q.Queue] = offset
	}
	if first {
		for _, q := range queues { // This includes the offsets that an interrupted first start has committed.
			done.Skipped += max(offsets[q.Queue]-q.Oldest, 0)
		}
	}
	if first && len(done.Resets) == 0 {
		done.FirstOffsets = offsets
	}
	return done, nil
}

// readsAll reports whether a new group would read the whole queue even with ConsumeFromLastOffset. Brokers make it
// do so while nothing was deleted from the queue and its first message is still in memory.
func (g GroupClient) readsAll(ctx context.Context, q QueueState) bool {
	_, err := g.offset(ctx, remoting.QueryOffset, q.Set, q.ID, nil)
	return q.Oldest == 0 && !HasCode(err, remoting.OffsetNotFound)
}

// hasMembers reports whether a consumer of the group is running. It also returns true if the broker does not respond.
func (g GroupClient) hasMembers(ctx context.Context, s QueueSet) bool {
	response, err := g.Request(ctx, remoting.ConsumerIDs, s, 0, nil, nil)
	if err != nil {
		return !IsRejected(err) // a broker returns an error for a group without members
	}
	return gjson.GetBytes(response.Body, "consumerIdList.#").Int() > 0
}
