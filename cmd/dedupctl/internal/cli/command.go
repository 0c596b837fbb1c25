package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// NewGroup returns a command that only contains subcommands.
func NewGroup(use, short string, members ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Args: cobra.ArbitraryArgs}
	c.FParseErrWhitelist.UnknownFlags = true // report an unknown command rather than its flags
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return UsageError("no command\n\n" + c.UsageString())
		}
		return UsageError(fmt.Sprintf("unknown: %s\n\n%s", args[0], c.UsageString()))
	}
	c.AddCommand(members...)
	return c
}

// NewVerb returns a command that calls run. It rejects extra arguments and missing required flags.
func NewVerb(use, short string, run func(context.Context, []string) error, required ...string) *cobra.Command {
	return &cobra.Command{Use: use, Short: short, RunE: func(c *cobra.Command, args []string) error {
		var wrong []string
		for _, name := range required {
			if c.Flag(name).Value.String() == "" {
				wrong = append(wrong, "--"+name+" is required")
			}
		}
		if most := strings.Count(use, " "); len(args) > most {
			wrong = append(wrong, fmt.Sprintf("%q is not a flag", args[most]))
		}
		if len(wrong) > 0 {
			return UsageError(c.Name() + ": " + strings.Join(wrong, ", "))
		}
		return run(c.Context(), args)
	}}
}

// flagError turns a mistake in the flags into a UsageError.
func flagError(c *cobra.Command, err error) error {
	if usage, ok := errors.AsType[UsageError](err); ok {
		err = usage // The parser would quote the value, which may hold a password.
	}
	text := c.Name() + ": " + err.Error()
	if _, unknown := errors.AsType[*pflag.NotExistError](err); unknown && strings.Contains(c.Use, "ID") {
		text += "; if the ID starts with a dash, put it last, after --"
	}
	return UsageError(text)
}

// OneOf registers the names that shell completion offers for a flag, and accepts them in any letter case.
func OneOf[T ~string](c *cobra.Command, flag string, values ...T) {
	var words []string
	for _, v := range values {
		words = append(words, string(v))
	}
	offer := cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp)
	_ = c.RegisterFlagCompletionFunc(flag, offer) // it fails for an unknown flag only
	f := c.Flags().Lookup(flag)
	f.Value = lowerCase{f.Value}
	f.DefValue = f.Value.String()
}

// lowerCase converts a flag's value to lower case.
type lowerCase struct{ pflag.Value }

func (v lowerCase) Set(text string) error { return v.Value.Set(strings.ToLower(text)) }

// String returns "" for an empty list, so that the help does not show it as a default.
func (v lowerCase) String() string { return strings.Trim(v.Value.String(), "[]") }
