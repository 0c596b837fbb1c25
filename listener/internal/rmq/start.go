package rmq

import (
	"context"
	"regexp"
	"sync"

	"github.com/tidwall/gjson"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
)

// Caching returns a copy of g for preparing or checking many topics. It reuses connections, and caches startup routes,
// Ping results, and each broker's version and group settings. Close its Pool afterwards.
func (g GroupClient) Caching() GroupClient {
	g.Pool = new(remoting.Pool)
	g.cache = new(sync.Map)
	return g
}

// ClearCache clears the cache of a client returned by Caching.
func (g GroupClient) ClearCache() { g.cache.Clear() }

// Ping returns an error if the master of s is not responding. A Caching client pings each master only once.
func (g GroupClient) Ping(ctx context.Context, s QueueSet) error {
	_, err := once(g, "ping "+s.Broker+" at "+s.Master, func() (int64, error) { return g.Marker(ctx, s) })
	return err
}

// once returns the result of fetch. A client from Caching caches it under key.
func once[T any](g GroupClient, key string, fetch func() (T, error)) (T, error) {
	if g.cache == nil {
		return fetch()
	}
	first, _ := g.cache.LoadOrStore(key, sync.OnceValues(fetch))
	return first.(func() (T, error))()
}

// startingRoute is like QueueSets, but a client from Caching caches the result.
func (g GroupClient) startingRoute(ctx context.Context, topic string) ([]QueueSet, error) {
	return once(g, "route of "+topic, func() ([]QueueSet, error) { return g.QueueSets(ctx, topic) })
}

// startingQueues returns the state of the readable queues on one broker. It reads the group's offsets before the ends
// of the queues, so that a commit in between cannot look like an offset beyond the end. noOffsets means that the broker
// has just reported that the group has no offset in these queues.
func (g GroupClient) startingQueues(
	ctx context.Context, s QueueSet, h History, noOffsets bool,
) (all []QueueState, err error) {
	for id := range s.Read {
		name := QueueName(s.Queue(id))
		q := QueueState{Topic: s.Topic, Queue: name, Set: s, ID: id, seen: h.StoreTimes[name]}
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
	response, err := g.Request(ctx, remoting.GetTopicStats, s, 0, nil, nil)
	if err != nil {
		return nil
	}
	ranges := map[int]offsetRange{}
	for _, entry := range statsEntry.FindAllSubmatch(response.Body, -1) {
		id := gjson.GetBytes(entry[1], "queueId")
		oldest := gjson.GetBytes(entry[2], "minOffset")
		end := gjson.GetBytes(entry[2], "maxOffset")
		if gjson.GetBytes(entry[1], "brokerName").Str == s.Broker && id.Exists() && oldest.Exists() && end.Exists() {
			ranges[int(id.Int())] = offsetRange{oldest.Int(), end.Int()}
		}
	}
	return ranges
}
