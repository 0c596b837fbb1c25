package mysqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// Digests lists done keys by their digests, with one SELECT for each page. The query reads only an index.
func (s *Store) Digests(ctx context.Context, q store.DigestQuery) ([]store.Digest, string, error) {
	at, err := sqlrows.ParseCursor(q.After, 1, s.layout.uniqueColumns)
	if err := errors.Join(q.Validate(), err); err != nil {
		return nil, "", fmt.Errorf("mysqlstore: digests: %w", err)
	}
	last := sqlrows.Cursor{Names: make([]string, s.layout.uniqueColumns)}
	page, err := readFromPrimary(ctx, s, func(conn *sql.Conn) (page []store.Digest, err error) {
		var names [4]sql.RawBytes // valid only until the next row is scanned
		var lastNames [4][]byte
		targets := sqlrows.Targets(names[:s.layout.uniqueColumns], &last.Expires)
		err = sqlrows.ForEach(ctx, conn, s.digestsAfter(at, q), targets, func() {
			page = append(page, s.digestOf(names))
			for i, name := range names {
				lastNames[i] = append(lastNames[i][:0], name...)
			}
		})
		for i := range last.Names {
			last.Names[i] = string(lastNames[i])
		}
		return page, err
	})
	switch {
	case err != nil:
		return nil, "", s.storeError("digests", err)
	case len(page) == 0:
		return nil, q.After, nil
	}
	return page, last.String(), nil
}

func (s *Store) digestsAfter(at sqlrows.Cursor, q store.DigestQuery) string {
	fragments := s.statements.digests
	return fragments[0] + strconv.FormatInt(q.MinExpiresIn.Milliseconds(), 10) + fragments[1] +
		s.pageClause(at, []string{rule.Consumed}) + " LIMIT " + strconv.Itoa(q.Limit)
}

// digestOf returns the hash of a row's key. In a table shared with Java consumers it first shortens long key parts
// as [store.Key.Bounded] does, so that a key has the same hash in every store.
func (s *Store) digestOf(names [4]sql.RawBytes) store.Digest {
	if !s.compat() {
		return s.idOf(names)
	}
	var parts [4]string
	for i, name := range names {
		part, digest := displayJavaPart(string(name))
		if !digest {
			part = store.Key{ID: part}.Bounded().ID
		}
		parts[i] = part
	}
	return rule.Hash(store.Key{Application: parts[0], Topic: parts[1], Tag: parts[2], ID: parts[3]})
}

// Digests reads a page from every shard at the same time. If one shard fails, it returns only the error.
func (s *Sharded) Digests(ctx context.Context, q store.DigestQuery) ([]store.Digest, string, error) {
	after := make([]string, len(s.shards)) // the cursor of each shard
	if q.After != "" {
		after = strings.Split(q.After, "/")
		if len(after) != len(s.shards) {
			return nil, "", fmt.Errorf("mysqlstore: digests: %w: DigestQuery.After is not from these shards", store.ErrInvalid)
		}
	}
	pages := make([][]store.Digest, len(s.shards))
	err := s.forEachShard(func(i int, shard *Store) (err error) {
		q := q
		q.After = after[i]
		pages[i], after[i], err = shard.Digests(ctx, q)
		return err
	})
	if err != nil {
		return nil, "", err
	}
	return slices.Concat(pages...), strings.Join(after, "/"), nil
}
