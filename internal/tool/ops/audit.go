package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// AuditOptions specifies which messages [Admin.Audit] checks; see admin.AuditOptions.
type AuditOptions struct {
	Since time.Time
	Topic string
	Rate  int

	Each func(AuditedMessage)
}

// AuditedMessage describes the outcome of one message; see admin.AuditedMessage.
type AuditedMessage struct {
	Status string `json:"status"`
	Reason string `json:"reason,omitempty"`
	Lost   bool   `json:"lost,omitempty"`

	Topic     string    `json:"topic"`
	Queue     string    `json:"queue"`
	Offset    int64     `json:"offset"`
	MessageID string    `json:"message_id"`
	Key       string    `json:"key,omitempty"`
	Stored    time.Time `json:"stored"`
}

// AuditReport holds the number of messages with each status; see admin.AuditReport.
type AuditReport struct {
	Done        int `json:"done"`
	Pending     int `json:"pending"`
	Retrying    int `json:"retrying"`
	Dead        int `json:"dead"`
	Dismissed   int `json:"dismissed"`
	Filtered    int `json:"filtered"`
	CannotTell  int `json:"cannot_tell"`
	Unaccounted int `json:"unaccounted"`

	Reasons map[string]int  `json:"reasons,omitempty"`
	Unseen  catalog.List    `json:"unseen,omitempty"`
	Ranges  []inspect.Range `json:"-"` // the offsets selected for the audit
}

// The values of AuditedMessage.Status.
const (
	auditDone        = "done"
	auditPending     = "pending"
	auditRetrying    = "retrying"
	auditDead        = "dead"
	auditDismissed   = "dismissed"
	auditFiltered    = "filtered"
	auditCannotTell  = "cannot_tell"
	auditUnaccounted = "unaccounted"
)

func (r *AuditReport) count(status, reason string) {
	switch status {
	case auditDone:
		r.Done++
	case auditPending:
		r.Pending++
	case auditRetrying:
		r.Retrying++
	case auditDead:
		r.Dead++
	case auditDismissed:
		r.Dismissed++
	case auditFiltered:
		r.Filtered++
	case auditUnaccounted:
		r.Unaccounted++
	default:
		r.CannotTell++
		r.Reasons[reason]++
	}
}

// Audit reads the consumer's topics and determines the outcome of each message; see admin.Admin.Audit.
func (a *Admin) Audit(ctx context.Context, o AuditOptions) (AuditReport, error) {
	switch {
	case a.options.Broker == nil:
		return AuditReport{}, errNoBroker
	case a.options.Application == "":
		return AuditReport{}, catalog.Invalid(catalog.AuditNeedsApplication)
	case o.Since.IsZero() || o.Since.After(time.Now()):
		return AuditReport{}, catalog.Invalid(catalog.AuditNeedsSince)
	case o.Rate < 0:
		return AuditReport{}, catalog.Invalid(catalog.NegativeAuditRate)
	}
	au := auditor{
		options: o, broker: a.options.Broker, database: a.caches.database(), reader: a.reader,
		limiter: sleep.Limiter{PerSecond: o.Rate}, report: AuditReport{Reasons: map[string]int{}},
		topics: map[string]*auditedTopic{}, pauses: a.knownPauses,
	}
	au.reader.store = au.database // A cache knows only recent keys.
	keys, err := a.finder.keysInTopics(ctx, store.Key{Application: a.options.Application, Topic: o.Topic})
	if err != nil {
		return AuditReport{}, err
	}
	for _, k := range keys {
		au.addTopic(ctx, k.Topic)
	}
	if slices.ContainsFunc(au.report.Ranges, func(r inspect.Range) bool { return r.Queue.CommitsOnReceipt }) {
		return AuditReport{}, catalog.NoAudit
	}
	err = au.run(ctx)
	au.reportLost(ctx)
	return au.report, cmp.Or(err, ctx.Err())
}

const (
	auditBatch   = 500 // keys in one call to the store
	auditLookUps = 3   // concurrent calls

	// These limit how many messages are kept in memory after the first pass: those that may be unaccounted, and those
	// for which the topic's history explains a missing record.
	maxSuspects  = 100_000
	maxExplained = 20_000
)

// auditor is the state of one audit. The first pass decides most messages by their done records and offsets. The
// others are kept in undecided, and checked against all other sources in auditcheck.go.
type auditor struct {
	options  AuditOptions
	broker   inspect.Broker
	database store.Store
	reader   reader
	limiter  sleep.Limiter
	pauses   func(context.Context) Pauses

	topics    map[string]*auditedTopic
	report    AuditReport
	undecided []*auditItem
	explained int // how many of undecided count against maxExplained
	lost      []lostMessage

	openDead map[status.FailureID]bool // the open dead letters that the store listed before the first pass
}

// auditItem is a message without its body.
type auditItem struct {
	queue       *auditedQueue
	offset      int64
	id, tag     string
	key         store.Key
	number      uint64
	checksum    uint32
	fingerprint store.Fingerprint
	stored      time.Time
	unreadable  bool // its key or its fingerprint cannot be computed
}

