package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/saved"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/storeadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// operator holds the flags and connections of the subcommands that read or change keys, such as get and replay.
type operator struct {
	*tool
	operatorFlags

	given  config.Config   // what the flags, the environment and the file say
	unread config.Problems // the mistakes for which only the store of the file is used
	config config.Config   // given, completed with the settings that consumers have saved
	consumers

	application string // whose keys the command selects: that of the flag or of the group, everyApplication or ""

	records      store.Store // nil until openStore
	closeRecords func() error
	storeErr     error          // why the store cannot be used
	broker       inspect.Broker // nil until openBroker
	closers      []func() error
}

// operatorFlags are the flags that several of these subcommands have.
type operatorFlags struct {
	connection          connectionFlags
	application, format string
	changeLogFile       string
}

// everyApplication is the value of --application that selects the keys of all applications.
const everyApplication = "*"

const (
	errNoKeyGiven    usageError = "KEY is missing: give a business ID such as an order number, or a key from the log"
	errNoApplication usageError = "--group is missing, and others may share the store"
)

// operation is the body of a subcommand that reads or changes keys, such as get or replay.
type operation func(ctx context.Context, op *operator, args []string) error

// operate returns a subcommand that finds out the consumers' settings, calls run, and closes the connections.
func (t *tool) operate(use, short string, run operation) (*cobra.Command, *operator) {
	op := &operator{tool: t}
	var c *cobra.Command
	c = newVerb(use, short, func(ctx context.Context, args []string) (err error) {
		if err := op.load(); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, op.close()) }()
		if err := op.learn(ctx, applicationIn(args)); err != nil {
			return err
		}
		if err := op.admit(c); err != nil {
			return err
		}
		return run(ctx, op, args)
	})
	c.GroupID = "operate"
	c.PreRunE = refuseEmpty
	c.SetUsageTemplate(c.UsageTemplate() + "\n" + connectionHelp + "\n")
	op.connection.register(c.Flags())
	c.Flags().StringVar(&op.operatorFlags.application, "application", "",
		"first part of the keys, or '*' for all (default: that of the group)")
	op.outputFlag(c)
	return c, op
}

// applicationIn returns the application of an argument that is a whole key, or "".
func applicationIn(args []string) string {
	if len(args) == 0 {
		return ""
	}
	k, _ := store.ParseKey(args[0]) // Any other argument gives the zero key.
	return k.Application
}

// admit returns an error if a command must not run, because the consumers' settings are missing or contradicted.
func (op *operator) admit(c *cobra.Command) error {
	changes := c.Flags().Lookup("reason") != nil
	switch {
	case c.Name() == "doctor", c.Name() == "serve": // They show all of it themselves.
		return nil
	case changes && op.refusal() != nil:
		return usageError("nothing was changed, because " + op.refusal().Error())
	case op.unknownGroup != nil:
		return verdict("", op.unknownGroup)
	}
	op.warn(op.contradiction)
	return nil
}

func (op *operator) close() (err error) {
	for _, end := range slices.Backward(op.closers) {
		err = errors.Join(err, end())
	}
	if op.closeRecords != nil {
		err = errors.Join(err, op.closeRecords())
	}
	return err
}

func (op *operator) outputFlag(c *cobra.Command) {
	c.Flags().StringVarP(&op.format, "output", "o", "table", "`FORMAT`: table, or json with one object a line")
	complete(c, "output", "table", "json")
}

func (op *operator) checkFormat() error {
	if op.format != "table" && op.format != "json" {
		return usageError("-o wants table or json")
	}
	return nil
}

// refuseEmpty rejects flags with an empty value, so that an unset variable in a script cannot select all keys.
func refuseEmpty(c *cobra.Command, _ []string) (err error) {
	c.Flags().Visit(func(f *pflag.Flag) {
		if f.Value.String() == "" {
			err = usageError("--" + f.Name + " is empty: give it a value, or leave it out")
		}
	})
	return err
}

// load checks the flags, and reads the file and the environment.
func (op *operator) load() (err error) {
	if err := op.checkFormat(); err != nil {
		return err
	}
	open.LogTo(slog.New(slog.DiscardHandler)) // the clients' logs would only repeat the returned error
	if op.given, op.unread, err = op.connection.load(); err != nil {
		return err
	}
	var variables []string
	op.commonArguments, variables = op.connection.arguments()
	if application := op.operatorFlags.application; application != "" {
		op.commonArguments = append(op.commonArguments, "--application", application)
	}
	for _, name := range variables {
		op.warn(fmt.Errorf("other users can see a password on the command line, and the commands that dedupctl "+
			"suggests leave it out: put it into %s", name))
	}
	return nil
}

