package ops

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const (
	sampleSize  = 16              // how many messages of a queue are looked up at one position
	offsetWatch = 7 * time.Second // consumers commit their offsets every five seconds
)

// backlog is the part of one queue after the committed offset.
type backlog struct {
	queue  inspect.Queue
	first  int64     // the offset of its first message
	stored time.Time // of that message
	err    error     // why that message cannot be read; then only the offset can show that the backlog moves

	waits   bool // an old message has not started
	started bool // a message is running or retrying
	moves   bool // a message has finished recently, the first one has just started, or the offset has moved
	unclear bool // the records that were read cannot show whether it moves
}

func (b *backlog) stalled() bool { return b.waits && !b.moves }

// stallFinder finds the backlogs that are stalled. An old offset does not prove that, because one unfinished message
// holds it back while later ones finish. So it also looks up the records of a few messages in each old backlog.
type stallFinder struct {
	broker inspect.Broker // may be nil
	reader reader
	after  time.Duration
	pauses Pauses

	silent   bool                        // see Admin.Silent
	reports  map[string]*status.Report   // the latest of each live consumer
	running  map[store.Key]time.Duration // the oldest runs of the live consumers
	failing  map[store.Key]time.Duration // the time since the first failure of each retrying key
	failures map[status.FailureID]status.Failure
}

// markPaused marks the paused topics, and the retry topic too if all topics are paused. Otherwise the retry topic is
// judged by the messages of the other topics.
func (f *stallFinder) markPaused(lags []Lag) {
	anyRuns := slices.ContainsFunc(f.pauses, func(p Pause) bool { return len(p.Instances) > 0 })
	allPaused := len(lags) > 1
	for i := range lags {
		l := &lags[i]
		l.Paused = f.isPaused(store.Key{Topic: l.Topic}) || (l.Topic == inspect.RetryTopic && allPaused)
		allPaused = allPaused && l.Paused
		if l.Paused && anyRuns { // Over gRPC, an instance does not poll a paused topic.
			l.NoConsumer = false
		}
	}
}

func (f *stallFinder) isPaused(k store.Key) bool { return f.pauses.Holding(k) != nil }

// find sets Stalled, StalledQueues and Slow in each Lag. The error says why it cannot judge all backlogs.
func (f *stallFinder) find(ctx context.Context, lags []Lag) (unknown error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout+offsetWatch)
	defer cancel()
	var judged []*Lag
	var old []*backlog
	for i := range lags {
		l := &lags[i]
		if l.Stalled != nil || l.NoConsumer || l.Paused {
			continue
		}
		judged = append(judged, l)
		l.backlogs = slices.DeleteFunc(l.backlogs, func(b *backlog) bool {
			grpcRetries := b.queue.CommitsOnReceipt && l.Topic == inspect.RetryTopic // Their offset means nothing.
			return b.queue.Delayed || grpcRetries || time.Since(b.stored) < f.after
		})
		old = append(old, l.backlogs...)
	}
	if len(judged) == 0 {
		return nil
	}
	if err := f.readStatus(ctx, len(old) > 0); err != nil {
		return err
	}
	for _, l := range judged {
		if err := f.sampleTopic(ctx, l); err != nil {
			return err
		}
	}
	if err := f.watchOffsets(ctx, judged); err != nil {
		return err
	}
	busy := slices.ContainsFunc(old, func(b *backlog) bool { return b.waits && b.moves })
	for _, l := range judged {
		unknown = errors.Join(unknown, f.judge(l, busy))
	}
	return unknown
}

// findWithoutBroker returns the topics whose handlers hang.
func (f *stallFinder) findWithoutBroker(ctx context.Context) (stalled []Lag, _ error) {
	if err := f.readStatus(ctx, false); err != nil {
		return nil, err
	}
	topics := map[string]bool{}
	for k := range f.running {
		topics[k.Topic] = true
	}
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		if f.allHang(topic, false) {
			stalled = append(stalled, Lag{Topic: topic, Stalled: catalog.StalledHandlers})
		}
	}
	return stalled, nil
}

