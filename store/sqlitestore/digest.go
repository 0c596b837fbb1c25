package sqlitestore

import (
	"context"
	"errors"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// digestsQuery reads the key hashes of done records in the order of their expiry. The rows lie in the file in about
// the same order, so the query needs few disk seeks.
const digestsQuery = `
	SELECT key_hash, expire_time FROM dedup_record
	WHERE status = ? AND (expire_time, key_hash) > (?, ?) AND expire_time <= ?
	ORDER BY expire_time, key_hash LIMIT ?`

// Digests lists done keys by their digests.
func (s *Store) Digests(ctx context.Context, q store.DigestQuery) ([]store.Digest, string, error) {
	at, err := sqlrows.ParseCursor(q.After, 1, 1)
	if err = errors.Join(q.Validate(), err); err != nil {
		return nil, "", wrapInvalid("digests", err)
	}
	now := time.Now()
	if first := now.Add(q.MinExpiresIn).UnixMilli(); at.Expires <= first {
		moveToExpiry(&at, first)
	}
	var page []store.Digest
	var hash []byte
	err = sqlrows.ForEach(ctx, s.db, s.withTable(digestsQuery), []any{&hash, &at.Expires}, func() {
		var digest store.Digest
		copy(digest[:], hash)
		page = append(page, digest)
	}, rule.Consumed, at.Expires, lastHash(at), now.Add(store.MaxDuration).UnixMilli(), q.Limit)
	switch {
	case err != nil:
		return nil, "", storeError("digests", classify(err), err)
	case len(page) == 0:
		return nil, q.After, nil
	}
	at.Names = []string{string(hash)}
	return page, at.String(), nil
}
