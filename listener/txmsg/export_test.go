package txmsg

import (
	"github.com/apache/rocketmq-client-go/v2"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// UseProducer takes the place of Start in tests with fake time.
func (r *Requests) UseProducer(p rocketmq.TransactionProducer) { r.producer = p }

// FormatTxID returns the value of the property that identifies a transaction.
func FormatTxID(k store.Key, owner store.Owner) string { return txID{k, owner}.String() }

// ParseTxID is the inverse of FormatTxID.
func ParseTxID(text string) (store.Key, store.Owner, error) {
	id, err := parseTxID(text)
	return id.key, id.owner, err
}
