package mysqlstore

import (
	"context"
	"database/sql"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore/internal/txwatch"
)

// batchTransaction is a user's transaction that also inserts the done records of several new keys. The embedded
// transaction holds the first of these records, which shows whether the commit succeeded.
type batchTransaction struct {
	transaction
	calls []call // in the order of the requests; those with the result Claimed are in the transaction
}

// transactBatch inserts the done records of the new keys, runs do and commits. The requests must be valid.
func (tr *transactor) transactBatch(ctx context.Context, requests []store.TxRequest,
	do func(ctx context.Context, tx *sql.Tx, indexes []int) error) ([]store.ClaimResult, error) {
	if len(requests) == 0 {
		return nil, tr.pool.checkConnector(ctx)
	}
	release, err := tr.pool.limiter.Load().AcquireTx(ctx)
	if err != nil {
		return nil, tr.pool.transactFailed(err, store.NotApplied)
	}
	defer release()
	x := &batchTransaction{
		pool: tr.pool, table: tr.table,
		calls: make([]call, min(len(requests), maxRows)),
		// A batch that waits holds many locks, and InnoDB ends a deadlock by rolling back the smaller transaction, which
		// is usually another program's.
		lockWait: txwatch.ShortestLockWait,
	}
	sorted := make([]*call, len(x.calls))
	for i := range x.calls {
		sorted[i] = &x.calls[i]
		tr.initTxCall(sorted[i], requests[i])
	}
	slices.SortStableFunc(sorted, compareKeys)
	sorted = slices.CompactFunc(sorted, func(a, b *call) bool { return a.columns == b.columns })
	started, err := tr.beginBatch(ctx, x, sorted)
	if err != nil {
		return nil, tr.pool.transactFailed(withoutKeys(err, sorted...), store.NotApplied)
	}
	if started {
		if err := x.run(ctx, do); err != nil {
			return nil, err
		}
	}
	results := make([]store.ClaimResult, len(requests))
	for i := range x.calls {
		results[i] = x.calls[i].claim.Result
	}
	return results, nil
}

// beginBatch starts the transaction and inserts the records of the sorted calls that have no row. If there are none, or
// after an error, it leaves no transaction open. It reads rows outside the transaction, as beginWithRecord does.
func (tr *transactor) beginBatch(ctx context.Context, x *batchTransaction, calls []*call) (started bool, _ error) {
	tr.scopes.register(ctx, calls)
	if i := slices.IndexFunc(calls, func(c *call) bool { return c.err != nil }); i >= 0 {
		return false, calls[i].err
	}
	if err := tr.table.allowClaims(ctx, tr.pool); err != nil {
		return false, err
	}
	for try := range maxContentionRetries {
		calls = tr.newKeys(calls)
		if len(calls) == 0 {
			return false, nil
		}
		written, err := tr.writeOrRead(ctx, &x.transaction, calls, try)
		if written || err != nil {
			return written, err
		}
	}
	return false, errContention
}

// newKeys sets the results of the calls, and returns those for which no row has been found so far.
func (tr *transactor) newKeys(calls []*call) (absent []*call) {
	for _, c := range calls {
		c.decide(tr.table.format)
		switch result := &c.claim.Result; {
		case !c.row.exists():
			absent = append(absent, c)
		case result.State == store.Done:
			result.ExpiryRestored = false // The restored expiry is not written here.
		default:
			*result = store.ClaimResult{State: store.Busy}
		}
	}
	return absent
}

// run calls do for the keys of the open transaction, and commits.
func (x *batchTransaction) run(ctx context.Context, do func(context.Context, *sql.Tx, []int) error) error {
	defer x.rollback(ctx) // This acts only if the transaction is still open, as after a panic.
	var granted []int
	for i := range x.calls {
		if x.calls[i].claim.Result.State == store.Claimed {
			granted = append(granted, i)
		}
	}
	x.record = x.calls[granted[0]]
	x.tx.SetLockWait(x.lockWait)
	x.tx.GuardShared()
	failure := do(ctx, x.tx.SQL, granted)
	return x.finish(ctx, failure)
}
