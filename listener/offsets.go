package listener

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/health"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/report"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/remoting"
)

// A queue without an offset is either new, or was left out by a first start that was interrupted or is still
// going on. To tell these apart, a group saves the state of its first start on each broker of a topic. This
// value, the marker, is committed as the offset of the queue with the id markerQueue, which does not exist.
const markerQueue = 1 << 20

// The values of a marker. A greater one means that the group has started, and is the Unix time in milliseconds.
const (
	markerUnsupported = -2 // the broker does not keep one
	markerAbsent      = -1
	markerAbsentV4    = 0 // the answer of RocketMQ 4, which cannot tell an offset of 0 from none
	markerStarting    = 1 // a first start is storing its offsets
)

func (g groupAdmin) marker(ctx context.Context, s queueSet) (int64, error) {
	marker, found, err := g.committed(ctx, s, markerQueue)
	switch {
	case refused(err):
		return markerUnsupported, nil
	case !found:
		return markerAbsent, err
	}
	return marker, nil
}

// setMarkers sets the marker on those brokers where it does not say yet that the group has started.
func (g groupAdmin) setMarkers(ctx context.Context, sets []queueSet, markers map[string]int64, to int64) error {
	for _, s := range sets {
		if marker := markers[s.broker]; marker == markerUnsupported || marker > markerStarting || marker == to {
			continue
		}
		if err := g.commit(ctx, s, markerQueue, to); unlessRefused(err) != nil {
			return err
		}
	}
	return nil
}

// startingQueue is a queue as a start finds it.
type startingQueue struct {
	health.Position
	set       queueSet
	id        int
	committed bool  // the group has an offset
	seen      int64 // the store time in the history, or 0
	storeTime int64 // the one to remember from now on
	recreated bool
}

// preparation is the result of prepare.
type preparation struct {
	masters map[string]string // addresses by broker name
	resets  []report.Reset
	moves   []startingQueue // recreated queues whose offsets other members may still overwrite
}

// prepare gives the group a valid offset in every queue of a topic. The result has the offsets that were out of
// range, also with an error. Brokers that are down are left out, unless a first start needs them.
func (g groupAdmin) prepare(ctx context.Context, topic string, fromLast bool) (done preparation, _ error) {
	// The history is read first: if it says that the group has started, the offsets are there, too.
	before, errHistory := g.loadHistory(ctx, topic)
	sets, down, err := g.reachable(ctx, topic, before.masters)
	if err != nil {
		return done, err
	}
	markers, noOffsets, err := g.lacksOffsets(ctx, sets)
	if err != nil {
		return done, fmt.Errorf("offsets of %s: %w", topic, err)
	}
	queues, err := g.startingQueues(ctx, sets, before)
	if err != nil {
		return done, fmt.Errorf("offsets of %s: %w", topic, err)
	}
	first := noOffsets && !strings.HasPrefix(topic, retryPrefix)
	if first && fromLast {
		if err := errors.Join(down, errHistory); err != nil {
			return done, fmt.Errorf("%w; without it, a first start cannot be told from a later one", err)
		}
		if slices.ContainsFunc(queues, func(q startingQueue) bool { return q.seen > 0 && !q.recreated }) {
			return done, fmt.Errorf("the offsets of %s for %s were deleted: say where to go on with mqadmin "+
				"resetOffsetByTime, or read from the first offset", g.group, topic)
		}
		first = before.masters == nil
	}
	if first {
		err = g.setMarkers(ctx, sets, markers, markerStarting)
	}
	if err == nil {
		done, err = g.storeOffsets(ctx, queues, first, fromLast)
	}
	if err == nil {
		err = g.setMarkers(ctx, sets, markers, time.Now().UnixMilli())
	}
	if err != nil {
		return done, fmt.Errorf("offsets of %s: %w", topic, err)
	}
	now := history{masters: map[string]string{}, storeTimes: map[string]int64{}}
	for _, q := range queues {
		now.masters[q.set.broker] = q.set.master
		if errHistory == nil && q.storeTime != q.seen && !slices.Contains(done.moves, q) {
			now.storeTimes[q.Queue] = q.storeTime
		}
	}
	g.saveHistory(ctx, topic, now)
	done.masters = now.masters
	return done, nil
}

