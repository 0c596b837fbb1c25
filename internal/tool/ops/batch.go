package ops

import (
	"cmp"
	"sync"
	"sync/atomic"
)

const (
	// maxReaders is how many keys an operation reads concurrently. It is small, because the consumers share the store.
	maxReaders = 8

	// batchSize is how many keys a change checks or polls together. It keeps the first read of a batch recent.
	batchSize = 100
)

// readEach calls read with each index below n, concurrently. After an error it starts no more calls, and returns it.
func readEach(n int, read func(i int) error) error {
	errs := make([]error, min(n, maxReaders))
	var started atomic.Int64
	var readers sync.WaitGroup
	for r := range errs {
		readers.Go(func() {
			for i := int(started.Add(1)) - 1; i < n; i = int(started.Add(1)) - 1 {
				if errs[r] = read(i); errs[r] != nil {
					started.Store(int64(n))
					return
				}
			}
		})
	}
	readers.Wait()
	return cmp.Or(errs...)
}
