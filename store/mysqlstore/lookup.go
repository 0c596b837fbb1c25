package mysqlstore

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// LookUp reports which keys are done, with one SELECT on the primary for every 128 keys. It locks nothing.
func (s *Store) LookUp(ctx context.Context, queries []store.DoneQuery) {
	calls, indexes := make([]call, len(queries)), make([]int, 0, len(queries))
	for i := range queries {
		q := &queries[i]
		q.ExpiresIn, q.Err = 0, q.Validate()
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
		var left map[[sha256.Size]byte]time.Duration
		err := s.withPrimary(ctx, func(conn *sql.Conn) (err error) {
			left, err = s.doneKeys(ctx, conn, asked)
			return err
		})
		if err != nil {
			err = s.storeError("look up", err)
		}
		for _, i := range some {
			queries[i].ExpiresIn, queries[i].Err = left[calls[i].id], err
		}
	}
}

// doneKeys returns the remaining retention of each done record among the calls, by key hash.
func (s *Store) doneKeys(ctx context.Context, conn *sql.Conn, calls []*call) (map[[sha256.Size]byte]time.Duration, error) {
	text := append(s.appendKeys([]byte(s.statements.lookUp[0]), calls), s.statements.lookUp[1]...)
	left := make(map[[sha256.Size]byte]time.Duration, len(calls))
	var key [4]sql.RawBytes
	var ms int64
	err := sqlrows.ForEach(ctx, conn, string(text), sqlrows.Targets(key[:s.layout.uniqueColumns], &ms),
		func() { left[s.idOf(key)] = positiveDuration(ms) })
	if err != nil {
		return nil, err
	}
	return left, nil
}

// LookUp tells which keys are done. It asks all shards at the same time.
func (s *Sharded) LookUp(ctx context.Context, queries []store.DoneQuery) {
	for i := range queries {
		queries[i].ExpiresIn = 0
	}
	scatter(ctx, s, queries, func(q *store.DoneQuery) (string, store.Key, *error) { return "look up", q.Key, &q.Err },
		(*Store).LookUp)
}
