package pgstore

import (
	"context"
	"math/bits"
	"slices"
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
	arguments int    // how many it takes; see [table.arguments]
	searches  bool   // the planner chooses how the statement finds its rows
}

// statements are all statements on records by key. Those that write skip the keys that another transaction has locked,
// and return the keys that they have written.
type statements struct {
	read     statement // returns a row for each key, with the version 0 if it has no record
	share    statement // locks one of the rows without getting in the way of updates, and returns it
	insert   statement // writes the rows that do not exist
	claim    statement // like insert, but only for use outside a transaction
	complete statement // like claim, and also completes the rows that the same owner has claimed
	update   statement // writes the rows whose version is unchanged
	remove   statement // deletes the rows whose version is unchanged
}

func newStatements(records string) statements {
	const (
		sameKey   = `(r.application, r.topic, r.tag, r.id) = (i.application, i.topic, i.tag, i.id)`
		tryLock   = `pg_try_advisory_xact_lock(i.lock)`
		returning = ` RETURNING r.application, r.topic, r.tag, r.id, r.lease_ms`
		// Sessions that take no advisory locks, such as an operator's, must not block a whole batch for long. The
		// setting ends with the transaction.
		briefly = ` AND set_config('lock_timeout', '100', true) IS NOT NULL`
	)
	find := ` FROM ` + records + ` r WHERE ` + sameKey
	unchanged := func(lock string) string {
		return `CASE WHEN ` + tryLock + ` THEN EXISTS (SELECT` + find +
			` AND r.xmin::text::bigint = i.version FOR ` + lock + ` SKIP LOCKED) END`
	}
	// Every write but the DELETE is an INSERT, because ON CONFLICT uses the primary key whatever the statistics say.
	upsert := func(expiry, condition, action string) string {
		names := list(columns, "{name}", ", ")
		return `INSERT INTO ` + records + ` AS r (` + names + `) SELECT ` + strings.Replace(names, "expire_time", expiry, 1) +
			` FROM {input} WHERE ` + condition + ` ON CONFLICT (` + keyColumns + `) DO ` + action + returning
	}
	key, record := columns[:4], columns[4:]
	fresh := slices.Concat(columns, []column{{"lock", "bigint"}})
	versioned := slices.Concat(fresh, []column{{"version", "bigint"}})
	build := func(arguments []column, text string) statement {
		one := `(SELECT ` + list(arguments, "${n}::{kind} AS {name}", ", ") + `, 1 AS n) i`
		many := `unnest(` + list(arguments, "${n}::{kind}[]", ", ") + `) WITH ORDINALITY i (` +
			list(arguments, "{name}", ", ") + `, n)`
		return statement{
			one: strings.Replace(text, "{input}", one, 1), many: strings.Replace(text, "{input}", many, 1),
			arguments: len(arguments), searches: strings.Contains(text, find),
		}
	}
	const fromNow = `expire_time + ` + nowMillis
	return statements{
		read: build(key, `SELECT `+recordColumns+`, steps, coalesce(r.version, 0), i.n, `+
			nowMillis+`, pg_is_in_recovery(), current_setting('synchronous_standby_names') <> '',
			(SELECT pg_relation_size('`+records+`')) FROM {input} LEFT JOIN LATERAL
			(SELECT `+recordColumns+`, steps, xmin::text::bigint AS version`+find+` LIMIT 1) r ON true`),
		share:  build(key, `SELECT true FROM {input}, LATERAL (SELECT`+find+` FOR KEY SHARE SKIP LOCKED) r LIMIT 1`),
		insert: build(fresh, upsert(fromNow, tryLock, `NOTHING`)),
		claim:  build(fresh, upsert(fromNow, tryLock+briefly, `NOTHING`)),
		complete: build(fresh, upsert(fromNow, tryLock+briefly, `UPDATE SET status = excluded.status,
			keep_ms = excluded.keep_ms, expire_time = excluded.expire_time, fingerprint = excluded.fingerprint, steps = ''
			WHERE r.status = 'CONSUMING' AND r.owner = excluded.owner
			AND r.expire_time > excluded.expire_time - excluded.keep_ms AND `+validClaim)),
		update: build(versioned, upsert(`expire_time`, unchanged(`NO KEY UPDATE`),
			`UPDATE SET `+list(record, "{name} = excluded.{name}", ", "))),
		remove: build(versioned, `DELETE FROM `+records+` r USING {input} WHERE `+sameKey+` AND `+unchanged(`UPDATE`)+
			returning),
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
	var n int
	var size uint64
	var isStandby, hasStandby bool
	targets := sqlrows.Targets(values[:], &got.version, &n, &got.now, &isStandby, &hasStandby, &size)
	err := t.query(ctx, q, &t.statements.read, rows, targets, func() {
		got.Record = rule.Record{}
		if got.version != 0 {
			got.Record = values.Record()
		}
		got.key = rows[n-1].key
		got.needsStandby = hasStandby && !got.Absent(got.now) && (got.Status == rule.Consumed || got.Status == rule.Dead)
		*rows[n-1] = got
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

// insert saves the rows whose keys have no row and are not locked, and sets their field written.
func (t *table) insert(ctx context.Context, q sqlrows.Querier, rows []*row) error {
	return t.save(ctx, q, &t.statements.insert, rows)
}

// write saves the rows that are not locked and have not changed since they were read, and sets their field written.
func (t *table) write(ctx context.Context, q sqlrows.Querier, rows []*row) error {
	for _, s := range t.writeStatements() {
		if err := t.save(ctx, q, s, batcher.Filter(rows, func(r *row) bool { return t.statementFor(r) == s })); err != nil {
			return err
		}
	}
	return nil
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

// arguments returns the first n of these values: the columns, the lock ID and the version. For several rows, each is an
// array. The expiry of a new row counts from now, because the caller may not know the server's time.
func (t *table) arguments(rows []*row, n int) []any {
	values := make([][]any, len(rows))
	for i, r := range rows {
		expires := r.Expires
		if r.version == 0 {
			expires -= r.now
		}
		values[i] = append(sqlstore.AppendKeys(nil, r.key),
			r.Status, r.Owner[:], r.Attempts, r.Runs, r.Lease, r.AttemptRetention,
			r.Retention, r.FencingToken, expires, int64(r.Fingerprint), []byte(r.Steps), t.lockID(r.key), r.version)
	}
	if len(rows) == 1 {
		return values[0][:n]
	}
	arrays := make([]any, n)
	elements := make([]any, len(rows))
	for a := range arrays {
		for i := range rows {
			elements[i] = values[i][a]
		}
		arrays[a] = arrayOf(elements)
	}
	return arrays
}
