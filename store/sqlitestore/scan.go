package sqlitestore

import (
	"context"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

// storedStatuses maps the status that a scan asks for to the values of the status column that it reads in turn. A
// scan for a status that is not listed reads all rows.
var storedStatuses = map[store.Status][]string{
	store.StatusRunning:  {rule.Consuming},
	store.StatusRetrying: {rule.Consuming, rule.Released},
	store.StatusDone:     {rule.Consumed},
	store.StatusDead:     {rule.Parked},
}

// cursor is the position of a scan: which value of the status column it is reading, and the expiry and key hash of
// the last row. A scan of all rows uses only the hash.
type cursor struct {
	status  int
	expires int64
	hash    []byte
}

func (c cursor) String() string {
	return fmt.Sprintf("%d.%d.%x", c.status, c.expires, c.hash)
}

// parseCursor decodes a cursor. statusCount is how many values of the status column the scan reads in turn.
func parseCursor(s string, statusCount int) (c cursor, err error) {
	if s == "" {
		return cursor{hash: []byte{}}, nil
	}
	status, rest, _ := strings.Cut(s, ".")
	expires, key, _ := strings.Cut(rest, ".")
	if c.status, err = strconv.Atoi(status); err == nil {
		c.expires, err = strconv.ParseInt(expires, 10, 64)
	}
	if err == nil {
		c.hash, err = hex.DecodeString(key)
	}
	if err != nil || c.status < 0 || c.status >= max(statusCount, 1) {
		return cursor{}, fmt.Errorf("%w: Query.After is not a Page.Next of this query", store.ErrInvalid)
	}
	return c, nil
}

// Scan lists records. With Query.Status they are in the order of their expiry.
func (s *Store) Scan(ctx context.Context, q store.Query) (store.Page, error) {
	if err := wrapInvalid("scan", q.Validate()); err != nil {
		return store.Page{}, err
	}
	at, err := parseCursor(q.After, len(storedStatuses[q.Status]))
	if err != nil {
		return store.Page{}, wrapInvalid("scan", err)
	}
	x := &scan{store: s, query: q, at: at, now: time.Now().UnixMilli(), left: q.Limit}
	x.query.Application = store.Key{Application: q.Application}.Bounded().Application
	if err := x.run(ctx); err != nil {
		return store.Page{}, storeError("scan", classify(err), err)
	}
	return x.page, nil
}

// scan is the state of one call of Scan.
type scan struct {
	store *Store
	query store.Query
	at    cursor
	now   int64
	left  int // how many more rows this page may read
	page  store.Page
}

const (
	scanAll    = `WHERE key_hash > ? ORDER BY key_hash LIMIT ?`
	scanStatus = `WHERE status = ? AND (expire_time, key_hash) > (?, ?) ORDER BY expire_time, key_hash LIMIT ?`
)

const keyColumns = `key_hash, application, topic, tag, id, `

func (x *scan) run(ctx context.Context) error {
	of := storedStatuses[x.query.Status]
	if of == nil {
		return x.readRows(ctx, scanAll, x.at.hash, x.left)
	}
	for x.left > 0 {
		if len(x.at.hash) == 0 { // a status is read from the first row that has not expired
			x.at.expires, x.at.hash = x.now, []byte{0xff}
		}
		err := x.readRows(ctx, scanStatus, of[x.at.status], x.at.expires, x.at.hash, x.left)
		if err != nil || x.left == 0 {
			return err
		}
		if x.at.status+1 == len(of) {
			return nil
		}
		x.at = cursor{status: x.at.status + 1}
	}
	return nil
}

// readRows runs one SELECT, adds the matching rows to the page and advances the cursor.
func (x *scan) readRows(ctx context.Context, where string, args ...any) error {
	rows, err := x.store.db.QueryContext(ctx,
		x.store.withTable(`SELECT `+keyColumns+rowColumns+` FROM dedup_record `+where), args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		var key [5][]byte
		var v values
		if err := rows.Scan(append([]any{&key[0], &key[1], &key[2], &key[3], &key[4]}, v.targets()...)...); err != nil {
			return err
		}
		x.left--
		x.at.hash = key[0]
		x.at.expires, _ = v[len(v)-1].(int64)
		x.addIfMatching(store.Key{
			Application: string(key[1]), Topic: string(key[2]), Tag: string(key[3]), ID: string(key[4]),
		}, v.row())
	}
	x.page.Next = ""
	if x.left == 0 {
		x.page.Next = x.at.String()
	}
	return rows.Err()
}

// addIfMatching adds a row to the page if the row matches the query and has not expired.
func (x *scan) addIfMatching(bounded store.Key, row rule.Record) {
	if row.Absent(x.now) || x.query.Application != "" && bounded.Application != x.query.Application {
		return
	}
	r := recordOf(bounded, &row, x.now)
	if x.query.Status != 0 && r.Status != x.query.Status || x.query.Overdue > 0 && -r.LeaseLeft < x.query.Overdue {
		return
	}
	x.page.Records = append(x.page.Records, r)
}
