package mysqlstore

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// batchTransaction is a user's transaction that also inserts the done records of several new keys. The embedded
// transaction holds the record of the first handler, which tells whether anything has been committed.
//
// A handler must not be able to commit the done records of messages that have not run. A Connector therefore refuses
// statements that could commit. Without one, the records are inserted as expired, which only locks their keys, and each
// gets its real expiry just before its handler runs.
type batchTransaction struct {
	transaction
	calls []call // in the order of the requests; those with the result Claimed are in the transaction
}

// transactBatch inserts the done records of the new keys, runs do for each and commits. The requests must be valid.
func (tr *transactor) transactBatch(ctx context.Context, requests []store.TxRequest,
	do func(ctx context.Context, tx *sql.Tx, index int) error) ([]store.ClaimResult, error) {
	release, err := tr.limiter.Load().Acquire(ctx, tr.pool.db, poolSizeSetting)
	if err != nil {
		return nil, tr.pool.transactFailed(err, store.NotApplied)
	}
	defer release()
	x := &batchTransaction{
		transaction: transaction{pool: tr.pool, table: tr.table, shared: true},
		calls:       make([]call, min(len(requests), maxRows)),
	}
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

// expiredCopies returns copies of the calls whose new records expired so long ago that no clock can disagree.
func expiredCopies(calls []*call) []*call {
	const year = 365 * 24 * time.Hour
	copies := make([]*call, len(calls))
	for i, c := range calls {
		expired := *c
		expired.record.Expires = -year.Milliseconds()
		copies[i] = &expired
	}
	return copies
}

// run calls do for each key of the open transaction, and commits. It checks the transaction after every handler: if one
// has ended it or hidden a deadlock, the statements of the next ones would be committed one by one.
func (x *batchTransaction) run(ctx context.Context, do func(context.Context, *sql.Tx, int) error) error {
	defer x.rollback(ctx) // This does nothing after the commit.
	for i := range x.calls {
		c := &x.calls[i]
		if c.claim.Result.State != store.Claimed {
			continue
		}
		if x.record.owner.IsZero() {
			x.record = *c
		}
		err := x.beforeHandler(ctx, c)
		if err == nil {
			if err := x.tx.runHandler(ctx, func() error { return do(ctx, x.tx.SQL, i) }); err != nil {
				return x.abortBatch(ctx, err)
			}
			err = x.afterHandler(ctx)
		}
		if err != nil {
			x.rollback(ctx)
			return x.abortBatch(ctx, x.pool.transactFailed(withoutKeys(err, c), store.NotApplied))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, x.pool.endTimeout)
	defer cancel()
	return x.commit(ctx)
}

func (x *batchTransaction) beforeHandler(ctx context.Context, c *call) error {
	if !x.expired {
		x.tx.BeginSharedHandler()
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, x.pool.endTimeout)
	defer cancel()
	q := newStatement("UPDATE " + x.table.quotedName() + " SET expire_time = " + now + " + retention_ms WHERE ")
	x.table.addOwned(q, c)
	if err := x.write(ctx, q, nil); err != nil {
		return err
	}
	_, err := x.tx.SQL.ExecContext(ctx, "SAVEPOINT dedup_batch")
	return err
}

// afterHandler verifies that the transaction is still open. Releasing our savepoint also removes those of the handler,
// so that the next handler cannot roll back to them.
func (x *batchTransaction) afterHandler(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return neterr.NotSent(err) // NotSent keeps the pool's idle connections open.
	}
	if !x.tx.MaybeRolledBack() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, x.pool.endTimeout)
	defer cancel()
	if !x.expired {
		return x.checkOpen(ctx)
	}
	_, err := x.tx.SQL.ExecContext(ctx, "RELEASE SAVEPOINT dedup_batch")
	if errorNumber(err) == erNoSavepoint {
		return errRolledBack
	}
	return err
}

var errBatchCommitted = errors.New("a handler has committed the transaction of its batch, with Commit or with a" +
	" statement such as TRUNCATE: remove that")

// abortBatch rolls back and returns failure. If a handler may have committed the transaction itself, it returns a
// MaybeApplied error instead, because the earlier handlers must not be told that their work is undone.
func (x *batchTransaction) abortBatch(ctx context.Context, failure error) error {
	x.rollback(ctx)
	if !x.expired {
		return failure
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), x.pool.endTimeout)
	defer cancel()
	committed, err := x.committed(ctx, "")
	if committed {
		err = errBatchCommitted
	}
	if err != nil {
		return x.pool.transactFailed(err, store.MaybeApplied)
	}
	return failure
}
