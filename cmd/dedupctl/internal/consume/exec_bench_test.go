//go:build unix

package consume

import (
	"io"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
)

func BenchmarkACommand(b *testing.B) {
	c, err := newExecHandler("true", time.Second, &cli.Tool{Stdout: io.Discard, Stderr: io.Discard})
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if err := c.handle(b.Context(), message{}); err != nil {
			b.Fatal(err)
		}
	}
}
