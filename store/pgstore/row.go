package pgstore

import (
	"encoding/hex"
	"strconv"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

// row is a record with its key. Before it has been read, it stands for an absent record at the time 0.
type row struct {
	key store.Key // bounded
	rule.Record

	now          int64 // the server's time at the read
	version      int64 // xmin at the read, which every write changes; 0 if there was no row
	needsStandby bool  // the record was done or dead at the read, and the server has a synchronous standby

	written  bool // the last write has taken place
	hasLease bool // the written row has been claimed at some time
}

// arrayOf returns an array in PostgreSQL's text format, which every driver can send. The elements are []byte, int64,
// or strings of letters.
func arrayOf(elements []any) string {
	text := append(make([]byte, 0, 1024), '{')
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
