package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/textfile"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// tool holds the streams, the environment and the logger of one run of dedupctl.
type tool struct {
	stdin          io.Reader
	stdout, stderr io.Writer
	env            []string
	log            *slog.Logger // nil until a configuration says how to log
	verboseFlag    bool

	commonArguments []string // the flags that a suggested command needs to reach the same group and servers
}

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

// addShared adds what all commands have in common to c and its subcommands. It sets the examples of the help, lets each
// duration flag accept days, as in "2d", and gives the on-call commands the --verbose flag.
func (t *tool) addShared(c *cobra.Command) {
	c.Example = "  dedupctl " + strings.Join(examples[c.Name()], "\n  dedupctl ")
	if c.GroupID == "operate" && c.Name() != "serve" {
		c.Flags().BoolVar(&t.verboseFlag, "verbose", false, "also print details, and caveats that are unlikely to apply")
	}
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

// read returns the content of a file, or of the standard input for "-".
func (t *tool) read(file string) ([]byte, error) {
	if file == "-" {
		return io.ReadAll(t.stdin)
	}
	return os.ReadFile(file)
}

// readBody reads a message's body. It keeps a byte order mark, because the body may be binary, and because a
// consumer sees the mark too.
func (t *tool) readBody(file string) ([]byte, error) {
	body, err := t.read(file)
	if !bytes.Equal(body, textfile.Decode(body)) {
		t.warn(errors.New("the file starts with a byte order mark, which is kept as part of the body; if your editor " +
			"or shell added it, save the file as UTF-8 without BOM"))
	}
	return body, err
}

// flagError turns a mistake in the flags into a usageError.
func flagError(c *cobra.Command, err error) error {
	text := c.Name() + ": " + err.Error()
	if _, unknown := errors.AsType[*pflag.NotExistError](err); unknown && strings.Contains(c.Use, "ID") {
		text += "; if the ID starts with a dash, put it last, after --"
	}
	return usageError(text)
}

// run executes the command line and returns the exit code.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer, env []string) int {
	t := &tool{stdin: stdin, stdout: safeWriter{stdout}, stderr: safeWriter{stderr}, env: env}
	root := t.root()
	args = twoDashes(root, args)
	root.SetArgs(args)
	return t.report(root.ExecuteContext(ctx), secretsOf(args))
}

// secretArgument matches a password in a URL, in a DSN, after its name, or after -p as in the mysql client.
var secretArgument = regexp.MustCompile(
	`(://).+(@)|(:).+(@(?:tcp|unix)\()|(?i:(password|secret_key|dsn)([=:])).+|^(-p)[^=:]+$`)

// secretsOf returns a replacer that hides the passwords of the command line in error messages.
func secretsOf(args []string) *strings.Replacer {
	var pairs []string
	for _, arg := range args {
		for _, found := range secretArgument.FindAllString(arg, -1) {
			hidden := secretArgument.ReplaceAllString(found, "$1$3$5$6$7…$2$4")
			quoted := strconv.Quote(found)
			pairs = append(pairs, found, hidden, quoted[1:len(quoted)-1], hidden)
		}
	}
	return strings.NewReplacer(pairs...)
}

// twoDashes rewrites long flags with one dash, such as -config, to two dashes. Cobra would otherwise read -config as
// -c onfig.
func twoDashes(root *cobra.Command, args []string) []string {
	c, _, _ := root.Find(args) // an unknown command is reported later, by Execute
	c.InitDefaultHelpFlag()
	c.InitDefaultVersionFlag()
	args = slices.Clone(args)
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		name, _, hasValue := strings.Cut(strings.TrimLeft(args[i], "-"), "=")
		if f := c.Flags().Lookup(name); f != nil && args[i][0] == '-' {
			args[i] = "--" + strings.TrimLeft(args[i], "-")
			if !hasValue && f.NoOptDefVal == "" {
				i++ // skip the flag's value
			}
		}
	}
	return args
}

// newGroup returns a command that only contains subcommands.
func newGroup(use, short string, members ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Args: cobra.ArbitraryArgs}
	c.FParseErrWhitelist.UnknownFlags = true // report an unknown command rather than its flags
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return usageError("no command\n\n" + c.UsageString())
		}
		return usageError(fmt.Sprintf("unknown: %s\n\n%s", args[0], c.UsageString()))
	}
	c.AddCommand(members...)
	return c
}

// newVerb returns a command that calls run. It rejects extra arguments and missing required flags.
func newVerb(use, short string, run func(context.Context, []string) error, required ...string) *cobra.Command {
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
			return usageError(c.Name() + ": " + strings.Join(wrong, ", "))
		}
		return run(c.Context(), args)
	}}
}

// oneOf registers the names that shell completion offers for a flag, and accepts them in any letter case.
func oneOf[T ~string](c *cobra.Command, flag string, values ...T) {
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

// usageError is a mistake on the command line. It makes dedupctl exit with code 2.
type usageError string

func (e usageError) Error() string { return strings.TrimSuffix(string(e), "\n") }

// report prints an error, to the log if one is configured, and returns the matching exit code.
func (t *tool) report(err error, secrets *strings.Replacer) int {
	if err == nil {
		return exitDone
	}
	text := "dedupctl: " + t.completeCommands(secrets.Replace(strings.TrimSpace(err.Error())))
	var usage usageError
	var problems config.Problems
	switch {
	case strings.TrimSpace(err.Error()) == "": // see printedError
	case errors.As(err, &usage):
		fmt.Fprintln(t.stderr, "dedupctl: "+t.completeCommands(secrets.Replace(usage.Error())))
		return exitUsage
	case errors.Is(err, store.ErrInvalid) && t.log == nil:
		fmt.Fprintln(t.stderr, strings.ReplaceAll(text, store.ErrInvalid.Error()+": ", ""))
		return exitUsage
	case errors.As(err, &problems):
		fmt.Fprintln(t.stderr, secrets.Replace(problems.Error()))
		return exitUsage
	case t.log != nil:
		t.log.Error(text)
	default:
		fmt.Fprintln(t.stderr, text)
	}
	switch {
	case errors.Is(err, dedup.ErrDraining):
		return exitDraining
	case errors.Is(err, errIncomplete) && !isProblem(err):
		return exitIncomplete
	}
	return exitFailed
}
