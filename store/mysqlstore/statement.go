package mysqlstore

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/hex"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// statement is SQL text with a ? for each argument. Only the usual statements for one row are prepared, because for a
// batch that would cost two more round trips. All others are sent as text; see [statement.String].
type statement struct {
	text    []byte
	args    []any // nil, int64, []byte, or a string of hex digits
	prepare bool  // the text is one of a few that are sent often, so preparing it saves the server time
}

func newStatement(text string) *statement { return &statement{text: []byte(text)} }

// sqlText is an argument that is SQL itself.
type sqlText string

// add appends text, which has a ? for each argument.
//
// A prepared statement gets bytes as hex digits. The driver sends them as text, which the server converts if
// character_set_client and character_set_connection differ. Raw bytes would then name another row.
func (q *statement) add(text string, args ...any) {
	for _, arg := range args {
		before, after, _ := strings.Cut(text, "?")
		q.text = append(q.text, before...)
		text = after
		value, isBytes := arg.([]byte)
		switch sql, isSQL := arg.(sqlText); {
		case isSQL:
			q.text = append(q.text, sql...)
		case isBytes && len(value) == 0: // With MariaDB's sql_mode EMPTY_STRING_IS_NULL, an empty argument is NULL.
			q.text = append(q.text, "X''"...)
		case isBytes && q.prepare:
			q.text = append(q.text, "UNHEX(?)"...)
			q.args = append(q.args, hex.EncodeToString(value))
		default:
			q.text = append(q.text, '?')
			q.args = append(q.args, arg)
		}
	}
	q.text = append(q.text, text...)
}

// separate appends the separator of a list before each element but the first.
func (q *statement) separate(i int, separator string) {
	if i > 0 {
		q.text = append(q.text, separator...)
	}
}

// String returns the text with the arguments as numbers and hex literals. These mean the same under every sql_mode,
// character set and driver option, and cannot inject SQL.
func (q *statement) String() string {
	text := make([]byte, 0, len(q.text)+24*len(q.args))
	rest := q.text
	for _, arg := range q.args {
		before, after, _ := bytes.Cut(rest, []byte("?"))
		text = append(text, before...)
		rest = after
		switch arg := arg.(type) {
		case int64:
			text = strconv.AppendInt(text, arg, 10)
		case []byte:
			text = append(hex.AppendEncode(append(text, "X'"...), arg), '\'')
		case string:
			text = append(text, "'"+arg+"'"...)
		case nil:
			text = append(text, "NULL"...)
		}
	}
	return string(append(text, rest...))
}

// sender sends one statement: a prepared one with its arguments, or else text on a connection.
type sender struct {
	stmt *sql.Stmt
	args []any
	conn connOrTx
	text string
}

type connOrTx interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

func (r sender) exec(ctx context.Context) (sql.Result, error) {
	if r.stmt != nil {
		return withoutConnLock(r.stmt.ExecContext(ctx, r.args...))
	}
	return r.conn.ExecContext(ctx, r.text)
}

// withoutConnLock returns a copy of a result that can be read without waiting. The methods of the original lock its
// connection, which is back in the pool, so they can wait without a deadline for another caller's statement. The MySQL
// driver's results do not use the connection. Reflection is needed because database/sql cannot run a pool's prepared
// statement on a borrowed connection outside a transaction. A result of an unknown form stays unchanged.
func withoutConnLock(result sql.Result, err error) (sql.Result, error) {
	original := reflect.ValueOf(result)
	if original.Kind() != reflect.Struct {
		return result, err
	}
	copied := reflect.New(original.Type()).Elem()
	copied.Set(original)
	if lock := copied.FieldByName("Locker"); lock.CanSet() && lock.Type() == reflect.TypeFor[sync.Locker]() {
		lock.Set(reflect.ValueOf(new(sync.Mutex)))
	}
	result, _ = copied.Interface().(sql.Result)
	return result, err
}

func (r sender) query(ctx context.Context) (*sql.Rows, error) {
	if r.stmt != nil {
		return r.stmt.QueryContext(ctx, r.args...)
	}
	return r.conn.QueryContext(ctx, r.text)
}

// preparedStatements holds the statements that have been prepared.
type preparedStatements struct {
	byText      sync.Map    // from the SQL text to its *sql.Stmt
	preparing   sync.Mutex  // held while a statement is being prepared
	unsupported atomic.Bool // the server or a proxy refuses to prepare statements
}

// get returns the prepared form of q, or nil if the caller must send SQL text. It prepares q on first use.
func (p *preparedStatements) get(ctx context.Context, db *sql.DB, q *statement) *sql.Stmt {
	if !q.prepare || p.unsupported.Load() {
		return nil
	}
	text := string(q.text)
	if stmt, found := p.byText.Load(text); found {
		return stmt.(*sql.Stmt)
	}
	if !p.preparing.TryLock() {
		return nil
	}
	defer p.preparing.Unlock()
	stmt, err := db.PrepareContext(ctx, text)
	if err != nil { // The caller sends SQL text instead, which fails too if the error persists.
		p.refused(err)
		return nil
	}
	p.byText.Store(text, stmt)
	return stmt
}

// refused reports whether err means that the server has not prepared a statement, and if so turns preparing off. This
// can happen late, because database/sql prepares a statement again on each new connection.
func (p *preparedStatements) refused(err error) bool {
	if !isPrepareRefused(err) {
		return false
	}
	p.unsupported.Store(true)
	return true
}

// isPrepareRefused reports whether the server cannot prepare the statement or has too many prepared
// statements. Error 1047 (unknown command) does not count if it comes from a Galera node that is not ready.
func isPrepareRefused(err error) bool {
	n := errorNumber(err)
	return n == erCannotPrepare || n == erManyPrepared || (n == 1047 && !strings.Contains(err.Error(), "WSREP"))
}
