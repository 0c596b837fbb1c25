package sqlitestore

import (
	"database/sql"
	"errors"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlstore"
)

// Conditions on the primary key. Their arguments come from sqlstore.AppendKeys.
const (
	keyEquals  = `(` + sqlstore.KeyColumns + `) = (?, ?, ?, ?)`
	keyInRange = `(` + sqlstore.KeyColumns + `) > (?, ?, ?, ?) AND (` + sqlstore.KeyColumns + `) <= (?, ?, ?, ?)`
)

// readRow scans the result of a query for one record. If there is no row, exists is false and the record is zero.
func readRow(row *sql.Row) (r rule.Record, exists bool, err error) {
	var v sqlstore.Row
	err = row.Scan(sqlrows.Targets(v[:])...)
	if errors.Is(err, sql.ErrNoRows) {
		return r, false, nil
	}
	if err != nil {
		return r, false, err
	}
	return v.Record(), true, nil
}

// arguments returns the SQL arguments that save a record, for the INSERT or the UPDATE.
func arguments(bounded store.Key, r *rule.Record) []any {
	var steps any
	if r.Steps != "" {
		steps = []byte(r.Steps)
	}
	args := append(make([]any, 0, len(columns)), r.Status, r.Owner[:], r.Attempts, r.Runs,
		r.Lease, r.AttemptRetention, r.Retention, r.FencingToken, r.Expires, int64(r.Fingerprint), steps)
	return sqlstore.AppendKeys(args, bounded)
}
