package mysqlstore

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// LookUp tells which keys are done, with one SELECT on the primary for every 128 of them. It locks nothing.
func (s *Store) LookUp(ctx context.Context, questions []store.DoneQuery) {
	calls, places := make([]call, len(questions)), make([]int, 0, len(questions))
	for i := range questions {
		q := &questions[i]
		q.ExpiresIn, q.Err = 0, q.Validate()
		if q.Err != nil {
			q.Err = fmt.Errorf("mysqlstore: know: %w", q.Err)
			continue
		}
		s.call(&calls[i], "", q.Key, store.Owner{})
		places = append(places, i)
	}
	for some := range slices.Chunk(places, largest) {
		asked := make([]*call, len(some))
		for n, i := range some {
			asked[n] = &calls[i]
		}
		var left map[[sha256.Size]byte]time.Duration
		err := s.withPrimary(ctx, func(conn *sql.Conn) (err error) {
			left, err = s.known(ctx, conn, asked)
			return err
		})
		if err != nil {
			err = s.failed("know", err)
		}
		for _, i := range some {
			questions[i].ExpiresIn, questions[i].Err = left[calls[i].id], err
		}
	}
}

// known reads for how long the records of the calls say done.
func (s *Store) known(ctx context.Context, conn *sql.Conn, calls []*call) (map[[sha256.Size]byte]time.Duration, error) {
	text := s.appendKeys([]byte(s.texts.known[0]), calls)
	left := make(map[[sha256.Size]byte]time.Duration, len(calls))
	var key [4]sql.RawBytes
	var ms int64
	err := forEachRow(ctx, conn, string(append(text, s.texts.known[1]...)), scanTargets(key[:s.layout.keys], &ms),
		func() { left[s.idOf(key)] = milliseconds(ms) })
	if err != nil {
		return nil, err
	}
	return left, nil
}

// LookUp tells which keys are done. It asks all shards at the same time.
func (s *Sharded) LookUp(ctx context.Context, questions []store.DoneQuery) {
	for i := range questions {
		questions[i].ExpiresIn = 0
	}
	scatter(ctx, s, questions, func(q *store.DoneQuery) (string, store.Key, *error) { return "know", q.Key, &q.Err },
		(*Store).LookUp)
}
