// Package target finds the consumer group that an on-call command is about, reads the settings that its consumers have
// saved, and connects to its store and its broker. Start with [Session].
package target

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/broker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/storeadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/toolconfig"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/consumers"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Session finds the consumer group that a command is about, and connects to its store and its broker. It never prints.
// Call AddFlags on the zero value, parse the flags, call Load and then Learn. Call Close at the end.
type Session struct {
	// Config comes from the flags, the environment and the file, and is completed with the consumers' saved settings.
	Config config.Config

	// Unread has the errors that cause everything in the file but the store section to be ignored.
	Unread config.Problems

	// Application selects the keys: it is that of the flag or of the group, EveryApplication or "". A command may change
	// it before it calls Admin.
	Application string

	Known       consumers.Known // how the consumers' saved settings compare with the given ones
	Learned     bool            // Config has the settings of the selected group
	OtherClient bool            // that group uses package anylistener
	OverGRPC    bool            // that group uses package grpclistener

	Records store.Store    // nil if Learn could not connect to it
	Broker  inspect.Broker // nil until OpenBroker; a command may wrap it before it calls Admin

	sessionFlags
	learning
	given        config.Config // from the flags, the environment and the file
	readOnly     error         // why the web UI is read-only, apart from package ops's own reasons
	storeErr     error         // why the store cannot be used
	closeRecords func() error
	closeBroker  func() // nil if the broker keeps no connection
}

// sessionFlags are the flags that specify what a session connects to.
type sessionFlags struct {
	connection      toolconfig.Flags
	applicationFlag string
}

// EveryApplication is the value of --application that selects the keys of all applications.
const EveryApplication = "*"

// AddFlags adds the connection flags and --application to a command, and explains them at the end of its help.
func (s *Session) AddFlags(c *cobra.Command) {
	c.SetUsageTemplate(c.UsageTemplate() + "\n" + toolconfig.Help + "\n")
	s.connection.Register(c.Flags())
	c.Flags().StringVar(&s.applicationFlag, "application", "",
		"first part of the keys, or '*' for all (default: the group's application)")
}

// Arguments returns the flags that let another command reach the same group and servers, without passwords. For each
// password that it has left out, it returns the environment variable that can hold it.
func (s *Session) Arguments() (words, variables []string) {
	words, variables = s.connection.Arguments()
	if s.applicationFlag != "" {
		words = append(words, "--application", s.applicationFlag)
	}
	return words, variables
}

// DefaultApplication returns the application that another command selects if it gets the same arguments.
func (s *Session) DefaultApplication() string {
	return cmp.Or(s.applicationFlag, s.Config.KeyApplication())
}

// Load reads the file and the environment, and applies the flags to them.
func (s *Session) Load() (err error) {
	s.given, s.Unread, err = s.connection.Load()
	return err
}

// Close closes the connections to the broker and the store.
func (s *Session) Close() error {
	if s.closeBroker != nil {
		s.closeBroker()
	}
	if s.closeRecords == nil {
		return nil
	}
	return s.closeRecords()
}

// Admin connects to the store and returns an Admin for it. The Admin can replay only if OpenBroker ran before.
func (s *Session) Admin(ctx context.Context, changeLog *slog.Logger) (*ops.Admin, error) {
	o := ops.Options{Broker: s.Broker, ChangeLog: changeLog, Expected: s.query.Expected}
	if s.Application != EveryApplication {
		o.Application = s.Application
	}
	if s.SelectsOwnKeys() {
		o.Group = s.Config.Group()
	}
	o.ReadOnly = s.readOnly
	o.Topics = toolconfig.TopicNames(s.Config)
	records, err := s.openStore(ctx)
	if err != nil {
		return nil, err
	}
	return ops.New(records, o)
}

// openStore connects to the store once. Later calls get the same result.
func (s *Session) openStore(ctx context.Context) (store.Store, error) {
	if s.Records == nil && s.storeErr == nil {
		s.Records, s.closeRecords, s.storeErr = storeadmin.Open(ctx, s.Config.Store, s.wanted())
		s.storeErr = s.Config.Explain(s.storeErr)
	}
	return s.Records, s.storeErr
}

// wanted returns the consumers that the command is about.
func (s *Session) wanted() storeadmin.Wanted {
	named := status.GroupName{Namespace: s.given.RocketMQ.Namespace, Name: s.given.Group()}
	return storeadmin.Wanted{Group: named, Applications: s.applications}
}

// SearchesShards reports whether the open store consists of shards.
func (s *Session) SearchesShards() bool {
	_, searches := store.As[contract.ShardSearcher](s.Records)
	return searches
}

// closeStore lets the next openStore connect again, with the current configuration.
func (s *Session) closeStore() {
	if s.closeRecords != nil {
		_ = s.closeRecords() // It was only read.
	}
	s.Records = nil
	s.closeRecords = nil
	s.storeErr = nil
}

// OpenBroker sets s.Broker, or returns why the tool cannot read the consumers' messages.
func (s *Session) OpenBroker(ctx context.Context) error {
	if s.Broker != nil {
		return nil
	}
	if err := s.WhyNoBroker(); err != nil {
		return err
	}
	records, _ := s.openStore(ctx) // the broker works without it, and Admin reports the error
	if err := s.newBroker(records); err != nil || len(s.functions) == 0 {
		return err
	}
	s.Broker = &listedBroker{
		Broker: s.Broker, records: records, application: s.Config.KeyApplication(), functions: s.functions,
	}
	return nil
}

