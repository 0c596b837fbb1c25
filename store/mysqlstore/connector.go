package mysqlstore

import (
	"context"
	"database/sql/driver"
	"errors"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore/internal/txwatch"
)

// Connector wraps c, the connector of go-sql-driver/mysql. Pass the result to sql.OpenDB. Transaction handlers and
// dedup.StepTx need such a pool, and [Open] makes one. Put other driver wrappers, such as a tracer, around the result.
//
// In a handler's transaction, the wrapper refuses Commit and statements that commit, such as TRUNCATE. If the handler
// hides a deadlock or a lock wait timeout, its further statements fail and everything is rolled back. Errors that a
// stored procedure handles stay invisible. The wrapper also makes the server end the transaction after a lease if the
// consumer's machine vanishes; see "A vanished consumer" in the package comment. It sends statements of its own between
// those of a handler, so ROW_COUNT(), FOUND_ROWS() and SHOW WARNINGS are unreliable there.
//
// On MySQL, the wrapper also saves three round trips for most of the Store's own statements.
//
// Your other statements and transactions keep their settings. Connecting without a deadline takes at most 15 seconds.
// The connections behave as those of c, except in [database/sql.Conn.Raw], whose function gets the wrapper.
func Connector(c driver.Connector) driver.Connector { return txwatch.Connector(c, mayRollBack) }

// CheckTransactions returns an error that wraps [store.ErrInvalid] unless the pool uses a [Connector]. A listener calls
// it when it starts, and rejects transaction handlers after that error. Call it yourself if you use dedup.StepTx or
// dedup.Guard.DoTx.
func (s *Store) CheckTransactions(ctx context.Context) error { return s.pool.checkConnector(ctx) }

// checkConnector returns an error unless a Connector sees all statements, including prepared ones, and their results.
func (p *pool) checkConnector(ctx context.Context) error {
	tx, err := txwatch.Begin(ctx, p.db, settings.Lease, settings.MaxConsumeTime)
	if err != nil {
		return p.transactFailed(err, store.NotApplied)
	}
	defer tx.Rollback(ctx)
	if err := tx.SQL.QueryRowContext(ctx, "SELECT 1").Scan(new(int)); err != nil {
		return p.transactFailed(err, store.NotApplied)
	}
	stmt, err := tx.SQL.PrepareContext(ctx, "SELECT 1")
	if errors.Is(err, txwatch.ErrNoConnector) {
		return err
	}
	if err == nil { // Some proxies have no prepared statements.
		defer stmt.Close()
	}
	return nil
}
