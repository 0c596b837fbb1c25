package main

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/consume"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/oncall"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

// run executes the command line and returns the exit code.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer, env []string) int {
	t := cli.New(stdin, stdout, stderr, env)
	return t.Execute(ctx, newRoot(t), args)
}

// newRoot returns the command "dedupctl" with all its subcommands.
func newRoot(t *cli.Tool) *cobra.Command {
	root := cli.NewGroup("dedupctl", "Run idempotent RocketMQ or Kafka consumers, and manage their records",
		oncall.NewGetCommand(t), oncall.NewLsCommand(t), oncall.NewStuckCommand(t), oncall.NewStatsCommand(t),
		oncall.NewDoctorCommand(t), oncall.NewAuditCommand(t), oncall.NewServeCommand(t),
		oncall.NewChangeCommand(t, ops.Replay, "Resend a key's message so that it runs"),
		oncall.NewChangeCommand(t, ops.Dismiss, "Remove a dead letter from the list without running it"),
		oncall.NewChangeCommand(t, ops.Release, "Release a running key from its consumer"),
		oncall.NewDeadLetterCommand(t), oncall.NewPauseCommand(t), oncall.NewResumeCommand(t),
		oncall.NewChangeCommand(t, ops.MarkDone, "Record a key as done without running it"),
		oncall.NewChangeCommand(t, ops.Forget, "Remove a key's record"),
		consume.NewConsumeCommand(t), consume.NewProduceCommand(t), consume.NewDevBrokerCommand(t),
		cli.NewGroup("config", "Check a configuration without connecting",
			consume.NewValidateCommand(t), consume.NewTestKeyCommand(t)),
		newVersionCommand(t))
	root.Version = versionLine()
	root.SetVersionTemplate("{{.Version}}\n")
	root.Long = root.Short +
		".\n" +
		"\n" +
		"Exit codes: 0 done or clean, 1 failed or found a problem, 2 invalid usage or configuration,\n" +
		"3 stopped while commands were still running, 4 the results are incomplete."
	root.AddGroup(&cobra.Group{ID: oncall.HelpGroup, Title: "On call:"})
	addExamples(root)
	t.SetUpCommands(root)
	return root
}
