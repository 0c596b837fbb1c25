package mysqlstore

import (
	"encoding/hex"
	"strconv"
)

// Values are written into the SQL text as numbers and hex literals. These mean the same under every sql_mode,
// character set and driver option, and cannot inject SQL. They also avoid prepared statements, which would
// cost two more round trips for each batch.

func appendHex[B ~[]byte | ~string](text []byte, value B) []byte {
	text = append(text, "X'"...)
	text = hex.AppendEncode(text, []byte(value))
	return append(text, '\'')
}

func appendNumber(text []byte, n int64) []byte { return strconv.AppendInt(text, n, 10) }

// appendKeyValues appends the values of the call's key columns as a list of hex literals.
func (s *Store) appendKeyValues(text []byte, c *call) []byte {
	values := s.keyValues(c)
	for i, value := range values[:len(s.layout.keyColumns)] {
		if i > 0 {
			text = append(text, ',')
		}
		text = appendHex(text, value)
	}
	return text
}

// keyValues returns the values of the call's key columns, in the order of layout.keyColumns.
func (s *Store) keyValues(c *call) [5]string {
	p := &c.parts
	if s.compat() {
		return [5]string{p.Application, p.Topic, p.Tag, p.ID}
	}
	return [5]string{string(c.id[:]), p.Application, p.Topic, p.Tag, p.ID}
}

// appendKey appends an SQL condition that matches only the call's row.
func (s *Store) appendKey(text []byte, c *call) []byte {
	values := s.keyValues(c)
	for i, name := range s.layout.keyColumns[:s.layout.uniqueColumns] {
		if i > 0 {
			text = append(text, " AND "...)
		}
		text = append(append(text, name...), '=')
		text = appendHex(text, values[i])
	}
	return text
}

// appendKeys appends an SQL condition that matches only the rows of the calls.
func (s *Store) appendKeys(text []byte, calls []*call) []byte {
	if s.layout.uniqueColumns == 1 {
		text = append(append(text, s.layout.keyColumns[0]...), " IN ("...)
		for i, c := range calls {
			if i > 0 {
				text = append(text, ',')
			}
			text = appendHex(text, c.id[:])
		}
		return append(text, ')')
	}
	return s.appendEach(text, calls, s.appendKey)
}

// appendOwned appends an SQL condition that matches each call's row only if the row has the call's owner ID.
// It joins the rows with OR, because (key, owner) IN (…) makes the servers scan the whole table.
func (s *Store) appendOwned(text []byte, calls []*call) []byte {
	return s.appendEach(text, calls, func(text []byte, c *call) []byte {
		text = append(s.appendKey(text, c), " AND owner="...)
		return appendHex(text, c.owner[:])
	})
}

func (s *Store) appendEach(text []byte, calls []*call, appendOne func([]byte, *call) []byte) []byte {
	for i, c := range calls {
		if i > 0 {
			text = append(text, " OR "...)
		}
		text = append(appendOne(append(text, '('), c), ')')
	}
	return text
}

// appendRow appends the VALUES tuple of a claim or a complete. The parameter now is the SQL expression for the
// current time.
func (s *Store) appendRow(text []byte, c *call, now string) []byte {
	text = append(text, '(')
	text = s.appendKeyValues(text, c)
	status := ",'CONSUMING',"
	if c.op != opClaim {
		status = ",'CONSUMED',"
	}
	numbers, expires := s.rowValues(c)
	text = appendHex(append(text, status...), c.owner[:])
	for _, n := range numbers {
		text = appendNumber(append(text, ','), n)
	}
	text = append(append(append(text, ','), now...), ',')
	text = append(append(text, now...), '+')
	text = appendNumber(text, expires)
	if s.compat() {
		text = appendNumber(append(text, ','), s.skewOf(c))
	}
	return append(text, ')')
}

// rowValues returns the numeric column values of the row that a call inserts, in the order of sql/upsert.sql, and
// the milliseconds until the row expires.
func (s *Store) rowValues(c *call) (numbers [5]int64, expires int64) {
	switch c.op {
	case opComplete:
		return [...]int64{0, 0, 0, c.retention, codeRecreated}, c.retention
	case opTransact:
		return [...]int64{1, 0, 0, c.retention, codeCompleted}, c.retention
	}
	var found int64
	if c.noTakeOver {
		found = codeBusy
	}
	return [...]int64{1, c.lease, c.attemptRetention, c.retention, found}, c.lease + s.expiryMargin(c)
}

// upsertText returns one INSERT … ON DUPLICATE KEY UPDATE that claims each call's key or marks it done.
func (s *Store) upsertText(calls []*call) string {
	fragments := s.statements.upsert
	text := make([]byte, 0, len(fragments[0])+len(fragments[1])+512*len(calls))
	text = append(text, fragments[0]...)
	text = s.appendRow(text, calls[0], firstNow)
	for _, c := range calls[1:] {
		text = s.appendRow(append(text, ','), c, now)
	}
	return string(append(text, fragments[1]...))
}

// readBackText returns the query that reads the rows of the calls.
func (s *Store) readBackText(calls []*call) string {
	fragments := s.statements.readBack
	text := make([]byte, 0, len(fragments[0])+len(fragments[1])+80*len(calls))
	text = s.appendKeys(append(text, fragments[0]...), calls)
	return string(append(text, fragments[1]...))
}

// ownedText builds a statement from two SQL fragments and a condition that matches only rows the callers still own.
func (s *Store) ownedText(fragments []string, calls []*call) string {
	text := s.appendOwned([]byte(fragments[0]), calls)
	return string(append(text, fragments[1]...))
}
