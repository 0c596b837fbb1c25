package sqlitestore

import (
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

// Schema creates the tables.
var Schema = schema

// Decode reads the columns of a row.
func Decode(columns [11]any) rule.Record { return (*values)(&columns).row() }

// Queries are the statements whose cost must not grow with the table.
var Queries = map[string]string{
	"nth key":            nthKeyQuery,
	"count":              countQuery,
	"delete expired":     deleteExpiredQuery,
	"scan of all":        scanQuery("dedup_record", 0),
	"scan of unfinished": scanQuery("dedup_record", store.StatusRetrying),
	"find":               findQuery,
	"update":             updateQuery,
}
