package ops

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// traces is the evidence that undecided messages were delivered. It comes from the inventory, the retry topic, the
// dead-letter queue and the consumers' reports.
type traces struct {
	messages   map[status.FailureID]messageTrace
	incomplete bool      // the retry topic or the dead-letter queue could not be read
	overflow   bool      // the inventory is missing retrying messages
	crash      time.Time // last report of the most recently crashed consumer; zero if none has crashed
	pauses     Pauses
}

type messageTrace struct {
	state      status.State // "" if the inventory does not list it
	lastFailed int64        // Unix time in seconds; 0 if no failure is known
	dead       bool
	retried    bool // it is a dead letter that was replayed, and has not died again
	queued     bool // the retry topic has it, and the group has not committed it there
}

// keyTrace is what the store says about the key of a message.
type keyTrace struct {
	record  store.Record
	state   status.State
	changed bool // by an operator
}

func (it *auditItem) inventoryID() status.FailureID { return status.FailureIDOf(it.key, it.number) }

func (au *auditor) loadHistory(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	coverage, err := status.ReadCoverage(ctx, au.reader.store, au.reader.application)
	if err != nil {
		return err
	}
	for name, t := range au.topics {
		if t.history, err = status.ReadHistory(ctx, au.reader.store, au.reader.application, name); err != nil {
			return err
		}
		t.loss = coverage.Loss
		t.loaded = time.Now()
	}
	return nil
}

// check assigns a status to each undecided message that has a record, a retry or a dead letter, or a known reason to
// have none. It reads the records after the retries, because a retry is no longer listed once its key is done. It reads
// the history last, to notice a loss of records during the audit.
func (au *auditor) check(ctx context.Context) error {
	if len(au.undecided) == 0 {
		return nil
	}
	found, err := au.readTraces(ctx)
	if err != nil {
		return err
	}
	var traceless []*auditItem
	for batch := range slices.Chunk(au.undecided, auditBatch) {
		keys, err := au.readKeys(ctx, batch)
		if err != nil {
			return err
		}
		for i, it := range batch {
			if status, reason := found.judge(it, &keys[i]); status != "" {
				au.decide(it, status, reason)
			} else {
				traceless = append(traceless, it)
			}
		}
	}
	au.undecided = traceless
	if err := au.loadHistory(ctx); err != nil {
		return err
	}
	au.decideBy(found.explain)
	return nil
}

// decideBy decides the undecided messages for which rule returns a status.
func (au *auditor) decideBy(rule func(*auditItem) (status, reason string)) {
	var left []*auditItem
	for _, it := range au.undecided {
		if status, reason := rule(it); status != "" {
			au.decide(it, status, reason)
		} else {
			left = append(left, it)
		}
	}
	au.undecided = left
}

// judge returns the status that a message's record, retry or dead letter shows, or "" if it has none of them.
func (tr *traces) judge(it *auditItem, k *keyTrace) (verdict, reason string) {
	m := tr.messages[it.inventoryID()]
	state := cmp.Or(m.state, k.state)
	e := entryOf(it.key, k.record, nil)
	retryDue := it.queue.topic.brokerDelay() + clockMargin
	switch {
	case state == status.Resolved, e.Status == Done && !it.fingerprint.ConflictsWith(k.record.Fingerprint):
		return auditDone, ""
	case state == status.Dismissed:
		return auditDismissed, ""
	case m.retried:
		return auditRetrying, ""
	case m.dead:
		return auditDead, ""
	case m.queued, time.Since(time.Unix(m.lastFailed, 0)) < retryDue:
		return auditRetrying, ""
	case e.Status == Running, e.Status == Retrying && e.Age < retryDue:
		return auditRetrying, ""
	case e.Status == Dead && k.record.Owner.Message() == it.number:
		return auditDead, ""
	case e.Status == Dead:
		return auditCannotTell, "another message with its key is a dead letter"
	case e.Status == Done:
		return auditCannotTell, "its key is done with a different fingerprint, and no dead letter was found"
	case e.Status == Corrupt:
		return auditCannotTell, "its record is corrupt"
	case k.changed:
		return auditCannotTell, "an operator changed its record"
	case (e.Status == Retrying || m.lastFailed != 0) && tr.pauses.Holding(it.key) != nil:
		return auditRetrying, "" // The broker hides a delayed retry, and a pause delays it again and again.
	case e.Status == Retrying, m.lastFailed != 0:
		return auditCannotTell, "it was delivered, but neither a result nor a pending retry was found"
	}
	return "", ""
}

