package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// query says which messages a search looks for.
type query struct {
	keys       []store.Key
	messageIDs []string // optional
	depth      int      // how many of the latest messages to read in each queue

	// all asks for every retry and dead letter as well as their originals, and for messages whose key cannot be
	// computed. The search then also reports the messages beyond depth, and a dead-letter queue that it cannot read.
	all bool
}

// topics returns the topics of the keys, each once.
func (q query) topics() (topics []string) {
	for _, k := range q.keys {
		if !slices.Contains(topics, k.Topic) {
			topics = append(topics, k.Topic)
		}
	}
	return topics
}

// ids returns what to look up in the broker's index of a topic.
func (q query) ids(topic string) (ids []string) {
	if len(q.messageIDs) > 0 {
		return q.messageIDs
	}
	for _, k := range q.keys {
		if k.Topic == topic && k.ID != "" {
			ids = append(ids, k.ID)
		}
	}
	return ids
}

// firstRound is how many of the latest messages of each queue a search reads first. Every further round goes back
// four times as far, so a search that runs out of time has seen the newest messages.
const firstRound = 256

// scan passes messages that may have the wanted keys to found, until found returns false. It queries the broker's
// index, and then reads the queues from their ends. If it has left something out, the error wraps ErrIncomplete.
func (mf messageFinder) scan(ctx context.Context, q query, found func(inspect.Message) (more bool)) error {
	more := true
	visit := func(m inspect.Message) bool {
		if m.Err == nil || q.all {
			more = found(m)
		}
		return more
	}
	var errRead error
	for _, topic := range q.topics() {
		errRead = cmp.Or(errRead, mf.broker.LookUp(ctx, topic, q.ids(topic), visit))
		if !more {
			return nil
		}
		if isFatal(errRead) {
			return errRead
		}
	}
	unread, leftOut := mf.latest(ctx, q)
	for size := int64(firstRound); len(unread) > 0; size *= 4 {
		var round []inspect.Range
		round, unread = splitLatest(unread, size)
		err := mf.broker.Read(ctx, round, visit)
		if !more {
			return nil
		}
		if isFatal(err) {
			return err
		}
		errRead = cmp.Or(errRead, err)
	}
	return errors.Join(leftOut, errRead)
}

// isFatal reports whether a call to a Broker has failed as a whole, as opposed to leaving out some queues.
func isFatal(err error) bool { return err != nil && !errors.Is(err, inspect.ErrIncomplete) }

// latest returns the ranges that a search reads, and an error that says why others are left out.
func (mf messageFinder) latest(ctx context.Context, q query) (ranges []inspect.Range, leftOut error) {
	topics := append([]string{inspect.DeadLetterTopic}, q.topics()...)
	if q.all {
		topics = append(topics, inspect.RetryTopic)
	}
	for _, topic := range topics {
		queues, err := mf.broker.Queues(ctx, topic)
		if isFatal(err) {
			return nil, err
		}
		if q.all || topic != inspect.DeadLetterTopic { // a replay does not need permission to read dead letters
			leftOut = errors.Join(leftOut, err)
		}
		older := false
		for _, queue := range queues {
			from := max(queue.Oldest, queue.End-int64(q.depth))
			older = older || from > queue.Oldest
			ranges = append(ranges, inspect.Range{Queue: queue, From: from, To: queue.End})
		}
		if older && q.all {
			read := catalog.OnlyLatestOfTopic.With(q.depth, topic)
			leftOut = errors.Join(leftOut, catalog.Detail.With(inspect.ErrIncomplete, read))
		}
	}
	return ranges, leftOut
}

// splitLatest splits each range into its last n offsets and, if there are more, the rest.
func splitLatest(ranges []inspect.Range, n int64) (latest, rest []inspect.Range) {
	for _, r := range ranges {
		cut := max(r.From, r.To-n)
		latest = append(latest, inspect.Range{Queue: r.Queue, From: cut, To: r.To})
		if cut > r.From {
			rest = append(rest, inspect.Range{Queue: r.Queue, From: r.From, To: cut})
		}
	}
	return latest, rest
}
