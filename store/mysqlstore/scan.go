package mysqlstore

import (
	"context"
	"database/sql"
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
	entries, err := s.entries(ctx, "IFNULL(data, X'')", string(s.appendKey(nil, &c)))
	switch {
	case err != nil:
		return store.Record{}, s.storeError("get", err)
	case len(entries) == 0 || entries[0].absent:
		return store.Record{}, store.ErrNoRecord
	}
	return entries[0].record, nil
}

// Scan lists records. With Query.Status they are in the order of their expiry.
func (s *Store) Scan(ctx context.Context, q store.Query) (store.Page, error) {
	err := q.Validate()
	var at sqlrows.Cursor
	stages := s.layout.scanStatuses[q.Status]
	if err == nil {
		at, err = sqlrows.ParseCursor(q.After, len(stages), s.layout.uniqueColumns)
	}
	if err != nil {
		return store.Page{}, fmt.Errorf("mysqlstore: scan: %w", err)
	}
	if q.Application != "" {
		stored, _ := s.storedKey(store.Key{Application: q.Application})
		q.Application = stored.Application
	}
	var page store.Page
	for left := q.Limit; left > 0; {
		entries, err := s.entries(ctx, "X''", s.pageClause(at, stages)+" LIMIT "+strconv.Itoa(left))
		if err != nil {
			return store.Page{}, s.storeError("scan", err)
		}
		for _, e := range entries {
			if !e.absent && (q.Application == "" || e.application == q.Application) && rule.Matches(&e.record, q) {
				page.Records = append(page.Records, e.record)
			}
		}
		left -= len(entries)
		if left == 0 {
			last := entries[len(entries)-1]
			page.Next = sqlrows.Cursor{Stage: at.Stage, Expires: last.expires, Names: last.names}.String()
		} else if at.Stage+1 >= len(stages) {
			break
		}
		at = sqlrows.Cursor{Stage: at.Stage + 1}
	}
	return page, nil
}

// entry is a row that Get or Scan has read, including an expired one.
type entry struct {
	names       []string // the values of the unique key columns
	application string   // as the table stores it, so hashed if it is long
	expires     int64
	absent      bool
	record      store.Record
}

// entries reads the rows that meet an SQL condition from the primary. steps is SQL for the records' steps.
func (s *Store) entries(ctx context.Context, steps, where string) ([]entry, error) {
	query := s.statements.scan[0] + steps + s.statements.scan[1] + where + s.statements.scan[2]
	return readFromPrimary(ctx, s, func(conn *sql.Conn) ([]entry, error) { return s.readEntries(ctx, conn, query) })
}

func (s *Store) readEntries(ctx context.Context, conn *sql.Conn, query string) (entries []entry, err error) {
	names := make([]string, len(s.layout.keyColumns))
	var stored row
	var expires int64
	var steps store.Steps
	targets := sqlrows.Targets(names, append(stored.targets(), &expires, &steps)...)
	err = sqlrows.ForEach(ctx, conn, query, targets, func() {
		record, now := s.recordOf(&stored)
		r, absent := record.View(now), record.Absent(now)
		// A Java consumer that completes a key leaves its steps in the row.
		if r.Status != store.StatusDone && r.Status != store.StatusCorrupt {
			r.Steps = steps
		}
		parts := names[len(names)-4:]
		r.Key, r.Hashed = s.displayKey(store.Key{Application: parts[0], Topic: parts[1], Tag: parts[2], ID: parts[3]})
		entries = append(entries, entry{slices.Clone(names[:s.layout.uniqueColumns]), parts[0], expires, absent, r})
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

// pageClause returns the SQL condition and the ORDER BY clause that select the rows after the cursor.
func (s *Store) pageClause(at sqlrows.Cursor, stages []string) string {
	key := strings.Join(s.layout.keyColumns[:s.layout.uniqueColumns], ", ")
	if len(stages) == 0 {
		if at.Names == nil {
			return "1 ORDER BY " + key
		}
		return s.keyGreater(at.Names) + " ORDER BY " + key
	}
	where := "status = '" + stages[at.Stage] + "'"
	if at.Names != nil {
		e := strconv.FormatInt(at.Expires, 10)
		where += " AND expire_time >= " + e + " AND (expire_time > " + e + " OR " + s.keyGreater(at.Names) + ")"
	}
	return where + " ORDER BY expire_time, " + key
}

// keyGreater returns an SQL condition for the rows whose unique key sorts after the given values. A row
// comparison such as (a, b) > (x, y) would be shorter, but the supported servers do not use the index for it.
func (s *Store) keyGreater(names []string) string {
	text := ""
	for i := len(names) - 1; i >= 0; i-- {
		column, value := s.layout.keyColumns[i], string(appendHex(nil, names[i]))
		if text == "" {
			text = column + " > " + value
			continue
		}
		text = column + " >= " + value + " AND (" + column + " > " + value + " OR " + text + ")"
	}
	return "(" + text + ")"
}