// explain returns the status of a message without a record, retry or dead letter, or "" if nothing explains that.
func (tr *traces) explain(it *auditItem) (status, reason string) {
	status, reason = it.queue.topic.explain(it)
	delay := it.queue.topic.brokerDelay()
	crashed := time.Since(tr.crash) < delay+clockMargin && it.stored.Before(tr.crash.Add(2*clockMargin))
	switch {
	case status != "":
		return status, reason
	case tr.incomplete:
		return auditCannotTell, "the retry topic or the dead-letter queue could not be read"
	case delay > 0 && crashed:
		return auditCannotTell, "a consumer crashed, and the broker may hold a retry for up to " + delay.String()
	case delay > 0 && tr.overflow:
		return auditCannotTell, "the broker may hold a retry: there are too many failed messages to list them all"
	}
	return "", ""
}

func (au *auditor) readTraces(ctx context.Context) (*traces, error) {
	list, err := status.ReadInventory(ctx, au.database, au.reader.application)
	if err != nil {
		return nil, err
	}
	tr := &traces{messages: make(map[status.FailureID]messageTrace, len(au.undecided)), overflow: list.MissingRetrying > 0}
	tr.pauses = au.pauses(ctx)
	for _, it := range au.undecided {
		tr.messages[it.inventoryID()] = messageTrace{}
	}
	for _, e := range list.Entries {
		if _, wanted := tr.messages[e.ID()]; wanted {
			tr.messages[e.ID()] = messageTrace{state: e.State, lastFailed: e.LastFailed.Unix(), dead: e.Dead()}
		}
	}
	au.readGroupTopic(ctx, inspect.RetryTopic, tr)
	au.readGroupTopic(ctx, inspect.DeadLetterTopic, tr)
	if err := au.markRetried(ctx, tr, list.Entries); err != nil {
		return nil, err
	}
	nodes, err := au.reader.processes(ctx)
	for _, n := range nodes {
		if last := time.Now().Add(-n.Age); !n.Ended && !n.Alive() && last.After(tr.crash) {
			tr.crash = last
		}
	}
	return tr, err
}

// markRetried finds the dead letters that are being retried. It lists dead letters only if the inventory may have one.
func (au *auditor) markRetried(ctx context.Context, tr *traces, inventory []status.Failure) error {
	mayBeRetried := func(e status.Failure) bool {
		l := deadLetter{Failure: &e, recorded: e.Dead(), queued: noMessage}
		return tr.messages[e.ID()].dead && e.State == status.Open && l.isReplayed(Entry{}, time.Time{})
	}
	if !slices.ContainsFunc(inventory, mayBeRetried) {
		return nil
	}
	deadLetters, err := deadLetterReader{store: au.database, broker: au.broker, reader: au.reader}.read(ctx)
	for id, l := range deadLetters.byID {
		if trace, wanted := tr.messages[id]; wanted {
			trace.retried = l.retried != nil
			tr.messages[id] = trace
		}
	}
	return err
}

// readGroupTopic adds the messages of the retry topic or the dead-letter queue to the traces.
func (au *auditor) readGroupTopic(ctx context.Context, topic string, tr *traces) {
	queues, err := au.broker.Queues(ctx, topic)
	au.noteUnseen(err)
	var ranges []inspect.Range
	committed := map[string]int64{}
	for _, q := range queues {
		ranges = append(ranges, inspect.Range{Queue: q, From: q.Oldest, To: q.End})
		committed[q.Name] = q.Committed
	}
	complete := au.readRanges(ctx, ranges, func(m inspect.Message) bool {
		id := status.FailureIDOf(m.Key, m.Number)
		if trace, wanted := tr.messages[id]; wanted {
			trace.dead = trace.dead || topic == inspect.DeadLetterTopic
			trace.queued = trace.queued || (topic == inspect.RetryTopic && m.Offset >= committed[m.Queue])
			trace.lastFailed = max(trace.lastFailed, m.Stored.Unix())
			tr.messages[id] = trace
		}
		return true
	})
	tr.incomplete = tr.incomplete || err != nil || !complete
}

