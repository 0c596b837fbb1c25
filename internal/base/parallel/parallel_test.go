package parallel_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/parallel"
)

func TestCallsOverlapAndEndAfterAnError(t *testing.T) {
	for firstFailure, want := range map[int]string{80: "80 calls in 10s: <nil>", 16: "24 calls in 3s: call 16"} {
		synctest.Test(t, func(t *testing.T) {
			var calls atomic.Int64
			start := time.Now()
			err := parallel.Each(80, func(i int) error {
				calls.Add(1)
				time.Sleep(time.Second)
				if i >= firstFailure {
					return fmt.Errorf("call %d", i)
				}
				return nil
			})
			if got := fmt.Sprintf("%d calls in %v: %v", calls.Load(), time.Since(start), err); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		})
	}
}