// newBroker sets s.Broker. The store may be nil.
func (s *Session) newBroker(records store.Store) (err error) {
	switch {
	case s.Config.UsesKafka():
		s.Broker, s.closeBroker, err = broker.NewKafka(s.listenerConfig(), records)
	case s.OverGRPC:
		s.Broker, err = broker.NewGRPC(s.listenerConfig(), records)
	default:
		s.Broker, err = broker.NewRocketMQ(s.listenerConfig(), records)
	}
	return err
}

// listenerConfig returns the configuration of the listener that computes keys for the tool. Some values that consumers
// may have are rejected in a file, so it leaves out those that make no difference to a key.
func (s *Session) listenerConfig() config.Config {
	c := s.Config
	if !s.Learned {
		return c
	}
	c.Store.Type = "memory" // The listener gets the store that is open.
	c.Topics = slices.Clone(c.Topics)
	for i := range c.Topics {
		c.Topics[i].Tags = ""
	}
	return c
}

const errNoBroker cli.UsageError = "the broker address is required: " + toolconfig.AddBroker

// ErrOtherClient is the reason why the tool has no broker for a group that uses package anylistener.
const ErrOtherClient cli.UsageError = "the consumers use another client through package anylistener, so dedupctl " +
	"cannot access their retries and dead letters"

// WhyNoBroker returns why the tool cannot read the consumers' messages, or nil if it can.
func (s *Session) WhyNoBroker() error {
	switch {
	case s.Unread != nil:
		return s.Unread
	case !toolconfig.NamesBroker(s.Config) && s.OtherClient:
		return ErrOtherClient
	case !toolconfig.NamesBroker(s.Config):
		return errNoBroker
	case !s.Learned && len(s.Config.Topics) == 0 && s.storeErr != nil:
		//nolint:errorlint // The store's error must not set the exit code.
		return fmt.Errorf("the topics are unknown: %v", s.storeErr)
	case s.Known.UnknownGroup != nil, s.Known.Undecided != nil:
		return s.Known.Doubt()
	case len(s.Config.Topics) == 0:
		return errors.New("the topics are unknown: no consumer has registered any in this store")
	}
	c := s.listenerConfig()
	problems := s.connection.AsSource(toolconfig.ProblemsOf(c.Validate()))
	if problems == nil && !s.OverGRPC {
		problems, _ = broker.CheckListener(c)
	}
	if problems != nil {
		return problems
	}
	return nil
}

// SelectsOwnKeys reports whether the command selects the keys of the session's group, alone or among all others.
func (s *Session) SelectsOwnKeys() bool {
	return s.Application == EveryApplication || s.Application == s.Config.KeyApplication()
}

// Consumes reports whether a key can belong to one of the consumers' messages.
func (s *Session) Consumes(k store.Key) bool {
	own := store.Key{Application: s.Config.KeyApplication()}.Bounded()
	onlyFile := !s.Learned && len(s.Config.Topics) > 0
	if onlyFile && own.Application != k.Bounded().Application {
		return false
	}
	return s.Known.Consumes(k, toolconfig.TopicNames(s.Config))
}

// WhyNoChange returns why a command that changes data must not start, or nil.
func (s *Session) WhyNoChange() error {
	if s.Known.Rejection() == nil && errors.Is(s.storeErr, storeadmin.ErrNoFirstShard) {
		return s.storeErr
	}
	return s.Known.Rejection()
}

// CanReplay reports whether "dedupctl replay" can reach the consumers. Where it cannot, it is not suggested.
func (s *Session) CanReplay() bool { return s.Known.Rejection() == nil && s.WhyNoReplay() == nil }

// WhyNoReplay returns why "dedupctl replay" cannot reach the consumers, or nil.
func (s *Session) WhyNoReplay() error {
	const instead = "publish the message again, or move it back into its queue; a done key is then skipped, unless you " +
		"first forget it"
	err := s.WhyNoBroker()
	switch {
	case s.OtherClient:
		return ErrOtherClient + ": " + instead
	case errors.Is(err, errNoBroker) && !s.Learned:
		return errNoBroker + ". If the consumers use another client, " + instead
	case err == nil && s.unconfirmed != nil:
		return cli.UsageError(catalog.Tool.Text(s.unconfirmed))
	}
	return err
}

// CanAudit reports whether "dedupctl audit" can check a topic, or all for "". Where it cannot, it is not suggested.
func (s *Session) CanAudit(topic string) bool {
	return !s.OverGRPC && s.Known.Doubt() == nil && s.WhyNoBroker() == nil && len(s.TopicsWithFunctions(topic)) == 0
}

// TopicsWithFunctions returns the sorted topics whose key or fingerprint is a Go function, which the tool cannot
// compute. It looks only at the given topic, or at all for "".
func (s *Session) TopicsWithFunctions(topic string) []string {
	names := slices.Sorted(maps.Keys(s.functions))
	if topic != "" {
		names = slices.DeleteFunc(names, func(name string) bool { return name != topic })
	}
	return names
}
