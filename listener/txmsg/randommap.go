package txmsg

import "math/rand/v2"

// randomMap is a map that can pick a random entry. The zero value is empty.
type randomMap[V any] struct {
	index   map[digest]int // into entries
	entries []entry[V]
	weight  int // of all entries
}

type entry[V any] struct {
	key    digest
	value  V
	weight int
}

// get returns nil if the key is missing. The pointer is valid until the map changes.
func (m *randomMap[V]) get(key digest) *V {
	if i, ok := m.index[key]; ok {
		return &m.entries[i].value
	}
	return nil
}

// add does nothing if the key is already there.
func (m *randomMap[V]) add(key digest, value V, weight int) {
	if m.get(key) != nil {
		return
	}
	if m.index == nil {
		m.index = map[digest]int{}
	}
	m.index[key] = len(m.entries)
	m.entries = append(m.entries, entry[V]{key, value, weight})
	m.weight += weight
}

func (m *randomMap[V]) remove(key digest) {
	i, ok := m.index[key]
	if !ok {
		return
	}
	last := len(m.entries) - 1
	m.weight -= m.entries[i].weight
	m.entries[i] = m.entries[last]
	m.index[m.entries[i].key] = i
	delete(m.index, key)
	clear(m.entries[last:])
	m.entries = m.entries[:last]
}

// pick returns a random entry. The map must not be empty.
func (m *randomMap[V]) pick(r *rand.Rand) entry[V] { return m.entries[r.IntN(len(m.entries))] }

// shrink removes random entries until the rest weigh at most limit. The broker asks in a cycle, so removing the oldest
// would always hit the message that it asks about next.
func (m *randomMap[V]) shrink(limit int, r *rand.Rand) {
	for m.weight > limit {
		m.remove(m.pick(r).key)
	}
}