// reachable returns the queues of a topic that the group can pull from. down names the brokers that do not
// answer. It is an error if a broker refuses, or if none answers. known has the masters of earlier starts.
func (g groupAdmin) reachable(
	ctx context.Context, topic string, known map[string]string,
) (sets []queueSet, down, _ error) {
	all, err := g.queueSets(ctx, topic)
	if err != nil {
		return nil, nil, g.routeProblems(ctx, topic, maps.Clone(known), nil, err)[0]
	}
	var unusable error
	for _, s := range all {
		if !s.readable { // an operator is taking this broker out of service
			unusable = fmt.Errorf("%s does not let consumers read %s: set perm to 6 with mqadmin updateTopic", s.broker, topic)
			continue
		}
		err := g.checkPull(ctx, s)
		switch {
		case err == nil:
			sets = append(sets, s)
		case missing(err): // the name servers still list a broker on which the topic was deleted
			unusable = g.brokerProblem(s, err)
		case refused(err):
			return nil, nil, g.brokerProblem(s, err)
		default:
			down = errors.Join(down, g.brokerProblem(s, err))
		}
	}
	if len(sets) == 0 {
		return nil, nil, errors.Join(down, unusable)
	}
	return sets, down, nil
}

// lacksOffsets reports whether the brokers know of no completed start of the group. It reads the offsets before
// the markers: if another consumer has stored some of its first offsets, its marker is then seen, too. A group
// with offsets and no marker was started by another client.
func (g groupAdmin) lacksOffsets(ctx context.Context, sets []queueSet) (markers map[string]int64, _ bool, _ error) {
	markers = map[string]int64{}
	hasOffsets := false
	for _, s := range sets {
		zero, positive := false, false
		for id := 0; id < s.read && !positive; id++ {
			offset, found, err := g.committed(ctx, s, id)
			if err != nil {
				return nil, false, err
			}
			zero, positive = zero || found, offset > 0
		}
		marker, err := g.marker(ctx, s)
		if err != nil {
			return nil, false, err
		}
		markers[s.broker] = marker
		hasOffsets = hasOffsets || positive || zero && marker != markerAbsentV4
	}
	values := slices.Collect(maps.Values(markers))
	started := slices.ContainsFunc(values, func(marker int64) bool { return marker > markerStarting })
	return markers, !started && (!hasOffsets || slices.Contains(values, markerStarting)), nil
}

func (g groupAdmin) startingQueues(ctx context.Context, sets []queueSet, h history) (all []startingQueue, err error) {
	for _, s := range sets {
		for id := range s.read {
			q := startingQueue{set: s, id: id, seen: h.storeTimes[queueName(s.queue(id))]}
			q.Position, q.committed, err = g.exactPosition(ctx, s, id)
			if err == nil {
				q.recreated, q.storeTime, err = g.recreated(ctx, s, id, q.Position, q.seen, true)
			}
			if err != nil {
				return nil, err
			}
			all = append(all, q)
		}
	}
	return all, nil
}

// storeOffsets stores where the group goes on. After the first start, a queue without an offset is read from 0.
func (g groupAdmin) storeOffsets(
	ctx context.Context, queues []startingQueue, first, fromLast bool,
) (done preparation, _ error) {
	for _, q := range queues {
		offset := q.Offset
		reset, out := q.OutOfRange()
		switch {
		case q.recreated:
			offset, done.resets = 0, append(done.resets, q.Recreated())
			if g.hasMembers(ctx, q.set) {
				done.moves = append(done.moves, q)
			}
		case first && q.Offset == 0 && (!q.committed || out):
			offset = q.Oldest
			if fromLast && !g.readsAll(ctx, q) {
				offset = q.End
			}
		case out:
			offset, done.resets = reset.To, append(done.resets, reset)
		case q.committed && q.Offset > 0: // RocketMQ 4 also answers 0 if it has no offset
			continue
		}
		if err := g.commit(ctx, q.set, q.id, offset); err != nil {
			return done, err
		}
	}
	return done, nil
}

// readsAll reports whether the broker has a new group read the whole queue even with ConsumeFromLastOffset.
// Brokers do that while nothing was deleted from the queue and its first message is in memory.
func (g groupAdmin) readsAll(ctx context.Context, q startingQueue) bool {
	_, err := g.offset(ctx, queryConsumerOffset, q.set, q.id, nil)
	return q.Oldest == 0 && !answered(err, remoting.OffsetNotFound)
}

// hasMembers reports whether a consumer of the group is running, or may be.
func (g groupAdmin) hasMembers(ctx context.Context, s queueSet) bool {
	answer, err := g.request(ctx, getConsumerIDs, s, 0, nil, nil)
	if err != nil {
		return !refused(err) // a broker refuses to list a group without members
	}
	return gjson.GetBytes(answer.Body, "consumerIdList.#").Int() > 0
}
