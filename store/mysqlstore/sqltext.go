package mysqlstore

import "slices"

// keyValues returns the values of the call's key columns.
func (s *Store) keyValues(c *call) []string { return c.columns[:len(s.layout.keyColumns)] }

// addKeyValues appends the values of the call's key columns, separated by commas.
func (s *Store) addKeyValues(q *statement, c *call) {
	for i, value := range s.keyValues(c) {
		q.separate(i, ",")
		q.add("?", []byte(value))
	}
}

// addKey appends an SQL condition that compares the leading key columns with the given values.
func (s *Store) addKey(q *statement, values []string) {
	for i, value := range values {
		q.separate(i, " AND ")
		q.add("?=?", sqlText(s.layout.keyColumns[i]), []byte(value))
	}
}

// addKeys appends a condition that matches only the rows of the calls. Consecutive calls whose keys differ only in the
// last column share one IN list. For several calls, the statement must have the condition in parentheses.
func (s *Store) addKeys(q *statement, calls []*call) {
	last := len(s.layout.keyColumns) - 1
	for i, c := range calls {
		if i > 0 && slices.Equal(c.columns[:last], calls[i-1].columns[:last]) {
			q.add(",")
		} else {
			q.separate(i, ") OR ")
			s.addKey(q, c.columns[:last])
			q.add(" AND ? IN (", sqlText(s.layout.keyColumns[last]))
		}
		q.add("?", []byte(c.columns[last]))
	}
	q.add(")")
}

// addOwned appends a condition that matches each call's row only if the row has the call's owner ID. Consecutive calls
// whose keys differ only in the last column share the comparison of the others, which saves the server time. The
// rows are joined with OR, because (key, owner) IN (…) makes the servers scan the whole table. For several calls, the
// statement must have the condition in parentheses.
func (s *Store) addOwned(q *statement, calls ...*call) {
	last := len(s.layout.keyColumns) - 1
	for i, c := range calls {
		if i > 0 && slices.Equal(c.columns[:last], calls[i-1].columns[:last]) {
			q.add(" OR ")
		} else {
			q.separate(i, ") OR ")
			s.addKey(q, c.columns[:last])
			q.add(" AND (")
		}
		q.add("?=? AND owner=?", sqlText(s.layout.keyColumns[last]), []byte(c.columns[last]), c.owner[:])
	}
	q.add(")")
}

// addForEach appends an SQL expression that gives value(c) in the row of each call c: a constant if all values are
// equal, and otherwise a CASE.
func (s *Store) addForEach(q *statement, calls []*call, value func(*call) any) {
	first := value(calls[0])
	if !slices.ContainsFunc(calls, func(c *call) bool { return value(c) != first }) {
		q.add("?", first)
		return
	}
	q.add("CASE")
	for _, c := range calls {
		q.add(" WHEN owner=? AND ", c.owner[:]) // The owner ID goes first, because it differs most often.
		s.addKey(q, s.keyValues(c))
		q.add(" THEN ?", value(c))
	}
	q.add(" END")
}

// completeStatement returns sql/complete.sql for the calls.
func (s *Store) completeStatement(calls []*call) *statement {
	q := &statement{prepare: len(calls) == 1}
	fragments := s.statements.complete
	for _, fragment := range fragments[:2] {
		q.add(fragment)
		s.addForEach(q, calls, func(c *call) any { return c.settlement.Retention.Milliseconds() })
	}
	if !s.compat() && slices.ContainsFunc(calls, func(c *call) bool { return c.settlement.Fingerprint != 0 }) {
		q.add(", fingerprint = ")
		s.addForEach(q, calls, func(c *call) any { return nullIf(int64(c.settlement.Fingerprint), 0) })
	}
	q.add(fragments[2])
	s.addOwned(q, calls...)
	q.add(fragments[3])
	return q
}

// writeStatement returns the statement that writes the new records of the calls. Either all their keys have a row, or
// none has.
func (s *Store) writeStatement(calls []*call) *statement {
	if calls[0].row.exists() {
		return s.swapStatement(calls)
	}
	return s.insertStatement(calls)
}

// insertStatement returns sql/insert.sql for the calls.
func (s *Store) insertStatement(calls []*call) *statement {
	q := &statement{prepare: len(calls) == 1}
	clock := sqlText(nowIfAutocommit)
	if calls[0].op == opTransact {
		clock = nowIfSafeSession
	}
	q.add(s.statements.insert[0])
	for i, c := range calls {
		v := s.valuesOf(&c.record)
		q.separate(i, ",")
		q.add("(")
		s.addKeyValues(q, c)
		own := v.fingerprint
		if s.compat() {
			own = v.skew
		}
		q.add(",?,?,?,?,?,?,?+?)", v.status, c.owner[:], v.attempts, v.lease, v.retention, own, clock, v.expireTime)
		clock = now // Only the first row needs the time expression that checks the session.
	}
	return q
}

// swapStatement returns sql/swap.sql for the calls.
func (s *Store) swapStatement(calls []*call) *statement {
	q := newStatement(s.statements.swap[0])
	for i, c := range calls {
		v := s.valuesOf(&c.record)
		key := &c.columns
		old := &c.row
		q.separate(i, " UNION ALL ")
		q.add("SELECT ")
		for n, name := range s.layout.keyColumns {
			q.add("? ?, ", []byte(key[n]), sqlText(name))
		}
		q.add("? old_state, ? old_owner, ? old_expiry, ? old_fencing_token, ? keep_steps",
			[]byte(old.state), old.owner, old.expiry, old.fencingToken, int64(len(c.record.Steps)))
		q.add(", ? new_status, ? new_owner, ? new_attempts, ? new_runs, ? new_lease_ms, ? new_retention_ms",
			v.status, c.record.Owner[:], v.attempts, v.runs, v.lease, v.retention)
		q.add(", ? new_fencing_token, ? new_expire_time", v.fencingToken, v.expireTime)
		if s.compat() {
			q.add(", ? new_skew_ms, ? new_mark", v.skew, v.mark)
		} else {
			q.add(", ? new_fingerprint", v.fingerprint)
		}
	}
	q.add(s.statements.swap[1])
	return q
}

// ownedStatement joins two SQL fragments with a condition that matches only the rows that the callers still own.
func (s *Store) ownedStatement(fragments []string, calls ...*call) *statement {
	q := newStatement(fragments[0])
	s.addOwned(q, calls...)
	q.add(fragments[1])
	return q
}
