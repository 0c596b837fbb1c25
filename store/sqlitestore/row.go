package sqlitestore

import (
	"database/sql"
	"errors"
	"math"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// rowColumns lists the columns of a [rule.Record], in the order in which they are scanned and bound. The column
// steps comes after them, except in a scan.
const rowColumns = `status, owner, attempts, runs, lease_ms, horizon_ms, keep_ms, fence, expire_time, fingerprint`

// values holds the scanned columns of a row. SQLite can return any type in any column.
type values [11]any

// The positions of two columns in values.
const (
	fingerprintColumn = 9
	stepsColumn       = 10
)

// row converts the scanned columns to a record. If a value is of the wrong type or out of range, the record gets an
// empty status, which means corrupt. A record without a valid expiry never expires.
func (v *values) row() rule.Record {
	var r rule.Record
	status, ok := v[0].(string)
	owner, isBytes := v[1].([]byte)
	ok = ok && isBytes && len(owner) == len(r.Owner)
	copy(r.Owner[:], owner)
	r.Expires = math.MaxInt64
	for i, number := range [...]struct {
		to   *int64
		most int64
	}{
		{&r.Attempts, math.MaxInt32}, {&r.Runs, math.MaxInt32},
		{&r.Lease, maxDuration}, {&r.AttemptRetention, maxDuration}, {&r.Retention, maxDuration},
		{&r.FencingToken, math.MaxInt64}, {&r.Expires, math.MaxInt64},
	} {
		n, isNumber := v[2+i].(int64)
		if !isNumber || n < 0 || n > number.most {
			ok = false
			continue
		}
		*number.to = n
	}
	fingerprint, isNumber := v[fingerprintColumn].(int64)
	r.Fingerprint = store.Fingerprint(fingerprint)
	steps, _ := v[stepsColumn].([]byte) // The query casts the column to BLOB, so this fails only for NULL.
	r.Status = status
	r.Steps = store.Steps(steps)
	if !ok || !isNumber || !r.Valid() {
		r.Status = ""
	}
	return r
}

var maxDuration = store.MaxDuration.Milliseconds()

// readRow scans the result of a query for one record. If there is no row, exists is false and the record is zero.
func readRow(row *sql.Row) (r rule.Record, exists bool, err error) {
	var v values
	err = row.Scan(sqlrows.Targets(v[:])...)
	if errors.Is(err, sql.ErrNoRows) {
		return r, false, nil
	}
	if err != nil {
		return r, false, err
	}
	return v.row(), true, nil
}

// arguments returns the SQL arguments that save a record, for the INSERT or the UPDATE.
func arguments(bounded store.Key, r *rule.Record) []any {
	var steps any
	if r.Steps != "" {
		steps = []byte(r.Steps)
	}
	args := append(make([]any, 0, len(columns)), r.Status, r.Owner[:], r.Attempts, r.Runs,
		r.Lease, r.AttemptRetention, r.Retention, r.FencingToken, r.Expires, int64(r.Fingerprint), steps)
	return appendKeys(args, bounded)
}
