package sqlitestore

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// scanQuery returns the statement that reads a range of keys for a scan. It uses the index of unfinished records
// unless a row with the status CONSUMED can match, which may also be a corrupt one.
func scanQuery(table string, status store.Status) string {
	where := ` WHERE `
	if status == store.StatusRunning || status == store.StatusRetrying || status == store.StatusDead {
		where = ` INDEXED BY "` + table + `_unfinished" WHERE status <> 'CONSUMED' AND `
	}
	return `SELECT ` + keyColumns + `, ` + rowColumns + ` FROM "` + table + `"` + where + keyInRange +
		` ORDER BY ` + keyColumns + ` LIMIT ?`
}

// Scan lists records in the order of their keys. A scan for running, retrying or dead records reads no done ones.
func (s *Store) Scan(ctx context.Context, q store.Query) (store.Page, error) {
	if err := wrapInvalid("scan", q.Validate()); err != nil {
		return store.Page{}, err
	}
	after, err := parsePosition(q.After)
	if err != nil {
		return store.Page{}, wrapInvalid("scan", err)
	}
	last := afterAllKeys
	if q.Application != "" {
		last.Application = store.Key{Application: q.Application}.Bounded().Application
		if after.Application < last.Application {
			after = store.Key{Application: last.Application}
		}
	}
	var page store.Page
	var k store.Key
	var v values
	targets := append(keyTargets(&k), sqlrows.Targets(v[:stepsColumn])...)
	now := time.Now().UnixMilli()
	read := 0
	err = sqlrows.ForEach(ctx, s.db, scanQuery(s.options.Table, q.Status), targets, func() {
		read++
		row := v.row()
		if r := recordOf(k, &row, now); !row.Absent(now) && rule.Matches(&r, q) {
			page.Records = append(page.Records, r)
		}
	}, append(appendKeys(nil, after, last), q.Limit)...)
	if err != nil {
		return store.Page{}, storeError("scan", classify(err), err)
	}
	if read == q.Limit {
		page.Next = formatPosition(k)
	}
	return page, nil
}
