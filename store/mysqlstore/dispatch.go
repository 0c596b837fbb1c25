package mysqlstore

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// slowAfter is how long a batch, which may be waiting for a row lock, can delay other batches.
const slowAfter = 50 * time.Millisecond

// batchLimits controls how the calls of concurrent callers share statements. Batching pays off because a
// commit takes about as long for many rows as for one.
var batchLimits = batcher.Limits{
	MaxInFlight: 2, FullSize: 8,
	SlowAfter: slowAfter, MaxSlow: 8,
	MinTimeout: time.Second,
}

// dispatcher decides when calls are sent and which of them share a batch. It retries temporary failures.
type dispatcher struct {
	executor   *executor
	retries    int
	batcher    *batcher.Batcher[rowKey, *call]
	claimSlots semaphore
	otherSlots semaphore
}

func newDispatcher(e *executor, retries int) *dispatcher {
	d := &dispatcher{
		executor:   e,
		retries:    retries,
		claimSlots: make(semaphore, maxClaimBatches),
		otherSlots: make(semaphore, maxOtherBatches),
	}
	limits := batchLimits
	probe := &batcher.SQLProbe{
		DB: e.pool.db, Statement: "DO 0", Batchers: e.pool.shards.Load, Background: &e.pool.background,
	}
	limits.MaxDistant = probe.MaxBatches
	d.batcher = batcher.New(limits, &e.pool.background, (*call).key, e.execBatch)
	return d
}

// run executes the valid calls and returns all calls with their results. A single call goes through the batcher, to
// share a statement with other callers. Several calls are sent directly. So is a renewal, which must not
// wait for other calls.
func (d *dispatcher) run(ctx context.Context, calls []call) []call {
	if len(calls) == 1 && calls[0].err == nil && calls[0].op != opRenew {
		return d.doBatched(ctx, calls)
	}
	valid := make([]*call, 0, len(calls))
	for i := range calls {
		if calls[i].err == nil {
			valid = append(valid, &calls[i])
		}
	}
	d.doDirect(ctx, valid)
	return calls
}

// doBatched executes one call through the batcher and retries temporary failures.
func (d *dispatcher) doBatched(ctx context.Context, one []call) []call {
	for try := 0; ; try++ {
		one = d.tryBatched(ctx, one)
		if !one[0].shouldRetry() || try == d.retries || !batcher.Backoff(ctx, try, minBackoff, maxBackoff) {
			return one
		}
	}
}

// tryBatched sends one call through the batcher once. If the caller gives up, it returns the error in a new
// call, because the batcher may still write to the original one.
func (d *dispatcher) tryBatched(ctx context.Context, one []call) []call {
	c := &one[0]
	if err := ctx.Err(); err != nil {
		c.err = neterr.NotSent(err)
		return one
	}
	c.err = nil
	pending, err := d.batcher.Do(ctx, c)
	if err == nil {
		return one
	}
	if pending == nil {
		err = neterr.NotSent(err)
	}
	return []call{{op: c.op, err: err, maybeApplied: c.maybeApplied, earlierErr: c.earlierErr}}
}

// doDirect executes the calls of one caller without the batcher and retries temporary failures. Either all of them are
// claims, or none is.
func (d *dispatcher) doDirect(ctx context.Context, calls []*call) {
	for try := 0; len(calls) > 0; try++ {
		setErrors(calls, nil)
		slots := d.otherSlots
		if calls[0].op == opClaim {
			slots = d.claimSlots
		}
		release, err := slots.acquire(ctx)
		if err != nil {
			setErrors(calls, neterr.NotSent(err))
			return
		}
		d.executor.execBatch(ctx, calls)
		release()
		calls = batcher.Filter(calls, (*call).shouldRetry)
		if len(calls) > 0 && (try == d.retries || !batcher.Backoff(ctx, try, minBackoff, maxBackoff)) {
			return
		}
	}
}
