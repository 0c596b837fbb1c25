// Package pages reads all done keys from a store, page by page, to fill a filter.
package pages

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// A scan shares the database and the processors with the consumer, so it reads short pages and mostly sleeps.
const (
	pageSize    = 1000
	pageTimeout = 30 * time.Second // the time allowed for reading one page
	delayFactor = 9                // the delay after a page, as a multiple of the time that the page took
	maxDelay    = 5 * time.Second  // keeps a page and its delay shorter than the lease of package redisfilter
)

// Read scans the done records after the cursor *after, and calls take with the keys on each page. It skips records
// that expire sooner than minExpiresIn. It sleeps 90% of the time, and returns the time spent working. It stops
// at the first error, and leaves the cursor where a later call can continue; after a complete scan the cursor is "".
func Read(
	ctx context.Context, index store.Inspector, minExpiresIn time.Duration, after *string, take func([]store.Key) error,
) (worked time.Duration, err error) {
	var keys []store.Key
	for {
		start := time.Now()
		page, err := readPage(ctx, index, *after)
		if err != nil {
			return worked, err
		}
		*after = page.Next
		keys = keys[:0]
		for i := range page.Records {
			if r := &page.Records[i]; r.ExpiresIn > minExpiresIn {
				keys = append(keys, r.Locator())
			}
		}
		err = take(keys)
		took := time.Since(start)
		worked += took
		if err != nil || page.Next == "" {
			return worked, err
		}
		if !sleep.For(ctx, min(delayFactor*took, maxDelay)) {
			return worked, ctx.Err()
		}
	}
}

func readPage(ctx context.Context, index store.Inspector, after string) (store.Page, error) {
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	return index.Scan(ctx, store.Query{Status: store.StatusDone, After: after, Limit: pageSize})
}