// consumes reports whether the key's application, topic and tag match the configured consumer.
func (op *operator) consumes(k store.Key) bool {
	k = k.Bounded()
	for _, t := range op.config.Topics {
		for tag := range strings.SplitSeq(cmp.Or(t.Tags, "*"), "||") {
			tag = strings.TrimSpace(tag)
			if t.KeyWithoutTag || op.config.UsesKafka() {
				tag = ""
			}
			own := store.Key{Application: op.config.KeyApplication(), Topic: t.Name, Tag: tag}.Bounded()
			if own.Application == k.Application && own.Topic == k.Topic && (tag == "*" || own.Tag == k.Tag) {
				return true
			}
		}
	}
	return false
}

// admin connects to the store and returns an Admin for it. The Admin can replay only if openBroker ran before.
func (op *operator) admin(ctx context.Context) (*admin.Admin, error) {
	o := admin.Options{Broker: op.broker, ChangeLog: logger(op.stderr, op.config.Log.Format, slog.LevelInfo)}
	if op.application != everyApplication {
		o.Application = op.application
	}
	if op.application == everyApplication || op.application == op.config.KeyApplication() {
		o.Group = op.config.Group()
	}
	o.ReadOnly = op.refusal()
	o.Topics = topicNames(op.config)
	o.Retentions = op.retentions()
	o.Retentions[""] = op.config.PolicyOf(config.Topic{}).Retention
	if op.changeLogFile != "" {
		f, err := os.OpenFile(op.changeLogFile, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
		if err != nil {
			return nil, fmt.Errorf("--change-log: %w", err)
		}
		o.ChangeLog = logger(f, "json", slog.LevelInfo)
		op.closers = append(op.closers, f.Close)
	}
	records, err := op.openStore(ctx)
	if err != nil {
		return nil, err
	}
	return admin.New(records, o)
}

// openStore connects to the store once. Later calls get the same result.
func (op *operator) openStore(ctx context.Context) (store.Store, error) {
	if op.records == nil && op.storeErr == nil {
		op.records, op.closeRecords, op.storeErr = storeadmin.Open(ctx, op.config.Store)
		op.storeErr = op.config.Explain(op.storeErr)
	}
	return op.records, op.storeErr
}

// closeStore lets the next openStore connect again, with the current configuration.
func (op *operator) closeStore() {
	if op.closeRecords != nil {
		_ = op.closeRecords() // It was only read.
	}
	op.records = nil
	op.closeRecords = nil
	op.storeErr = nil
}

func (op *operator) changeLogFlag(c *cobra.Command) {
	c.Flags().StringVar(&op.changeLogFile, "change-log", "",
		"append the change log to `FILE`, as JSON (default: standard error)")
}

// longestRetention returns the longest retention of all topics. By default, mark-done keeps its record that long.
func (op *operator) longestRetention() (longest time.Duration) {
	for _, retention := range op.retentions() {
		longest = max(longest, retention)
	}
	return cmp.Or(max(longest, saved.LongestRetention(op.affected)), op.config.Defaults.Retention)
}

// retentions returns the retention of each topic.
func (op *operator) retentions() map[string]time.Duration {
	byTopic := map[string]time.Duration{}
	for _, t := range op.config.Topics {
		byTopic[t.Name] = op.config.PolicyOf(t).Retention
	}
	return byTopic
}

// openBroker sets op.broker, or returns why the tool cannot read the consumers' messages.
func (op *operator) openBroker(ctx context.Context) error {
	if op.broker != nil {
		return nil
	}
	if err := op.whyNoBroker(); err != nil {
		return err
	}
	records, _ := op.openStore(ctx) // the broker works without it, and admin reports the error
	if err := op.newBroker(records); err != nil || len(op.functions) == 0 {
		return err
	}
	op.broker = &listedBroker{
		Broker: op.broker, records: records, application: op.config.KeyApplication(), functions: op.functions,
	}
	return nil
}

// newBroker sets op.broker. The store may be nil.
func (op *operator) newBroker(records store.Store) error {
	if op.config.UsesKafka() {
		return op.openKafka(records)
	}
	b, err := rocketMQBroker(op.listenerConfig(), records)
	if err == nil {
		op.broker = b
	}
	return err
}
