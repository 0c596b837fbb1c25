package kafkalistener

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/kafkaheader"
)

// run is the state of a running Listener.
type run struct {
	*Listener
	scheduler   *scheduler
	fetchSizer  *fetchSizer
	drained     chan struct{} // closed when shutdown no longer waits for handlers
	sending     sync.RWMutex  // A send takes the read lock, or the write lock to run exclusively; see sendLockAfter.
	otherGroups sync.Map      // the groups whose skipped retries were logged

	warnedOfBatch bool // only dispatch uses it
}

// Run consumes the subscribed topics until ctx is done. Pass the client options needed to connect to Kafka, such as
// kgo.SeedBrokers and kgo.DialTLS. Run sets the consumer group options itself, and rejects any that would interfere,
// such as kgo.OnPartitionsRevoked. It reads only committed records, and creates the dead-letter and retry topics if
// they are missing. In the background, it detects data loss in the store, saves counts for dedupctl, and deletes
// expired records.
//
// Run returns an error if the store cannot be used, if Kafka rejects the user or does not respond at startup, or if a
// topic's key setting has changed; see [Listener.Ready] for other problems.
//
// The first time a group consumes a topic, it starts at the oldest record, or at the end if you pass
// kgo.ConsumeStartOffset(kgo.NewOffset().AtEnd()) or the equivalent kgo.ConsumeResetOffset. Partitions added later, and
// topics that are created later or recreated, are read from their oldest record.
//
// At shutdown, Run stops starting handlers and waits up to Options.DrainTimeout for the running ones. Any that remain
// are canceled with cause [dedup.ErrDraining], and their records are redelivered. Run returns nil after a clean
// shutdown, or an error with the number of remaining handlers and unrecorded successes. A listener can run only once.
func (l *Listener) Run(ctx context.Context, o ...kgo.Opt) error {
	ctx, finished := l.consumer.Lifecycle.UntilClosed(ctx)
	defer finished()
	topics := l.consumer.Handlers.Topics()
	if len(topics) == 0 {
		return errors.New("kafkalistener: run: call Subscribe first")
	}
	if err := l.consumer.CheckPaused(topics); err != nil {
		return err
	}
	if !l.started.CompareAndSwap(false, true) {
		return errors.New("kafkalistener: Run has already been called")
	}
	r := &run{Listener: l, scheduler: newScheduler(l.options, l.consumer.Pauses.IsPaused), drained: make(chan struct{})}
	r.fetchSizer = newFetchSizer(r.scheduler.buffer.limit / 4)
	l.consumer.SelectAll(topics)
	return l.consumer.Lifecycle.Run(ctx, topics, func() error { return r.consume(ctx, topics, o) })
}

// consume joins the group and handles records until ctx ends. Then it waits for the handlers and commits offsets.
func (r *run) consume(ctx context.Context, topics []string, o []kgo.Opt) error {
	go r.dispatch(r.consumer.Lifecycle.HandlerContext())
	go r.watchPartitions()
	drain := sync.OnceValue(r.drain)
	m := &member{
		group: r.group, topics: topics, log: r.consumer.Log, readiness: r.readiness,
		retryTopic: r.options.RetryTopic, ownTopics: r.options.ownTopics(),
		history:  &history{group: r.group, store: r.readiness.Reporter},
		defaults: producerOptions(), connect: r.connect, assign: r.scheduler.assign, rewind: r.scheduler.rewind,
		resume: r.loadRanges,
		consume: func(session context.Context, s *session) error {
			r.poll(session, s)
			if ctx.Err() != nil {
				_ = drain()                                // The drain needs the client. Its error is returned below.
				r.commit(s.client, r.scheduler.assigned()) // If this fails, closing the client tries again.
			}
			return nil
		},
	}
	err := m.run(ctx, o)
	if err != nil {
		err = fmt.Errorf("kafkalistener: run: %w", err)
	}
	return errors.Join(err, drain())
}

// connect returns a client that commits only finished records.
func (r *run) connect(o ...kgo.Opt) (*kgo.Client, error) {
	client, err := kgo.NewClient(append(o, kgo.AutoCommitMarks(), kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsRevoked(r.revoked), kgo.OnPartitionsLost(r.lost), kgo.WithHooks(r.fetchSizer))...)
	if err != nil {
		return nil, err
	}
	r.fetchSizer.attach(client)
	return client, nil
}

// poll passes fetched records to the scheduler until ctx ends.
func (r *run) poll(ctx context.Context, s *session) {
	for r.scheduler.waitForRoom(ctx); ctx.Err() == nil; r.scheduler.waitForRoom(ctx) {
		items, failed := r.pollItems(ctx, s.client)
		r.scheduler.add(items)
		r.fetchSizer.resize(s.client, r.scheduler.partitionRoom())
		s.handleErrors(ctx, failed)
		s.client.AllowRebalance()
	}
}

