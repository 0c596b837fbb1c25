package sqlitestore

import (
	"cmp"
	"time"
)

// WithBusyTimeout sets how long a call waits for another writer, unless that is set already.
func (o Options) WithBusyTimeout(d time.Duration) Options {
	o.busyTimeout = cmp.Or(o.busyTimeout, d)
	return o
}

// Schema creates the tables.
var Schema = schema

// Queries are the statements whose cost must not grow with the table.
var Queries = map[string]string{
	"nth key":            nthKeyQuery,
	"count":              countQuery,
	"delete expired":     deleteExpiredQuery,
	"scan of all":        scanQuery("dedup_record", false),
	"scan of unfinished": scanQuery("dedup_record", true),
	"find":               findQuery,
	"update":             updateQuery,
}
