package kafkalistener

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// commitTime is how long Kafka may take for the last offsets.
const commitTime = 10 * time.Second

// run is one call of Run.
type run struct {
	*Listener
	scheduler *scheduler
	sending   sync.RWMutex // A first send takes the read lock. A repeated send takes the write lock to go alone.
}

// Run consumes the subscribed topics until ctx ends. Pass the options of the client that say
// how to reach Kafka, such as kgo.SeedBrokers and kgo.DialTLS; Run sets those of the consumer
// group, and reads committed records only. If the dead-letter topic or the retry topic is
// missing, Run creates it. It returns an error if Kafka refuses the user or does not answer at
// the start, or if the key setting of a topic has changed; see [Listener.Ready] for other problems.
//
// A group's first start on a topic begins at its oldest record, or at its end with
// kgo.ConsumeStartOffset(kgo.NewOffset().AtEnd()). kgo.ConsumeResetOffset means the same. Later
// partitions, and a topic that is created later or again, are read from their oldest record.
//
// At the end Run starts no more handlers and waits for the running ones, up to
// Options.DrainTimeout. Then it cancels their contexts with cause [dedup.ErrDraining], and the
// error tells how many are left; their records come again. The error also tells how many
// successes the store has not recorded. Otherwise Run returns nil. A listener can run only once.
func (l *Listener) Run(ctx context.Context, o ...kgo.Opt) error {
	if len(l.handlers) == 0 {
		return errors.New("kafkalistener: run: call Subscribe first")
	}
	if !l.started.CompareAndSwap(false, true) {
		return errors.New("kafkalistener: run was called before")
	}
	if err := l.status.CheckKeys(ctx, slices.Sorted(maps.Keys(l.handlers))...); err != nil {
		return fmt.Errorf("kafkalistener: run: %w", err)
	}
	r := &run{Listener: l, scheduler: newScheduler(l.options)}
	handling, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	go r.dispatch(handling)
	drain := sync.OnceValue(func() error { return errors.Join(r.drain(cancel), r.flush()) })
	m := &member{
		group: l.group, topics: slices.Sorted(maps.Keys(l.handlers)), log: l.log, status: l.status,
		retryTopic: l.options.RetryTopic, ownTopics: l.options.ownTopics(),
		history: &history{group: l.group, store: l.status.Reporter},
		connect: kgo.NewClient, rewind: r.scheduler.rewind,
		consume: func(session context.Context, s *session) error {
			r.poll(session, s)
			if ctx.Err() != nil {
				_ = drain() // it needs the client; Run returns the error
				r.commit(s.client)
			}
			return nil
		},
	}
	err := m.run(ctx, slices.Concat(o, producerOptions(), []kgo.Opt{
		kgo.AutoCommitMarks(), kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsRevoked(r.revoked), kgo.OnPartitionsLost(r.lost),
	}))
	if err != nil {
		err = fmt.Errorf("kafkalistener: run: %w", err)
	}
	return errors.Join(err, drain())
}

// poll hands what is fetched to the board until ctx ends.
func (r *run) poll(ctx context.Context, s *session) {
	for r.scheduler.waitForRoom(ctx); ctx.Err() == nil; r.scheduler.waitForRoom(ctx) {
		fetches := s.client.PollRecords(ctx, pollRecords)
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			if len(p.Records) > 0 {
				r.scheduler.add(s.client, topicPartition{p.Topic, p.Partition}, r.items(p.Records))
			}
		})
		s.handleErrors(ctx, fetches.Errors())
		s.client.AllowRebalance()
	}
}

// pollRecords is how many records are handed over at once.
const pollRecords = 1000

func (r *run) items(records []*kgo.Record) []item {
	items := make([]item, len(records))
	for i, raw := range records {
		it := &items[i]
		it.record, it.offset, it.epoch = raw, raw.Offset, raw.LeaderEpoch
		if raw.Attrs.IsControl() {
			it.finished = true
		} else if raw.Topic == r.options.RetryTopic {
			it.record, it.retries, it.pause = parseRetry(raw)
		}
	}
	return items
}

// maxBatch is how many records share their calls to the store.
const maxBatch = 32

