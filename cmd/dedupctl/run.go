package main

import (
	"context"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

func (t *tool) root() *cobra.Command {
	root := newGroup("dedupctl", "Run idempotent RocketMQ or Kafka consumers, and manage their records",
		newGetCommand(t), newLsCommand(t), newStuckCommand(t), newStatsCommand(t),
		newDoctorCommand(t), newAuditCommand(t), newServeCommand(t),
		newChangeCommand(t, ops.Replay, "Resend a key's message so that it runs"),
		newChangeCommand(t, ops.Dismiss, "Remove a dead letter from the list without running it"),
		newChangeCommand(t, ops.Release, "Release a running key from its consumer"),
		newDeadLetterCommand(t),
		newChangeCommand(t, ops.MarkDone, "Record a key as done without running it"),
		newChangeCommand(t, ops.Forget, "Remove a key's record"),
		newConsumeCommand(t), newProduceCommand(t), newDevBrokerCommand(t),
		newGroup("config", "Check a configuration without connecting", newValidateCommand(t), newTestKeyCommand(t)),
		newVersionCommand(t))
	root.Version = versionLine()
	root.SetVersionTemplate("{{.Version}}\n")
	root.Long = root.Short +
		".\n" +
		"\n" +
		"Exit codes: 0 done or clean, 1 failed or found a problem, 2 invalid usage or configuration,\n" +
		"3 stopped while commands were still running, 4 the results are incomplete."
	root.AddGroup(&cobra.Group{ID: "operate", Title: "On call:"})
	root.SilenceErrors = true
	root.SilenceUsage = true
	root.SetOut(unescaped(t.stdout)) // The scripts for shell completion are printed there.
	root.SetErr(t.stderr)
	root.SetFlagErrorFunc(flagError)
	t.addShared(root)
	return root
}

// addShared adds what all commands have in common to c and its subcommands. It sets the examples of the help, and lets
// each duration flag accept days, as in "2d".
func (t *tool) addShared(c *cobra.Command) {
	c.Example = "  dedupctl " + strings.Join(examples[c.Name()], "\n  dedupctl ")
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() == "duration" {
			f.Value = withDays{f.Value}
			f.DefValue = f.Value.String()
		}
	})
	for _, sub := range c.Commands() {
		t.addShared(sub)
	}
}

// run executes the command line and returns the exit code.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer, env []string) int {
	t := &tool{stdin: stdin, stdout: safeWriter{stdout}, stderr: safeWriter{stderr}, env: env}
	root := t.root()
	args = twoDashes(root, args)
	root.SetArgs(args)
	return t.report(root.ExecuteContext(ctx), secretsOf(args))
}
