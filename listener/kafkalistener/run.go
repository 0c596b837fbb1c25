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

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// commitTime is how long Kafka may take for the last offsets.
const commitTime = 10 * time.Second

// run is one call of Run.
type run struct {
	*Listener
	client    *kgo.Client
	connected chan struct{} // closed when client is set
	board     *board
	retries   bool // the retry topic is subscribed to

	complaint  string // the latest error of a poll
	complained time.Time
}

// Run consumes the subscribed topics until ctx ends. Pass the options of the client that say
// how to reach Kafka, such as kgo.SeedBrokers and kgo.DialTLS; Run sets those of the consumer
// group. A new group begins at the start of each topic, unless kgo.ConsumeResetOffset says
// otherwise. If the dead-letter topic or the retry topic is missing, Run creates it.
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
	r := &run{Listener: l, board: newBoard(l.options), connected: make(chan struct{})}
	handling, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	o = append([]kgo.Opt{kgo.WithLogger(clientLog{l.log})}, o...)
	var err error
	r.client, err = kgo.NewClient(append(o,
		kgo.ConsumerGroup(l.group), kgo.ConsumeTopics(slices.Sorted(maps.Keys(l.handlers))...),
		kgo.AutoCommitMarks(), kgo.BlockRebalanceOnPoll(), kgo.AdjustFetchOffsetsFn(r.begin),
		kgo.OnPartitionsRevoked(r.revoked), kgo.OnPartitionsLost(r.lost))...)
	if err != nil {
		return fmt.Errorf("kafkalistener: run: %w", err)
	}
	defer r.client.CloseAllowingRebalance()
	r.board.client = r.client
	close(r.connected)
	if err := r.prepare(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	if !slices.ContainsFunc(slices.Collect(maps.Values(l.handlers)), func(h handler) bool { return h.tx != nil }) {
		r.board.batch = maxBatch
	}
	for range l.options.Parallel {
		go r.work(handling)
	}
	var looking sync.WaitGroup
	defer looking.Wait()
	looking.Go(func() { r.awaitRetries(ctx) })
	r.poll(ctx)
	return r.drain(cancel)
}

// poll hands what is fetched to the workers until ctx ends.
func (r *run) poll(ctx context.Context) {
	for r.board.hunger(ctx); ctx.Err() == nil; r.board.hunger(ctx) {
		fetches := r.client.PollRecords(ctx, pollRecords)
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			if p.Err != nil && ctx.Err() == nil {
				r.complain(p)
			}
			if len(p.Records) > 0 {
				r.board.add(place{p.Topic, p.Partition}, r.items(p.Records))
			}
		})
		r.client.AllowRebalance()
	}
}

// pollRecords is how many records are handed over at once.
const pollRecords = 1000

func (r *run) items(records []*kgo.Record) []item {
	items := make([]item, len(records))
	for i, raw := range records {
		it := &items[i]
		it.record, it.offset, it.epoch = raw, raw.Offset, raw.LeaderEpoch
		if raw.Topic == r.options.RetryTopic {
			it.record, it.retries, it.pause = original(raw)
		}
	}
	return items
}

// complain logs an error of the client, which goes on trying.
func (r *run) complain(p kgo.FetchTopicPartition) {
	if text := p.Err.Error(); text != r.complaint || time.Since(r.complained) > time.Minute {
		r.complaint, r.complained = text, time.Now()
		r.log.Error("dedup: Kafka gives no records; trying again", "topic", p.Topic, "partition", p.Partition,
			"consumerGroup", r.group, "error", p.Err)
	}
}

// maxBatch is how many records share their calls to the store.
const maxBatch = 32

// work runs records until the board is closed.
func (r *run) work(ctx context.Context) {
	space := make([]*item, 0, maxBatch)
	for items := r.board.take(space); items != nil; items = r.board.take(space) {
		if len(items) == 1 {
			it := items[0]
			r.settle(it, r.deliver(ctx, it.record, it.retries))
		} else {
			r.deliverEach(ctx, items)
		}
	}
}

// settle sees to what becomes of it after a run.
func (r *run) settle(it *item, result dedup.Result) {
	fate, pause := r.options.judge(&result, &it.retries)
	switch {
	case fate == moved && !r.send(copyOf(it.record, r.options.RetryTopic, it.retries, pause, nil)),
		fate == dead && !r.send(copyOf(it.record, r.options.DeadLetterTopic, it.retries, 0, result.Err)):
		fate, pause = again, longPause
	}
	if fate == again {
		r.board.later(it, pause)
	} else {
		r.board.finish(it)
	}
}

// deliverEach delivers items together. One with the key of another has to wait for that.
func (r *run) deliverEach(ctx context.Context, items []*item) {
	ds, own := make([]dedup.Delivery, 0, len(items)), make([]*item, 0, len(items))
	seen := make(map[store.Key]bool, len(items))
	for _, it := range items {
		d, err := r.address(it.record, it.retries)
		switch {
		case err != nil:
			r.settle(it, r.deliver(ctx, it.record, it.retries))
			continue
		case seen[d.Key]:
			r.board.later(it, 0)
			continue
		}
		seen[d.Key] = true
		d.Ended = func(result dedup.Result) {
			if result.Outcome.Finished() {
				r.settle(it, result)
			} else {
				go r.settle(it, result) // it may have to publish; the board counts it as running
			}
		}
		ds, own = append(ds, d), append(own, it)
	}
	r.guard.DeliverEach(ctx, ds, len(ds), func(ctx context.Context, i int) error {
		return r.handlers[own[i].record.Topic].one(ctx, own[i].record)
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
	for _, idle := range r.board.drop(partitions) {
		select {
		case <-idle:
		case <-ctx.Done():
		}
	}
	r.commit(client)
}

// lost forgets partitions that another consumer may have already.
func (r *run) lost(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
	r.board.drop(partitions)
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
	idle := r.board.close()
	r.guard.StopWaiting()
	ctx, stop := context.WithTimeout(context.Background(), r.options.DrainTimeout)
	defer stop()
	var left error
	for _, all := range idle {
		select {
		case <-all:
			continue
		case <-ctx.Done():
		}
		left = fmt.Errorf("kafkalistener: drain ran out of time: %d handlers are still running: %w",
			r.board.left(), dedup.ErrDraining)
		cancel(dedup.ErrDraining)
		break
	}
	r.commit(r.client)
	flush, enough := context.WithTimeout(context.Background(), commitTime)
	defer enough()
	return errors.Join(left, r.guard.Flush(flush))
}
