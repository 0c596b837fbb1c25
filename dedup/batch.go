package dedup

import (
	"context"
	"database/sql"
	"slices"
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// BatchOptions controls how [Guard.DeliverBatch] runs a batch. Set Handler or
// BatchHandler, unless every delivery has a Tx. All indices refer to the slice of deliveries.
type BatchOptions struct {
	// Handler handles one message. Each message has its own outcome.
	Handler func(ctx context.Context, index int) error

	// BatchHandler, if set, replaces Handler. It receives all messages whose keys were claimed, in order,
	// and its result is recorded for each of them. Its context is canceled as soon as any claim is lost.
	//
	// A failed call with several messages does not count toward MaxAttempts, because the guard cannot tell which message
	// caused the failure. So that failures can be counted, a message gets its own call if it was redelivered, waited for
	// its key, or may have crashed a process. Those calls can run concurrently.
	BatchHandler func(ctx context.Context, indices []int) error

	// TxBatchHandler, if set, receives the new messages that have a Tx, in order and in one transaction. If it fails or
	// takes longer than Policy.Lease, the transaction is rolled back and does not count as an attempt. Each message is
	// then retried separately through its own Tx. Redelivered messages are always handled separately. Waiting for a
	// connection or for the store does not split up a batch.
	TxBatchHandler func(ctx context.Context, tx *sql.Tx, indices []int) error

	// Parallel is the maximum number of concurrent single-message calls, including transactions. The default is 1.
	Parallel int

	// OnResult, if set, is called as soon as each delivery finishes, while others may still be running. It must be fast
	// and safe for concurrent use. When it is set, results are recorded immediately instead of waiting up to 5 ms to share
	// a store call.
	OnResult func(index int, r Result)
}

// DeliverBatch is [Guard.Deliver] for several messages. It returns their results in the same order.
// The store is called once for all claims, and once for all handlers that finish within 5 ms.
//
// Messages that share a key are delivered in order. If the first one completes the key, the others are skipped. If it
// cannot claim the key or fails with [RetryAfter], they are deferred. Otherwise the next message is delivered, since it
// may be a correction. A message whose fingerprint differs from the first message's is checked against the record.
func (g *Guard) DeliverBatch(ctx context.Context, ds []Delivery, o BatchOptions) []Result {
	o.Parallel = max(1, o.Parallel)
	b := &batch{BatchOptions: o, guard: g, deliveries: ds, results: make([]Result, len(ds))}
	indices := g.indices.Take(len(ds))
	defer g.indices.Give(indices)
	pending := (*indices)[:0]
	for i := range ds {
		if ds[i].Err != nil {
			b.deliverOne(ctx, i)
		} else {
			pending = append(pending, i)
		}
	}
	for len(pending) > 0 {
		distinct, duplicates := b.splitDuplicates(pending)
		b.deliverDistinct(ctx, distinct)
		pending = b.resolveDuplicates(ctx, duplicates)
	}
	return b.results
}

// batch is the state of one call of DeliverBatch.
type batch struct {
	BatchOptions
	guard      *Guard
	deliveries []Delivery
	results    []Result
}

// duplicate is a delivery whose key occurs earlier in the same batch. Both fields are indices into the batch.
type duplicate struct{ index, first int }

// splitDuplicates separates the first delivery of each key from the later ones. It overwrites pending. Deliveries in
// shadow mode, which only observes duplicates and still runs them, all count as first.
func (b *batch) splitDuplicates(pending []int) (distinct []int, duplicates []duplicate) {
	firstOf, _ := b.guard.keyIndexes.Get().(map[store.Key]int)
	if firstOf == nil {
		firstOf = map[store.Key]int{}
	}
	distinct = pending[:0]
	for _, i := range pending {
		d := &b.deliveries[i]
		if first, seen := firstOf[d.Key]; seen && d.Policy.Mode != Shadow {
			duplicates = append(duplicates, duplicate{i, first})
			continue
		}
		firstOf[d.Key] = i
		distinct = append(distinct, i)
	}
	clear(firstOf)
	b.guard.keyIndexes.Put(firstOf)
	return distinct, duplicates
}

// resolveDuplicates skips each duplicate or leaves it for redelivery, depending on how the first delivery with its
// key ended. It returns the indices of the duplicates that need an attempt of their own.
func (b *batch) resolveDuplicates(ctx context.Context, duplicates []duplicate) (pending []int) {
	for _, dup := range duplicates {
		var result Result
		first := &b.results[dup.first]
		isDone := first.Outcome.Finished() && !contract.IsDropped(first.Err)
		switch {
		case isDone && b.deliveries[dup.index].Fingerprint == b.deliveries[dup.first].Fingerprint:
			result = Result{Outcome: Skipped, Conflict: first.Conflict}
		case first.Outcome == Deferred && first.Attempt == 0, first.Outcome == Failed && first.RetryAfter > 0:
			result = Result{Outcome: Deferred, Err: first.Err, RetryAfter: first.RetryAfter}
		default:
			pending = append(pending, dup.index)
			continue
		}
		b.setResult(dup.index, b.guard.reporter.reportUnclaimed(ctx, &b.deliveries[dup.index], result))
	}
	return pending
}

func (b *batch) deliverDistinct(ctx context.Context, indices []int) {
	mixed := slices.ContainsFunc(indices, func(i int) bool {
		return b.deliveries[i].Tx != nil || (b.BatchHandler != nil && b.deliveries[i].Redelivered)
	})
	switch {
	case len(indices) == 1:
		b.deliverOne(ctx, indices[0])
	case mixed:
		b.deliverMixed(ctx, indices)
	case b.BatchHandler != nil:
		b.deliverTogether(ctx, indices)
	default:
		b.deliverEach(ctx, indices)
	}
}

// deliverMixed splits messages into three groups and delivers those concurrently: transactions, messages for
// one call of the batch handler, and messages that get a call of their own.
func (b *batch) deliverMixed(ctx context.Context, indices []int) {
	var transactions, together, each []int
	for _, i := range indices {
		switch d := &b.deliveries[i]; {
		case d.Tx != nil:
			transactions = append(transactions, i)
		case b.BatchHandler != nil && !d.Redelivered:
			together = append(together, i)
		default:
			each = append(each, i)
		}
	}
	var groups sync.WaitGroup
	defer groups.Wait()
	if len(transactions) > 0 {
		groups.Go(func() { b.deliverTransactions(ctx, transactions) })
	}
	if len(each) > 0 {
		groups.Go(func() { b.deliverEach(ctx, each) })
	}
	if len(together) > 0 {
		b.deliverTogether(ctx, together)
	}
}

func (b *batch) deliverOne(ctx context.Context, i int) {
	b.setResult(i, b.guard.Deliver(ctx, b.deliveries[i], func(ctx context.Context) error { return b.handle(ctx, i) }))
}

// handle calls the user's handler for a single message.
func (b *batch) handle(ctx context.Context, i int) error {
	if b.BatchHandler != nil {
		return b.BatchHandler(ctx, []int{i})
	}
	return b.Handler(ctx, i)
}

func (b *batch) setResult(i int, r Result) {
	b.results[i] = r
	if b.OnResult != nil {
		b.OnResult(i, r)
	}
}

// inParallel calls do for each item, with up to limit concurrent calls, and waits for all of them.
func inParallel[T any](items []T, limit int, do func(T)) {
	if len(items) == 0 {
		return
	}
	var calls sync.WaitGroup
	slots := make(chan struct{}, limit)
	for _, item := range items {
		slots <- struct{}{}
		calls.Go(func() {
			defer func() { <-slots }()
			do(item)
		})
	}
	calls.Wait()
}
