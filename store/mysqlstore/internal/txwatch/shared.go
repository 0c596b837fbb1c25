package txwatch

import (
	"errors"
	"slices"
	"strings"
)

var errMayEndTx = errors.New("mysqlstore: this statement could end the transaction that a batch shares:" +
	" use single SELECT, INSERT, UPDATE and DELETE statements, or turn BatchTx off")

// sharedHandler is one of several handlers that share a transaction.
type sharedHandler struct {
	savepoints []string // the names that this handler has set
}

// BeginSharedHandler announces the next of several handlers that share the transaction. A watched connection then
// refuses any statement that could commit or undo the work of the others, and treats the transaction as aborted.
func (t *Tx) BeginSharedHandler() { t.shared.Store(new(sharedHandler)) }

// allows reports whether a statement is known to leave the transaction open and the work of earlier handlers in place.
// The server lets no trigger or stored function commit, but a stored procedure can.
func (h *sharedHandler) allows(query string) bool {
	query = strings.TrimRight(skipComments(query), ";"+spaces)
	if strings.Contains(query, ";") { // A second statement may follow.
		return false
	}
	verb := query
	if end := strings.IndexAny(query, "(*/`"+spaces); end >= 0 {
		verb = query[:end]
	}
	rest := strings.TrimLeft(query[len(verb):], spaces)
	switch strings.ToUpper(verb) {
	case "SELECT", "INSERT", "UPDATE", "DELETE", "REPLACE", "WITH", "DO", "SHOW", "RELEASE":
		return true
	case "SET":
		variable := strings.HasPrefix(rest, "@") || strings.HasPrefix(strings.ToUpper(rest), "SESSION ")
		return variable && !containsFold(rest, "autocommit") && !containsFold(rest, "password")
	case "SAVEPOINT":
		h.savepoints = append(h.savepoints, rest)
		return true
	case "ROLLBACK":
		return slices.ContainsFunc(h.savepoints, func(name string) bool {
			return strings.EqualFold(rest, "TO "+name) || strings.EqualFold(rest, "TO SAVEPOINT "+name)
		})
	}
	return false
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
