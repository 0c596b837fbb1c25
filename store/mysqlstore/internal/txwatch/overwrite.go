package txwatch

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"
)

// The server remembers a few values about the latest statement. We send savepoints, keep-alive statements and timeouts
// between a handler's statements, and so overwrite these values. SQL cannot restore them, so the connection rejects
// a statement that would read an overwritten one. None of these statements of ours changes LAST_INSERT_ID().

// values is a set of the values that the server remembers.
type values uint8

const (
	rowCount values = 1 << iota
	foundRows
	warnings
)

var errOverwritten = errors.New("would describe a statement that the library has sent between the handler's, as it" +
	" does after a pause, a CALL or a semicolon in a string")

// readers describes the SQL that reads each value.
var readers = [...]struct {
	value   values
	words   []string // each match of pattern contains one of these, which are much faster to find
	pattern *regexp.Regexp
	err     error
}{
	{
		rowCount, []string{"row_count"},
		regexp.MustCompile(`(?is)(^|[^\w$.])row_count\s*\(\s*\)|^\s*get\b.*=\s*row_count\b`),
		fmt.Errorf("mysqlstore: ROW_COUNT() %w; use RowsAffected of the statement's result", errOverwritten),
	},
	{
		foundRows, []string{"found_rows"},
		regexp.MustCompile(`(?i)(^|[^\w$.])found_rows\s*\(\s*\)`),
		fmt.Errorf("mysqlstore: FOUND_ROWS() %w; use SELECT COUNT(*)", errOverwritten),
	},
	{
		warnings, []string{"warning", "errors", "error_count", "diagnostics"},
		regexp.MustCompile(`(?i)^\s*show\s+(count[\s(*)]+)?(warnings|errors)\b|@@(\w+\.)?(warning|error)_count\b|` +
			`\bget\s+(current\s+)?diagnostics\b`),
		fmt.Errorf("mysqlstore: the warnings %w; use a strict sql_mode and no IGNORE to get errors", errOverwritten),
	},
}

// noteOwnStatement records that we have sent a statement in t, which may be nil. Besides the values that every
// statement overwrites, it has overwritten the given ones.
func (s *session) noteOwnStatement(t *Tx, also values) {
	if t != nil && t.hasHandler() {
		t.overwritten |= engines[s.engine].anyOverwrites | also
	}
}

// run is send for a query that is executed and not only prepared. It rejects a handler's query that reads an
// overwritten value.
func run[T any](ctx context.Context, c *watchedConn, query string,
	execute func(context.Context) (T, error)) (T, error) {
	return send(ctx, c, query, func(ctx context.Context) (T, error) {
		return checkAndExecute(c, query, func() (T, error) { return execute(ctx) })
	})
}

func checkAndExecute[T any](c *watchedConn, query string, execute func() (T, error)) (result T, err error) {
	reads := c.session.readByExecute(query)
	t := c.state
	if t == nil || !t.hasHandler() || t.overwritten == 0 {
		return execute()
	}
	before := t.overwritten
	if err := t.rejectReads((reads & before) | readBy(query, before)); err != nil {
		return result, err
	}
	if verb, _ := cutWord(query); !isAny(verb, "GET") { // GET DIAGNOSTICS leaves the values as they are.
		t.overwritten &= foundRows // This must come first, because execute may end with a probe.
	}
	result, err = execute()
	_, fromServer := errors.AsType[*mysql.MySQLError](err)
	switch {
	case err != nil && !fromServer: // The server may not have received the query.
		t.overwritten |= before
	case err == nil && before&foundRows != 0 && t.hasSetFoundRows(query):
		t.overwritten &^= foundRows
	}
	return result, err
}

// rejectReads returns an error unless reads is empty. Without a row count, a handler that ignores the error could write
// a wrong value, so the transaction is then aborted. Warnings are often only logged.
func (t *Tx) rejectReads(reads values) error {
	for _, r := range readers {
		if reads&r.value == 0 {
			continue
		}
		if r.value != warnings {
			t.aborted.Store(true)
		}
		return r.err
	}
	return nil
}

// hasSetFoundRows reports whether the query that has just succeeded is known to set FOUND_ROWS().
func (t *Tx) hasSetFoundRows(query string) bool {
	return isSelect(query) || (t.rows.Load() != nil && readBy(query, warnings) == 0)
}

// readByExecute returns the values that the SQL statement EXECUTE reads, or none for other queries. It remembers them
// from the text of PREPARE.
func (s *session) readByExecute(query string) values {
	verb, rest := cutWord(query)
	if !isAny(verb, "PREPARE", "EXECUTE") {
		return 0
	}
	name, _ := cutWord(strings.TrimPrefix(skipComments(rest), "`"))
	name = strings.ToLower(name)
	var reads values
	if start := strings.IndexAny(rest, `'"`); start >= 0 {
		reads = readBy(rest[start+1:], rowCount|foundRows|warnings)
	}
	switch {
	case isAny(verb, "EXECUTE"):
		return reads | s.prepared[name]
	case reads == 0:
		delete(s.prepared, name)
	default:
		s.prepared[name] = reads
	}
	return 0
}

// notCode matches strings, comments, the marks around executable comments, and quoted names. Its group is a quoted name
// that could be a function's.
var notCode = regexp.MustCompile(`(?s)'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|` + "`(\\w+)`|`[^`]*`|" +
	`/\*M?!\d*|/\*.*?\*/|\*/|(?:#|--\s)[^\n]*`)

// codeOf returns a query without its strings and comments.
func codeOf(query string) string {
	code := notCode.ReplaceAllString(query, " $1 ")
	if strings.ContainsAny(code, `'"`) { // With NO_BACKSLASH_ESCAPES, a string can end in a backslash.
		return notCode.ReplaceAllString(strings.ReplaceAll(query, `\`, ""), " $1 ")
	}
	return code
}

// readBy returns those of the given values that a query reads before one of its own statements has set them.
func readBy(query string, among values) (reads values) {
	inQuery := func(word string) bool { return containsFold(query, word) }
	for _, r := range readers {
		if among&r.value == 0 || !slices.ContainsFunc(r.words, inQuery) {
			continue
		}
		for statement := range strings.SplitSeq(codeOf(query), ";") {
			if r.pattern.MatchString(statement) {
				reads |= r.value
			}
			if r.value != foundRows || isSelect(statement) {
				break
			}
		}
	}
	return reads
}

func isSelect(query string) bool {
	verb, _ := cutWord(query)
	return isAny(verb, "SELECT", "WITH", "TABLE")
}
