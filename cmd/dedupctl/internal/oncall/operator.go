// Package oncall has the commands of dedupctl that read or change the records and dead letters of a consumer group,
// such as get, stuck, replay and serve. Each is built by newCommand.
package oncall

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/target"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// operator holds what the subcommands that read or change keys, such as get and replay, have in common: a session and
// the methods that print their results.
type operator struct {
	*cli.Tool
	operatorFlags
	session *target.Session

	changeLogs []*os.File // opened by admin

	meaning    ops.Meaning // of the argument; set by learn
	errMeaning error       // why the meaning is unknown

	checker *ops.Checker // set by deadLetters
	fields  *ops.Fields  // if it is set, deadLetters fills it
	printed []string     // see printOnce
}

// operatorFlags are the flags that control where and how an operator writes.
type operatorFlags struct {
	formats       []string // that the command supports
	format        string
	verboseFlag   bool
	changeLogFile string
}

const (
	errNoKeyGiven    cli.UsageError = "KEY is required: pass a business ID such as an order number, or a key from the log"
	errNoApplication cli.UsageError = "--group is required, because other groups may share the store"
)

// operation is the body of a subcommand that reads or changes keys, such as get or replay.
type operation func(ctx context.Context, op *operator, args []string) error

// HelpGroup is the ID of the cobra.Group under which the help lists the on-call commands.
const HelpGroup = "operate"

// command describes an on-call command.
type command struct {
	use, short string
	run        operation
	keys       *keySelector // nil unless the argument is a business ID or a full key
	onlyIDs    bool         // The command rejects a full key.

	// readOnly is set if the command changes no record and sends no message. Any other command is rejected while the
	// consumers' settings are missing or contradicted, so leaving the field out is safe.
	readOnly bool

	// checksSettings is set if the command starts despite such settings, because it reports them itself. If it also
	// changes data, it must reject each change itself.
	checksSettings bool

	noVerbose bool // The command has no --verbose flag.
	csv       bool // The command supports -o csv.
}

// newCommand returns a subcommand that discovers the consumers' settings, calls cmd.run, and closes the connections.
func newCommand(t *cli.Tool, cmd command) (*cobra.Command, *operator) {
	op := &operator{Tool: t, session: new(target.Session)}
	c := cli.NewVerb(cmd.use, cmd.short, func(ctx context.Context, args []string) (err error) {
		for _, id := range args {
			op.Warn(checkPadding(id))
		}
		if err := op.load(); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, op.close()) }()
		if err := op.learn(ctx, cmd, args); err != nil {
			return err
		}
		if err := op.admit(cmd); err != nil {
			return err
		}
		if cmd.readOnly {
			return op.inspect(ctx, cmd.run, args)
		}
		return cmd.run(ctx, op, args)
	})
	c.GroupID = HelpGroup
	c.PreRunE = rejectEmpty
	op.session.AddFlags(c)
	op.formats = []string{"table", "json"}
	usage := "`FORMAT`: table, or json with one object per line"
	if cmd.csv {
		op.formats = append(op.formats, "csv")
		usage = "`FORMAT`: table, json with one object per line, or csv for a spreadsheet"
	}
	c.Flags().StringVarP(&op.format, "output", "o", "table", usage)
	cli.OneOf(c, "output", op.formats...)
	if !cmd.noVerbose {
		c.Flags().BoolVar(&op.verboseFlag, "verbose", false, "also print details, and caveats that are unlikely to apply")
	}
	return c, op
}

// inspect runs a read-only command. If it fails, it exits with code 4, so that a script does not mistake a server that
// is down for a finding such as "no record".
func (op *operator) inspect(ctx context.Context, run operation, args []string) error {
	err := run(ctx, op, args)
	if err == nil && op.session.Known.MissingShards != nil { // The command has warned of them.
		err = cli.Printed(cli.ErrIncomplete)
	}
	if cli.IsProblem(err) || errors.Is(err, cli.ErrIncomplete) || errors.Is(err, store.ErrInvalid) {
		return err
	}
	return verdict("", err)
}

// load checks the flags, and reads the file and the environment.
func (op *operator) load() error {
	if !slices.Contains(op.formats, op.format) {
		return cli.UsageError("-o must be " + strings.Join(op.formats, " or "))
	}
	open.LogTo(slog.New(slog.DiscardHandler)) // the clients' logs would only repeat the returned error
	if err := op.session.Load(); err != nil {
		return err
	}
	var variables []string
	op.CommonArguments, variables = op.session.Arguments()
	for _, name := range variables {
		op.Warn(fmt.Errorf("a password on the command line is visible to other users: set %s instead "+
			"(suggested commands omit the password)", name))
	}
	return nil
}

