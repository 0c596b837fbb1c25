package sqlitestore

import (
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/limits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// The primary key, and conditions on it. Their arguments come from appendKeys.
const (
	keyColumns = `application, topic, tag, id`
	keyEquals  = `(` + keyColumns + `) = (?, ?, ?, ?)`
	keyInRange = `(` + keyColumns + `) > (?, ?, ?, ?) AND (` + keyColumns + `) <= (?, ?, ?, ?)`
)

// afterAllParts sorts after every part of a bounded key, and afterAllKeys after every such key. The zero Key sorts
// before them all.
var (
	afterAllParts = strings.Repeat("\xff", limits.MaxPart+1)
	afterAllKeys  = store.Key{Application: afterAllParts, Topic: afterAllParts}
)

// appendKeys appends the four parts of each bounded key to the arguments of a statement.
func appendKeys(args []any, keys ...store.Key) []any {
	for _, k := range keys {
		args = append(args, []byte(k.Application), []byte(k.Topic), []byte(k.Tag), []byte(k.ID))
	}
	return args
}

// keyTargets returns the arguments for Rows.Scan that read keyColumns into k.
func keyTargets(k *store.Key) []any { return []any{&k.Application, &k.Topic, &k.Tag, &k.ID} }

// formatPosition encodes the last key that a scan or a sweep has read.
func formatPosition(k store.Key) string {
	return sqlrows.FormatCursor(k.Application, k.Topic, k.Tag, k.ID)
}

// parsePosition undoes formatPosition. It returns the zero Key if text is "" or invalid.
func parsePosition(text string) (store.Key, error) {
	at, err := sqlrows.ParseCursor(text, 4)
	if err != nil || at == nil {
		return store.Key{}, err
	}
	return store.Key{Application: at[0], Topic: at[1], Tag: at[2], ID: at[3]}, nil
}
