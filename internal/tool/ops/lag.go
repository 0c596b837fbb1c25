package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
)

// Lag describes a topic's messages that are past the consumer group's committed offsets. They include messages that the
// group filters out, is still handling, or has finished since its last commit.
type Lag struct {
	Topic    string    `json:"topic"` // may be inspect.RetryTopic
	Messages int64     `json:"messages"`
	Oldest   time.Time `json:"oldest,omitzero"` // when the oldest one was stored; zero if that could not be read

	NoConsumer bool `json:"no_consumer"` // according to the broker, no group member is reading the topic
	NoOffset   bool `json:"no_offset"`   // Messages includes whole queues in which the group has no offset

	// OnlyNew means that Messages excludes messages that are running or waiting for a retry, as is the case over gRPC.
	OnlyNew bool `json:"only_new,omitempty"`

	// Stalled is the reason why the topic is stalled, such as [catalog.StalledHandlers], or nil if it is not stalled.
	Stalled       *catalog.Code `json:"stalled,omitempty"`
	StalledQueues []string      `json:"stalled_queues,omitempty"` // empty if the queues are not known

	Slow bool `json:"slow,omitempty"` // old messages have not started yet, but the consumers are finishing others

	Paused bool `json:"paused,omitempty"` // its messages wait on purpose, so their age is not judged

	backlogs []*backlog
}

// Lag returns the lag for each of the consumer's topics, and for the retry topic if it has a backlog. On error, it
// returns what it could count, omitting any partially read topic in which it counted no messages.
//
// A backlog is stalled if it has not advanced for stalledAfter; Lag watches the offsets for a few seconds to confirm
// this. Without Options.Broker, it does not count messages, and returns only the topics whose handlers are hanging.
func (a *Admin) Lag(ctx context.Context, stalledAfter time.Duration) ([]Lag, error) {
	finder := stallFinder{broker: a.options.Broker, reader: a.reader, after: stalledAfter, pauses: a.knownPauses(ctx)}
	if !a.HasBroker() {
		return finder.findWithoutBroker(ctx)
	}
	all, unseen := a.measureLag(ctx)
	finder.markPaused(all)
	if err := finder.find(ctx, all); err != nil {
		unseen = errors.Join(unseen, catalog.Detail.With(catalog.StallUnknown, err))
	}
	return all, unseen
}

func (a *Admin) measureLag(ctx context.Context) (all []Lag, unseen error) {
	if !a.HasBroker() {
		return nil, errNoBroker
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	topics, err := a.finder.ownTopics(ctx, a.Application())
	if err != nil || len(topics) == 0 {
		return nil, cmp.Or[error](err, catalog.NoTopics)
	}
	noConsumers := true
	for _, topic := range append(slices.Clip(topics), inspect.RetryTopic) {
		l := Lag{Topic: topic, NoConsumer: noConsumers} // any member reads the retry topic
		if topic != inspect.RetryTopic {
			errGroup := a.options.Broker.CheckGroup(ctx, topic, true)
			l.NoConsumer = errGroup != nil && !errors.Is(errGroup, errors.ErrUnsupported)
		}
		err := l.measure(ctx, a.options.Broker)
		if l.NoConsumer && l.OnlyNew { // Over gRPC, it only means that no consumer reports. They may be cut off.
			nodes, errStore := a.reader.groupProcesses(ctx)
			l.NoConsumer = errStore == nil && !lastIsSilent(nodes, 0)
		}
		noConsumers = noConsumers && l.NoConsumer
		if l.Messages > 0 || (err == nil && topic != inspect.RetryTopic) {
			all = append(all, l)
		}
		unseen = errors.Join(unseen, err)
		if isFatal(err) {
			break
		}
	}
	return all, unseen
}

// IsStopped reports whether the broker confirms that none of the group's topics has a consumer.
func (a *Admin) IsStopped(ctx context.Context) bool {
	lags, err := a.measureLag(ctx)
	return err == nil && !slices.ContainsFunc(lags, func(l Lag) bool { return !l.NoConsumer })
}

// measure sets Messages, Oldest, NoOffset and OnlyNew. The error says why some queues are left out.
func (l *Lag) measure(ctx context.Context, b inspect.Broker) error {
	queues, err := b.Queues(ctx, l.Topic)
	var waiting []inspect.Range
	for _, q := range queues {
		l.OnlyNew = q.CommitsOnReceipt && l.Topic != inspect.RetryTopic
		from := max(q.Committed, q.Oldest)
		switch {
		case q.CommittedErr != nil:
			return catalog.Detail.With(catalog.OffsetsUnread, q.CommittedErr)
		case q.Committed > q.End:
			err = cmp.Or[error](err, catalog.Detail.With(inspect.ErrIncomplete, catalog.OffsetPastEnd.With(q.Name, l.Topic)))
		case from < q.End && q.Closed:
			l.Messages += q.End - from
			l.Stalled = catalog.StalledClosed
			l.StalledQueues = append(l.StalledQueues, q.Name)
		case from < q.End:
			l.NoOffset = l.NoOffset || q.Committed < 0
			l.Messages += q.End - from
			waiting = append(waiting, inspect.Range{Queue: q, From: from, To: q.End, Optional: !l.NoConsumer})
		}
	}
	for n := int64(1); len(waiting) > 0; n *= 8 {
		waiting = l.readFirst(ctx, b, waiting, n)
	}
	return err
}

// readFirst looks for the oldest message in the first n offsets of each range. Offsets before the first message, such
// as Kafka's transaction markers, are taken off the count. It returns the rest of the ranges that had no message.
func (l *Lag) readFirst(
	ctx context.Context, b inspect.Broker, waiting []inspect.Range, n int64,
) (rest []inspect.Range) {
	heads := slices.Clone(waiting)
	for i := range heads {
		heads[i].To = min(heads[i].To, heads[i].From+n)
	}
	first := map[string]int64{} // the offset of the first message, by queue
	stored := map[string]time.Time{}
	err := b.Read(ctx, heads, func(m inspect.Message) bool {
		if _, found := first[m.Queue]; !found {
			first[m.Queue] = m.Offset
			stored[m.Queue] = m.Stored
		}
		if l.Oldest.IsZero() || m.Stored.Before(l.Oldest) {
			l.Oldest = m.Stored
		}
		return len(first) < len(heads)
	})
	if err != nil {
		l.Oldest = time.Time{} // an older message may be in the queue that could not be read
	}
	for i, r := range waiting {
		offset, found := first[r.Queue.Name]
		if !found && err != nil {
			l.backlogs = append(l.backlogs, &backlog{queue: r.Queue, first: r.From, err: err, waits: true})
			continue
		}
		if !found {
			offset = heads[i].To
		}
		l.Messages -= offset - r.From
		r.From = offset
		if found {
			l.backlogs = append(l.backlogs, &backlog{queue: r.Queue, first: offset, stored: stored[r.Queue.Name]})
		} else if r.From < r.To {
			rest = append(rest, r)
		}
	}
	return rest
}

// Age returns how long the oldest message has waited, or 0 if that is unknown.
func (l Lag) Age() time.Duration {
	if l.Oldest.IsZero() {
		return 0
	}
	return max(time.Since(l.Oldest), 0).Round(time.Second)
}
