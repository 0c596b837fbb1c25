package ops

import (
	"context"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
)

const (
	// lookBack is the minimum number of subscribed messages per queue that an audit checks before its range. One is not
	// enough, because it may be a duplicate.
	lookBack = 100
	// maxLookBackStep is how many offsets of each queue are read at a time to find them.
	maxLookBackStep = 5000
)

// checkEarlier passes the last messages before the audit's ranges to triage. They are neither counted nor listed. They
// show whether the unaccounted messages start earlier, even after those within the ranges have been replayed. It reads
// past filtered messages and transaction markers, but stops at messages whose records may be gone.
func (au *auditor) checkEarlier(ctx context.Context) error {
	ranges := slices.Clone(au.report.Ranges)
	found := map[*auditedQueue]int{}
	for step := int64(lookBack); len(ranges) > 0; step = min(2*step, maxLookBackStep) {
		ranges = slices.DeleteFunc(ranges, func(r inspect.Range) bool {
			q := au.topics[r.Queue.Topic].queues[r.Queue.Name]
			return found[q] >= lookBack || r.From <= max(q.Oldest, q.oldUntil)
		})
		for i, r := range ranges {
			ranges[i] = inspect.Range{Queue: r.Queue, From: max(r.From-step, r.Queue.Oldest), To: r.From}
		}
		items, complete := au.readSubscribed(ctx, ranges)
		for i := range items {
			found[items[i].queue]++
		}
		for batch := range slices.Chunk(items, auditBatch) {
			if err := au.finishLookUp(au.startLookUp(ctx, batch)); err != nil {
				return err
			}
		}
		if !complete {
			break
		}
	}
	return nil
}

// readSubscribed reads ranges that precede those of the audit, and returns the messages that were not filtered.
func (au *auditor) readSubscribed(ctx context.Context, ranges []inspect.Range) (items []auditItem, complete bool) {
	complete = au.readRanges(ctx, ranges, func(m inspect.Message) bool {
		t := au.topics[m.Topic]
		t.unread++ // This undoes the decrement in observe, because the message is outside the range.
		it := t.observe(&m)
		if status, _ := t.explain(&it); status != auditFiltered {
			items = append(items, it)
		}
		return true
	})
	return items, complete
}

// noteEarlierGap warns if an unaccounted message is from before the audit's range, or if no done message separates it
// from the messages that were not read.
func (au *auditor) noteEarlierGap(it *auditItem) {
	q := it.queue
	if it.beforeRange() || (q.from > q.Oldest && it.offset < q.firstDone) {
		au.noteUnseen(catalog.EarlierGap.With(q.Topic))
	}
}

func (it *auditItem) beforeRange() bool { return it.offset < it.queue.from }
