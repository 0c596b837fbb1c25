package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/storeadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/consumers"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// session finds the consumer group that a command is about, and connects to its store and its broker. It never prints.
// Call addFlags on the zero value, parse the flags, call load and then learn. Call close at the end.
type session struct {
	// config comes from the flags, the environment and the file, and is completed with the consumers' saved settings.
	config config.Config

	// unread has the errors that cause everything in the file but the store section to be ignored.
	unread config.Problems

	// application selects the keys: it is that of the flag or of the group, everyApplication or "". A command may change
	// it before it calls admin.
	application string

	known       consumers.Known // how the consumers' saved settings compare with the given ones
	learned     bool            // config has the settings of the selected group
	otherClient bool            // that group uses package anylistener
	overGRPC    bool            // that group uses package grpclistener

	records store.Store    // nil if learn could not connect to it
	broker  inspect.Broker // nil until openBroker; a command may wrap it before it calls admin

	sessionFlags
	learning
	given        config.Config // from the flags, the environment and the file
	readOnly     error         // why the web UI is read-only, apart from package admin's own reasons
	storeErr     error         // why the store cannot be used
	closeRecords func() error
	closeBroker  func() // nil if the broker keeps no connection
}

// sessionFlags are the flags that specify what a session connects to.
type sessionFlags struct {
	connection      connectionFlags
	applicationFlag string
}

// everyApplication is the value of --application that selects the keys of all applications.
const everyApplication = "*"

// addFlags adds the connection flags and --application to a command, and explains them at the end of its help.
func (s *session) addFlags(c *cobra.Command) {
	c.SetUsageTemplate(c.UsageTemplate() + "\n" + connectionHelp + "\n")
	s.connection.register(c.Flags())
	c.Flags().StringVar(&s.applicationFlag, "application", "",
		"first part of the keys, or '*' for all (default: the group's application)")
}

// arguments returns the flags that let another command reach the same group and servers, without passwords. For each
// password that it has left out, it returns the environment variable that can hold it.
func (s *session) arguments() (words, variables []string) {
	words, variables = s.connection.arguments()
	if s.applicationFlag != "" {
		words = append(words, "--application", s.applicationFlag)
	}
	return words, variables
}

// defaultApplication returns the application that another command selects if it gets the same arguments.
func (s *session) defaultApplication() string {
	return cmp.Or(s.applicationFlag, s.config.KeyApplication())
}

// load reads the file and the environment, and applies the flags to them.
func (s *session) load() (err error) {
	s.given, s.unread, err = s.connection.load()
	return err
}

func (s *session) close() error {
	if s.closeBroker != nil {
		s.closeBroker()
	}
	if s.closeRecords == nil {
		return nil
	}
	return s.closeRecords()
}

// admin connects to the store and returns an Admin for it. The Admin can replay only if openBroker ran before.
func (s *session) admin(ctx context.Context, changeLog *slog.Logger) (*ops.Admin, error) {
	o := ops.Options{Broker: s.broker, ChangeLog: changeLog, Expected: ops.ExpectedSettings(s.query.Expected)}
	if s.application != everyApplication {
		o.Application = s.application
	}
	if s.selectsOwnKeys() {
		o.Group = s.config.Group()
	}
	o.ReadOnly = s.readOnly
	o.Topics = topicNames(s.config)
	records, err := s.openStore(ctx)
	if err != nil {
		return nil, err
	}
	return ops.New(records, o)
}

// openStore connects to the store once. Later calls get the same result.
func (s *session) openStore(ctx context.Context) (store.Store, error) {
	if s.records == nil && s.storeErr == nil {
		s.records, s.closeRecords, s.storeErr = storeadmin.Open(ctx, s.config.Store, s.wanted())
		s.storeErr = s.config.Explain(s.storeErr)
	}
	return s.records, s.storeErr
}

// wanted returns the consumers that the command is about.
func (s *session) wanted() storeadmin.Wanted {
	named := status.GroupName{Namespace: s.given.RocketMQ.Namespace, Name: s.given.Group()}
	return storeadmin.Wanted{Group: named, Applications: s.applications}
}

// searchesShards reports whether the open store consists of shards.
func (s *session) searchesShards() bool {
	_, searches := store.As[contract.ShardSearcher](s.records)
	return searches
}

// closeStore lets the next openStore connect again, with the current configuration.
func (s *session) closeStore() {
	if s.closeRecords != nil {
		_ = s.closeRecords() // It was only read.
	}
	s.records = nil
	s.closeRecords = nil
	s.storeErr = nil
}

// openBroker sets s.broker, or returns why the tool cannot read the consumers' messages.
func (s *session) openBroker(ctx context.Context) error {
	if s.broker != nil {
		return nil
	}
	if err := s.whyNoBroker(); err != nil {
		return err
	}
	records, _ := s.openStore(ctx) // the broker works without it, and admin reports the error
	if err := s.newBroker(records); err != nil || len(s.functions) == 0 {
		return err
	}
	s.broker = &listedBroker{
		Broker: s.broker, records: records, application: s.config.KeyApplication(), functions: s.functions,
	}
	return nil
}

