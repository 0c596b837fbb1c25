// Package memstore keeps deduplication records in the memory of one process. Use this when
// you write tests, or when only one process consumes. It needs no server and answers in
// well under a microsecond. The records are lost when the process ends: messages can
// then run again, but none is lost.
//
// Start with [New]. A [Store] starts no goroutine and needs no closing. Changes of the
// machine's clock do not affect it. It has no transactions.
package memstore

import (
	"fmt"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// DefaultMaxRecords is the bound that zero [Options] mean.
const DefaultMaxRecords = 1_000_000

// Options bound a [Store]. The zero value works.
type Options struct {
	// MaxRecords limits the number of records; 0 means DefaultMaxRecords. A record
	// takes about 400 bytes until it expires. When the store is full, claims on new
	// keys fail with a *store.Error of class NotApplied until a record expires. No
	// record is removed early, and Complete always works.
	MaxRecords int
}

// Store is a store in memory. It is safe for concurrent use.
type Store struct {
	max   int
	start time.Time // with the monotonic clock
	run   string    // names this store among others

	mu      sync.Mutex // guards records; sixteen shards were no faster on two processors
	records records
	pulses  map[node]pulse             // guarded by mu
	boards  map[string]map[string]note // guarded by mu
	doubts  map[string]int64           // by application, guarded by mu
}

var (
	_ store.Store     = (*Store)(nil)
	_ store.Monitor   = (*Store)(nil)
	_ store.Inspector = (*Store)(nil)
	_ store.Sweeper   = (*Store)(nil)
)

// New returns an empty store, or an error that wraps [store.ErrInvalid] and
// names the option that is out of bounds.
func New(o Options) (*Store, error) {
	if o.MaxRecords < 0 {
		return nil, fmt.Errorf("memstore: %w: MaxRecords is %d, want 0 (the default) or more",
			store.ErrInvalid, o.MaxRecords)
	}
	if o.MaxRecords == 0 {
		o.MaxRecords = DefaultMaxRecords
	}
	return &Store{
		max: o.MaxRecords, start: time.Now(), run: store.NewOwner().String(),
		records: records{byKey: make(map[store.Key]*record)}, pulses: make(map[node]pulse), doubts: make(map[string]int64),
		boards: make(map[string]map[string]note),
	}, nil
}

// Instant says that no method ever waits.
func (s *Store) Instant() {}

// Len returns the number of records in memory, with expired ones that have not been
// removed yet.
func (s *Store) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.records.byKey)
}

// now is the time in milliseconds: that of start, plus what has passed by the monotonic clock.
func (s *Store) now() int64 { return s.start.UnixMilli() + time.Since(s.start).Milliseconds() }
