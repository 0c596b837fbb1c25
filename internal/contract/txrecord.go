package contract

import (
	"context"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// TxRecord identifies a transaction. It was committed if, and only if, the done record of Key has this Owner. A key
// that dedup.AlreadyDone completes gets another owner.
//
// The outbox reads it. It is not in dedup.FromContext, because a handler for several messages could mistake the key for
// that of each of them.
type TxRecord struct {
	Key   store.Key // in a transaction for several messages, that of the first one
	Owner store.Owner
}

// TxRecordKey is the key under which the context of a handler has its TxRecord.
type TxRecordKey struct{}

// TxRecordFrom returns the record of the handler that ctx was passed to, or the zero TxRecord.
func TxRecordFrom(ctx context.Context) TxRecord {
	r, _ := ctx.Value(TxRecordKey{}).(TxRecord)
	return r
}
