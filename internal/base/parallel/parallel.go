// Package parallel runs the requests for many topics concurrently, so that their round trips do not add up.
package parallel

import (
	"cmp"
	"sync"
	"sync/atomic"
)

// Workers is the maximum number of concurrent calls.
const Workers = 8

// Each calls f for each index from 0 to n-1 and waits for the calls to return. After an error, no new calls are
// started. If several calls fail, it returns the error with the lowest index.
func Each(n int, f func(i int) error) error {
	errs := make([]error, n)
	var taken atomic.Int64
	var workers sync.WaitGroup
	for range min(n, Workers) {
		workers.Go(func() {
			for {
				i := int(taken.Add(1)) - 1
				if i >= n {
					return
				}
				errs[i] = f(i)
				if errs[i] != nil {
					taken.Store(int64(n))
				}
			}
		})
	}
	workers.Wait()
	return cmp.Or(errs...)
}
