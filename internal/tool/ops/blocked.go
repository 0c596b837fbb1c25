package ops

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Blocked lists the ordered queues in which the first message is holding up a later one; see admin.Blocked.
type Blocked struct {
	Queues []BlockedQueue `json:"queues"`
	More   int            `json:"more"`
	Alone  []BlockedQueue `json:"-"`
}

// All returns Queues followed by Alone.
func (b Blocked) All() []BlockedQueue { return slices.Concat(b.Queues, b.Alone) }

// BlockedQueue describes an ordered queue and its first message; see admin.BlockedQueue.
type BlockedQueue struct {
	Application string    `json:"application"`
	Topic       string    `json:"topic"`
	Queue       string    `json:"queue"`
	MessageID   string    `json:"message_id"`
	Key         string    `json:"key,omitempty"`
	Process     string    `json:"process"`
	Since       time.Time `json:"since"`
	Why         string    `json:"why"`
	Error       string    `json:"error,omitempty"`
	NextTry     time.Time `json:"next_try,omitzero"`

	ErrorText string `json:"error_text,omitempty"`
	Alone     bool   `json:"alone,omitempty"`

	request  status.Request
	wasAlone bool          // Since is when a later message arrived
	duration time.Duration // from Since to the report, or to the end of the delay
}

// Blocked returns the blocked queues of a topic, or of all topics if topic is ""; see admin.Admin.Blocked.
func (a *Admin) Blocked(ctx context.Context, topic string, atLeast time.Duration) (Blocked, error) {
	b, err := a.reader.reportedQueues(ctx)
	if err != nil || len(b.Queues) == 0 {
		return b, err
	}
	failures := map[status.FailureID]status.Failure{}
	for _, m := range a.reader.retryingIfQuick(ctx) {
		failures[m.ID()] = m
	}
	for i, q := range b.Queues { // The queue may have had another owner before.
		id := status.FailureIDOf(store.Key{Application: q.Application, Topic: q.Topic}, q.request.Number)
		failure, known := failures[id]
		b.Queues[i].ErrorText = failure.ErrorText
		if first := failure.FirstFailed; known && first.Before(q.Since) && !q.wasAlone {
			b.Queues[i].Since = localtime.Of(first)
			b.Queues[i].duration += q.Since.Sub(first)
		}
	}
	b.Queues = slices.DeleteFunc(b.Queues, func(q BlockedQueue) bool {
		return (topic != "" && topic != q.Topic) || q.duration < atLeast
	})
	slices.SortStableFunc(b.Queues, func(p, q BlockedQueue) int { return p.Since.Compare(q.Since) })
	return b, nil
}

// reportedQueues returns all blocked queues, each with the time since which its current owner has been blocked.
func (rd reader) reportedQueues(ctx context.Context) (Blocked, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	reports, err := status.ReadBlocked(ctx, rd.store, rd.application)
	b := Blocked{Queues: []BlockedQueue{}}
	for _, r := range reports {
		b.More += r.More
		for _, m := range r.Messages {
			if m.Alone {
				b.Alone = append(b.Alone, blockedQueueOf(r, m))
			} else {
				b.Queues = append(b.Queues, blockedQueueOf(r, m))
			}
		}
	}
	slices.SortFunc(b.Queues, func(p, q BlockedQueue) int {
		return cmp.Or(p.Since.Compare(q.Since), cmp.Compare(p.Queue, q.Queue), cmp.Compare(p.MessageID, q.MessageID))
	})
	return b, err
}

func blockedQueueOf(r status.BlockedReport, m status.BlockedMessage) BlockedQueue {
	saved := time.Now().Add(-r.Age)
	if !m.Alone {
		m.Age -= m.AloneFor
	}
	q := BlockedQueue{
		Application: r.Application, Topic: m.Topic, Queue: m.Queue, MessageID: m.MessageID, Key: m.Key,
		Process: r.Process, Since: localtime.Of(saved.Add(-m.Age)), Why: m.Why, Error: m.Error, Alone: m.Alone,
		request: status.Request{Name: m.Name, Number: m.Number}, wasAlone: m.AloneFor > 0, duration: m.Age + m.Delay,
	}
	if m.Delay > 0 {
		q.NextTry = localtime.Of(saved.Add(m.Delay))
	}
	return q
}

// isRetrying reports whether the message has failed or was deferred, as opposed to taking long.
func (q BlockedQueue) isRetrying() bool {
	return q.Why != status.WhyRunning && q.Why != status.WhyCanceled
}

// addNextTries sets NextTry in the retrying entries whose messages wait in an ordered queue.
func (rd reader) addNextTries(ctx context.Context, entries []Entry) error {
	if !slices.ContainsFunc(entries, func(e Entry) bool { return e.Status == Retrying || e.Status == Absent }) {
		return nil
	}
	b, err := rd.reportedQueues(ctx)
	nextTries := map[string]time.Time{}
	for _, q := range b.All() {
		nextTries[q.Key] = q.NextTry
	}
	for i := range entries {
		entries[i].NextTry = nextTries[entries[i].Key.String()]
	}
	return err
}

// Unblock moves the first message of a queue to the dead-letter queue; see admin.Admin.Unblock.
func (a *Admin) Unblock(ctx context.Context, c Change, q BlockedQueue) (Status, error) {
	if _, err := a.admit(ctx, c); err != nil {
		return "", err
	}
	c.Action = Release // Validate needs an action, and has the same rules for all.
	if err := c.Validate(); err != nil || c.DryRun {
		return "", err
	}
	if q.request.Name == "" || !a.reader.covers(q.Application) {
		return "", catalog.Invalid(catalog.OtherQueue)
	}
	log := a.options.ChangeLog.With("action", "dead-letter", "queue", q.Queue, "msgId", q.MessageID, "key", q.Key,
		"who", c.Who, "reason", c.Reason)
	if err := logChange(ctx, log); err != nil {
		return "", err
	}
	q.request.DeadLetter = true
	return a.requestDelivery(ctx, q, c.Wait)
}

