package oncall

import (
	"strings"
	"syscall"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
)

type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func TestALineThatCannotBeWrittenIsReported(t *testing.T) {
	var stderr strings.Builder
	op := &operator{Tool: &cli.Tool{Stdout: fullDisk{}, Stderr: &stderr}}
	op.say("no record")
	if !strings.Contains(stderr.String(), syscall.ENOSPC.Error()) {
		t.Errorf("got %q on standard error, want the failure", stderr.String())
	}
}

func TestALineNamesTheFlagsOfTheTool(t *testing.T) {
	var stdout strings.Builder
	op := &operator{Tool: &cli.Tool{Stdout: &stdout}}
	op.say("no: %v", catalog.NeedsForce)
	if got, want := stdout.String(), "no: this requires --force\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
