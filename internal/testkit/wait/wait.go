// Package wait lets a test wait in real time without depending on the speed of the machine.
package wait

import (
	"testing"
	"time"
)

// Limit is longer than any successful operation should take, even on a machine that stalls. Use it for every timeout
// whose expiry is not the subject of the test.
const Limit = 2 * time.Minute

// Until polls condition until it holds, and fails the test after [Limit]. Call it from the test's goroutine.
func Until(t testing.TB, what string, condition func() bool) {
	t.Helper()
	started := time.Now()
	for {
		waited := time.Since(started)
		if condition() {
			return
		}
		if waited > Limit {
			t.Fatalf("timed out after %v waiting for: %s", Limit, what)
		}
		time.Sleep(min(2*time.Millisecond+waited/20, 100*time.Millisecond))
	}
}

// UntilSuccess repeats a step of a test's set-up, such as a request whose timeout the test cannot lengthen. After
// [Limit] it fails the test and logs the last error.
func UntilSuccess(t testing.TB, what string, step func() error) {
	t.Helper()
	var err error
	defer func() {
		if err != nil {
			t.Log(err)
		}
	}()
	Until(t, what, func() bool {
		err = step()
		return err == nil
	})
}