// addTopic reads the group's offsets for a topic. This must happen before any record is read, because a record is
// written before its offset is committed.
func (au *auditor) addTopic(ctx context.Context, name string) {
	queues, err := au.broker.Queues(ctx, name)
	au.noteUnseen(err)
	t := &auditedTopic{
		keySetting: au.broker.KeySetting(name), withJava: au.reader.withJava, queues: map[string]*auditedQueue{},
		incomplete: err != nil,
	}
	au.topics[name] = t
	for _, q := range queues {
		au.noteUnseen(q.CommittedErr)
		from, err := au.broker.OffsetAt(ctx, q, au.options.Since)
		if err != nil {
			au.noteUnseen(err)
			t.incomplete = true
			continue
		}
		t.queues[q.Name] = &auditedQueue{Queue: q, topic: t, from: from, firstDone: q.End}
		t.unread += q.End - from
		t.compacted = t.compacted || q.Compacted
		au.report.Ranges = append(au.report.Ranges, inspect.Range{Queue: q, From: from, To: q.End})
	}
}

func (au *auditor) run(ctx context.Context) error {
	recheck := time.Now().Add(settings.AuditRecheckOf(ctx))
	steps := []func(context.Context) error{
		au.loadHistory, au.noteOmissions, au.loadOpenDead, au.firstPass, au.checkEarlier, au.check,
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	au.checkEarlierDuplicates(ctx)
	if len(au.undecided) == 0 || !sleep.For(ctx, time.Until(recheck)) {
		return ctx.Err()
	}
	if err := au.check(ctx); err != nil {
		return err
	}
	for _, it := range au.undecided {
		au.decide(it, auditUnaccounted, "")
		au.noteEarlierGap(it)
	}
	return nil
}

// loadOpenDead lets triage distinguish a dead letter from a pending message. The offset cannot, because an earlier
// message of the queue may hold it back.
func (au *auditor) loadOpenDead(ctx context.Context) error {
	list, err := status.ReadInventory(ctx, au.database, au.reader.application)
	au.openDead = map[status.FailureID]bool{}
	for _, e := range list.Entries {
		if e.OpenDeadLetter() {
			au.openDead[e.ID()] = true
		}
	}
	return err
}

// noteOmissions reports the messages that the audit should check but will not read.
func (au *auditor) noteOmissions(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for _, r := range au.report.Ranges {
		q := r.Queue
		if r.MayBeTrimmed(au.report.Ranges) && q.Oldest > au.topics[q.Topic].history.FirstOffsets[q.Name] {
			au.noteUnseen(catalog.MessagesDeleted.With(q.Topic))
		}
	}
	resets, errResets := status.ReadResets(ctx, au.reader.store, au.reader.application)
	for _, r := range resets {
		for name, t := range au.topics {
			sameTopic := r.Topic == name || strings.HasSuffix(r.Topic, "%"+name) // A reset has the namespace.
			if !sameTopic || r.Cause == status.Lost {
				continue
			}
			t.incomplete = true
			if r.Age < time.Since(au.options.Since) {
				au.noteUnseen(catalog.MessagesGone.With(r))
			}
		}
	}
	reports, err := au.reader.reports(ctx, au.options.Since)
	for _, r := range reports {
		for name := range r.Topics {
			omitted := au.options.Topic == "" && au.topics[name] == nil && name != status.OtherTopics
			if omitted && r.Age < time.Since(au.options.Since) {
				au.noteUnseen(catalog.TopicNotAudited.With(strconv.Quote(name)))
			}
		}
	}
	return errors.Join(errResets, err)
}

func (au *auditor) noteUnseen(err error) {
	isSame := func(other error) bool { return other.Error() == err.Error() }
	if err != nil && !slices.ContainsFunc(au.report.Unseen, isSame) {
		au.report.Unseen = append(au.report.Unseen, err)
	}
}

// readRanges reads messages at the audit's rate, and reports whether it could read all.
func (au *auditor) readRanges(
	ctx context.Context, ranges []inspect.Range, visit func(inspect.Message) bool,
) (complete bool) {
	for i := range ranges {
		ranges[i].Optional = true
	}
	if !slices.ContainsFunc(ranges, func(r inspect.Range) bool { return r.From != r.To }) {
		return true
	}
	err := au.broker.Read(ctx, ranges, func(m inspect.Message) bool {
		return visit(m) && au.limiter.Wait(ctx)
	})
	au.noteUnseen(err)
	return err == nil && ctx.Err() == nil
}

// firstPass reads the audit's ranges. It looks up the keys of several batches while it reads the next one.
func (au *auditor) firstPass(ctx context.Context) (err error) {
	var batch []auditItem
	var started []*auditLookUp
	complete := au.readRanges(ctx, au.report.Ranges, func(m inspect.Message) bool {
		if m.Key.ID != "" && !au.reader.covers(m.Key.Application) {
			err = catalog.OtherConsumer
			return false
		}
		batch = append(batch, au.topics[m.Topic].observe(&m))
		if len(batch) == auditBatch {
			started = append(started, au.startLookUp(ctx, batch))
			batch = make([]auditItem, 0, auditBatch)
		}
		if len(started) == auditLookUps {
			err = au.finishLookUp(started[0])
			started = started[1:]
		}
		return err == nil
	})
	for _, l := range append(started, au.startLookUp(ctx, batch)) {
		err = cmp.Or(err, au.finishLookUp(l))
	}
	for name, t := range au.topics {
		if complete && err == nil && t.lacksMessages() {
			au.noteUnseen(catalog.Compacted.With(name))
		}
	}
	return err
}

// auditLookUp is a call that asks the store which messages of a batch are done.
type auditLookUp struct {
	batch    []auditItem
	queries  []store.DoneQuery
	finished chan struct{}
}

func (au *auditor) startLookUp(ctx context.Context, batch []auditItem) *auditLookUp {
	l := &auditLookUp{batch, make([]store.DoneQuery, len(batch)), make(chan struct{})}
	for i := range batch {
		l.queries[i].Key = batch[i].key
	}
	go func() {
		defer close(l.finished)
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		au.reader.store.LookUp(ctx, l.queries)
	}()
	return l
}

// finishLookUp waits for the store's responses, and passes each message to triage.
func (au *auditor) finishLookUp(l *auditLookUp) error {
	<-l.finished
	for i, q := range l.queries {
		if errors.Is(q.Err, store.ErrInvalid) { // It has no key, or one that the store rejects.
			l.batch[i].unreadable = true
		} else if q.Err != nil {
			return q.Err
		}
		au.triage(&l.batch[i], q)
	}
	return nil
}

// triage classifies a message by its done record or its offset if it can, and otherwise keeps it for check.
func (au *auditor) triage(it *auditItem, q store.DoneQuery) {
	t := it.queue.topic
	done := q.ExpiresIn > 0 && !it.unreadable
	switch {
	case t.filtered(it, t.loaded):
		au.decide(it, auditFiltered, "")
	case done && !it.fingerprint.ConflictsWith(q.Fingerprint):
		au.decide(it, auditDone, "")
	case it.queue.Committed >= 0 && it.offset >= it.queue.Committed && !au.openDead[it.inventoryID()]:
		au.decide(it, auditPending, "")
	case done && t.skipsConflicts(it) && !keyexpr.IsUnset(it.key.ID): // An unset ID is never skipped.
		au.decide(it, auditDone, "its key is done with a different fingerprint")
	default:
		au.keep(*it)
	}
}

// keep adds a message to the undecided ones if there is space.
func (au *auditor) keep(it auditItem) {
	switch status, reason := it.queue.topic.explain(&it); {
	case status == "" && len(au.undecided)-au.explained == maxSuspects:
		au.decide(&it, auditCannotTell, "too many messages have no done record: repeat the audit after the replay")
	case status == "":
		au.undecided = append(au.undecided, &it)
	case au.explained == maxExplained, it.beforeRange():
		au.decide(&it, status, reason)
	default:
		au.explained++
		au.undecided = append(au.undecided, &it)
	}
}

func (au *auditor) decide(it *auditItem, status, reason string) {
	if status == auditDone {
		it.queue.firstDone = min(it.queue.firstDone, it.offset)
	}
	if it.beforeRange() {
		return
	}
	au.report.count(status, reason)
	if au.options.Each == nil {
		return
	}
	m := AuditedMessage{
		Status: status, Reason: reason, Topic: it.queue.Topic, Queue: it.queue.Name, Offset: it.offset,
		MessageID: it.id, Stored: it.stored,
	}
	if it.key.ID != "" {
		m.Key = it.key.String()
	}
	undone := status == auditCannotTell || status == auditRetrying
	if undone && it.queue.topic.onlyLost(it) && au.database.Traits().HasTransactions && len(au.lost) < maxSuspects {
		au.lost = append(au.lost, lostMessage{m, it.key})
		return
	}
	au.options.Each(m)
}

// lostMessage is a message whose record may be lost. It is passed on at the end of the audit.
type lostMessage struct {
	AuditedMessage
	key store.Key
}

// reportLost passes the lost messages on. A message is not Lost if it duplicates an earlier one whose record may have
// expired, because a replay would then repeat that order.
func (au *auditor) reportLost(ctx context.Context) {
	for name, t := range au.topics {
		lost := slices.DeleteFunc(slices.Clone(au.lost), func(m lostMessage) bool { return m.Topic != name })
		hasEarlier := map[store.Key]bool{}
		for _, m := range lost {
			hasEarlier[m.key] = false
		}
		complete := len(lost) > 0 && au.readOldMessages(ctx, t, hasEarlier, t.tooOldWithoutLoss)
		for _, m := range lost {
			m.Lost = complete && !hasEarlier[m.key]
			au.options.Each(m.AuditedMessage)
		}
	}
}
