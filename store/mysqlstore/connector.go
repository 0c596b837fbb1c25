package mysqlstore

import (
	"context"
	"database/sql/driver"
	"errors"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore/internal/txwatch"
)

// Connector wraps c, a go-sql-driver/mysql connector. Pass the result to sql.OpenDB. Transaction handlers and
// dedup.StepTx require such a pool, which [Open] also creates. Other driver wrappers, such as a tracer, must wrap the
// result.
//
// In a handler's transaction, the wrapper rejects Commit and statements that commit, such as TRUNCATE. If the handler
// ignores a deadlock or a lock wait timeout, its subsequent statements fail and everything is rolled back. Errors
// handled inside a stored procedure cannot be detected. The wrapper also makes the server end the transaction after one
// lease period if the consumer's machine goes down; see "Unreachable consumers" in the package comment.
//
// The wrapper sends its own statements between the handler's, for example after a pause or a CALL. If ROW_COUNT(),
// FOUND_ROWS() or SHOW WARNINGS would then describe one of those, the handler's statement fails. The wrapper may miss
// these calls in stored programs, BEGIN … END blocks and SQL's PREPARE, so do not use them there for an earlier
// statement.
//
// On MySQL, the wrapper also saves three round trips for most of the Store's own statements.
//
// Your other statements and transactions keep their settings. Connecting without a deadline takes at most 15 seconds.
// The connections behave like c's, except that [database/sql.Conn.Raw] exposes the wrapper.
func Connector(c driver.Connector) driver.Connector { return txwatch.Connector(c, mayRollBack) }

// CheckTransactions returns an error that wraps [store.ErrInvalid] if the pool does not use a [Connector]. A listener
// runs this check at startup, and rejects transaction handlers if the check fails. Call it yourself if you use
// dedup.StepTx or dedup.Guard.DoTx.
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
	if err == nil { // Some proxies do not support prepared statements.
		defer stmt.Close()
	}
	return nil
}
