package status

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const (
	maxQueued   = 10_000           // entries in one section
	sendSize    = 100              // entries in one store call; few enough for a slow store to save them in time
	sendBackoff = 30 * time.Second // how long sendUnlessBackingOff leaves the store alone after a failure
)

// section is a part of the queue. Each has its own limit and is sent separately, so that one section's entries cannot
// evict or delay another's.
type section int

const (
	inventorySection section = iota // dead letters and retrying messages
	topicSection                    // offset resets, first starts and the states of topics
	blockedSection                  // the blocking messages, and last the outcomes of requests
	processSection                  // the settings and the scopes, and last the reports
	keySection                      // the last errors of keys
	sections
)

// queue holds metadata entries until the store has accepted them. An entry replaces a queued one with the same group
// and name. It is safe for concurrent use.
type queue struct {
	store   store.Monitor
	sending [sections]chan struct{} // locks that keep an older text from overwriting a newer one

	mu      sync.Mutex // guards the fields below
	entries [sections]map[entryName]queuedEntry
	failed  [sections]time.Time // when a call last failed; zero if one has succeeded since
}

type entryName struct{ group, name string }

type queuedEntry struct {
	store.Metadata
	last bool // it is sent only after the store has accepted the other entries of its section
}

func newQueue(s store.Monitor) *queue {
	q := &queue{store: s}
	for i := range sections {
		q.sending[i] = make(chan struct{}, 1)
		q.entries[i] = map[entryName]queuedEntry{}
	}
	return q
}

// add queues entries. It drops new ones while their section is full.
func (q *queue) add(s section, entries ...store.Metadata) {
	for _, entry := range entries {
		q.insert(s, queuedEntry{Metadata: entry})
	}
}

// addLast is like add, but the entry is saved only after those that add has queued in its section.
func (q *queue) addLast(s section, entry store.Metadata) { q.insert(s, queuedEntry{entry, true}) }

func (q *queue) insert(s section, e queuedEntry) {
	q.mu.Lock()
	defer q.mu.Unlock()
	name := entryName{e.Group, e.Name}
	_, replaces := q.entries[s][name]
	// The inventory limits itself by its slots, because it must count the messages that it leaves out.
	if replaces || s == inventorySection || len(q.entries[s]) < maxQueued {
		q.entries[s][name] = e
	}
}

// dropLast removes the entries that addLast has queued in a section.
func (q *queue) dropLast(s section) {
	q.mu.Lock()
	defer q.mu.Unlock()
	maps.DeleteFunc(q.entries[s], func(_ entryName, e queuedEntry) bool { return e.last })
}

func (q *queue) len(s section) int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.entries[s])
}

// sendUnlessBackingOff is like send, but is a no-op shortly after a failure, so that an outage does not block every
// caller.
func (q *queue) sendUnlessBackingOff(ctx context.Context, s section) error {
	if q.isBackingOff(s) {
		return nil
	}
	return q.send(ctx, s)
}

func (q *queue) isBackingOff(s section) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return time.Since(q.failed[s]) < sendBackoff
}

// send saves the entries of a section in the order of their groups. After an error, the next call saves the rest.
func (q *queue) send(ctx context.Context, s section) error {
	select {
	case q.sending[s] <- struct{}{}:
		defer func() { <-q.sending[s] }()
	case <-ctx.Done():
		return ctx.Err()
	}
	for _, part := range q.parts(s) {
		err := put(ctx, q.store, part)
		q.noteResult(s, part, err)
		if err != nil {
			return err
		}
	}
	return nil
}

// parts returns the entries of a section, divided into store calls.
func (q *queue) parts(s section) (parts [][]store.Metadata) {
	var first, last []store.Metadata
	q.mu.Lock()
	for _, e := range q.entries[s] {
		if e.last {
			last = append(last, e.Metadata)
		} else {
			first = append(first, e.Metadata)
		}
	}
	q.mu.Unlock()
	for _, entries := range [][]store.Metadata{first, last} {
		slices.SortFunc(entries, func(a, b store.Metadata) int { return cmp.Compare(a.Group, b.Group) })
		parts = slices.AppendSeq(parts, slices.Chunk(entries, sendSize))
	}
	return parts
}

// noteResult removes the entries of a successful call from the queue, unless they have changed meanwhile.
func (q *queue) noteResult(s section, sent []store.Metadata, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if err != nil {
		q.failed[s] = time.Now()
		return
	}
	q.failed[s] = time.Time{}
	for _, entry := range sent {
		name := entryName{entry.Group, entry.Name}
		if q.entries[s][name].Metadata == entry {
			delete(q.entries[s], name)
		}
	}
}