// requestDelivery saves the request for a queue's first message, and waits for its outcome.
func (a *Admin) requestDelivery(ctx context.Context, q BlockedQueue, wait time.Duration) (Status, error) {
	call, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	q.request.Nonce = rand.Text()
	if err := a.store.PutMetadata(call, []store.Metadata{q.request.Metadata(q.Application)}); err != nil {
		return "", catalog.Detail.With(catalog.StillBlocked, catalog.RequestUnsaved.With(q.Queue, err))
	}
	waiting, stop := context.WithTimeout(ctx, cmp.Or(wait, settings.ReplayWait))
	defer stop()
	for sleep.For(waiting, pollInterval) {
		requests, _ := status.ReadRequests(waiting, a.store, q.Application) // whyStillBlocked reports a lasting error.
		for _, r := range requests {
			if r.Name == q.request.Name && r.Outcome != "" {
				return Status(r.Outcome), nil
			}
		}
	}
	why := catalog.Quoted{Err: a.whyStillBlocked(ctx, q)}
	return "", catalog.Detail.With(catalog.StillBlocked, catalog.RequestPending.With(q.Queue, q.MessageID, why))
}

// whyStillBlocked explains why a request has no outcome, and what to do about it.
func (a *Admin) whyStillBlocked(ctx context.Context, asked BlockedQueue) error {
	b, err := a.reader.reportedQueues(ctx)
	if err != nil {
		return err
	}
	// After a rebalance two processes may report the message. Take the first, which may still run its handler.
	all := b.All()
	i := slices.IndexFunc(all, func(q BlockedQueue) bool { return q.request.Name == asked.request.Name })
	if i < 0 { // Consumers do not report the queues of a paused topic.
		pause := a.knownPauses(ctx).Holding(store.Key{Application: asked.Application, Topic: asked.Topic})
		return cmp.Or[error](pause, catalog.NoLongerReported)
	}
	switch q := all[i]; q.Why {
	case status.WhyCanceled:
		return catalog.WaitOrRestart.With(catalog.Word(q.Why), q.Process)
	case status.WhyBusy:
		return catalog.WaitForOwner.With(catalog.Word(q.Why), printable.ShellWord(q.Key))
	default:
		return catalog.CheckLog.With(catalog.Word(q.Why), q.Process)
	}
}

// planUnblocking notes for which keys of a MarkDone an ordered queue may be waiting. It rejects a key whose message
// would keep blocking its queue.
func (a *Admin) planUnblocking(ctx context.Context, changes []keyChange, nodes map[string]*status.Process) error {
	b, err := a.reader.reportedQueues(ctx)
	all := b.All()
	for i := range changes {
		s := &changes[i]
		k := s.Entry.Key
		name := k.String()
		s.mayBlock = keepsOrder(nodes, k.Application)
		for _, q := range all {
			mayBeMeant := q.Key == "" && s.Entry.Status == Absent && q.Application == k.Application && q.Topic == k.Topic
			staysBlocked := q.Why == status.WhyCannotRun || q.Why == status.WhyPublishing || s.Entry.Status == Running
			if mayBeMeant || (q.Key == name && staysBlocked) {
				cause := cmp.Or[error](s.Err, catalog.MarkDoneUseless)
				s.Err = catalog.StaysInQueue.With(cause, q.MessageID, q.Queue, catalog.Word(q.Why))
				break
			}
		}
	}
	return err
}

// keepsOrder reports whether a running consumer of the application has ordered queues.
func keepsOrder(nodes map[string]*status.Process, application string) bool {
	for _, r := range nodes {
		if r.Ordered && r.Alive() && r.Application == application {
			return true
		}
	}
	return false
}

// endDelays asks consumers to deliver a blocking message immediately if its key was just marked as done, so that they
// skip it. It passes the result of each key to finish when its queues have advanced.
func (a *Admin) endDelays(ctx context.Context, changes []keyChange, finish func(Result)) {
	marked := slices.DeleteFunc(slices.Clone(changes), func(s keyChange) bool { return !s.awaitsQueue() })
	if len(marked) == 0 {
		return
	}
	sleep.For(ctx, 2*status.BlockedInterval) // A message that has just failed is not reported yet.
	b, err := a.reader.reportedQueues(ctx)
	if err == nil && b.More > 0 {
		err = catalog.TooManyBlocked
	}
	byKey := map[string][]BlockedQueue{}
	for _, q := range b.All() {
		byKey[q.Key] = append(byKey[q.Key], q)
	}
	var waiting sync.WaitGroup
	defer waiting.Wait()
	for _, s := range marked {
		queues := byKey[s.Entry.Key.String()]
		if len(queues) == 0 && err != nil {
			s.Err = catalog.Detail.With(catalog.StillBlocked, err)
		}
		waiting.Go(func() {
			for _, q := range queues {
				_, err := a.requestDelivery(ctx, q, 0)
				s.Err = cmp.Or(s.Err, err)
			}
			finish(s.Result)
		})
	}
}

// awaitsQueue reports whether the key is marked as done, and endDelays must report its result.
func (s *keyChange) awaitsQueue() bool { return s.mayBlock && s.Changed }
