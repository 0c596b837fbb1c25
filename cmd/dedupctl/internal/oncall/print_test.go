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

func TestASpreadsheetNeitherRunsNorChangesACell(t *testing.T) {
	for _, text := range []string{"", "A42", "订单", "-12.50", "0", "0.5", "-0.5", "1.0E7", "123456789012345", "0@15", "a=b"} {
		if got := spreadsheetCell(text); got != text {
			t.Errorf("got %q, want %q", got, text)
		}
	}
	for _, text := range []string{
		"=1+1", "+8613800138000", "-1+1", "-A1", "@SUM(A1)", " =1", "\u3000＝1", `="7"`,
		"007", "12E3", "-01.5", "1234567890123456", "-12345678901234.56",
	} {
		if got := spreadsheetCell(text); got != "'"+text {
			t.Errorf("got %q, want an apostrophe before %q", got, text)
		}
	}
	if got, want := spreadsheetCell("\t=1\r\n\x1b\xff;a; =2"), `\t=1\r\n\x1b\xff;a;' =2`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
