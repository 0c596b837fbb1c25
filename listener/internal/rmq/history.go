package rmq

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/rocketmq-client-go/v2/consumer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/unicode17"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/health"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
)

// History is the state that a consumer group saves about a topic. It is kept in the store, because brokers forget
// deleted topics and masters that are down. If the store loses it, such events go unnoticed, but nothing else breaks.
type History struct {
	Masters    map[string]string // addresses by broker name; nil before the group's first start
	StoreTimes map[string]int64  // by queue name: when the broker stored the oldest message seen there, in Unix ms
}

const (
	mastersEntry = "masters"
	startedEntry = "started"
)

// metadataGroup returns the store's metadata key for what the group remembers about a topic (see History). It
// includes the name servers, because groups on different clusters may have the same name and share a store.
func (g GroupClient) metadataGroup(topic string) string {
	servers := slices.Sorted(slices.Values(g.nameServers()))
	return "rocketmq topic [" + unicode17.Quote(servers...) + "] " + unicode17.Quote(g.Group, topic)
}

// storeTimeEntry returns the metadata field that holds the broker timestamp of a queue's oldest message.
func storeTimeEntry(queue string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(queue))) }

// LoadHistory reads the group's history of a topic from the store. A group that uses gRPC has none.
func (g GroupClient) LoadHistory(ctx context.Context, topic string) (History, error) {
	h := History{StoreTimes: map[string]int64{}}
	if g.OverGRPC {
		return h, nil
	}
	texts, err := g.Health.LoadHistory(ctx, g.metadataGroup(topic))
	for name, text := range texts { // a damaged entry counts as a missing one
		if name == mastersEntry {
			_ = json.Unmarshal([]byte(text), &h.Masters)
		} else {
			_ = json.Unmarshal([]byte(text), &h.StoreTimes)
		}
	}
	return h, err
}

// SaveHistory saves the masters and store times that are set in h, and leaves the other entries unchanged.
func (g GroupClient) SaveHistory(ctx context.Context, topic string, h History) {
	texts := map[string]string{}
	add := func(name string, value any) {
		text, _ := json.Marshal(value) // maps of strings and numbers always encode
		texts[name] = string(text)
	}
	if h.Masters != nil {
		add(mastersEntry, h.Masters)
	}
	for queue, storeTime := range h.StoreTimes {
		add(storeTimeEntry(queue), map[string]int64{queue: storeTime})
	}
	g.Health.SaveHistory(ctx, g.metadataGroup(topic), texts)
}

// startedGroup returns the store's metadata key for the fact that the group has started on a topic. Unlike
// metadataGroup it does not include the name servers, so it also matches a group of the same name on another cluster.
func (g GroupClient) startedGroup(topic string) string {
	return "rocketmq group " + unicode17.Quote(g.application, g.Group, topic)
}

// saveStarted records that the group has offsets for a topic.
func (g GroupClient) saveStarted(ctx context.Context, topic string) {
	g.Health.SaveHistory(ctx, g.startedGroup(topic), map[string]string{startedEntry: "true"})
}

// hasStarted reports whether the store shows that the group has had offsets for a topic, with any name servers.
func (g GroupClient) hasStarted(ctx context.Context, topic string) (bool, error) {
	texts, err := g.Health.LoadHistory(ctx, g.startedGroup(topic))
	if err != nil || len(texts) > 0 || g.application != g.Group {
		return len(texts) > 0, err
	}
	// Earlier versions saved only the application's first start. It identifies the group if they have the same name.
	start := status.FirstStart(g.application, strings.TrimPrefix(topic, InNamespace(g.namespace, "")), nil)
	texts, err = g.Health.LoadHistory(ctx, start.Group)
	return strings.Contains(texts[start.Name], "/"), err // Kafka saves one too, but its names have no broker.
}

