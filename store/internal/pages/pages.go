// Package pages reads which keys of an index are done. Use this when you fill a filter.
package pages

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sleep"
)

// limit is how long the index may take for a page.
const limit = 30 * time.Second

// Read passes on the pages of the index after a place, and moves the place. Records that expire
// sooner than left are not among them. After each page it rests for as long as that took, so that
// the database has time for others. It stops at the first error.
func Read(
	ctx context.Context, index store.Digester, left time.Duration, after *string, take func([]store.Digest) error,
) error {
	for {
		began := time.Now()
		page, next, err := one(ctx, index, store.DigestQuery{After: *after, MinExpiresIn: left, Limit: store.MaxScan})
		if err != nil {
			return err
		}
		*after = next
		if err := take(page); err != nil || len(page) < store.MaxScan {
			return err
		}
		if !sleep.For(ctx, time.Since(began)) {
			return ctx.Err()
		}
	}
}

func one(ctx context.Context, index store.Digester, q store.DigestQuery) ([]store.Digest, string, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return index.Digests(ctx, q)
}
