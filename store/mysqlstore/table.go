package mysqlstore

import (
	"fmt"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// table builds the SQL statements for the table of records. It has no connection.
type table struct {
	name       string
	format     format
	layout     *layout
	statements statements // without index hints
	key        keyIndex
}

func newTable(name string, f format) *table {
	l := f.layout()
	return &table{name: name, format: f, layout: l, statements: l.statements(quoted(name), "")}
}

func (t *table) quotedName() string { return "`" + t.name + "`" }

// whereTable returns the WHERE clause that selects the table in the views of information_schema.
func (t *table) whereTable() string {
	return " WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '" + t.name + "'"
}

func (t *table) initCall(c *call, op string, k store.Key, owner store.Owner) {
	c.op = op
	c.owner = owner
	c.parts = t.format.boundedKey(k)
	c.columns = t.format.columnsOf(c.parts)
}

// initValidCall initializes a call if its arguments are valid. Otherwise it stores the validation error in the
// call, which is then not sent.
func (t *table) initValidCall(c *call, op string, k store.Key, owner store.Owner, invalid error) {
	if invalid != nil {
		c.err = fmt.Errorf("mysqlstore: %s: %w", op, invalid)
		return
	}
	t.initCall(c, op, k, owner)
}

// keyValues returns the values of the call's key columns.
func (t *table) keyValues(c *call) []string { return c.columns[:len(t.layout.keyColumns)] }

// addKeyValues appends the values of the call's key columns, separated by commas.
func (t *table) addKeyValues(q *statement, c *call) {
	for i, value := range t.keyValues(c) {
		q.separate(i, ",")
		q.add("?", []byte(value))
	}
}

// addKey appends an SQL condition that compares the leading key columns with the given values.
func (t *table) addKey(q *statement, values []string) {
	for i, value := range values {
		q.separate(i, " AND ")
		q.add("?=?", sqlText(t.layout.keyColumns[i]), []byte(value))
	}
}

// addKeys appends a condition that matches only the rows of the calls. Consecutive calls whose keys differ only in the
// last column share one IN list. For several calls, the statement must have the condition in parentheses.
func (t *table) addKeys(q *statement, calls []*call) {
	last := len(t.layout.keyColumns) - 1
	for i, c := range calls {
		if i > 0 && slices.Equal(c.columns[:last], calls[i-1].columns[:last]) {
			q.add(",")
		} else {
			q.separate(i, ") OR ")
			t.addKey(q, c.columns[:last])
			q.add(" AND ? IN (", sqlText(t.layout.keyColumns[last]))
		}
		q.add("?", []byte(c.columns[last]))
	}
	q.add(")")
}

// addOwned appends a condition that matches each call's row only if the row has the call's owner ID. Consecutive calls
// whose keys differ only in the last column share the comparison of the others, which saves the server time. The
// rows are joined with OR, because (key, owner) IN (…) makes the servers scan the whole table. For several calls, the
// statement must have the condition in parentheses.
func (t *table) addOwned(q *statement, calls ...*call) {
	last := len(t.layout.keyColumns) - 1
	for i, c := range calls {
		if i > 0 && slices.Equal(c.columns[:last], calls[i-1].columns[:last]) {
			q.add(" OR ")
		} else {
			q.separate(i, ") OR ")
			t.addKey(q, c.columns[:last])
			q.add(" AND (")
		}
		q.add("?=? AND owner=?", sqlText(t.layout.keyColumns[last]), []byte(c.columns[last]), c.owner[:])
	}
	q.add(")")
}

// addForEach appends an SQL expression that gives value(c) in the row of each call c: a constant if all values are
// equal, and otherwise a CASE.
func (t *table) addForEach(q *statement, calls []*call, value func(*call) any) {
	first := value(calls[0])
	if !slices.ContainsFunc(calls, func(c *call) bool { return value(c) != first }) {
		q.add("?", first)
		return
	}
	q.add("CASE")
	for _, c := range calls {
		q.add(" WHEN owner=? AND ", c.owner[:]) // The owner ID goes first, because it differs most often.
		t.addKey(q, t.keyValues(c))
		q.add(" THEN ?", value(c))
	}
	q.add(" END")
}

// completeStatement returns sql/complete.sql for the calls.
func (t *table) completeStatement(calls []*call) *statement {
	q := new(statement)
	fragments := t.statementsFor(calls).complete
	for _, fragment := range fragments[:2] {
		q.add(fragment)
		t.addForEach(q, calls, func(c *call) any { return c.settlement.Retention.Milliseconds() })
	}
	hasFingerprint := slices.ContainsFunc(calls, func(c *call) bool { return c.settlement.Fingerprint != 0 })
	if hasFingerprint && slices.Contains(t.layout.extraColumns, "fingerprint") {
		q.add(", fingerprint = ")
		t.addForEach(q, calls, func(c *call) any { return nullIf(int64(c.settlement.Fingerprint), 0) })
	}
	q.add(fragments[2])
	t.addOwned(q, calls...)
	q.add(fragments[3])
	return q
}

// writeStatement returns the statement that writes the new records of the calls. Either all their keys have a row, or
// none has.
func (t *table) writeStatement(calls []*call) *statement {
	if calls[0].row.exists() {
		return t.swapStatement(calls)
	}
	return t.insertStatement(calls)
}

// insertStatement returns sql/insert.sql for the calls.
func (t *table) insertStatement(calls []*call) *statement {
	clock := sqlText(nowIfAutocommit)
	if calls[0].op == opTransact {
		clock = nowIfSafeSession
	}
	q := newStatement(t.statements.insert[0])
	for i, c := range calls {
		v := t.format.valuesOf(&c.record)
		q.separate(i, ",")
		q.add("(")
		t.addKeyValues(q, c)
		q.add(",?,?,?,?,?,?,?+?)", v.status, c.owner[:], v.attempts, v.lease, v.retention, v.extra[0], clock, v.expireTime)
		clock = now // Only the first row needs the time expression that checks the session.
	}
	return q
}

// swapStatement returns sql/swap.sql for the calls.
func (t *table) swapStatement(calls []*call) *statement {
	fragments := t.statementsFor(calls).swap
	q := newStatement(fragments[0])
	for i, c := range calls {
		v := t.format.valuesOf(&c.record)
		key := &c.columns
		old := &c.row
		q.separate(i, " UNION ALL ")
		q.add("SELECT ")
		for n, name := range t.layout.keyColumns {
			q.add("? ?, ", []byte(key[n]), sqlText(name))
		}
		q.add("? old_state, ? old_owner, ? old_expiry, ? old_fencing_token, ? keep_steps",
			[]byte(old.state), old.owner, old.expiry, old.fencingToken, int64(len(c.record.Steps)))
		q.add(", ? new_status, ? new_owner, ? new_attempts, ? new_runs, ? new_lease_ms, ? new_retention_ms",
			v.status, c.record.Owner[:], v.attempts, v.runs, v.lease, v.retention)
		q.add(", ? new_fencing_token, ? new_expire_time", v.fencingToken, v.expireTime)
		for n, name := range t.layout.extraColumns {
			q.add(", ? new_", v.extra[n])
			q.add(name)
		}
	}
	q.add(fragments[1])
	return q
}

// ownedStatement joins two SQL fragments with a condition that matches only the rows that the callers still own.
func (t *table) ownedStatement(fragments []string, calls ...*call) *statement {
	q := newStatement(fragments[0])
	t.addOwned(q, calls...)
	q.add(fragments[1])
	return q
}
