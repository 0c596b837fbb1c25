package mysqlstore

import (
	"context"
	"database/sql"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

// Get reads the record of k.
func (s *Store) Get(ctx context.Context, k store.Key) (store.Record, error) {
	if err := k.Validate(); err != nil {
		return store.Record{}, fmt.Errorf("mysqlstore: get: %w", err)
	}
	var c call
	s.call(&c, "", k, store.Owner{})
	entries, err := s.entries(ctx, string(s.appendKey(nil, &c)))
	switch {
	case err != nil:
		return store.Record{}, s.failed("get", err)
	case len(entries) == 0 || entries[0].absent:
		return store.Record{}, store.ErrNoRecord
	}
	return entries[0].record, nil
}

// Scan lists records. With Query.Status they are in the order of their expiry.
func (s *Store) Scan(ctx context.Context, q store.Query) (store.Page, error) {
	err := q.Validate()
	var at cursor
	stages := s.layout.stages[q.Status]
	if err == nil {
		at, err = s.parseCursor(q.After, len(stages))
	}
	if err != nil {
		return store.Page{}, fmt.Errorf("mysqlstore: scan: %w", err)
	}
	if q.Application != "" {
		stored, _ := s.stored(store.Key{Application: q.Application})
		q.Application = stored.Application
	}
	var page store.Page
	for left := q.Limit; left > 0; {
		entries, err := s.entries(ctx, s.after(at, stages)+" LIMIT "+strconv.Itoa(left))
		if err != nil {
			return store.Page{}, s.failed("scan", err)
		}
		for _, e := range entries {
			if !e.absent && e.meets(q) {
				page.Records = append(page.Records, e.record)
			}
		}
		left -= len(entries)
		if left == 0 {
			last := entries[len(entries)-1]
			page.Next = cursor{at.stage, last.expires, last.names}.String()
		} else if at.stage+1 >= len(stages) {
			break
		}
		at = cursor{stage: at.stage + 1}
	}
	return page, nil
}

// entry is a row as sql/scan.sql returns it.
type entry struct {
	names       []string // of the primary key
	application string   // as it is stored
	expires     int64
	absent      bool
	record      store.Record
}

// meets reports whether the query asks for the record.
func (e *entry) meets(q store.Query) bool {
	if q.Application != "" && e.application != q.Application {
		return false
	}
	return (q.Status == 0 || e.record.Status == q.Status) && (q.Overdue == 0 || -e.record.LeaseLeft >= q.Overdue)
}

// entries reads the rows that meet a condition.
func (s *Store) entries(ctx context.Context, where string) ([]entry, error) {
	return reading(ctx, s, func(conn *sql.Conn) ([]entry, error) { return s.readEntries(ctx, conn, where) })
}

func (s *Store) readEntries(ctx context.Context, conn *sql.Conn, where string) (entries []entry, err error) {
	names := make([]string, len(s.layout.names))
	var state string
	var owner []byte
	var attempts, runs, lease, horizon, keep, fence, expires, leaseLeft, left int64
	var absent bool
	targets := scanTargets(names,
		&state, &owner, &attempts, &runs, &lease, &horizon, &keep, &fence, &expires, &leaseLeft, &left, &absent)
	err = forEachRow(ctx, conn, s.texts.scan[0]+where+s.texts.scan[1], targets, func() {
		r := store.Record{
			Status: statusOf(state, leaseLeft > 0), Attempt: int(attempts), Runs: int(runs), FencingToken: fence,
		}
		copy(r.Owner[:], owner)
		switch r.Status {
		case store.StatusRunning, store.StatusRetrying:
			r.Lease, r.AttemptRetention = duration(lease), duration(horizon)
			r.LeaseLeft, r.ExpiresIn = duration(leaseLeft), duration(leaseLeft+horizon)
		case store.StatusDone, store.StatusDead:
			r.Retention, r.ExpiresIn = duration(keep), duration(left)
		case store.StatusCorrupt:
			r = store.Record{Status: store.StatusCorrupt}
		}
		parts := names[len(names)-4:]
		r.Key, r.Hashed = s.shown(store.Key{Application: parts[0], Topic: parts[1], Tag: parts[2], ID: parts[3]})
		entries = append(entries, entry{slices.Clone(names[:s.layout.keys]), parts[0], expires, absent, r})
	})
	return entries, err
}

func statusOf(state string, live bool) store.Status {
	switch {
	case state == rule.Consuming && live:
		return store.StatusRunning
	case state == rule.Consuming, state == rule.Released:
		return store.StatusRetrying
	case state == rule.Consumed:
		return store.StatusDone
	case state == rule.Parked:
		return store.StatusDead
	}
	return store.StatusCorrupt
}

// shown is a key that the table holds, as callers know it.
func (s *Store) shown(stored store.Key) (k store.Key, hashed bool) {
	if !s.compat() {
		return stored.Unbounded()
	}
	for _, part := range []*string{&stored.Application, &stored.Topic, &stored.Tag, &stored.ID} {
		var digest bool
		*part, digest = javaShown(*part)
		hashed = hashed || digest
	}
	return stored, hashed
}

func duration(ms int64) time.Duration {
	const most = int64(1) << 43 // 278 years, which are milliseconds and still a Duration
	return time.Duration(max(-most, min(ms, most))) * time.Millisecond
}

// cursor is where a scan stands: after a row of a stage, or before its first.
type cursor struct {
	stage   int
	expires int64
	names   []string // of the primary key; empty before the first row
}

// String is the cursor as parseCursor reads it.
func (c cursor) String() string {
	text := fmt.Sprintf("%d.%d", c.stage, c.expires)
	for _, name := range c.names {
		text += fmt.Sprintf(".%x", name)
	}
	return text
}

func (s *Store) parseCursor(text string, stages int) (cursor, error) {
	if text == "" {
		return cursor{}, nil
	}
	fields := strings.Split(text, ".")
	invalid := fmt.Errorf("%w: Query.After is not a Page.Next of this query", store.ErrInvalid)
	if len(fields) != 2+s.layout.keys {
		return cursor{}, invalid
	}
	var c cursor
	var errStage, errExpires error
	c.stage, errStage = strconv.Atoi(fields[0])
	c.expires, errExpires = strconv.ParseInt(fields[1], 10, 64)
	if errStage != nil || errExpires != nil || c.stage < 0 || c.stage >= max(stages, 1) {
		return cursor{}, invalid
	}
	for _, field := range fields[2:] {
		name, err := hex.DecodeString(field)
		if err != nil {
			return cursor{}, invalid
		}
		c.names = append(c.names, string(name))
	}
	return c, nil
}

// after is the condition and the order of the rows after at.
func (s *Store) after(at cursor, stages []string) string {
	key := strings.Join(s.layout.names[:s.layout.keys], ", ")
	if len(stages) == 0 {
		if at.names == nil {
			return "1 ORDER BY " + key
		}
		return s.greater(at.names) + " ORDER BY " + key
	}
	where := "status = '" + stages[at.stage] + "'"
	if at.names != nil {
		e := strconv.FormatInt(at.expires, 10)
		where += " AND expire_time >= " + e + " AND (expire_time > " + e + " OR " + s.greater(at.names) + ")"
	}
	return where + " ORDER BY expire_time, " + key
}

// greater is the condition of the rows whose primary key is after names. A
// comparison of whole rows would be shorter, but no server here looks it up in
// the index.
func (s *Store) greater(names []string) string {
	text := ""
	for i := len(names) - 1; i >= 0; i-- {
		column, value := s.layout.names[i], string(appendHex(nil, names[i]))
		if text == "" {
			text = column + " > " + value
			continue
		}
		text = column + " >= " + value + " AND (" + column + " > " + value + " OR " + text + ")"
	}
	return "(" + text + ")"
}
