package pgstore

import (
	"context"
	"database/sql"
	"math/bits"
	"strconv"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlstore"
)

// maxRows limits the rows of one statement. Each takes an advisory lock, and with default settings all sessions
// together have room for about 8,000.
const maxRows = 256

// statement is SQL that takes its arguments as the rows of a relation i.
type statement struct {
	one, many string // the text for one row, and for an array in each argument
	arguments []column
	searches  bool // the planner chooses how the statement finds its rows
}

// statements are all statements on records by key. Those that write skip the keys that another transaction has locked,
// and return the keys that they have written.
type statements struct {
	read     statement // returns a row for each key, with NULLs if it has no record
	share    statement // locks one of the rows without getting in the way of updates, and returns it
	insert   statement // writes the rows that do not exist
	claim    statement // inserts first claims; only for use outside a transaction
	complete statement // completes absent keys and the owners' claims; only for use outside a transaction
	update   statement // writes the rows whose version is unchanged
	remove   statement // deletes the rows whose version is unchanged

	insertDone statement // inserts the done records of first attempts, and evaluates markTransaction

	// These change the owner's claim in a step's transaction, and wait for the lock. Without a row they insert one that
	// has no lease, which must be rolled back. A search would make concurrent steps conflict under SERIALIZABLE.
	saveSteps statement
	renewOwn  statement
	lockOwn   statement
}

const (
	sameKey   = `(r.application, r.topic, r.tag, r.id) = (i.application, i.topic, i.tag, i.id)`
	tryLock   = `pg_try_advisory_xact_lock(i.lock)`
	returning = ` RETURNING r.application, r.topic, r.tag, r.id, r.lease_ms`

	// waitBriefly keeps a session that takes no advisory locks, such as an operator's, from blocking a whole batch. The
	// setting ends with the transaction.
	waitBriefly = ` AND set_config('lock_timeout', '100', true) IS NOT NULL`
)

func newStatements(records string) statements {
	find := ` FROM ` + records + ` r WHERE ` + sameKey
	unchanged := func(lock string) string {
		return `CASE WHEN ` + tryLock + ` THEN EXISTS (SELECT` + find +
			` AND r.xmin::text::bigint = i.version FOR ` + lock + ` SKIP LOCKED) END`
	}
	// Every write but the DELETE is an INSERT, because ON CONFLICT uses the primary key whatever the statistics say.
	upsert := func(values, condition, action string) statement {
		return newStatement(`INSERT INTO ` + records + ` AS r (` + list(columns, "{name}", ", ") + `)
			SELECT i.application, i.topic, i.tag, i.id, ` + values + ` FROM {input} WHERE ` + condition + `
			ON CONFLICT (` + keyColumns + `) DO ` + action + returning)
	}
	changeOwn := func(assignment, condition string) statement {
		return upsert(`'', i.owner, 0, 0, 0, 0, 0, 0, `+nowMillis+`, 0, i.steps`,
			`pg_advisory_xact_lock(i.lock) IS NOT NULL`,
			`UPDATE SET `+assignment+` WHERE r.status = 'CONSUMING' AND r.owner = excluded.owner
			AND r.expire_time > excluded.expire_time AND `+validClaim+condition)
	}
	record := columns[4:]
	all := list(record, "i.{name}", ", ")
	return statements{
		read: newStatement(`SELECT r.*, i.n, ` + nowMillis + `, pg_is_in_recovery(),
			current_setting('synchronous_standby_names') <> '', (SELECT pg_relation_size('` + records + `'))
			FROM {input} LEFT JOIN LATERAL (SELECT ` + recordColumns + `, steps, xmin::text::bigint` + find + ` LIMIT 1) r
			ON true`),
		share:  newStatement(`SELECT true FROM {input}, LATERAL (SELECT` + find + ` FOR KEY SHARE SKIP LOCKED) r LIMIT 1`),
		insert: upsert(strings.Replace(all, "i.expire_time", "i.lifetime + "+nowMillis, 1), tryLock, `NOTHING`),
		// These two run for every message. They have constants where they can, because each argument costs time.
		claim: upsert(`'CONSUMING', i.owner, 1, 0, i.lease_ms, i.horizon_ms, 0, 0,
			i.lease_ms + i.horizon_ms + `+nowMillis+`, 0, ''`, tryLock+waitBriefly, `NOTHING`),
		complete: upsert(`'CONSUMED', i.owner, 0, 0, 0, 0, i.keep_ms, 0, i.keep_ms + `+nowMillis+`, i.fingerprint, ''`,
			tryLock+waitBriefly, `UPDATE SET status = excluded.status, keep_ms = excluded.keep_ms,
			expire_time = excluded.expire_time, fingerprint = excluded.fingerprint, steps = ''
			WHERE r.status = 'CONSUMING' AND r.owner = excluded.owner
			AND r.expire_time > excluded.expire_time - excluded.keep_ms AND `+validClaim),
		update: upsert(all, unchanged(`NO KEY UPDATE`), `UPDATE SET `+list(record, "{name} = excluded.{name}", ", ")),
		remove: newStatement(`DELETE FROM ` + records + ` r USING {input} WHERE ` + sameKey + ` AND ` +
			unchanged(`UPDATE`) + returning),
		insertDone: upsert(`'CONSUMED', i.owner, 1, 0, 0, 0, i.keep_ms, 0, i.keep_ms + `+nowMillis+`, i.fingerprint, ''`,
			tryLock+` AND `+markTransaction, `NOTHING`),
		saveSteps: changeOwn(`steps = excluded.steps`, // The first eight bytes are the version.
			` AND (r.steps < substr(excluded.steps, 1, 8) OR r.steps = excluded.steps)`),
		renewOwn: changeOwn(`expire_time = excluded.expire_time + r.lease_ms + r.horizon_ms`, ``),
		lockOwn:  changeOwn(`owner = r.owner`, ``),
	}
}

