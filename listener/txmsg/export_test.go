package txmsg

import "github.com/rocketmq-dedup/rocketmq-dedup-go/store"

// FormatTxID returns the value of the property that identifies a transaction.
func FormatTxID(k store.Key, owner store.Owner) string { return txID{k, owner}.String() }

// ParseTxID is the inverse of FormatTxID.
func ParseTxID(text string) (store.Key, store.Owner, error) {
	id, err := parseTxID(text)
	return id.key, id.owner, err
}
