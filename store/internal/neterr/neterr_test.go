package neterr_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// The drivers' tests of classify cover the functions that recognize errors.
func TestResetsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l neterr.ResetLimiter
		check := func(when string, serverReplied, want bool) {
			t.Helper()
			if got := l.Allow(serverReplied); got != want {
				t.Errorf("%s: got %v, want %v", when, got, want)
			}
		}
		l.Succeeded()
		check("a timeout right after a success", false, false)
		check("an error reply right after a success", true, true)
		check("an immediate second error reply", true, false)
		time.Sleep(time.Second)
		check("a timeout a second later", false, true)
	})
}