// newStatement replaces {input} in the text by the relation i, with those of the inputs that the text uses.
func newStatement(text string) statement {
	used := batcher.Filter(inputs, func(c column) bool { return strings.Contains(text, "i."+c.name) })
	with := func(pattern string) string {
		return strings.Replace(text, "{input}", `(SELECT `+list(used, pattern, ", ")+`) i`, 1)
	}
	return statement{
		one:       with("${n}::{kind} AS {name}"),
		many:      with("unnest(${n}::{kind}[]) AS {name}"), // In a FROM clause, unnest would copy each array first.
		arguments: used,
		searches:  strings.Contains(text, sameKey),
	}
}

// validClaim is the condition that sqlstore.Row accepts a claim. It is stricter about leases, which is harmless.
var validClaim = `least(r.lease_ms, r.horizon_ms) > 0 AND least(r.attempts, r.runs, r.fence) >= 0
	AND greatest(r.attempts, r.runs, r.lease_ms) < 2147483647
	AND r.horizon_ms <= ` + strconv.FormatInt(store.MaxDuration.Milliseconds(), 10)

// read fills in the rows from the table. It takes no locks, and fails on a standby, whose rows may be old.
func (t *table) read(ctx context.Context, q sqlrows.Querier, rows []*row) error {
	var got row
	var values sqlstore.Row
	var version sql.NullInt64
	var n int
	var size uint64
	var isStandby, hasStandby bool
	targets := sqlrows.Targets(values[:], &version, &n, &got.now, &isStandby, &hasStandby, &size)
	err := t.query(ctx, q, &t.statements.read, rows, targets, func() {
		got.Record = rule.Record{}
		got.version = version.Int64
		if version.Valid {
			got.Record = values.Record()
		}
		got.key = rows[n].key
		got.needsStandby = hasStandby && !got.Absent(got.now) && (got.Status == rule.Consumed || got.Status == rule.Dead)
		*rows[n] = got
		t.sizeClass.Store(int64(bits.Len64(size>>16) / 2))
	})
	if err == nil && isStandby {
		return errStandby
	}
	return err
}

// awaitStandby makes the commit of its statement wait until a synchronous standby has the done and dead records among
// the rows that were read. They may be visible only because their writer has cancelled its own wait. Locking a row
// writes to the log, which the standby receives in order.
func (t *table) awaitStandby(ctx context.Context, q sqlrows.Querier, rows []*row) error {
	rows = batcher.Filter(rows, func(r *row) bool { return r.needsStandby })
	locked := len(rows) == 0
	err := t.query(ctx, q, &t.statements.share, rows, []any{&locked}, func() {})
	if err == nil && !locked {
		return errConflict
	}
	return err
}

func (t *table) writeStatements() []*statement {
	return []*statement{&t.statements.update, &t.statements.remove, &t.statements.insert}
}

// statementFor returns the one of writeStatements that saves the row. A zero record is deleted.
func (t *table) statementFor(r *row) *statement {
	switch {
	case r.Record == rule.Record{}:
		return &t.statements.remove
	case r.version == 0:
		return &t.statements.insert
	}
	return &t.statements.update
}

// save runs a statement that writes. The rows must have different keys.
func (t *table) save(ctx context.Context, q sqlrows.Querier, s *statement, rows []*row) error {
	byKey := make(map[store.Key]*row, len(rows))
	for _, r := range rows {
		r.written = false
		byKey[r.key] = r
	}
	var k store.Key
	var lease int64
	return t.query(ctx, q, s, rows, append(sqlstore.KeyTargets(&k), &lease), func() {
		if r := byKey[k]; r != nil {
			r.written = true
			r.hasLease = lease > 0
		}
	})
}

// saveInTx is like save, but sets only the field written. For one row it asks for no result, which is faster.
func (t *table) saveInTx(ctx context.Context, tx *sql.Tx, s *statement, rows []*row) error {
	if len(rows) > 1 || s.searches {
		return t.save(ctx, tx, s, rows)
	}
	result, err := tx.ExecContext(ctx, strings.TrimSuffix(s.one, returning), t.arguments(rows, s.arguments)...)
	if err != nil {
		return err
	}
	n, err := result.RowsAffected()
	rows[0].written = n == 1
	return err
}

// query runs a statement for the rows, if there are any. It scans each result into targets and calls visit.
func (t *table) query(ctx context.Context, q sqlrows.Querier, s *statement, rows []*row,
	targets []any, visit func()) error {
	if len(rows) == 0 {
		return nil
	}
	text := s.one
	if len(rows) > 1 {
		text = s.many
	}
	if s.searches {
		// A prepared statement that was planned on a tiny table scans all rows until the next ANALYZE, however much the
		// table grows. A new text gets a new plan.
		text += " /* size " + strconv.FormatInt(t.sizeClass.Load(), 10) + " */"
	}
	return sqlrows.ForEach(ctx, q, text, targets, visit, t.arguments(rows, s.arguments)...)
}

// arguments returns a value for each input, or an array if there are several rows.
func (t *table) arguments(rows []*row, used []column) []any {
	args := make([]any, len(used))
	values := make([]any, len(rows))
	for i, input := range used {
		for n, r := range rows {
			values[n] = t.input(input.name, r, n)
		}
		args[i] = values[0]
		if len(rows) > 1 {
			args[i] = arrayOf(values)
		}
	}
	return args
}
