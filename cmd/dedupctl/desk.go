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
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// operator holds the flags and connections that the on-call commands share, such as get, ls and replay.
type desk struct {
	*tool
	file, application, format string
	auditFile                 string

	config     config.Config // if the file is incomplete, only its Store is loaded
	incomplete error         // why the file is not a valid consumer configuration, or nil
	broker     broker        // nil until openBroker
	closers    []func() error
	records    store.Store
	storeErr   error // why the store could not be opened
}

// everyApplication is the value of --application that selects the keys of all applications.
const everyApplication = "*"

const (
	errNoKeyGiven    usageError = "KEY is missing: copy it from the log, or use --id"
	errNoApplication usageError = "--application is missing: the file describes no valid consumer, " +
		"and others may share the store"
)

// operation is the body of an on-call command.
type operation func(ctx context.Context, s *desk, args []string) error

// operate returns an on-call command that loads the configuration, calls run, and closes the connections.
func (t *tool) operate(use, short string, run operation) (*cobra.Command, *desk) {
	s := &desk{tool: t}
	c := newVerb(use, short, func(ctx context.Context, args []string) (err error) {
		if s.format != "table" && s.format != "json" {
			return usageError("-o wants table or json")
		}
		if err := s.load(); err != nil {
			return err
		}
		defer func() {
			for _, end := range slices.Backward(s.closers) {
				err = errors.Join(err, end())
			}
		}()
		return run(ctx, s, args)
	}, "config")
	c.GroupID, c.PreRunE = "operate", refuseEmpty
	c.Flags().StringVarP(&s.file, "config", "c", "", "configuration `FILE`; only replay needs more than its store")
	c.Flags().StringVar(&s.application, "application", "",
		"first part of the keys, or '*' for all (default: that of the configuration)")
	c.Flags().StringVarP(&s.format, "output", "o", "table", "`FORMAT`: table, or json with one object a line")
	complete(c, "output", "table", "json")
	return c, s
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

func (s *desk) load() (err error) {
	open.LogTo(slog.New(slog.DiscardHandler)) // the clients' logs would only repeat the returned error
	s.config, s.incomplete = config.Load(s.file)
	if s.incomplete != nil {
		s.config = config.Default()
		s.config.Store, err = config.LoadStore(s.file)
	}
	s.application = cmp.Or(s.application, s.config.KeyApplication())
	return err
}

// onlyStore reports whether the file describes only a store on purpose: it has neither topics nor a group.
func (s *desk) onlyStore() bool {
	problems, _ := errors.AsType[config.Problems](s.incomplete)
	missing := func(field string) bool {
		return slices.ContainsFunc(problems, func(p config.Problem) bool { return p.Field == field && p.Value == "" })
	}
	return missing("topics") && missing("rocketmq.group")
}

// consumes reports whether the key's application, topic and tag match the configured consumer.
func (s *desk) consumes(k store.Key) bool {
	k = k.Bounded()
	for _, t := range s.config.Topics {
		for tag := range strings.SplitSeq(cmp.Or(t.Tags, "*"), "||") {
			tag = strings.TrimSpace(tag)
			if t.KeyWithoutTag || s.config.UsesKafka() {
				tag = ""
			}
			own := store.Key{Application: s.config.KeyApplication(), Topic: t.Name, Tag: tag}.Bounded()
			if own.Application == k.Application && own.Topic == k.Topic && (tag == "*" || own.Tag == k.Tag) {
				return true
			}
		}
	}
	return false
}

// admin connects to the store and returns an Admin for it. For a replay, call openBroker first.
func (s *desk) admin(ctx context.Context) (*admin.Admin, error) {
	o := admin.Options{Broker: s.broker, Audit: logger(s.stderr, s.config.Log.Format, slog.LevelInfo)}
	if s.application != everyApplication {
		o.Application = s.application
	}
	for _, topic := range s.config.Topics {
		o.Topics = append(o.Topics, topic.Name)
	}
	if s.auditFile != "" {
		f, err := os.OpenFile(s.auditFile, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
		if err != nil {
			return nil, fmt.Errorf("--audit: %w", err)
		}
		o.Audit, s.closers = logger(f, "json", slog.LevelInfo), append(s.closers, f.Close)
	}
	records, err := s.openStore(ctx)
	if err != nil {
		return nil, err
	}
	return admin.New(records, o)
}

// openStore connects to the store once. Later calls get the same result.
func (s *desk) openStore(ctx context.Context) (store.Store, error) {
	if s.records == nil && s.storeErr == nil {
		var closeRecords func() error
		s.records, closeRecords, s.storeErr = open.Records(ctx, s.config.Store)
		if s.storeErr == nil {
			s.closers = append(s.closers, closeRecords)
		}
	}
	return s.records, s.storeErr
}

func (s *desk) auditFlag(c *cobra.Command) {
	c.Flags().StringVar(&s.auditFile, "audit", "", "append the audit lines to `FILE`, as JSON (default: standard error)")
}

// longestRetention returns the longest retention of all topics, which is the default for mark-done.
func (s *desk) longestKeep() (keep time.Duration) {
	for _, t := range s.config.Topics {
		keep = max(keep, s.config.PolicyOf(t).Retention)
	}
	return keep
}

// broker is the administration client of RocketMQ or Kafka.
type broker interface {
	admin.Broker
	Examine(context.Context) []admin.Finding
}

func (s *desk) openBroker(ctx context.Context) error {
	if s.incomplete != nil {
		return s.incomplete
	}
	records, _ := s.openStore(ctx) // the broker works without it, and admin reports the error
	if s.config.UsesKafka() {
		return s.openKafka(records)
	}
	var err error
	s.broker, err = open.Broker(s.config, records, open.Options{Decompress: decompress})
	return err
}

// keySelector holds the flags that select keys.
type choice struct {
	admin.Selection
	tag string
}

func (ch *choice) keyFlags(c *cobra.Command) {
	c.Flags().StringVar(&ch.Topic, "topic", "", "only keys of this `TOPIC`")
	c.Flags().StringVar(&ch.ID, "id", "", "only keys with this business `ID`, such as an order number")
}

func (ch *choice) tagFlag(c *cobra.Command) {
	c.Flags().StringVar(&ch.tag, "tag", "", "with --topic and --id: the `TAG`, which saves a search")
}

func (ch *choice) selectionFlags(c *cobra.Command) {
	ch.keyFlags(c)
	f := c.Flags()
	f.StringVar((*string)(&ch.Status), "status", "", fmt.Sprint("only keys with this `STATUS`: ", admin.Statuses()))
	f.StringVar(&ch.Error, "error", "", "only keys whose last error has this `CLASS`")
	f.DurationVar(&ch.OlderThan, "older-than", 0, "only keys that have had their status for so long")
	f.DurationVar(&ch.NewerThan, "newer-than", 0, "only keys that got their status within this time")
	complete(c, "status", admin.Statuses()...)
}

// key returns the single key that the argument or the flags name, or the zero key if the flags select by search.
func (ch *choice) key(s *desk, args []string) (store.Key, error) {
	switch {
	case len(args) > 0 && *ch != choice{}:
		return store.Key{}, usageError("give a KEY or flags that select keys, not both")
	case len(args) > 0:
		s.application = everyApplication
		return store.ParseKey(args[0])
	case *ch == choice{}:
		return store.Key{}, errNoKeyGiven
	case ch.tag == "":
		return store.Key{}, ch.Validate()
	case !ch.byID() || ch.Topic == "" || s.application == "" || s.application == everyApplication:
		return store.Key{}, usageError("--tag needs one --application, --topic and --id, and no other selection")
	}
	return store.Key{Application: s.application, Topic: ch.Topic, Tag: ch.tag, ID: ch.ID}, nil
}

func (ch *choice) byID() bool {
	return ch.ID != "" && ch.Selection == admin.Selection{Topic: ch.Topic, ID: ch.ID}
}

// selectEntries connects to the store and reads the entries of the selected keys.
func (s *desk) choose(ctx context.Context, ch *choice, args []string) (*admin.Admin, []admin.Entry, error) {
	k, err := ch.key(s, args)
	if err != nil {
		return nil, nil, err
	}
	a, err := s.admin(ctx)
	switch {
	case err != nil:
		return nil, nil, err
	case k != store.Key{}:
		e, err := a.Get(ctx, k)
		return a, []admin.Entry{e}, err
	case ch.byID():
		entries, err := a.Find(ctx, ch.Topic, ch.ID)
		return a, entries, err
	}
	entries, more, err := a.Select(ctx, ch.Selection)
	if more {
		err = usageError(fmt.Sprintf("more than %d keys match: narrow that down with --older-than", len(entries)))
	}
	return a, entries, err
}