// dispatch runs records until the board is closed.
func (r *run) dispatch(ctx context.Context) {
	limit := maxBatch
	for _, h := range r.handlers {
		if h.tx != nil {
			limit = 1
		}
	}
	for items := r.scheduler.take(limit); items != nil; items = r.scheduler.take(limit) {
		go func() {
			if len(items) == 1 {
				r.settle(items[0], r.deliver(ctx, items[0]))
			} else {
				r.deliverEach(ctx, items)
			}
		}()
	}
}

// settle acts on the result of a delivery: it finishes the item, schedules another attempt, or sends the record
// to the retry topic or the dead-letter topic. It does not block.
func (r *run) settle(it *item, result dedup.Result) {
	r.scheduler.releaseWorker()
	switch fate, pause := r.options.judge(&result, it); fate {
	case finished:
		r.scheduler.finish(it)
	case again:
		r.scheduler.retryAfter(it, pause)
	case moved:
		go r.forward(it, forwardedRecord(it.record, r.options.RetryTopic, it.retries, pause, nil))
	case dead:
		go r.moveDead(it, result)
	}
}

// moveDead shows operators that an item is a dead letter, and sends it to the dead-letter topic.
func (r *run) moveDead(it *item, result dedup.Result) {
	if d, err := r.keyed(it.record, it.retries); err == nil {
		r.guard.MarkDead(context.Background(), d, result)
	}
	r.forward(it, forwardedRecord(it.record, r.options.DeadLetterTopic, it.retries, 0, result.Err))
}

// deliverEach delivers items together. One with the key of another has to wait for that.
func (r *run) deliverEach(ctx context.Context, items []*item) {
	ds, own := make([]dedup.Delivery, 0, len(items)), make([]*item, 0, len(items))
	seen := make(map[store.Key]bool, len(items))
	for _, it := range items {
		d, err := r.address(it)
		switch {
		case err != nil:
			r.settle(it, r.deliver(ctx, it))
			continue
		case seen[d.Key]:
			r.scheduler.releaseWorker()
			r.scheduler.retryAfter(it, 0)
			continue
		}
		seen[d.Key] = true
		ds, own = append(ds, d), append(own, it)
	}
	r.guard.DeliverBatch(ctx, ds, dedup.BatchOptions{
		Handler:  func(ctx context.Context, i int) error { return r.handle(ctx, own[i]) },
		OnResult: func(i int, result dedup.Result) { r.settle(own[i], result) },
		Parallel: len(ds),
	})
}

// revoked lets the running records of partitions finish that another consumer gets, and
// commits how far they are.
func (r *run) revoked(ctx context.Context, client *kgo.Client, partitions map[string][]int32) {
	limit := 30 * time.Second
	if t, ok := client.OptValue(kgo.RebalanceTimeout).(time.Duration); ok {
		limit = t / 2
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for _, idle := range r.scheduler.drop(partitions) {
		select {
		case <-idle:
		case <-ctx.Done():
		}
	}
	r.commit(client)
}

// lost forgets partitions that another consumer may have already.
func (r *run) lost(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
	r.scheduler.drop(partitions)
}

func (r *run) commit(client *kgo.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), commitTime)
	defer cancel()
	if err := client.CommitMarkedOffsets(ctx); err != nil {
		r.log.Warn("dedup: offsets could not be committed: finished records come again and are skipped",
			"consumerGroup", r.group, "error", err)
	}
}

// drain ends what runs.
func (r *run) drain(cancel context.CancelCauseFunc) error {
	idle := r.scheduler.close()
	r.guard.StopWaiting()
	ctx, stop := context.WithTimeout(context.Background(), r.options.DrainTimeout)
	defer stop()
	for _, all := range idle {
		select {
		case <-all:
		case <-ctx.Done():
			defer cancel(dedup.ErrDraining)
			return fmt.Errorf("kafkalistener: drain ran out of time: %d handlers are still running: %w",
				r.scheduler.runningCount(), dedup.ErrDraining)
		}
	}
	return nil
}

func (r *run) flush() error {
	ctx, cancel := context.WithTimeout(context.Background(), commitTime)
	defer cancel()
	return r.guard.Flush(ctx)
}
