package pgstore

import (
	"encoding/hex"
	"math"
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

func keyArgs(k store.Key) []any {
	return []any{[]byte(k.Application), []byte(k.Topic), []byte(k.Tag), []byte(k.ID)}
}

// keyTargets returns the arguments for Rows.Scan that read keyColumns into k.
func keyTargets(k *store.Key) []any { return []any{&k.Application, &k.Topic, &k.Tag, &k.ID} }

// recordTargets returns the arguments for Rows.Scan that read recordColumns into r. Call markCorrupt after the scan.
func recordTargets(r *rule.Record) []any {
	return []any{&r.Status, (*ownerColumn)(&r.Owner), &r.Attempts, &r.Runs, &r.Lease, &r.AttemptRetention,
		&r.Retention, &r.FencingToken, &r.Expires, (*fingerprintColumn)(&r.Fingerprint)}
}

// markCorrupt clears the status of a record that this library cannot have written.
func markCorrupt(r *rule.Record) {
	if !r.Valid() || r.Owner.IsZero() ||
		min(r.Attempts, r.Runs, r.Lease, r.AttemptRetention, r.Retention, r.FencingToken) < 0 ||
		max(r.Attempts, r.Runs) >= math.MaxInt32 ||
		max(r.Lease, r.AttemptRetention, r.Retention) > store.MaxDuration.Milliseconds() {
		r.Status = ""
	}
}

// ownerColumn scans an owner ID. A value of the wrong length gives the zero ID.
type ownerColumn store.Owner

func (o *ownerColumn) Scan(value any) error {
	*o = ownerColumn{}
	if b, ok := value.([]byte); ok && len(b) == len(o) {
		copy(o[:], b)
	}
	return nil
}

// fingerprintColumn scans a fingerprint, which the table keeps as a signed number.
type fingerprintColumn store.Fingerprint

func (f *fingerprintColumn) Scan(value any) error {
	n, _ := value.(int64)
	*f = fingerprintColumn(n)
	return nil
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