// newBroker sets s.broker. The store may be nil.
func (s *session) newBroker(records store.Store) (err error) {
	switch {
	case s.config.UsesKafka():
		s.broker, s.closeBroker, err = kafkaBroker(s.listenerConfig(), records)
	case s.overGRPC:
		s.broker, err = grpcBroker(s.listenerConfig(), records)
	default:
		s.broker, err = rocketMQBroker(s.listenerConfig(), records)
	}
	return err
}

// listenerConfig returns the configuration of the listener that computes keys for the tool. Some values that consumers
// may have are rejected in a file, so it leaves out those that make no difference to a key.
func (s *session) listenerConfig() config.Config {
	c := s.config
	if !s.learned {
		return c
	}
	c.Store.Type = "memory" // The listener gets the store that is open.
	c.Topics = slices.Clone(c.Topics)
	for i := range c.Topics {
		c.Topics[i].Tags = ""
	}
	return c
}

const (
	errNoBroker    usageError = "the broker address is required: " + addBroker
	errOtherClient usageError = "the consumers use another client through package anylistener, so dedupctl cannot " +
		"access their retries and dead letters"
)

// whyNoBroker returns why the tool cannot read the consumers' messages, or nil if it can.
func (s *session) whyNoBroker() error {
	switch {
	case s.unread != nil:
		return s.unread
	case !namesBroker(s.config) && s.otherClient:
		return errOtherClient
	case !namesBroker(s.config):
		return errNoBroker
	case !s.learned && len(s.config.Topics) == 0 && s.storeErr != nil:
		//nolint:errorlint // The store's error must not set the exit code.
		return fmt.Errorf("the topics are unknown: %v", s.storeErr)
	case s.known.UnknownGroup != nil, s.known.Undecided != nil:
		return s.known.Doubt()
	case len(s.config.Topics) == 0:
		return errors.New("the topics are unknown: no consumer has registered any in this store")
	}
	c := s.listenerConfig()
	problems := s.connection.asSource(problemsOf(c.Validate()))
	if problems == nil && !s.overGRPC {
		problems, _ = checkListener(c)
	}
	if problems != nil {
		return problems
	}
	return nil
}

// selectsOwnKeys reports whether the command selects the keys of the session's group, alone or among all others.
func (s *session) selectsOwnKeys() bool {
	return s.application == everyApplication || s.application == s.config.KeyApplication()
}

// consumes reports whether a key can belong to one of the consumers' messages.
func (s *session) consumes(k store.Key) bool {
	own := store.Key{Application: s.config.KeyApplication()}.Bounded()
	onlyFile := !s.learned && len(s.config.Topics) > 0
	if onlyFile && own.Application != k.Bounded().Application {
		return false
	}
	return s.known.Consumes(k, topicNames(s.config))
}

// whyNoChange returns why a command that changes data must not start, or nil.
func (s *session) whyNoChange() error {
	if s.known.Rejection() == nil && errors.Is(s.storeErr, storeadmin.ErrNoFirstShard) {
		return s.storeErr
	}
	return s.known.Rejection()
}

// canReplay reports whether "dedupctl replay" can reach the consumers. Where it cannot, it is not suggested.
func (s *session) canReplay() bool { return s.known.Rejection() == nil && s.whyNoReplay() == nil }

// whyNoReplay returns why "dedupctl replay" cannot reach the consumers, or nil.
func (s *session) whyNoReplay() error {
	const instead = "publish the message again, or move it back into its queue; a done key is then skipped, unless you " +
		"first forget it"
	err := s.whyNoBroker()
	switch {
	case s.otherClient:
		return errOtherClient + ": " + instead
	case errors.Is(err, errNoBroker) && !s.learned:
		return errNoBroker + ". If the consumers use another client, " + instead
	case err == nil && s.unconfirmed != nil:
		return usageError(s.unconfirmed.Error())
	}
	return err
}

// canAudit reports whether "dedupctl audit" can check a topic, or all for "". Where it cannot, it is not suggested.
func (s *session) canAudit(topic string) bool {
	return !s.overGRPC && s.known.Doubt() == nil && s.whyNoBroker() == nil && len(s.topicsWithFunctions(topic)) == 0
}

// topicsWithFunctions returns the sorted topics whose key or fingerprint is a Go function, which the tool cannot
// compute. It looks only at the given topic, or at all for "".
func (s *session) topicsWithFunctions(topic string) []string {
	names := slices.Sorted(maps.Keys(s.functions))
	if topic != "" {
		names = slices.DeleteFunc(names, func(name string) bool { return name != topic })
	}
	return names
}
