package txwatch

import (
	"errors"
	"strings"
)

var errMayEndTx = errors.New("mysqlstore: this statement could end the transaction that a batch shares:" +
	" use single SELECT, INSERT, UPDATE and DELETE statements, or use Tx or SubscribeTx")

// BeginSharedHandler marks the transaction as shared by several messages. A watched connection then refuses any
// statement that could end the transaction. After such a refusal, it treats the transaction as aborted.
func (t *Tx) BeginSharedHandler() { t.shared.Store(true) }

// RestoreWith makes a watched connection execute a statement after the transaction, to undo a change to its session.
// If that is not possible, the connection is not used again.
func (t *Tx) RestoreWith(statement string) { t.restore.Store(&statement) }

// restoreSession executes the statement of [Tx.RestoreWith], if there is one.
func (t watchedTx) restoreSession() {
	statement := t.state.restore.Load()
	if statement == nil || t.conn.txLeftOpen {
		return
	}
	t.conn.txLeftOpen = true
	if ctx := t.state.endCtx.Load(); ctx != nil {
		_, err := t.conn.fullConn.ExecContext(*ctx, *statement, nil)
		t.conn.txLeftOpen = err != nil
	}
}

// leavesTxOpen reports whether a statement is known to leave the transaction open.
func leavesTxOpen(query string) bool {
	e := effectOf(query)
	return e == keepsOpen || e == usesSavepoint
}

const spaces = " \t\r\n"

// skipComments removes leading comments, spaces and parentheses. It keeps a comment that the server executes.
func skipComments(query string) string {
	for {
		query = strings.TrimLeft(query, "("+spaces)
		switch {
		case strings.HasPrefix(query, "--"), strings.HasPrefix(query, "#"):
			_, query, _ = strings.Cut(query, "\n")
		case strings.HasPrefix(query, "/*") && !strings.HasPrefix(query, "/*!") && !strings.HasPrefix(query, "/*M!"):
			_, query, _ = strings.Cut(query[2:], "*/")
		default:
			return query
		}
	}
}