// pollRecords is the largest number of records that are passed to the scheduler in one call.
const pollRecords = 1000

// pollItems waits for a record, and then takes those that the client has already buffered. It takes them one by one,
// because the client cannot limit a poll by bytes, and a record cannot be put back.
func (r *run) pollItems(ctx context.Context, client *kgo.Client) (items []*item, failed []kgo.FetchError) {
	for more := true; more && len(failed) == 0 && len(items) < pollRecords; {
		fetches := client.PollRecords(ctx, 1)
		ctx = nil // Without a context, the client does not wait.
		more = false
		fetches.EachRecord(func(raw *kgo.Record) {
			it := r.newItem(raw)
			items = append(items, it)
			more = r.scheduler.reserve(client, topicPartition{raw.Topic, raw.Partition}, it)
		})
		failed = fetches.Errors()
	}
	return items, failed
}

func (r *run) newItem(raw *kgo.Record) *item {
	it := &item{offset: raw.Offset, epoch: raw.LeaderEpoch, finished: raw.Attrs.IsControl() || r.skipRetry(raw)}
	if it.finished {
		return it
	}
	it.record = cloneRecord(raw) // The original would keep the broker's whole response in memory.
	it.size = memorySize(raw)
	if raw.Topic == r.options.RetryTopic {
		it.record, it.retries, it.delay = parseRetry(it.record)
		it.tried = true
	}
	it.recheck = r.mustRecheck(it.record.Topic, raw.Timestamp)
	return it
}

// skipRetry reports whether a record is a retry of another group, and logs the first one of each group. If two groups
// ran each other's retries, every failure would double their number.
func (r *run) skipRetry(raw *kgo.Record) bool {
	if raw.Topic != r.options.RetryTopic {
		return false
	}
	other := otherGroup(raw, r.group)
	if other == "" {
		return false
	}
	_, logged := r.otherGroups.LoadOrStore(other, true)
	if !logged {
		r.consumer.Log.Warn("dedup: skipping all retries from another group: use a separate retry topic per group; "+
			"if you renamed the group, see docs/kafka.md",
			"consumerGroup", r.group, "otherGroup", other, "topic", raw.Topic, "queue", raw.Partition, "offset", raw.Offset)
	}
	return true
}

// maxBatch is the largest number of Kafka records whose keys are claimed in one call to the store.
const maxBatch = 32

// dispatch starts a goroutine for each batch of records that may run, until the scheduler is closed.
func (r *run) dispatch(ctx context.Context) {
	if r.options.Order == OrderPartition {
		for items := r.scheduler.take(1); items != nil; items = r.scheduler.take(1) {
			go r.deliverInOrder(ctx, items[0])
		}
		return
	}
	limit := maxBatch
	if r.usesTx { // Separate transactions cannot share their calls to the store.
		limit = 1
	}
	// A single worker takes the records in the order of their offsets, which claiming ahead would not keep.
	if !r.usesTx && r.options.Parallel > 1 && slices.ContainsFunc(r.consumer.Handlers.Topics(), r.consumer.MayClaimEarly) {
		go r.claimAhead(ctx)
	}
	settle := func(it *consumer.Item[*item]) { r.settle(ctx, it) }
	for items := r.scheduler.take(limit); items != nil; items = r.scheduler.take(limit) {
		if r.usesTx && r.mayShareTx(items[0]) {
			r.warnOfKeylessBatch(items[0])
			go r.deliverTxBatch(ctx, r.scheduler.takeTxBatch(items[0]))
			continue
		}
		others := r.startInOrder(ctx, items)
		if len(others) == 0 {
			continue
		}
		go func() {
			batch := r.consumer.NewBatch(others)
			defer r.consumer.Release(batch)
			if r.options.Order != OrderNone {
				r.trackHeads(batch.Items)
			}
			r.consumer.ProcessEach(ctx, batch.Items, len(others), settle)
		}()
	}
}

// startInOrder calls deliverInOrder for the records that were claimed by the previous record of their Kafka key, or can
// claim the next one. It returns the other records, reusing the items slice.
func (r *run) startInOrder(ctx context.Context, items []*item) (others []*item) {
	others = items[:0]
	for _, it := range items {
		if it.early != nil || (r.scheduler.successor(it) != nil && r.consumer.MayClaimEarly(it.record.Topic)) {
			go r.deliverInOrder(ctx, it)
		} else {
			others = append(others, it)
		}
	}
	return others
}

