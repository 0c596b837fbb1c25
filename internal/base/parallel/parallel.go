// Package parallel runs the requests for many topics concurrently, so that their round trips do not add up.
package parallel

import (
	"cmp"
	"sync/atomic"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/backport"
)

// Workers is the most calls that run at once.
const Workers = 8

// Each calls f with the numbers from 0 to n-1, and waits for the calls. After an error it starts no further call. If
// several calls fail, it returns the error of the one with the lowest number.
func Each(n int, f func(i int) error) error {
	errs := make([]error, n)
	var taken atomic.Int64
	var workers backport.WaitGroup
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
