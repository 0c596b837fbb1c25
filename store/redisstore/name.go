package redisstore

import (
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// appendName appends the Redis key name of a record. The braces make the whole business key the hash tag, so
// that a cluster spreads records evenly whatever the key contains.
func (s *Store) appendName(text []byte, k store.Key) []byte {
	if s.compat {
		return append(text, compatName(k)...)
	}
	text = append(append(text, s.options.Prefix...), '{')
	return append(k.AppendName(text), '}')
}

func (s *Store) name(k store.Key) string { return string(s.appendName(nil, k)) }

// namePrefix returns the common prefix of the Redis key names of an application's records, or of all records
// if application is empty.
func (s *Store) namePrefix(application string) string {
	text := s.options.Prefix + "{"
	if application != "" {
		text += strings.TrimRight(store.Key{Application: application}.String(), ":") + ":"
	}
	return text
}

// keyOf parses the Redis key name of a record. It reports false for a name that is not a record's.
func (s *Store) keyOf(name string) (k store.Key, hashed, ok bool) {
	text, ok := strings.CutPrefix(name, s.namePrefix(""))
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
