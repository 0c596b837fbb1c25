package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
)

func TestTheCommandInAnErrorKeepsTheUserButNotThePassword(t *testing.T) {
	for _, address := range []string{"redis://ann@db", "redis://ann:s3cr3t@db"} {
		var stderr strings.Builder
		tool := New(nil, &stderr, &stderr, nil)
		root := &cobra.Command{DisableFlagParsing: true, RunE: func(*cobra.Command, []string) error {
			tool.CommonArguments = []string{"--redis", "redis://ann@db"}
			return fmt.Errorf("%s: %w", address, catalog.NoneRan)
		}}
		tool.SetUpCommands(root)
		tool.Execute(t.Context(), root, []string{"--redis", address})
		const want = "dedupctl: redis://…@db: none of the messages has run yet, so no more were sent: " +
			"see dedupctl stuck --redis redis://ann@db\n"
		if got := stderr.String(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestASuggestedCommandRepeatsNoFlag(t *testing.T) {
	tool := Tool{CommonArguments: []string{"--group", "g", "--application", "*"}}
	const want = "dedupctl dismiss --group g m1 --application a --topic --group"
	if got := tool.SuggestFor("dismiss", "m1", "--application", "a", "--topic", "--group"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
