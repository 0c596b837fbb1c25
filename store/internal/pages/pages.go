// Package pages reads the hashes of all done keys from a store, page by page, to fill a filter.
package pages

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/bloom"
)

// pageTimeout is the time allowed for reading one page from the store.
const pageTimeout = 30 * time.Second

// Read scans the done records after the cursor *after, and calls take with the [bloom.HashKey] of the keys on each
// page. It skips records that expire sooner than minExpiresIn. After each page it sleeps for as long as the page took,
// to leave the database time for other work. It stops at the first error, and leaves the cursor where a later call can
// continue; after a whole scan the cursor is "".
func Read(
	ctx context.Context, index store.Inspector, minExpiresIn time.Duration, after *string, take func([]uint64) error,
) error {
	var hashes []uint64
	for {
		began := time.Now()
		page, err := readPage(ctx, index, *after)
		if err != nil {
			return err
		}
		*after = page.Next
		hashes = hashes[:0]
		for i := range page.Records {
			if r := &page.Records[i]; r.ExpiresIn > minExpiresIn {
				hashes = append(hashes, bloom.HashKey(r.Locator()))
			}
		}
		if err := take(hashes); err != nil || page.Next == "" {
			return err
		}
		if !sleep.For(ctx, time.Since(began)) {
			return ctx.Err()
		}
	}
}

func readPage(ctx context.Context, index store.Inspector, after string) (store.Page, error) {
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	return index.Scan(ctx, store.Query{Status: store.StatusDone, After: after, Limit: store.MaxScan})
}
