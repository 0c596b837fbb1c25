//go:build unix

package consume

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

func commandOf(t *testing.T, line string) *execHandler {
	t.Helper()
	c, err := newExecHandler(line, time.Second, &cli.Tool{Stdout: io.Discard, Stderr: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Not parallel: the limit is that of the whole process.
func TestCommandWithoutDiskSpaceIsNotStarted(t *testing.T) {
	c := commandOf(t, "true")
	var usual syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &usual); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &usual); err != nil {
			t.Error(err)
		}
	}()
	failed := 0
	ran := 0
	files := usual
	for files.Cur = 1; ran < 5; files.Cur++ { // so that every step meets the limit once
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
			t.Fatal(err)
		}
		switch err := c.handle(t.Context(), message{}); {
		case err == nil:
			ran++
		case dedup.IsNotStarted(err):
			failed++
		default:
			t.Fatalf("with %d files: got %v, want an error that says the command did not start", files.Cur, err)
		}
	}
	if failed < 5 {
		t.Errorf("it failed %d times, so the limit did nothing", failed)
	}
}

func TestLateOrOversizedCommandIsNotStarted(t *testing.T) {
	t.Parallel()
	over, cancel := context.WithCancelCause(t.Context())
	cancel(dedup.ErrLeaseLost)
	large := commandOf(t, "true")
	large.env = []string{"LONG=" + strings.Repeat("x", 8<<20)}
	for name, err := range map[string]error{
		"its claim is over": commandOf(t, "true").handle(over, message{}),
		"its environment":   large.handle(t.Context(), message{}),
	} {
		if !dedup.IsNotStarted(err) {
			t.Errorf("%s: got %v, want an error that says the command did not start", name, err)
		}
	}
}

// A pipe would end early if dedupctl were killed while it writes, and the command would
// take half of a message for the whole.
func TestTheBodyIsCompleteWhenTheCommandStarts(t *testing.T) {
	t.Parallel()
	for _, size := range []int{0, 300, 1 << 20} { // a pipe holds 64 KiB
		line := fmt.Sprintf(`find -L /dev/stdin -type f -size %dc | grep -q . && [ "$(wc -c)" -eq %d ]`, size, size)
		m := message{body: bytes.Repeat([]byte("x"), size)}
		if err := commandOf(t, line).handle(t.Context(), m); err != nil {
			t.Errorf("%d bytes: got %v, want a file that has them all", size, err)
		}
	}
}
