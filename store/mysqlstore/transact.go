package mysqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore/internal/txwatch"
)

// transactor runs handlers and steps in transactions that also write their records.
type transactor struct {
	pool   *pool
	table  *table
	reader *rowReader
	steps  *stepStore
	scopes scopeRegistry

	readsFirst atomic.Int64 // how many more transactions read their row before they begin
}

// readsAfterDuplicate is the number of transactions after a duplicate that read their row before they try an INSERT. It
// applies only if our unique key is not the primary key. In such a table, a failed INSERT blocks other keys until its
// rollback: all new keys on MySQL 8, and the keys that sort just before it on other servers.
const readsAfterDuplicate = 1000

// transact writes the done record, runs do and commits. The request must be valid.
func (tr *transactor) transact(ctx context.Context, r store.TxRequest,
	do func(ctx context.Context, tx *sql.Tx, attempt int) error) (store.ClaimResult, error) {
	release, err := tr.pool.limiter.Load().AcquireTx(ctx)
	if err != nil {
		return store.ClaimResult{}, tr.pool.transactFailed(err, store.NotApplied)
	}
	defer release()
	x := &transaction{pool: tr.pool, table: tr.table, optimistic: true}
	tr.initTxCall(&x.record, r)
	if len(tr.scopes.register(ctx, []*call{&x.record})) == 0 {
		if isLockTimeout(x.record.err) { // Another consumer may be saving the names of the same scope.
			return lockedResult(), nil
		}
		return store.ClaimResult{}, tr.pool.transactFailed(x.record.err, store.NotApplied)
	}
	v, err := tr.beginWithRecord(ctx, x)
	if err != nil {
		return store.ClaimResult{}, tr.pool.transactFailed(withoutKeys(err, &x.record), store.NotApplied)
	}
	if v.State != store.Claimed {
		return v, nil
	}
	defer x.rollback(ctx) // This acts only if the transaction is still open, as after a panic.
	x.tx.Guard()
	failure := do(ctx, x.tx.SQL, v.Attempt)
	return v, x.finish(ctx, failure)
}

func (tr *transactor) initTxCall(c *call, r store.TxRequest) {
	tr.table.initCall(c, opTransact, r.Key, r.Owner)
	c.claim = store.Claim{Owner: r.Owner, Lease: r.Retention, AttemptRetention: r.Retention} // only for decide
	c.settlement = store.Settlement{
		Owner: r.Owner, End: store.Complete, Retention: r.Retention, Fingerprint: r.Fingerprint,
	}
}

// beginWithRecord starts the transaction and writes the done record in it, if the result is Claimed. Otherwise it
// leaves no transaction open.
//
// It first tries to insert the record, because most keys are new. If the key has a row, it reads the row and writes it
// in a new transaction: the failed INSERT holds a shared lock, so two such transactions would deadlock, and reading a
// row that was just deleted would lock its gap against new keys while the handler runs.
func (tr *transactor) beginWithRecord(ctx context.Context, x *transaction) (store.ClaimResult, error) {
	if err := tr.table.allowClaims(ctx, tr.pool); err != nil {
		return store.ClaimResult{}, err
	}
	c := &x.record
	for try := range maxContentionRetries {
		c.decide(tr.table.format)
		if c.err != nil || c.claim.Result.State != store.Claimed {
			c.claim.Result.ExpiryRestored = false // The restored expiry is not written here.
			return c.claim.Result, c.err
		}
		written, err := tr.writeOrRead(ctx, x, []*call{c}, try)
		switch {
		case written:
			return c.claim.Result, nil
		case isLockTimeout(err):
			return lockedResult(), nil
		case err != nil && ctx.Err() != nil:
			return store.ClaimResult{}, fmt.Errorf("%w: another transaction may have locked the record;"+
				" allow this call at least 5 s to detect the lock", err)
		case err != nil:
			return store.ClaimResult{}, err
		}
	}
	return store.ClaimResult{}, errContention
}

// writeOrRead starts the transaction and writes the calls' records. If a row is not as the calls expect, it leaves no
// transaction open and reads their rows instead. Tries count from 0.
func (tr *transactor) writeOrRead(ctx context.Context, x *transaction, calls []*call, try int) (written bool, _ error) {
	if try == 0 && tr.readsFirst.Load() > 0 {
		tr.readsFirst.Add(-1)
	} else {
		err := tr.beginAndWrite(ctx, x, calls)
		switch {
		case errors.Is(err, errRowRead):
			return false, nil
		case errors.Is(err, errAbandoned):
			if err := tr.insertPlaceholder(ctx, x.record.columns); errors.Is(err, errTableLocked) {
				return false, err // After any other error, the read decides.
			}
		case !errors.Is(err, errContention) && errorNumber(err) != erDuplicate:
			return err == nil, err
		}
	}
	err := x.retry(ctx, func() error { return tr.reader.read(ctx, calls) })
	if tr.table.key.secondary.Load() && slices.ContainsFunc(calls, func(c *call) bool { return c.row.exists() }) {
		tr.readsFirst.Store(readsAfterDuplicate)
	}
	return false, err
}

// errRowRead means that an INSERT has failed because its key has a row, and that the call has read this row.
var errRowRead = errors.New("the key has a row")

// beginAndWrite starts the transaction and writes its records. After an error it leaves no transaction open.
//
// If a single key is a duplicate, it reads the row before the rollback, which needs no change of the lock timeouts. It
// skips this read if the failed INSERT may block other keys; see readsAfterDuplicate.
func (tr *transactor) beginAndWrite(ctx context.Context, x *transaction, calls []*call) error {
	q := tr.table.writeStatement(calls)
	return x.begin(ctx, func(ctx context.Context) error {
		err := x.writeRecords(ctx, q)
		if errorNumber(err) == erDuplicate && len(calls) == 1 && !tr.table.key.secondary.Load() {
			return cmp.Or(tr.reader.readIn(ctx, x.tx.SQL, calls), errRowRead)
		}
		x.tx.SetLockWait(txwatch.OwnLockWait)
		return err
	})
}

// transactStep runs do, saves the steps that it returns and commits. The key and the owner must be valid.
func (tr *transactor) transactStep(ctx context.Context, k store.Key, t store.Owner,
	do func(ctx context.Context, tx *sql.Tx) (store.Steps, error)) error {
	release, err := tr.pool.limiter.Load().AcquireTx(ctx)
	if err != nil {
		return tr.pool.transactFailed(err, store.NotApplied)
	}
	defer release()
	x := &transaction{pool: tr.pool, table: tr.table, steps: tr.steps}
	tr.table.initCall(&x.record, opSaveSteps, k, t)
	if err := x.begin(ctx, x.setSavepoint); err != nil {
		return tr.pool.transactFailed(err, store.NotApplied)
	}
	defer x.rollback(ctx) // This acts only if the transaction is still open, as after a panic.
	x.tx.Guard()
	steps, failure := do(ctx, x.tx.SQL)
	x.record.steps = steps
	return x.finish(ctx, failure)
}