// readKeys returns what the store says about the key of each message.
func (au *auditor) readKeys(ctx context.Context, batch []*auditItem) ([]keyTrace, error) {
	entries := make([]status.Failure, len(batch))
	groups := make([]string, len(batch))
	for i, it := range batch {
		au.limiter.Wait(ctx)
		entries[i] = status.Failure{
			Key: it.key, Number: it.number, Checksum: it.checksum, Fingerprint: it.fingerprint, Conflict: it.unreadable,
		}
		groups[i] = status.KeyGroup(it.key)
	}
	keys, err := au.readRecords(ctx, batch)
	if err != nil {
		return nil, err
	}
	if err := status.FillStates(ctx, au.database, entries); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	notes, err := au.reader.store.GetMetadata(ctx, slices.Compact(slices.Sorted(slices.Values(groups))))
	changed := map[string]bool{}
	for _, n := range notes {
		changed[n.Group] = changed[n.Group] || n.Name == status.MetaOperator
	}
	for i := range keys {
		keys[i].state = entries[i].State
		keys[i].changed = changed[groups[i]]
	}
	return keys, err
}

func (au *auditor) readRecords(ctx context.Context, batch []*auditItem) ([]keyTrace, error) {
	keys := make([]keyTrace, len(batch))
	err := readEach(len(batch), func(i int) (err error) {
		if !batch[i].unreadable {
			keys[i].record, err = au.reader.record(ctx, batch[i].key)
			keys[i].record.Steps = ""
		}
		return err
	})
	return keys, err
}

// checkEarlierDuplicates decides the messages whose key may have run for an earlier message. Skipping a duplicate does
// not extend a record, so the record of a recent message can have expired.
func (au *auditor) checkEarlierDuplicates(ctx context.Context) {
	for _, t := range au.topics {
		hasEarlier := map[store.Key]bool{}
		earliest := time.Now()
		for _, it := range au.undecided {
			if it.queue.topic == t {
				hasEarlier[it.key] = false
				earliest = slices.MinFunc([]time.Time{earliest, it.stored}, time.Time.Compare)
			}
		}
		if len(hasEarlier) == 0 {
			continue
		}
		complete := au.readOldMessages(ctx, t, hasEarlier, t.tooOld) && au.reachesBack(ctx, t, earliest)
		au.decideBy(func(it *auditItem) (status, reason string) {
			switch {
			case it.queue.topic != t:
			case hasEarlier[it.key]:
				return auditCannotTell, "it is a duplicate of an earlier message whose record may be gone"
			case !complete:
				return auditCannotTell, "it may be a duplicate of an earlier message that was deleted or could not be read"
			}
			return "", ""
		})
	}
}

// readOldMessages marks the keys in found that also occur in a message that isOld accepts. It starts at the oldest
// message, because lag or a replay can cause a message to run long after it was stored. It also reads the audited
// messages again, because their records may have expired during the audit.
func (au *auditor) readOldMessages(
	ctx context.Context, t *auditedTopic, found map[store.Key]bool, isOld func(*auditItem) bool,
) (complete bool) {
	var ranges []inspect.Range
	for _, q := range t.queues {
		ranges = append(ranges, inspect.Range{Queue: q.Queue, From: q.Oldest, To: q.End})
		t.unread += q.End - q.Oldest
	}
	return au.readRanges(ctx, ranges, func(m inspect.Message) bool {
		it := t.observe(&m)
		if _, wanted := found[it.key]; wanted && isOld(&it) {
			found[it.key] = true
		}
		return true
	})
}

// reachesBack reports whether the broker still has all messages of the duplicateWindow before since. Only then can the
// audit rule out that a message was skipped as a duplicate of an earlier one.
func (au *auditor) reachesBack(ctx context.Context, t *auditedTopic, since time.Time) bool {
	window := t.duplicateWindow(since)
	if window == 0 {
		return true
	}
	var ranges []inspect.Range
	for _, q := range t.queues {
		offset, err := au.broker.OffsetAt(ctx, q.Queue, since.Add(-window-clockMargin))
		au.noteUnseen(err)
		if err != nil {
			return false
		}
		ranges = append(ranges, inspect.Range{Queue: q.Queue, From: offset})
	}
	trimmed := slices.ContainsFunc(ranges, func(r inspect.Range) bool { return r.MayBeTrimmed(ranges) })
	return !trimmed && !t.incomplete && !t.lacksMessages()
}
