package rmq

import (
	"context"
	"regexp"
	"sync"

	"github.com/tidwall/gjson"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/health"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
)

// Caching returns a copy of g that prepares or checks many topics. It keeps its connections, and caches the routes of
// a start, the results of Ping, the version of each broker and the group's settings there. Close its Pool afterwards.
func (g GroupClient) Caching() GroupClient {
	g.Pool = new(remoting.Pool)
	g.answers = new(sync.Map)
	return g
}

// ClearCache makes a client from Caching ask the servers again.
func (g GroupClient) ClearCache() { g.answers.Clear() }

// Ping returns an error if the master of s does not answer. A client from Caching asks only once for all topics.
func (g GroupClient) Ping(ctx context.Context, s QueueSet) error {
	_, err := once(g, "ping "+s.Broker+" at "+s.Master, func() (int64, error) { return g.Marker(ctx, s) })
	return err
}

// once returns the result of ask. A client from Caching caches it, with question as the key.
func once[T any](g GroupClient, question string, ask func() (T, error)) (T, error) {
	if g.answers == nil {
		return ask()
	}
	first, _ := g.answers.LoadOrStore(question, sync.OnceValues(ask))
	return first.(func() (T, error))()
}

// startingRoute is like QueueSets, but a client from Caching caches the result.
func (g GroupClient) startingRoute(ctx context.Context, topic string) ([]QueueSet, error) {
	return once(g, "route of "+topic, func() ([]QueueSet, error) { return g.QueueSets(ctx, topic) })
}

// startingQueues returns the state of the readable queues on one broker. It reads the group's offsets before the ends
// of the queues, so that a commit in between cannot look like an offset beyond the end. noOffsets says that the broker
// has just answered that the group has no offset in these queues.
func (g GroupClient) startingQueues(
	ctx context.Context, s QueueSet, h History, noOffsets bool,
) (all []QueueState, err error) {
	for id := range s.Read {
		name := QueueName(s.Queue(id))
		q := QueueState{Position: health.Position{Topic: s.Topic, Queue: name}, Set: s, ID: id, seen: h.StoreTimes[name]}
		if !noOffsets {
			q.Offset, q.committed, err = g.committed(ctx, s, id)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, q)
	}
	ranges := g.offsetRanges(ctx, s)
	for id := range all {
		q := &all[id]
		if r, listed := ranges[id]; listed {
			q.Oldest = r.oldest
			q.End = r.end
		} else {
			err = g.readRange(ctx, s, id, &q.Position)
		}
		if err == nil {
			err = g.makeExact(ctx, s, id, &q.Position)
		}
		if err == nil {
			q.recreated, q.StoreTime, err = g.Recreated(ctx, s, id, q.Position, q.seen, true)
		}
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

type offsetRange struct{ oldest, end int64 }

// statsEntry matches a queue and its offsets in the statistics of a topic. These are not JSON: the keys are objects.
var statsEntry = regexp.MustCompile(`(\{[^{}]*\}):(\{[^{}]*\})`)

// offsetRanges returns the ranges of a topic's writable queues on one broker by ID, with one request. It returns
// nothing if that request fails, as it does through a proxy.
func (g GroupClient) offsetRanges(ctx context.Context, s QueueSet) map[int]offsetRange {
	if g.behindProxy.Load() {
		return nil
	}
	answer, err := g.Request(ctx, remoting.GetTopicStats, s, 0, nil, nil)
	if err != nil {
		return nil
	}
	ranges := map[int]offsetRange{}
	for _, entry := range statsEntry.FindAllSubmatch(answer.Body, -1) {
		id := gjson.GetBytes(entry[1], "queueId")
		oldest := gjson.GetBytes(entry[2], "minOffset")
		end := gjson.GetBytes(entry[2], "maxOffset")
		if gjson.GetBytes(entry[1], "brokerName").Str == s.Broker && id.Exists() && oldest.Exists() && end.Exists() {
			ranges[int(id.Int())] = offsetRange{oldest.Int(), end.Int()}
		}
	}
	return ranges
}
