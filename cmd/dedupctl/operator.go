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
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/storeadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// operator holds the flags and connections of the subcommands that read or change keys, such as get and replay.
type operator struct {
	*tool
	file, application, format string
	changeLogFile             string

	config     config.Config // if the file has mistakes, only its Store is loaded
	incomplete error         // why the file is not a valid consumer configuration, or nil
	noBroker   bool          // the file names no broker; only doctor reports its other mistakes
	broker     admin.Broker  // nil until openBroker
	closers    []func() error
	records    store.Store
	storeErr   error // why the store could not be opened
}

// everyApplication is the value of --application that selects the keys of all applications.
const everyApplication = "*"

const (
	errNoKeyGiven    usageError = "KEY is missing: give a business ID such as an order number, or a key from the log"
	errNoApplication usageError = "--application is missing: the file names no group or has mistakes, " +
		"and others may share the store"
	errNoBroker usageError = "replay needs the broker, and the file names none: " + addBroker + ". If the consumer " +
		"uses another client, replay cannot reach it: publish the message again; a done key is then skipped, " +
		"unless you first use forget --force"
)

const addBroker = "add rocketmq.name_servers or kafka.brokers, and the topics with their keys"

// operation is the body of a subcommand that reads or changes keys, such as get or replay.
type operation func(ctx context.Context, op *operator, args []string) error

// operate returns a subcommand that loads the configuration, calls run, and closes the connections.
func (t *tool) operate(use, short string, run operation) (*cobra.Command, *operator) {
	s := &operator{tool: t}
	c := newVerb(use, short, func(ctx context.Context, args []string) (err error) {
		if err := s.checkFormat(); err != nil {
			return err
		}
		if err := s.load(); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, s.close()) }()
		return run(ctx, s, args)
	}, "config")
	c.GroupID = "operate"
	c.PreRunE = refuseEmpty
	c.Flags().StringVarP(&s.file, "config", "c", "", "configuration `FILE`; only messages need more than its store")
	c.Flags().StringVar(&s.application, "application", "",
		"first part of the keys, or '*' for all (default: that of the configuration)")
	s.outputFlag(c)
	return c, s
}

func (op *operator) close() (err error) {
	for _, end := range slices.Backward(op.closers) {
		err = errors.Join(err, end())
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

func (op *operator) load() error {
	open.LogTo(slog.New(slog.DiscardHandler)) // the clients' logs would only repeat the returned error
	c, problems, unread := loadPartly(op.file)
	if err := inSections(problems, wholeFile, "store"); err != nil {
		return err
	}
	if problems == nil {
		problems, _ = checkListener(c)
	}
	if problems != nil {
		op.incomplete = problems
	}
	op.config = c
	op.noBroker = unread == nil && len(c.RocketMQ.NameServers)+len(c.Kafka.Brokers) == 0
	if problems != nil && !op.noBroker {
		op.config = config.Default()
		op.config.Store = c.Store
	}
	op.application = cmp.Or(op.application, op.config.KeyApplication())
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
		var closeRecords func() error
		op.records, closeRecords, op.storeErr = storeadmin.Open(ctx, op.config.Store)
		op.storeErr = op.config.Explain(op.storeErr)
		if op.storeErr == nil {
			op.closers = append(op.closers, closeRecords)
		}
	}
	return op.records, op.storeErr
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
	return cmp.Or(longest, op.config.Defaults.Retention)
}

// retentions returns the retention of each topic of the file.
func (op *operator) retentions() map[string]time.Duration {
	byTopic := map[string]time.Duration{}
	for _, t := range op.config.Topics {
		byTopic[t.Name] = op.config.PolicyOf(t).Retention
	}
	return byTopic
}

func (op *operator) openBroker(ctx context.Context) error {
	switch {
	case op.broker != nil:
		return nil
	case op.noBroker:
		return errNoBroker
	case op.incomplete != nil:
		return op.incomplete
	}
	records, _ := op.openStore(ctx) // the broker works without it, and admin reports the error
	return op.newBroker(records)
}

// newBroker sets op.broker. The store may be nil.
func (op *operator) newBroker(records store.Store) error {
	if op.config.UsesKafka() {
		return op.openKafka(records)
	}
	b, err := rocketMQBroker(op.config, records)
	if err == nil {
		op.broker = b
	}
	return err
}
