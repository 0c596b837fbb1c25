package mysqlstore

import (
	"context"
	"database/sql"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// scanRangeRows is how many rows a scan for running, retrying or dead records examines for one page.
const scanRangeRows = 50_000

// inspector reads, lists and deletes records for operators' tools.
type inspector struct {
	pool      *pool
	table     *table
	scopes    scopeRegistry
	rangeRows int // scanRangeRows, except in tests
}

// get reads the record of a valid key. Its error is ErrNoRecord or a [store.Error].
func (in *inspector) get(ctx context.Context, k store.Key) (store.Record, error) {
	var c call
	in.table.initCall(&c, "", k, store.Owner{})
	where := newStatement("WHERE ")
	in.table.addKey(where, in.table.keyValues(&c))
	entries, err := readFromPrimary(ctx, in.pool, func(conn *sql.Conn) ([]entry, error) {
		return in.readEntries(ctx, conn, "IF(data IS NULL, X'', data)", where.String())
	})
	switch {
	case err != nil:
		return store.Record{}, in.pool.storeError("get", err)
	case len(entries) == 0 || entries[0].absent:
		return store.Record{}, store.ErrNoRecord
	}
	r := entries[0].record
	r.Key, r.Hashed = in.table.format.displayKey(c.parts)
	return r, nil
}

// forget deletes the record of a valid key. Its error is ErrNoRecord, ErrInFlight or a [store.Error].
func (in *inspector) forget(ctx context.Context, k store.Key) error {
	var c call
	in.table.initCall(&c, "", k, store.Owner{})
	// The statement skips a running claim. If it deletes nothing, get finds out why.
	q := newStatement(in.table.statements.forget[0])
	in.table.addKey(q, in.table.keyValues(&c))
	q.add(in.table.statements.forget[1])
	deleted, err := in.pool.exec(ctx, q)
	if err != nil {
		return in.pool.storeError("forget", err)
	}
	if deleted > 0 {
		return nil
	}
	r, err := in.get(ctx, k)
	if err == nil && r.Status == store.StatusRunning {
		return store.ErrInFlight
	}
	if err == nil { // The claim has expired or was released after the DELETE.
		return in.forget(ctx, k)
	}
	return err
}

func (in *inspector) scan(ctx context.Context, q store.Query, after []string) (page store.Page, err error) {
	scopes, err := in.scopes.read(ctx)
	if err != nil {
		return page, err
	}
	var last []string
	entries, err := readFromPrimary(ctx, in.pool, func(conn *sql.Conn) ([]entry, error) {
		var clauses string
		clauses, last, err = in.planPage(ctx, conn, q, after, in.applicationCondition(q.Application, scopes))
		if err != nil {
			return nil, err
		}
		return in.readEntries(ctx, conn, "X''", clauses+" ORDER BY "+in.table.keyList()+" LIMIT "+strconv.Itoa(q.Limit))
	})
	for _, e := range entries {
		if k := in.table.format.keyOf(e.columns, scopes); k.Topic != "" && !e.absent && rule.Matches(&e.record, q) {
			e.record.Key, e.record.Hashed = in.table.format.displayKey(k)
			page.Records = append(page.Records, e.record)
		}
	}
	if len(entries) == q.Limit {
		last = entries[q.Limit-1].columns
	}
	if last != nil {
		page.Next = sqlrows.FormatCursor(last...)
	}
	return page, err
}

// planPage returns the index hint and the WHERE clause for the page after a key. If few rows may match, it bounds
// the page so that the statement stays short, and also returns the last key that the page covers.
func (in *inspector) planPage(
	ctx context.Context, conn *sql.Conn, q store.Query, after []string, application string,
) (clauses string, last []string, err error) {
	all, err := in.table.lookUpIndexes(ctx, conn)
	if err != nil {
		return "", nil, err
	}
	hint := forceIndex(all.uniqueKey(in.table.layout))
	r := keyRange{after: after}
	statuses := in.table.layout.scanStatuses[q.Status]
	if statuses == nil || q.Status == store.StatusDone { // Nearly all records are done.
		return hint + " WHERE " + application + " AND " + in.table.rangeCondition(r), nil, nil
	}
	if name := all.byStatus(in.table.layout); name != "" {
		hint = forceIndex(name)
	} else {
		r, err = in.table.nextRange(ctx, conn, hint, after, in.rangeRows, application)
	}
	return hint + " WHERE " + application + " AND " + in.table.rangeCondition(r) +
		" AND status IN ('" + strings.Join(statuses, "','") + "')", r.last, err
}

// applicationCondition returns an SQL condition for the rows of an application, or for all rows if it is "".
func (in *inspector) applicationCondition(application string, scopes map[string]scopeNames) string {
	if application == "" {
		return "TRUE"
	}
	application = in.table.format.boundedKey(store.Key{Application: application}).Application
	// NULL keeps the list valid if the application has no scope.
	q := newStatement(in.table.layout.keyColumns[0] + " IN (NULL")
	for _, value := range in.table.format.firstColumnValues(application, scopes) {
		q.add(",?", []byte(value))
	}
	q.add(")")
	return q.String()
}

// entry is a row that Get or Scan has read, including an expired one.
type entry struct {
	columns []string // the values of the key columns
	absent  bool
	record  store.Record // without its key
}

// readEntries runs "SELECT …, <steps> FROM table <clauses>" and returns one entry for each row. Both arguments are SQL:
// steps is the expression that fills Record.Steps, and clauses holds the index hint, WHERE, ORDER BY and LIMIT.
func (in *inspector) readEntries(
	ctx context.Context, conn *sql.Conn, steps, clauses string,
) (entries []entry, err error) {
	fragments := in.table.statements.scan
	query := fragments[0] + steps + fragments[1] + clauses + fragments[2]
	names := make([]string, len(in.table.layout.keyColumns))
	var stored row
	var saved store.Steps
	targets := sqlrows.Targets(names, append(stored.targets(), &saved)...)
	err = sqlrows.ForEach(ctx, conn, query, targets, func() {
		record, now := stored.record(in.table.format)
		r := record.View(now)
		absent := record.Absent(now)
		// A Java consumer that completes a key leaves its steps in the row.
		if r.Status != store.StatusDone && r.Status != store.StatusCorrupt {
			r.Steps = saved
		}
		entries = append(entries, entry{slices.Clone(names), absent, r})
	})
	return entries, err
}

func duration(ms int64) time.Duration {
	const most = int64(1) << 43 // 278 years in milliseconds, which still fits into a Duration
	return time.Duration(max(-most, min(ms, most))) * time.Millisecond
}