// learn reads the consumers' settings, and finds out whether the argument is a full key or a business ID. A full key
// also selects the consumers of its application.
func (op *operator) learn(ctx context.Context, cmd command, args []string) error {
	if cmd.keys == nil || len(args) == 0 {
		return op.session.Learn(ctx, "")
	}
	k, _ := store.ParseKey(args[0]) // Any other argument gives the zero key.
	if err := op.session.Learn(ctx, k.Application); err != nil || strings.Count(args[0], ":") < 3 {
		return err
	}
	a, err := op.session.Admin(ctx, nil)
	if err != nil {
		op.meaning.Key = k
		return nil //nolint:nilerr // The command gets the same error, after it has checked its flags.
	}
	op.meaning, op.errMeaning = a.Interpret(ctx, cmd.keys.Topic, args[0])
	switch {
	case cmd.onlyIDs && op.meaning.IsAmbiguous():
		op.meaning = ops.Meaning{Note: catalog.MatchedAsID}
	case errors.Is(op.meaning.Note, catalog.TreatedAsID) && op.session.Application == "" && cmd.keys.Topic == "":
		// Without a group, nothing shows that this is the right store, so an unknown application must be reported.
		op.meaning = ops.Meaning{Key: k}
		op.Note(errors.New("nothing matches the argument, so it is treated as a full key: if it is a business ID, " +
			"add --group"))
	}
	if op.errMeaning != nil || op.meaning.IsKey() || k.Application == "" {
		return nil
	}
	return op.session.Relearn(ctx)
}

// admit returns an error if a command must not run, because the consumers' settings are missing or contradicted.
func (op *operator) admit(cmd command) error {
	switch {
	case cmd.checksSettings:
		return nil
	case !cmd.readOnly && op.session.WhyNoChange() != nil:
		return cli.UsageError("nothing was changed, because " + op.Text(op.session.WhyNoChange()))
	case op.session.Known.UnknownGroup != nil:
		return verdict("", op.session.Known.UnknownGroup)
	}
	op.Warn(op.session.Known.Contradiction)
	return nil
}

// admin returns the Admin of the session, with the change log that the flags ask for.
func (op *operator) admin(ctx context.Context) (*ops.Admin, error) {
	changeLog := cli.NewLogger(op.Stderr, op.session.Config.Log.Format, slog.LevelInfo)
	if op.changeLogFile != "" {
		f, err := openChangeLog(op.changeLogFile)
		if err != nil {
			return nil, fmt.Errorf("--change-log: %w", err)
		}
		op.changeLogs = append(op.changeLogs, f)
		changeLog = cli.NewLogger(f, "json", slog.LevelInfo)
	}
	return op.session.Admin(ctx, changeLog)
}

// deadLetters lists the open dead letters. It reads the dead-letter queue too, if it can reach the broker.
func (op *operator) deadLetters(ctx context.Context, s ops.Selection) (*ops.Admin, ops.DeadLetters, error) {
	errBroker := op.tryBroker(ctx)
	a, err := op.admin(ctx)
	if err != nil {
		return nil, ops.DeadLetters{}, err
	}
	dead, err := op.readDeadLetters(ctx, a, s, errBroker)
	return a, dead, err
}

// tryBroker opens the broker, or returns why the dead-letter queue cannot be read.
func (op *operator) tryBroker(ctx context.Context) error {
	if err := op.session.WhyNoBroker(); err != nil {
		return err
	}
	if !op.session.SelectsOwnKeys() {
		return errors.New("--application does not match the group's application")
	}
	return op.session.OpenBroker(ctx)
}

// readDeadLetters is the last step of deadLetters. errBroker is the result of tryBroker.
func (op *operator) readDeadLetters(
	ctx context.Context, a *ops.Admin, s ops.Selection, errBroker error,
) (ops.DeadLetters, error) {
	dead, err := a.WithFields(op.fields).DeadLetters(ctx, s)
	op.checker = a.Checker(dead)
	for _, group := range dead.OtherGroups {
		op.Warn(fmt.Errorf("another group shares the application and also has open dead letters: to see them, use "+
			"--group %s", printable.ShellWord(group)))
	}
	if errBroker != nil && !errors.Is(errBroker, target.ErrOtherClient) {
		// The error is not wrapped, because a wrapped configuration error would change the exit code.
		dead.Unseen = errors.Join(dead.Unseen, errors.New(catalog.Tool.Text(errBroker)))
	}
	return dead, err
}

func (op *operator) close() (err error) {
	for _, f := range op.changeLogs {
		err = errors.Join(err, f.Close())
	}
	return errors.Join(err, op.session.Close())
}

// rejectEmpty rejects flags with an empty value, so that an unset variable in a script cannot select all keys.
func rejectEmpty(c *cobra.Command, _ []string) (err error) {
	c.Flags().Visit(func(f *pflag.Flag) {
		if f.Value.String() == "" {
			err = cli.UsageError("--" + f.Name + " must not be empty: set a value, or omit the flag")
		}
	})
	return err
}
