package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"

	"github.com/spf13/cobra"
)

// tool holds the streams, the environment and the logger of one run of dedupctl.
type tool struct {
	stdin          io.Reader
	stdout, stderr io.Writer
	env            []string
	log            *slog.Logger // nil until a configuration says how to log

	commonArguments []string // the flags that a suggested command needs to reach the same group and servers
}

// newTool returns a tool that escapes terminal control characters in its output.
func newTool(stdin io.Reader, stdout, stderr io.Writer, env []string) *tool {
	return &tool{stdin: stdin, stdout: safeWriter{stdout}, stderr: safeWriter{stderr}, env: env}
}

// setUpCommands connects root and its subcommands to the tool's streams, and lets their duration flags accept days, as
// in "2d". Call it after all commands and flags are added.
func (t *tool) setUpCommands(root *cobra.Command) {
	root.SilenceErrors = true
	root.SilenceUsage = true
	root.SetOut(unescaped(t.stdout)) // The scripts for shell completion are printed there.
	root.SetErr(t.stderr)
	root.SetFlagErrorFunc(flagError)
	acceptDays(root)
}

// execute runs the command that args select, prints its error, and returns the exit code.
func (t *tool) execute(ctx context.Context, root *cobra.Command, args []string) int {
	args = twoDashes(root, args)
	root.SetArgs(args)
	return t.report(root.ExecuteContext(ctx), secretsOf(args))
}

// warn prints err as a warning, unless it is nil.
func (t *tool) warn(err error) {
	if err != nil {
		fmt.Fprintln(t.stderr, "dedupctl: warning:", t.completeCommands(err.Error()))
	}
}

// note prints a limitation that needs no action.
func (t *tool) note(limit error) { fmt.Fprintln(t.stderr, "dedupctl: note:", limit) }
