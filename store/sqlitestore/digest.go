package sqlitestore

import (
	"context"
	"errors"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

// digestsQuery reads the key hashes of done records in the order of their expiry. The rows lie in the file in about
// the same order, so the query needs few disk seeks.
const digestsQuery = `
	SELECT key_hash, expire_time FROM dedup_record
	WHERE status = ? AND (expire_time, key_hash) > (?, ?) AND expire_time <= ?
	ORDER BY expire_time, key_hash LIMIT ?`

// Digests lists done keys by their digests.
func (s *Store) Digests(ctx context.Context, q store.DigestQuery) ([]store.Digest, string, error) {
	at, err := parseCursor(q.After, 1)
	if err = errors.Join(q.Validate(), err); err != nil {
		return nil, "", wrapInvalid("digests", err)
	}
	now := time.Now()
	if first := now.Add(q.MinExpiresIn).UnixMilli(); at.expires <= first {
		at.expires, at.hash = first, []byte{0xff}
	}
	page, err := s.digests(ctx, &at, rule.Consumed, at.expires, at.hash, now.Add(store.MaxDuration).UnixMilli(), q.Limit)
	switch {
	case err != nil:
		return nil, "", storeError("digests", classify(err), err)
	case len(page) == 0:
		return nil, q.After, nil
	}
	return page, at.String(), nil
}

// digests reads one page of key hashes of done records, and moves the cursor to the last row read.
func (s *Store) digests(ctx context.Context, last *cursor, args ...any) (page []store.Digest, err error) {
	rows, err := s.db.QueryContext(ctx, s.withTable(digestsQuery), args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close() // rows.Err reports failures
	for rows.Next() {
		if err := rows.Scan(&last.hash, &last.expires); err != nil {
			return nil, err
		}
		var digest store.Digest
		copy(digest[:], last.hash)
		page = append(page, digest)
	}
	return page, rows.Err()
}
