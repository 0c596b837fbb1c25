package mysqlstore

import (
	"context"
	"fmt"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// LookUp reports which keys are done, with one SELECT on the primary for every 128 keys. It locks nothing.
func (s *Store) LookUp(ctx context.Context, queries []store.DoneQuery) {
	calls := make([]call, len(queries))
	indexes := make([]int, 0, len(queries))
	for i := range queries {
		q := &queries[i]
		q.ExpiresIn = 0
		q.Fingerprint = 0
		q.Err = q.Validate()
		if q.Err != nil {
			q.Err = fmt.Errorf("mysqlstore: look up: %w", q.Err)
			continue
		}
		s.initCall(&calls[i], "", q.Key, store.Owner{})
		indexes = append(indexes, i)
	}
	for some := range slices.Chunk(indexes, maxRows) {
		asked := make([]*call, len(some))
		for n, i := range some {
			asked[n] = &calls[i]
		}
		// A read-only server returns no rows, because the records may have been deleted since it was the primary.
		err := s.readRowsUnlocked(ctx, asked, " AND NOT (@@read_only OR @@innodb_read_only)")
		if err != nil {
			err = s.storeError("look up", err)
		}
		for _, i := range some {
			r, now := s.recordOf(&calls[i].row)
			queries[i].Err = err
			if left := r.DoneFor(now); err == nil && left > 0 {
				queries[i].ExpiresIn = left
				queries[i].Fingerprint = r.Fingerprint
			}
		}
	}
}

// LookUp tells which keys are done. It asks all shards at the same time.
func (s *Sharded) LookUp(ctx context.Context, queries []store.DoneQuery) {
	for i := range queries {
		queries[i].ExpiresIn = 0
		queries[i].Fingerprint = 0
	}
	scatter(ctx, s, queries, func(q *store.DoneQuery) (string, store.Key, *error) { return "look up", q.Key, &q.Err },
		(*Store).LookUp)
}
