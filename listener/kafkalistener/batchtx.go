package kafkalistener

import (
	"context"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
)

// mayShareTx reports whether a record may run in one transaction with others. A retry always has its own.
func (r *run) mayShareTx(it *item) bool {
	return it.retries == 0 && r.consumer.Handlers.SharesTx(it.record.Topic)
}

// warnOfKeylessBatch says once why a batch handler gets the records of a partition one by one.
func (r *run) warnOfKeylessBatch(first *item) {
	if first.record.Key == nil && first.ordered && !r.warnedOfBatch {
		r.warnedOfBatch = true
		r.consumer.Log.Warn("dedup: records without a Kafka key keep their order, so a batch gets only one from each "+
			"partition: if they need no order, set Options.Order to OrderKeyOnly (kafka.order: key_only)",
			"consumerGroup", r.group, "topic", first.record.Topic)
	}
}

// deliverTxBatch delivers records that share one transaction. After a rollback they run one at a time, because they
// have only one worker.
func (r *run) deliverTxBatch(ctx context.Context, items []*item) {
	defer r.scheduler.releaseWorker()
	batch := r.consumer.NewBatch(items)
	defer r.consumer.Release(batch)
	if r.options.Order != OrderNone {
		r.trackHeads(batch.Items)
	}
	r.consumer.ProcessEach(ctx, batch.Items, 1, func(it *consumer.Item[*item]) {
		it.AfterDelivery(it.Source.head)
		r.act(it, r.consumer.Interrupted(ctx, it))
	})
}

// takeTxBatch returns first and the next ready items that can share its transaction. They all use the worker that first
// already has. It does not wait for more.
func (s *scheduler) takeTxBatch(first *item) []*item {
	s.mu.Lock()
	defer s.mu.Unlock()
	items := []*item{first}
	for len(items) < maxBatch && s.ready.size() > 0 {
		it := s.ready.first()
		revoked := it.partition.idle != nil
		if revoked || it.retries > 0 || it.record.Topic != first.record.Topic {
			break
		}
		it.partition.running++
		items = append(items, s.ready.pop())
	}
	s.needMore.Signal()
	return items
}
