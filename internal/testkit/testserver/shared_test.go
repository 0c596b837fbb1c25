package testserver_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
)

// endRecorder is a testing.TB that records how a test ended.
type endRecorder struct {
	testing.TB
	fatal, skipped string
}

func (o *endRecorder) Helper()                      {}
func (o *endRecorder) Fatalf(f string, args ...any) { o.fatal = fmt.Sprintf(f, args...) }
func (o *endRecorder) Skipf(f string, args ...any)  { o.skipped = fmt.Sprintf(f, args...) }

func TestShared(t *testing.T) {
	const env = "DEDUP_TEST_NOWHERE"
	t.Run("is the value of the variable", func(t *testing.T) {
		t.Setenv(env, "127.0.0.1:1")
		if got := testserver.Shared(t, env); got != "127.0.0.1:1" {
			t.Errorf("got %q, want 127.0.0.1:1", got)
		}
	})
	t.Run("skips without one", func(t *testing.T) {
		t.Setenv("DEDUP_TEST_STRICT", "")
		o := &endRecorder{TB: t}
		testserver.Shared(o, env)
		if !strings.Contains(o.skipped, env) || !strings.Contains(o.skipped, "scripts/test.sh") {
			t.Errorf("got %q, want the variable and the script", o.skipped)
		}
	})
	t.Run("fails without one when strict", func(t *testing.T) {
		t.Setenv("DEDUP_TEST_STRICT", "1")
		o := &endRecorder{TB: t}
		testserver.Shared(o, env)
		if !strings.Contains(o.fatal, env) || !strings.Contains(o.fatal, "scripts/test.sh") {
			t.Errorf("got %q, want the variable and the script", o.fatal)
		}
	})
}
