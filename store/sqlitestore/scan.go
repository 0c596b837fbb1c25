package sqlitestore

import (
	"context"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// storedStatuses maps the status that a scan asks for to the values of the status column that it reads in turn. A
// scan for a status that is not listed reads all rows.
var storedStatuses = map[store.Status][]string{
	store.StatusRunning:  {rule.Consuming},
	store.StatusRetrying: {rule.Consuming, rule.Released},
	store.StatusDone:     {rule.Consumed},
	store.StatusDead:     {rule.Parked},
}

// moveToExpiry moves a cursor past all rows that expire at the given time or earlier.
func moveToExpiry(at *sqlrows.Cursor, expires int64) {
	at.Expires, at.Names = expires, []string{"\xff"}
}

// lastHash returns the key_hash of the last row that a scan has read. It is empty before the first row.
func lastHash(at sqlrows.Cursor) []byte { return []byte(strings.Join(at.Names, "")) }

// Scan lists records. With Query.Status they are in the order of their expiry.
func (s *Store) Scan(ctx context.Context, q store.Query) (store.Page, error) {
	if err := wrapInvalid("scan", q.Validate()); err != nil {
		return store.Page{}, err
	}
	at, err := sqlrows.ParseCursor(q.After, len(storedStatuses[q.Status]), 1)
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
	at    sqlrows.Cursor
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
		return x.readRows(ctx, scanAll, lastHash(x.at), x.left)
	}
	for x.left > 0 {
		if x.at.Names == nil { // a status is read from the first row that has not expired
			moveToExpiry(&x.at, x.now)
		}
		err := x.readRows(ctx, scanStatus, of[x.at.Stage], x.at.Expires, lastHash(x.at), x.left)
		if err != nil || x.left == 0 {
			return err
		}
		if x.at.Stage+1 == len(of) {
			return nil
		}
		x.at = sqlrows.Cursor{Stage: x.at.Stage + 1}
	}
	return nil
}

// readRows runs one SELECT, adds the matching rows to the page and advances the cursor.
func (x *scan) readRows(ctx context.Context, where string, args ...any) error {
	var key [5][]byte
	var v values
	query := x.store.withTable(`SELECT ` + keyColumns + rowColumns + ` FROM dedup_record ` + where)
	err := sqlrows.ForEach(ctx, x.store.db, query, sqlrows.Targets(key[:], sqlrows.Targets(v[:stepsColumn])...), func() {
		x.left--
		x.at.Names = []string{string(key[0])}
		x.at.Expires, _ = v[expiresColumn].(int64)
		x.addIfMatching(store.Key{
			Application: string(key[1]), Topic: string(key[2]), Tag: string(key[3]), ID: string(key[4]),
		}, v.row())
	}, args...)
	if x.left == 0 {
		x.page.Next = x.at.String()
	}
	return err
}

// addIfMatching adds a row to the page if the row matches the query and has not expired.
func (x *scan) addIfMatching(bounded store.Key, row rule.Record) {
	if row.Absent(x.now) || x.query.Application != "" && bounded.Application != x.query.Application {
		return
	}
	if r := recordOf(bounded, &row, x.now); rule.Matches(&r, x.query) {
		x.page.Records = append(x.page.Records, r)
	}
}
