package admin

import (
	"context"
	"fmt"
	"slices"
)

// lookBack is how many offsets of each queue an audit checks before its range. One is not enough, because it may be a
// transaction marker, a filtered message or a duplicate.
const lookBack = 100

// checkEarlier passes the last messages before the audit's ranges to triage. They are neither counted nor listed. They
// show whether the unaccounted messages begin earlier, even after those within the ranges have been replayed.
func (au *auditor) checkEarlier(ctx context.Context) error {
	var ranges []Range
	for _, r := range au.report.Ranges {
		if r.From > r.Queue.Oldest {
			ranges = append(ranges, Range{Queue: r.Queue, From: max(r.From-lookBack, r.Queue.Oldest), To: r.From})
		}
	}
	var items []auditItem
	au.readRanges(ctx, ranges, func(m Message) bool {
		t := au.topics[m.Topic]
		t.unread++ // This undoes the decrement in observe, because the message is outside the range.
		items = append(items, t.observe(&m))
		return true
	})
	for batch := range slices.Chunk(items, auditBatch) {
		if err := au.finishLookUp(au.startLookUp(ctx, batch)); err != nil {
			return err
		}
	}
	return nil
}

// noteEarlierGap warns if an unaccounted message is from before the audit's range, or if no done message separates it
// from the messages that were not read.
func (au *auditor) noteEarlierGap(it *auditItem) {
	q := it.queue
	if it.beforeRange() || (q.from > q.Oldest && it.offset < q.firstDone) {
		au.noteUnseen(fmt.Errorf("the gap of unaccounted messages in %s may begin earlier than this audit: "+
			"repeat it with a longer --since", q.Topic))
	}
}

func (it *auditItem) beforeRange() bool { return it.offset < it.queue.from }
