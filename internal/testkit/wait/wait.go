// Package wait lets a test wait in real time without depending on the speed of the machine.
package wait

import (
	"fmt"
	"testing"
	"time"
)

// Limit is longer than any successful operation should take, even on a machine that stalls. Use it for every timeout
// whose expiry is not the subject of the test.
const Limit = 2 * time.Minute

// Until polls condition until it holds, and fails the test after [Limit]. Call it from the test's goroutine.
func Until(t testing.TB, what string, condition func() bool) {
	t.Helper()
	UntilCount(t, what, 1, func() int {
		if condition() {
			return 1
		}
		return 0
	})
}

// UntilCount is [Until] for a job of many steps, such as a backlog. It polls count until it reaches want, and fails the
// test only if it does not rise for [Limit].
func UntilCount(t testing.TB, what string, want int, count func() int) {
	t.Helper()
	progress := NewProgress(Limit)
	for started := time.Now(); ; time.Sleep(min(2*time.Millisecond+time.Since(started)/20, 100*time.Millisecond)) {
		done, err := progress.Reached(want, count)
		if err != nil {
			t.Fatalf("waiting for %s: %v", what, err)
		}
		if done {
			return
		}
	}
}

// Progress tells a slow job from one that is stuck, for a test that needs its own limit or its own loop.
type Progress struct {
	limit   time.Duration
	highest int
	roseAt  time.Time
}

// NewProgress watches a job from now on. Each step may take as long as limit.
func NewProgress(limit time.Duration) *Progress { return &Progress{limit: limit, roseAt: time.Now()} }

// Reached calls count once, and reports whether it has reached want. It returns an error if the count has set no new
// record within the limit, so a count that only falls and rises again does not keep a test waiting.
func (p *Progress) Reached(want int, count func() int) (bool, error) {
	waited := time.Since(p.roseAt) // It is read first, so that the count is read once more after a stall.
	got := count()
	switch {
	case got >= want:
		return true, nil
	case got > p.highest:
		p.highest = got
		p.roseAt = time.Now()
	case waited > p.limit:
		return false, fmt.Errorf("no progress for %v, at %d of %d", p.limit, got, want)
	}
	return false, nil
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
