// Package cli has what all commands of dedupctl share: the streams, prompts, exit codes, time flags and the HTTP
// server. Start with [Tool].
package cli

import (
	"context"
	"fmt"
	"io"
	"log/slog"

	"github.com/spf13/cobra"
)

// Tool holds the streams, the environment and the logger of one run of dedupctl.
type Tool struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Env            []string
	Log            *slog.Logger // nil until a configuration says how to log

	CommonArguments []string // pairs of a flag and its value, with which a command reaches the same group and servers
}

// New returns a tool that escapes terminal control characters in its output.
func New(stdin io.Reader, stdout, stderr io.Writer, env []string) *Tool {
	return &Tool{Stdin: stdin, Stdout: Escaped(stdout), Stderr: Escaped(stderr), Env: env}
}

// SetUpCommands connects root and its subcommands to the tool's streams, lets their duration flags accept days, as in
// "2d", and keeps a repeated flag from dropping a value. Call it after all commands and flags are added.
func (t *Tool) SetUpCommands(root *cobra.Command) {
	root.SilenceErrors = true
	root.SilenceUsage = true
	root.SetOut(Unescaped(t.Stdout)) // The scripts for shell completion are printed there.
	root.SetErr(t.Stderr)
	root.SetFlagErrorFunc(flagError)
	setUpFlags(root)
}

func setUpFlags(c *cobra.Command) {
	c.Flags().VisitAll(acceptDays)
	c.Flags().VisitAll(rejectRepeats)
	for _, sub := range c.Commands() {
		setUpFlags(sub)
	}
}

// Execute runs the command that args select, prints its error, and returns the exit code.
func (t *Tool) Execute(ctx context.Context, root *cobra.Command, args []string) int {
	args = twoDashes(root, args)
	root.SetArgs(args)
	err := root.ExecuteContext(ctx)
	return t.report(err, t.secretsOf(args))
}

// Warn prints err as a warning, unless it is nil.
func (t *Tool) Warn(err error) {
	if err != nil {
		fmt.Fprintln(t.Stderr, "dedupctl: warning:", t.Text(err))
	}
}

// Note prints a limitation that needs no action.
func (t *Tool) Note(limit error) { fmt.Fprintln(t.Stderr, "dedupctl: note:", t.Text(limit)) }
