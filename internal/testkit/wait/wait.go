// Package wait lets a test wait in real time without depending on the speed of the machine.
package wait

import (
	"testing"
	"time"
)

// Limit is longer than anything that works should take, even on a machine that stalls. Use it for every timeout whose
// expiry is not the subject of the test.
const Limit = 2 * time.Minute

// Until polls condition until it holds, and fails the test after [Limit]. Call it from the goroutine of the test.
func Until(t testing.TB, what string, condition func() bool) {
	t.Helper()
	began := time.Now()
	for {
		waited := time.Since(began)
		if condition() {
			return
		}
		if waited > Limit {
			t.Fatalf("not within %v: %s", Limit, what)
		}
		time.Sleep(min(2*time.Millisecond+waited/20, 100*time.Millisecond))
	}
}