// Recreated reports whether a queue was deleted and recreated. seen is the store timestamp of the queue's oldest
// message according to the history, or 0 if there is none. If seen is set, the queue was recreated if its end offset is
// now 0, or if its message at offset 0 has a later timestamp. storeTime is the timestamp to save in the history.
//
// Through a proxy, the timestamp can be found only by pulling the message. This is done only if seen is 0 or
// suspect is true.
func (g GroupClient) Recreated(
	ctx context.Context, s QueueSet, id int, p health.Position, seen int64, suspect bool,
) (_ bool, storeTime int64, _ error) {
	switch {
	case p.End == 0:
		return seen > 0, 0, nil
	case seen > 0 && p.Oldest > 0:
		return false, seen, nil
	}
	oldest, err := g.oldestStoreTime(ctx, s, id, p, seen == 0 || suspect)
	if seen == 0 || oldest <= seen {
		return false, max(oldest, seen), unlessRejected(err)
	}
	if recreated, err := g.confirmRecreated(ctx, s, id, seen, oldest); !recreated {
		return false, seen, err
	}
	return true, oldest, nil
}

// confirmRecreated reports whether the message at offset 0 of a queue was stored after seen, as the broker's oldest
// time suggests. That time may belong to another message: retention can run between two requests, and tiered storage
// briefly reports 0 as the oldest offset of a trimmed queue. If the responses are inconclusive, it returns true.
func (g GroupClient) confirmRecreated(ctx context.Context, s QueueSet, id int, seen, oldest int64) (bool, error) {
	// Read might pull as the listener's group, which changes the group's pull offset and can cancel an offset reset.
	body, next, err := g.AsTool().pull(ctx, s, id, 0, 1, consumer.MessageSelector{})
	if err != nil { // The account may lack permission for the tools' group, or the message may be too large for the link.
		next, err = g.offsetAt(ctx, s, id, oldest-1) // RocketMQ 4 finds any of the messages of one millisecond.
	}
	if unlessRejected(err) != nil {
		return false, err
	}
	if m, _ := DecodeFirst(body); m != nil {
		return m.QueueOffset == 0 && m.StoreTimestamp > seen, nil
	}
	deleted := len(body) == 0 && next > 0
	return !deleted, nil
}

// oldestStoreTime returns when the broker stored the oldest message of a queue, in Unix milliseconds. It returns 0
// or less if that time cannot be found.
func (g GroupClient) oldestStoreTime(
	ctx context.Context, s QueueSet, id int, p health.Position, mayRead bool,
) (int64, error) {
	if !g.behindProxy.Load() {
		response, err := g.Request(ctx, remoting.OldestStoreTime, s, id, nil, nil)
		if err == nil {
			return strconv.ParseInt(response.ExtFields["timestamp"], 10, 64)
		}
		g.behindProxy.Store(HasCode(err, remoting.NotSupported))
	}
	if p.Oldest > 0 {
		return 1, nil // a very early time, so that any new message at offset 0 is later
	}
	if !mayRead {
		return 0, nil
	}
	body, _, err := g.Read(ctx, s, id, 0, 1)
	if m, _ := DecodeFirst(body); m != nil { // The time of a damaged message is unknown.
		return m.StoreTimestamp, nil
	}
	return 0, err
}

// UnlistedMasters returns a problem for each known master of a topic that the name servers no longer list and that
// is not responding. An unlisted master that does respond is removed from the map, because the topic was deleted there.
//
// It ignores the addresses in masters, because they may come from the store and requests carry the access key.
func (g GroupClient) UnlistedMasters(
	ctx context.Context, topic string, masters map[string]string, listed []QueueSet,
) (all []*Problem) {
	for _, broker := range slices.Sorted(maps.Keys(masters)) {
		if slices.ContainsFunc(listed, func(s QueueSet) bool { return s.Broker == broker }) {
			continue
		}
		s := QueueSet{Topic: topic, Broker: printable.Line(broker), Master: g.masterOf(ctx, broker)}
		err := g.Ping(ctx, s)
		if err == nil {
			err = g.checkPull(ctx, s)
		}
		if err == nil || IsRejected(err) {
			delete(masters, broker)
			continue
		}
		p := g.BrokerProblem(s, err)
		p.Fix += "; if it was removed on purpose, restart the consumers"
		all = append(all, p)
	}
	return all
}

// masterOf returns the address of a broker's master, or "" if the name servers know none.
func (g GroupClient) masterOf(ctx context.Context, broker string) string {
	body, err := g.AskNameServer(ctx, remoting.GetCluster, nil)
	if IsRejected(err) { // A proxy lists no brokers, but forwards requests to them by name.
		return g.preferredNameServer()
	}
	brokers, _ := remoting.ParseCluster(body) // Without a response, no master is known.
	return brokers[broker].Master()
}