// deliverInOrder delivers the first record of a partition or of a Kafka key, and claims the next one while it records a
// success.
func (r *run) deliverInOrder(ctx context.Context, it *item) {
	batch := it.early
	it.early = nil
	if batch == nil {
		batch = r.consumer.NewBatch([]*item{it})
	}
	defer r.consumer.Release(batch)
	r.trackHeads(batch.Items)
	if next := r.scheduler.successor(it); next == nil || next.early != nil {
		r.consumer.Process(ctx, batch.Items, 1)
	} else {
		next.early = r.consumer.ProcessAndClaimNext(ctx, batch.Items[0], consumer.Route[*item]{}, next)
	}
	r.settle(ctx, batch.Items[0])
}

// trackHeads lets operators see and move the records that are about to be delivered, because later records may wait
// for them.
func (r *run) trackHeads(items []*consumer.Item[*item]) {
	for _, next := range items {
		it := next.Source
		if it.head == nil {
			it.head = r.consumer.NewHead(it.position(), it)
		}
		next.BeforeDelivery(it.head)
	}
}

// settle frees the worker of a delivered record, and acts on its result.
func (r *run) settle(ctx context.Context, delivered *consumer.Item[*item]) {
	delivered.AfterDelivery(delivered.Source.head)
	interrupted := r.consumer.Interrupted(ctx, delivered)
	r.scheduler.releaseWorker()
	r.act(delivered, interrupted)
}

// act acts on the result of handling a record: it lets the offset be committed, schedules a retry in this
// process, or sends the record to the retry or dead-letter topic in the background.
func (r *run) act(delivered *consumer.Item[*item], interrupted bool) {
	if delivered.Paused {
		r.keepPaused(delivered)
		return
	}
	it := delivered.Source
	result := &delivered.Result
	it.tried = delivered.Tried
	next, delay := r.options.nextAction(result, it, interrupted)
	if next != deadLetter {
		delivered.Report(false)
	}
	if next == acknowledge || next == deadLetter {
		r.closeOriginal(delivered)
	}
	switch next {
	case acknowledge:
		r.scheduler.finish(it)
	case retryInPlace:
		r.scheduler.retryAfter(it, delay)
	case retryInTopic:
		go r.forward(it, retryRecord(it.record, r.group, r.options.RetryTopic, it.retries, delay), nil)
	case deadLetter:
		it.head.Publishing()
		go r.forwardDead(it, delivered.Delivery, *result, r.consumer.TakeDeadEvent(delivered))
	}
}

// closeOriginal closes the dead letter that a finished record is a copy of, if any.
func (r *run) closeOriginal(delivered *consumer.Item[*item]) {
	record := Record{delivered.Source.record}
	position := kafkaheader.ResentPosition(record.GetProperty, record.Topic, r.group)
	if partition, offset, timestamp, ok := kafkaheader.ParsePosition(position); ok {
		original := Record{&kgo.Record{Partition: partition, Offset: offset, Timestamp: timestamp}}
		r.consumer.CloseOriginal(delivered, original.messageNumber())
	}
}

// forwardDead notes in the store that a record is a dead letter, and sends it to the dead-letter topic.
func (r *run) forwardDead(it *item, d dedup.Delivery, result dedup.Result, event *consumer.DeadEvent) {
	d.MessageID = fmt.Sprintf("%d@%d", it.record.Partition, it.record.Offset)
	if errors.Is(result.Err, consumer.ErrNoHandler) { // This process may not have the topic's key setting.
		d.Key.ID = ""
		d.Fingerprint = 0
	}
	r.consumer.Guard.MarkDead(context.Background(), d, result)
	cause := kafkaheader.ErrorText(result.Err, r.options.Guard.NoErrorText)
	r.forward(it, deadLetterRecord(it.record, r.group, r.options.DeadLetterTopic, it.retries, cause), event)
}

// revoked is the OnPartitionsRevoked callback. It waits for those partitions' running handlers and commits offsets.
func (r *run) revoked(ctx context.Context, client *kgo.Client, partitions map[string][]int32) {
	limit := 30 * time.Second
	if t, ok := client.OptValue(kgo.RebalanceTimeout).(time.Duration); ok {
		limit = t / 2
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	dropped := r.scheduler.drop(partitions)
	for _, p := range dropped {
		select {
		case <-p.idle:
		case <-r.drained:
		case <-ctx.Done():
		}
	}
	r.commit(client, dropped)
}

// lost is the OnPartitionsLost callback. It discards those partitions' queued records without committing offsets.
func (r *run) lost(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
	r.scheduler.drop(partitions)
}

// drain waits for the running handlers, and then for the store to record their successes.
func (r *run) drain() error {
	defer close(r.drained)
	ctx, cancel := context.WithTimeout(context.Background(), r.consumer.Rules.Options.DrainTimeout)
	defer cancel()
	err := r.consumer.Lifecycle.Drain(ctx, r.scheduler.runningCount, r.scheduler.close()...)
	ctx, cancel = context.WithTimeout(context.Background(), commitTime)
	defer cancel()
	return errors.Join(err, r.consumer.Lifecycle.Flush(ctx))
}
