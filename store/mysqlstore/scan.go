package mysqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// Get reads the record of k.
func (s *Store) Get(ctx context.Context, k store.Key) (store.Record, error) {
	if err := k.Validate(); err != nil {
		return store.Record{}, fmt.Errorf("mysqlstore: get: %w", err)
	}
	var c call
	s.initCall(&c, "", k, store.Owner{})
	where := newStatement("WHERE ")
	s.addKey(where, s.keyValues(&c))
	entries, err := readFromPrimary(ctx, s, func(conn *sql.Conn) ([]entry, error) {
		return s.readEntries(ctx, conn, "IFNULL(data, X'')", where.String())
	})
	switch {
	case err != nil:
		return store.Record{}, s.storeError("get", err)
	case len(entries) == 0 || entries[0].absent:
		return store.Record{}, store.ErrNoRecord
	}
	r := entries[0].record
	r.Key, r.Hashed = s.displayKey(c.parts)
	return r, nil
}

// scanRangeRows is how many rows a scan for running, retrying or dead records examines for one page.
const scanRangeRows = 50_000

// Scan lists records in the order of the table's key. To find running, retrying or dead records, the server reads all
// records of the application, 50,000 for each page, unless you add the index from "Scans" in the package comment.
func (s *Store) Scan(ctx context.Context, q store.Query) (store.Page, error) {
	at, err := sqlrows.ParseCursor(q.After, len(s.layout.keyColumns))
	if err = errors.Join(q.Validate(), err); err != nil {
		return store.Page{}, fmt.Errorf("mysqlstore: scan: %w", err)
	}
	page, err := s.scan(ctx, q, at)
	if err != nil {
		return store.Page{}, s.storeError("scan", err)
	}
	return page, nil
}

func (s *Store) scan(ctx context.Context, q store.Query, after []string) (page store.Page, err error) {
	var scopes map[string]scopeNames
	if !s.compat() {
		scopes, err = s.readScopes(ctx)
		if err != nil {
			return page, err
		}
	}
	var last []string
	entries, err := readFromPrimary(ctx, s, func(conn *sql.Conn) ([]entry, error) {
		var clauses string
		clauses, last, err = s.planPage(ctx, conn, q, after, s.applicationCondition(q.Application, scopes))
		if err != nil {
			return nil, err
		}
		return s.readEntries(ctx, conn, "X''", clauses+" ORDER BY "+s.keyList()+" LIMIT "+strconv.Itoa(q.Limit))
	})
	for _, e := range entries {
		if k := s.keyOf(e.columns, scopes); k.Topic != "" && !e.absent && rule.Matches(&e.record, q) {
			e.record.Key, e.record.Hashed = s.displayKey(k)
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
func (s *Store) planPage(
	ctx context.Context, conn *sql.Conn, q store.Query, after []string, application string,
) (clauses string, last []string, err error) {
	r := keyRange{after: after}
	statuses := s.layout.scanStatuses[q.Status]
	if statuses == nil || q.Status == store.StatusDone { // Nearly all records are done.
		return s.layout.useKey + " WHERE " + application + " AND " + s.rangeCondition(r), nil, nil
	}
	info := tableInfo{indexes: map[string]*index{}}
	hint := " FORCE INDEX (" + statusIndex + ")"
	err = info.readIndexes(ctx, conn, s.whereTable())
	if err == nil && info.indexes[statusIndex] == nil {
		hint = s.layout.useKey
		r, err = s.nextRange(ctx, conn, after, s.rangeRows, application)
	}
	return hint + " WHERE " + application + " AND " + s.rangeCondition(r) +
		" AND status IN ('" + strings.Join(statuses, "','") + "')", r.last, err
}

// statusIndex is the name of the optional index on the column status, which the user may add.
const statusIndex = "by_status"

// applicationCondition returns an SQL condition for the rows of an application, or for all rows if it is "".
func (s *Store) applicationCondition(application string, scopes map[string]scopeNames) string {
	if application == "" {
		return "TRUE"
	}
	application = s.boundedKey(store.Key{Application: application}).Application
	q := newStatement(s.layout.keyColumns[0] + " IN (NULL") // NULL keeps the list valid if the application has no scope.
	if s.compat() {
		q.add(",?", []byte(application))
	}
	for hash, names := range scopes {
		if names.application == application {
			q.add(",?", []byte(hash))
		}
	}
	return q.String() + ")"
}

// keyOf returns the bounded key of a row. Its topic is empty if the row is a heartbeat or metadata, or if the names
// of its scope are missing.
func (s *Store) keyOf(columns []string, scopes map[string]scopeNames) store.Key {
	if s.compat() {
		return store.Key{Application: columns[0], Topic: columns[1], Tag: columns[2], ID: columns[3]}
	}
	names := scopes[columns[0]]
	return store.Key{Application: names.application, Topic: names.topic, Tag: columns[1], ID: columns[2]}
}

// entry is a row that Get or Scan has read, including an expired one.
type entry struct {
	columns []string // the values of the key columns
	absent  bool
	record  store.Record // without its key
}

// readEntries reads the rows that the SQL clauses after the table's name select. steps is SQL for the records' steps.
func (s *Store) readEntries(ctx context.Context, conn *sql.Conn, steps, clauses string) (entries []entry, err error) {
	query := s.statements.scan[0] + steps + s.statements.scan[1] + clauses + s.statements.scan[2]
	names := make([]string, len(s.layout.keyColumns))
	var stored row
	var saved store.Steps
	targets := sqlrows.Targets(names, append(stored.targets(), &saved)...)
	err = sqlrows.ForEach(ctx, conn, query, targets, func() {
		record, now := s.recordOf(&stored)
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

// displayKey converts a key from its stored form to the form that users see, and reports whether a part is a
// hash.
func (s *Store) displayKey(stored store.Key) (k store.Key, hashed bool) {
	if !s.compat() {
		return stored.Unbounded()
	}
	for _, part := range []*string{&stored.Application, &stored.Topic, &stored.Tag, &stored.ID} {
		var digest bool
		*part, digest = displayJavaPart(*part)
		hashed = hashed || digest
	}
	return stored, hashed
}

func duration(ms int64) time.Duration {
	const most = int64(1) << 43 // 278 years in milliseconds, which still fits into a Duration
	return time.Duration(max(-most, min(ms, most))) * time.Millisecond
}