// readStatus reads the list of consumers and, if there is a backlog or a run to check, their reports and the inventory.
func (f *stallFinder) readStatus(ctx context.Context, anyBacklog bool) error {
	nodes, err := f.reader.groupProcesses(ctx)
	f.running = map[store.Key]time.Duration{}
	for _, n := range nodes {
		for name, age := range n.Longest {
			if k, err := store.ParseKey(name); err == nil && n.Alive() && !f.isPaused(k) {
				f.running[k.Bounded()] = age + n.Age
			}
		}
	}
	if err != nil || (!anyBacklog && len(f.running) == 0) {
		return err
	}
	f.silent = anyBacklog && len(f.reader.silent(ctx, f.broker, nodes, f.after)) > 0
	reports, err := f.reader.reports(ctx, time.Now())
	if err != nil {
		return err
	}
	f.reports = status.LatestReports(reports)
	maps.DeleteFunc(f.reports, func(node string, _ *status.Report) bool {
		return nodes[node] == nil || !nodes[node].Alive()
	})
	list, err := status.ReadInventory(ctx, f.reader.store, f.reader.application)
	f.failures = map[status.FailureID]status.Failure{}
	f.failing = map[store.Key]time.Duration{}
	for _, m := range list.Entries {
		f.failures[m.ID()] = m
		if m.State == status.Open && !m.Dead() {
			f.failing[m.Key.Bounded()] = time.Since(m.FirstFailed)
		}
	}
	return err
}

// sampleTopic checks the messages around the offset of each backlog. If none of them waits, it also checks the
// newest messages that are old enough.
func (f *stallFinder) sampleTopic(ctx context.Context, l *Lag) error {
	var first, last []inspect.Range
	for _, b := range l.backlogs {
		if b.err != nil {
			continue
		}
		from := max(b.first-sampleSize, b.queue.Oldest)
		first = append(first, inspect.Range{Queue: b.queue, From: from, To: min(b.first+sampleSize, b.queue.End)})
	}
	if err := f.sample(ctx, l, first); err != nil {
		return err
	}
	for _, b := range l.backlogs {
		if b.waits || b.first+sampleSize >= b.queue.End {
			continue
		}
		b.unclear = true // The consumer may be working anywhere between the two positions.
		to, err := f.broker.OffsetAt(ctx, b.queue, time.Now().Add(-f.after))
		if err != nil {
			return err
		}
		last = append(last, inspect.Range{Queue: b.queue, From: max(to-sampleSize, b.first+sampleSize), To: to})
	}
	err := f.sample(ctx, l, last)
	for _, b := range l.backlogs {
		// Unless a message that has started holds the offset back, the offset will show whether the backlog moves.
		b.moves = b.moves || (b.started && b.unclear && f.finishes(l.Topic))
	}
	return err
}

// sample reads the ranges, and notes the state of each message in its backlog.
func (f *stallFinder) sample(ctx context.Context, l *Lag, ranges []inspect.Range) error {
	if len(ranges) == 0 {
		return nil
	}
	for i := range ranges {
		ranges[i].Optional = true
	}
	byQueue := map[string][]inspect.Message{}
	err := f.broker.Read(ctx, ranges, func(m inspect.Message) bool {
		m.Body = nil
		m.Send = nil
		byQueue[m.Queue] = append(byQueue[m.Queue], m)
		return true
	})
	if err != nil {
		return err
	}
	selector, err := f.selector(ctx, l.Topic)
	if err != nil {
		return err
	}
	for _, b := range l.backlogs {
		for _, m := range byQueue[b.queue.Name] {
			if err := f.note(ctx, b, m, selector); err != nil {
				return err
			}
		}
	}
	return nil
}

// selector returns the latest subscription of the consumers to a topic.
func (f *stallFinder) selector(ctx context.Context, topic string) (status.Selector, error) {
	history, err := status.ReadHistory(ctx, f.reader.store, f.reader.application, topic)
	if len(history.Periods) == 0 {
		return status.Selector{}, err
	}
	return slices.MaxFunc(history.Periods, func(p, q status.Period) int { return p.Until.Compare(q.Until) }).Selector, nil
}

// note adds one message's state in the store to its backlog. Messages must be passed in order.
func (f *stallFinder) note(ctx context.Context, b *backlog, m inspect.Message, selector status.Selector) (err error) {
	if selector.Excludes(m.Tag) || (b.waits && b.moves) || f.isPaused(m.Key) {
		return nil
	}
	var r store.Record
	readable := m.Err == nil && f.reader.canRead(m.Key) && f.reader.covers(m.Key.Application)
	if readable {
		r, err = f.reader.record(ctx, m.Key)
	}
	failure, failed := f.failures[status.FailureIDOf(m.Key, m.Number)]
	_, runs := f.running[m.Key.Bounded()]
	done := r.Status == store.StatusDone
	tried := r.Status != 0 || (failed && failure.Error != status.ClassStoreError)
	isRetry := b.queue.Topic == inspect.RetryTopic && !m.Ordered // It was tried before this copy was stored.
	b.unclear = b.unclear || !readable || (done && r.Age() == 0)
	switch {
	case done:
		b.moves = b.moves || (r.Age() > 0 && r.Age() < f.after)
	case m.Offset < b.first, time.Since(m.Stored) < f.after:
	case runs, r.Status == store.StatusRunning, tried && !isRetry:
		b.started = true
		b.moves = b.moves || (m.Offset == b.first && f.hasJustStarted(m.Key, r))
	case b.started && (!readable || selector.Unknown || isRetry): // It may be finished, behind an unfinished one.
	default:
		b.waits = true
	}
	return err
}

