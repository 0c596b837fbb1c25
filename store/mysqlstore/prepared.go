package mysqlstore

import (
	"context"
	"database/sql"
	"strings"
	"sync"
	"sync/atomic"
)

// preparedStmt is the lazily prepared statement for a single claim, complete or transaction. It is prepared
// because the server needs longer to parse the statement than to execute it.
type preparedStmt struct {
	stmt        atomic.Pointer[sql.Stmt]
	mu          sync.Mutex  // held while the statement is being prepared
	unsupported atomic.Bool // the server or a proxy refuses to prepare statements
}

// prepare returns the prepared statement for a single call, and prepares it on first use. It returns nil if
// the caller must send SQL text instead.
func (s *Store) prepare(ctx context.Context, c *call) *sql.Stmt {
	l := s.preparedFor(c.op)
	if l == nil || l.unsupported.Load() {
		return nil
	}
	if stmt := l.stmt.Load(); stmt != nil || !l.mu.TryLock() {
		return stmt
	}
	defer l.mu.Unlock()
	stmt, err := s.db.PrepareContext(ctx, s.preparedText(c.op))
	if err != nil { // The call falls back to SQL text, which reports any lasting error.
		l.unsupported.Store(isPrepareRefused(err))
		return nil
	}
	l.stmt.Store(stmt)
	return stmt
}

// preparedFor returns the prepared statement of an operation, or nil for an operation that is never prepared.
func (s *Store) preparedFor(op string) *preparedStmt {
	switch op {
	case opClaim:
		return &s.preparedStmts[0]
	case opComplete:
		return &s.preparedStmts[1]
	case opTransact:
		return &s.preparedStmts[2]
	}
	return nil
}

// isPrepareRefused reports whether the server cannot prepare the statement or has too many prepared
// statements. Error 1047 (unknown command) does not count if it comes from a Galera node that is not ready.
func isPrepareRefused(err error) bool {
	n := errorNumber(err)
	return n == 1295 || n == erManyPrepared || n == 1047 && !strings.Contains(err.Error(), "WSREP")
}

// execPrepared executes a single call with its prepared statement.
func (s *Store) execPrepared(ctx context.Context, stmt *sql.Stmt, c *call) {
	args := s.preparedArgs(c)
	result, err := retryDeadlocks(ctx, func() (sql.Result, error) { return stmt.ExecContext(ctx, args...) })
	if err == nil {
		err = s.setResults(ctx, s.db, result, c)
	}
	s.disablePreparedIfRefused(c.op, err)
	if err != nil {
		c.setError(withoutKeys(err, c))
	}
}

// disablePreparedIfRefused makes an operation use SQL text from now on if the server has refused to prepare
// its statement. This can happen late, because database/sql prepares the statement again on each new
// connection.
func (s *Store) disablePreparedIfRefused(op string, err error) {
	if isPrepareRefused(err) {
		s.preparedFor(op).unsupported.Store(true)
	}
}

// preparedText returns the single-row statement of an operation, with ? for each value. Its values must be in the
// same order as in appendRow and preparedArgs.
func (s *Store) preparedText(op string) string {
	text := s.statements.upsert[0] + "(" + strings.Repeat("?,", len(s.layout.keyColumns))
	status, first := "'CONSUMING'", firstNow
	if op != opClaim {
		status = "'CONSUMED'"
	}
	if op == opTransact {
		first = nowIfSafeSession
	}
	text += status + ",?,?,?,?,?,?," + first + "," + now + "+?"
	if s.compat() {
		text += ",?"
	}
	text += ")"
	if op == opTransact { // A plain INSERT fails if the key already has a record.
		return text
	}
	return text + s.statements.upsert[1]
}

// preparedArgs returns the values for the ? placeholders of a call's prepared statement.
func (s *Store) preparedArgs(c *call) []any {
	args := make([]any, 0, 16)
	names := s.keyValues(c)
	for _, value := range names[:len(s.layout.keyColumns)] {
		args = append(args, []byte(value))
	}
	args = append(args, c.owner[:])
	numbers, expires := s.rowValues(c)
	for _, n := range numbers {
		args = append(args, n)
	}
	args = append(args, expires)
	if s.compat() {
		args = append(args, s.skewOf(c))
	}
	return args
}
