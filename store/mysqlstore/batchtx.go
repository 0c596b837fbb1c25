package mysqlstore

import (
	"context"
	"database/sql"
	"errors"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// batchTransaction is a user's transaction that also inserts the done records of several new keys. One statement
// inserts them all, so checking one record shows whether all were committed. The embedded transaction holds that
// record.
type batchTransaction struct {
	transaction
	calls []call // in the order of the requests; those with the result Claimed are in the transaction
}

// transactBatch inserts the done records of the new keys, runs do for each and commits. The requests must be valid.
func (tr *transactor) transactBatch(ctx context.Context, requests []store.TxRequest,
	do func(ctx context.Context, tx *sql.Tx, index int) error) ([]store.ClaimResult, error) {
	release, err := tr.limiter.Load().acquire(ctx, tr.pool.db)
	if err != nil {
		return nil, tr.pool.transactFailed(err, store.NotApplied)
	}
	defer release()
	x := &batchTransaction{transaction{pool: tr.pool, table: tr.table}, make([]call, min(len(requests), maxRows))}
	sorted := make([]*call, len(x.calls))
	for i := range x.calls {
		sorted[i] = &x.calls[i]
		tr.initTxCall(sorted[i], requests[i])
	}
	slices.SortStableFunc(sorted, compareKeys)
	sorted = slices.CompactFunc(sorted, func(a, b *call) bool { return a.columns == b.columns })
	begun, err := tr.beginBatch(ctx, x, sorted)
	if err != nil {
		return nil, tr.pool.transactFailed(withoutKeys(err, sorted...), store.NotApplied)
	}
	if begun {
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
func (tr *transactor) beginBatch(ctx context.Context, x *batchTransaction, calls []*call) (begun bool, _ error) {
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
		x.record = *calls[0]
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

// run calls do for each key of the open transaction, and commits. It checks the transaction after every handler: if one
// has hidden a deadlock, the statements of the next ones would be committed without their records.
func (x *batchTransaction) run(ctx context.Context, do func(context.Context, *sql.Tx, int) error) error {
	defer x.rollback(ctx) // This does nothing after the commit.
	for i := range x.calls {
		if x.calls[i].claim.Result.State != store.Claimed {
			continue
		}
		if err := x.tx.runHandler(ctx, func() error { return do(ctx, x.tx.SQL, i) }); err != nil {
			return x.abortBatch(ctx, err, x.calls[i:])
		}
		if err := x.checkAfterHandler(ctx); err != nil {
			x.rollback(ctx)
			return x.abortBatch(ctx, x.pool.transactFailed(err, store.NotApplied), x.calls[i+1:])
		}
	}
	ctx, cancel := context.WithTimeout(ctx, endTimeout)
	defer cancel()
	return x.commit(ctx)
}

func (x *batchTransaction) checkAfterHandler(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return neterr.NotSent(err) // NotSent keeps the pool's idle connections open.
	}
	if !x.tx.MaybeRolledBack() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, endTimeout)
	defer cancel()
	return x.checkOpen(ctx)
}

var errBatchCommitted = errors.New("a handler has committed the transaction of its batch, with Commit or with a" +
	" statement such as CREATE TABLE: remove that, because it can lose the other messages")

// abortBatch rolls back and returns failure. If a handler has committed the transaction itself, all its keys are done
// already. abortBatch then deletes the records of the unfinished calls, so that their messages still run.
func (x *batchTransaction) abortBatch(ctx context.Context, failure error, unfinished []call) error {
	if !errors.Is(x.abort(ctx, failure), errCommitted) {
		return failure
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTimeout)
	defer cancel()
	errs := []error{errBatchCommitted}
	for i := range unfinished {
		q := newStatement("DELETE FROM " + x.table.quotedName() + " WHERE ")
		x.table.addOwned(q, &unfinished[i])
		_, err := x.pool.exec(ctx, q)
		errs = append(errs, withoutKeys(err, &unfinished[i]))
	}
	return x.pool.transactFailed(errors.Join(errs...), store.MaybeApplied)
}
