// Package pages reads the digests of all done keys from a store, page by page, to fill a filter.
package pages

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// pageTimeout is the time allowed for reading one page of key hashes from the store.
const pageTimeout = 30 * time.Second

// Read calls take with each page of digests after the cursor *after, and advances the cursor. It skips records that
// expire sooner than minExpiresIn. After each page it sleeps for as long as the page took, to leave the database time
// for other work. It stops at the first error.
func Read(
	ctx context.Context, index store.Digester, minExpiresIn time.Duration, after *string, take func([]store.Digest) error,
) error {
	for {
		began := time.Now()
		q := store.DigestQuery{After: *after, MinExpiresIn: minExpiresIn, Limit: store.MaxScan}
		page, next, err := readPage(ctx, index, q)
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

func readPage(ctx context.Context, index store.Digester, q store.DigestQuery) ([]store.Digest, string, error) {
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	return index.Digests(ctx, q)
}