// hasJustStarted reports whether a key is in its first run, and the consumers report no old run of its topic. Its
// message can still be old, because the group was stopped or the producer has set an old timestamp.
func (f *stallFinder) hasJustStarted(k store.Key, r store.Record) bool {
	return r.Attempt == 1 && r.LeaseLeft > 0 && len(f.reports) > 0 && f.hanging(k.Topic, false) == 0
}

// watchOffsets waits until each backlog that seems stalled has moved its offset, but at most for offsetWatch. Messages
// can pass without a new record, for example as duplicates.
func (f *stallFinder) watchOffsets(ctx context.Context, lags []*Lag) error {
	moves := func(l *Lag) bool { return !slices.ContainsFunc(l.backlogs, (*backlog).stalled) }
	watched := slices.DeleteFunc(slices.Clone(lags), moves)
	for end := time.Now().Add(offsetWatch); len(watched) > 0 && time.Now().Before(end); {
		if !sleep.For(ctx, time.Second) {
			return ctx.Err()
		}
		for _, l := range watched {
			queues, err := f.broker.Queues(ctx, l.Topic)
			if isFatal(err) {
				return err
			}
			for _, b := range l.backlogs {
				moved := func(q inspect.Queue) bool { return q.Name == b.queue.Name && q.Committed > b.queue.Committed }
				b.moves = b.moves || slices.ContainsFunc(queues, moved)
			}
		}
		watched = slices.DeleteFunc(watched, moves)
	}
	return nil
}

// judge decides about one topic. It returns an error for a queue that may or may not move. If the consumers are busy
// with another old backlog, a queue in which nothing has started may just be waiting for its turn: a Kafka consumer can
// work on one partition for minutes.
func (f *stallFinder) judge(l *Lag, busy bool) (unknown error) {
	var waits, behindStarted bool
	for _, b := range l.backlogs {
		waits = waits || (b.waits && b.err == nil)
		switch {
		case !b.stalled():
			l.Slow = l.Slow || (b.waits && b.err == nil)
		case b.err != nil:
			unknown = catalog.StalledUnread.With(l.Topic, b.err)
		case busy && !b.started:
			unknown = catalog.QueueNotStarted.With(b.queue.Name, l.Topic)
		default:
			l.StalledQueues = append(l.StalledQueues, b.queue.Name)
			behindStarted = behindStarted || b.started
		}
	}
	stalled := len(l.StalledQueues) > 0
	switch {
	case stalled && f.silent:
		l.Stalled = catalog.StalledSilent
	case stalled && f.waitForStore():
		l.Stalled = catalog.StalledStore
	case stalled && f.hanging(l.Topic, true) > 0, f.allHang(l.Topic, waits):
		l.Stalled = catalog.StalledHandlers
	case behindStarted:
		l.Stalled = catalog.StalledBehind
	case stalled:
		l.Stalled = catalog.StalledUnknown
	}
	return unknown
}

func (f *stallFinder) waitForStore() bool {
	for _, r := range f.reports {
		if r.Gauges["waiting_for_store"] > 0 {
			return true
		}
	}
	return false
}

// allHang reports whether several runs of a topic hang and none finishes. One long run is not a backlog.
func (f *stallFinder) allHang(topic string, othersWait bool) bool {
	return f.hanging(topic, othersWait) > 1 && !f.finishes(topic)
}

// hanging returns how many of the reported runs of a topic are old. If other messages wait, a run is as old as its
// first failure, because a lock timeout restarts a hanging run.
func (f *stallFinder) hanging(topic string, othersWait bool) (n int) {
	for k, age := range f.running {
		if othersWait {
			age = max(age, f.failing[k])
		}
		if holds(topic, k.Topic) && age >= f.after {
			n++
		}
	}
	return n
}

// finishes reports whether a consumer has finished a message of a topic in the last minute.
func (f *stallFinder) finishes(topic string) bool {
	for _, r := range f.reports {
		for counted, c := range r.LastMinute {
			if (holds(topic, counted) || counted == status.OtherTopics) && c.Ran+c.Skipped+c.Dead > 0 {
				return true
			}
		}
	}
	return false
}

// holds reports whether topic can have messages of the topic named original: it is that topic or the retry topic.
func holds(topic, original string) bool { return topic == original || topic == inspect.RetryTopic }
