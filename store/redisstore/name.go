package redisstore

import (
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// recordNames maps keys to the Redis key names of plain and compact records, and back.
type recordNames struct{ prefix string }

// appendName appends the Redis key name of a record. The braces make the whole business key the hash tag, so
// that a cluster spreads records evenly whatever the key contains.
func (n recordNames) appendName(text []byte, k store.Key) []byte {
	text = append(append(text, n.prefix...), '{')
	return append(k.AppendName(text), '}')
}

// namePrefix returns the common prefix of the Redis key names of an application's records, or of all records
// if application is empty.
func (n recordNames) namePrefix(application string) string {
	text := n.prefix + "{"
	if application != "" {
		text += strings.TrimRight(store.Key{Application: application}.String(), ":") + ":"
	}
	return text
}

// keyOf parses the Redis key name of a record. It reports false for a name that is not a record's.
func (n recordNames) keyOf(name string) (k store.Key, hashed, ok bool) {
	text, ok := strings.CutPrefix(name, n.namePrefix(""))
	if !ok || !strings.HasSuffix(text, "}") {
		return store.Key{}, false, false
	}
	k, err := store.ParseKey(text[:len(text)-1])
	if err != nil {
		return store.Key{}, false, false
	}
	k, hashed = k.Bounded().Unbounded()
	return k, hashed, true
}

// testKeyName returns a new Redis key name for a test record. It cannot collide with a real record, whose name
// has three colons between the braces.
func testKeyName(prefix string) string {
	return prefix + "{check:" + store.NewOwner().String() + "}"
}
