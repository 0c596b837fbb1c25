package mysqlstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore/internal/txwatch"
)

// endTimeout limits a commit or rollback, and readBackTimeout limits the check after a lost commit reply. The
// handler's context may have no deadline, so a lost reply would otherwise block until TCP gives up.
const (
	endTimeout      = 5 * time.Second
	readBackTimeout = 5 * time.Second
)

// withoutSnapshot lets the statement that follows use a row that has changed since the transaction's first read, as a
// step's record does at each renewal. With innodb_snapshot_isolation, MariaDB would otherwise roll the step back.
const withoutSnapshot = "/*M! SET STATEMENT innodb_snapshot_isolation = 0 FOR */ "

// transaction is a user's transaction that also writes the record of a key. The methods that end it are in finish.go.
type transaction struct {
	pool   *pool
	table  *table
	steps  *stepStore // nil unless it is a step's transaction
	record call       // the call that inserts the done record, or saves the steps

	tx          *txwatch.Tx
	prefixWorks bool   // shortLockWaitsFor can be used
	optimistic  bool   // the record may be written with insertOptimistically; false for a batch
	stepPrefix  string // withoutSnapshot if the statements that save a step need it

	lockWait txwatch.LockWait // of the handler's statements
}

func (x *transaction) isStep() bool { return x.steps != nil }

// begin starts the transaction and calls setUp, which executes our own statements before the handler runs. If setUp
// fails, begin rolls back. After a conflict or an unsafe session setting it then tries again.
func (x *transaction) begin(ctx context.Context, setUp func(context.Context) error) error {
	return x.retry(ctx, func() (err error) {
		x.prefixWorks, err = x.pool.acceptsPrefix(ctx)
		if err != nil {
			return err
		}
		caller := contract.TxInfoFrom(ctx)
		x.tx, err = txwatch.Begin(ctx, x.pool.db, caller.Lease, caller.MaxConsumeTime)
		if errors.Is(err, txwatch.ErrNoConnector) {
			return err
		}
		if err != nil {
			return x.pool.noConn(err)
		}
		x.tx.EndAfter(&x.pool.failovers)
		err = setUp(ctx)
		if err != nil {
			disableChainingIfNeeded(ctx, x.tx.SQL, err)
			x.rollback(ctx)
		}
		return x.pool.checkTableLock(ctx, err)
	})
}

// retry calls do again after a conflict or an unsafe session setting. Use it only before the handler has run.
func (x *transaction) retry(ctx context.Context, do func() error) error {
	for try := 0; ; try++ {
		err := do()
		if isBadSession(err) {
			x.pool.resetSessions(ctx)
		}
		temporary := isConflict(err) || isBadSession(err)
		if !temporary || try >= maxConflictRetries || !batcher.Backoff(ctx, try, minBackoff, maxBackoff) {
			return err
		}
	}
}

// writeRecords is write for the done records, which wait at most a second for a lock.
func (x *transaction) writeRecords(ctx context.Context, q *statement) error {
	if x.prefixWorks {
		x.tx.SetLockWait(x.lockWait) // The prefix overrides it, so consecutive batches need not restore the user's own.
		return x.write(ctx, shortLockWaitsFor+q.String())
	}
	cooldown := x.pool.cooldown.Load()
	if x.optimistic && !x.record.row.exists() && !cooldown.isActive() {
		return x.insertOptimistically(ctx, q.String())
	}
	x.tx.SetLockWait(txwatch.ShortLockWait)
	err := x.write(ctx, q.String())
	if err == nil { // An abandoned INSERT waits for a row until the session's own timeout.
		cooldown.endIfOlderThan(max(minCooldown, x.tx.OwnRowLockTimeout()))
	}
	return err
}

// write executes a statement in the transaction. It returns errContention if the statement changes no row.
func (x *transaction) write(ctx context.Context, text string) error {
	changed, err := rowsAffected(x.pool.observe(x.tx.SQL.ExecContext(ctx, text)))
	if err == nil && changed == 0 {
		return errContention
	}
	return err
}

// setSavepoint checks the session's settings and sets a savepoint, which exists for as long as the transaction does.
// Unlike a write to the record, a savepoint does not block renewals.
func (x *transaction) setSavepoint(ctx context.Context) error {
	if err := x.checkSession(ctx); err != nil {
		return err
	}
	return x.tx.SetSavepoint(ctx)
}

// checkSession returns an error for an unsafe session setting, and sets stepPrefix.
//
// MariaDB has innodb_snapshot_isolation since 10.6.18, but some later releases lack it. If it is off, the step itself
// could turn it on. So we use the prefix then, too, unless a proxy rejects it or replicas would receive it.
func (x *transaction) checkSession(ctx context.Context) error {
	query := fmt.Sprintf("SELECT %s, FALSE /*M!100618 OR @@innodb_snapshot_isolation OR %t */",
		nowIfSafeSession, x.prefixWorks)
	var needsPrefix bool
	err := x.tx.SQL.QueryRowContext(ctx, query).Scan(new(any), &needsPrefix)
	if errorNumber(err) == erNoVariable {
		_, err = x.tx.SQL.ExecContext(ctx, "SELECT "+nowIfSafeSession)
	}
	if needsPrefix {
		x.stepPrefix = withoutSnapshot
	}
	return err
}

// saveSteps saves the steps in the open transaction, if there are any.
func (x *transaction) saveSteps(ctx context.Context) error {
	if x.record.steps == "" {
		return nil
	}
	if err := x.record.steps.Validate(); err != nil {
		return err
	}
	calls := []*call{&x.record}
	x.tx.SetLockWait(txwatch.ShortLockWait)
	if err := x.write(ctx, x.stepPrefix+x.steps.saveStatement(calls).String()); !errors.Is(err, errContention) {
		return err
	}
	if err := x.steps.readBack(ctx, x.tx.SQL, x.stepPrefix, calls); err != nil {
		return err
	}
	return x.record.err
}
