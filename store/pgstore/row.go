package pgstore

import (
	"encoding/hex"
	"slices"
	"strconv"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

// row is a record with its key. A row that has not been read yet looks like a missing record. Its field now is 0, so
// any expiry computed from it is relative, and the statement that inserts it adds the server's time.
type row struct {
	key store.Key // the result of Key.Bounded
	rule.Record

	now          int64 // the server's time at the read, in milliseconds since 1970
	version      int64 // xmin at the read, which every write changes; 0 if there was no row
	needsStandby bool  // the record was done or dead at the read, and the server has a synchronous standby

	written  bool // the last statement wrote this row instead of skipping it
	hasLease bool // lease_ms was above 0 after that write, so the key has been claimed
}

// inputs lists the values of a row that statements can take as arguments.
var inputs = slices.Concat(columns,
	[]column{{"lifetime", "bigint"}, {"lock", "bigint"}, {"version", "bigint"}, {"n", "integer"}})

// input returns the value of the named input for r. The row has the index n among the rows of its statement.
func (r *row) input(name string, n int) any {
	switch name {
	case "application":
		return []byte(r.key.Application)
	case "topic":
		return []byte(r.key.Topic)
	case "tag":
		return []byte(r.key.Tag)
	case "id":
		return []byte(r.key.ID)
	case "status":
		return r.Status
	case "owner":
		return r.Owner[:]
	case "attempts":
		return r.Attempts
	case "runs":
		return r.Runs
	case "lease_ms":
		return r.Lease
	case "attempt_retention_ms":
		return r.AttemptRetention
	case "retention_ms":
		return r.Retention
	case "fencing_token":
		return r.FencingToken
	case "expire_time":
		return r.Expires
	case "fingerprint":
		return int64(r.Fingerprint)
	case "steps":
		return []byte(r.Steps)
	case "lifetime":
		return r.Expires - r.now
	case "lock":
		return hash(r.key)
	case "version":
		return r.version
	}
	return int64(n)
}

// arrayOf returns an array in PostgreSQL's text format, which every driver can send. The elements are []byte, int64,
// or strings of letters.
func arrayOf(elements []any) string {
	text := append(make([]byte, 0, 48*len(elements)+2), '{')
	for i, element := range elements {
		if i > 0 {
			text = append(text, ',')
		}
		switch v := element.(type) {
		case []byte:
			text = hex.AppendEncode(append(text, `\\x`...), v)
		case int64:
			text = strconv.AppendInt(text, v, 10)
		case string:
			text = strconv.AppendQuote(text, v)
		}
	}
	return string(append(text, '}'))
}
