package main

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

// run executes the command line and returns the exit code.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer, env []string) int {
	t := newTool(stdin, stdout, stderr, env)
	return t.execute(ctx, newRoot(t), args)
}

// newRoot returns the command "dedupctl" with all its subcommands.
func newRoot(t *tool) *cobra.Command {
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
	root.AddGroup(&cobra.Group{ID: helpGroup, Title: "On call:"})
	addExamples(root)
	t.setUpCommands(root)
	return root
}
