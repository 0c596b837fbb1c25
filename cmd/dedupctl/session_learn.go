package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/saved"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/shell"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
)

// learnTimeout limits one reading of the settings that consumers have saved.
const learnTimeout = 20 * time.Second

// cacheTimeout limits the check of the cache. It is short, because most commands work while the cache is down.
const cacheTimeout = 3 * time.Second

// consumers is what a command has learned from the settings that consumers have saved in the store.
type consumers struct {
	groups   []status.Group   // all that have used the store
	affected []status.Version // the settings of those groups whose keys the command can select

	learned     bool                       // the configuration has the settings of the selected group
	otherClient bool                       // that group uses package anylistener
	functions   map[string]saved.Functions // by topic
	scopeTopics []string                   // see readScopeTopics

	// Each of these errors makes the commands that change something refuse.
	unknownGroup  error // the store has no settings of the group, and the file does not replace them
	undecided     error // the running consumers disagree, or some have not saved their settings
	contradiction error // the file or a flag disagrees with the consumers
	missingShards error
	missingCache  error
	otherCache    error // the given Redis is not the consumers' cache

	// unconfirmed says that only the store names the group or the topics that a replay would use.
	unconfirmed error

	// unusedStore says that the store knows no consumer of the application, so that the tool relies on the file. The
	// store may have been emptied, or it may be the wrong one.
	unusedStore error

	differences []string // the other settings in which the file differs from the consumers
}

// refusal returns why nothing may be changed, or nil.
func (c *consumers) refusal() error {
	return cmp.Or(c.doubt(), c.contradiction, c.missingCache, c.otherCache)
}

// doubt returns why the answer of a command that only reads may be incomplete, or nil.
func (c *consumers) doubt() error { return cmp.Or(c.unknownGroup, c.missingShards, c.undecided) }

// learn opens the store and completes op.config with the settings that consumers have saved there. keyApplication is
// the application of a whole key on the command line, or "". A store that fails is no error here, because op.admin
// reports it.
func (op *operator) learn(ctx context.Context, keyApplication string) error {
	op.config = op.given
	op.application = op.operatorFlags.application
	application := cmp.Or(op.application, op.given.KeyApplication(), keyApplication)
	op.groups = op.findGroups(ctx, application)
	wanted := cmp.Or(keyApplication, op.application, op.given.KeyApplication())
	group, err := op.selectGroup(application)
	if err != nil {
		return err
	}
	for _, g := range op.groups {
		for _, v := range g.Versions {
			own := group != nil && g.Name == group.Name && g.Namespace == group.Namespace
			if own || wanted == "" || wanted == everyApplication || wanted == v.Application {
				op.affected = append(op.affected, v)
			}
		}
	}
	if err := op.learnStore(ctx); err != nil {
		return err
	}
	if group != nil {
		err = op.learnGroup(ctx, *group)
		op.unconfirmed = cmp.Or(op.checkNamed(*group, application), saved.UnconfirmedTopics(op.given, op.config))
	}
	op.application = cmp.Or(op.application, op.config.KeyApplication())
	return err
}

// findGroups opens the store, and returns the groups that have used it. The address does not say whether Redis is a
// cluster, nor whether the records have the Java library's format, so it tries both.
func (op *operator) findGroups(ctx context.Context, application string) []status.Group {
	groups, err := op.readGroups(ctx)
	if r := &op.config.Store.Redis; err != nil && strings.Contains(err.Error(), "MOVED ") && !r.Cluster {
		r.Cluster = true
		op.closeStore()
		groups, err = op.readGroups(ctx)
	}
	if java, possible := op.asJavaStore(); possible && op.records != nil && len(op.matching(groups, application)) == 0 {
		other := &operator{tool: op.tool, config: op.config}
		other.config.Store = java
		defer other.closeStore()
		found, _ := other.readGroups(ctx) // An error only means that the format is not used.
		if len(op.matching(found, application)) > 0 {
			op.config.Store = java
			op.closeStore()
			groups, err = op.readGroups(ctx)
		}
	}
	if err != nil && op.storeErr == nil {
		op.storeErr = fmt.Errorf("the consumers' settings cannot be read from %s: %w", op.describeStore(), err)
	}
	if err != nil && op.config.Store.Redis.Sentinel.MasterName == "" && sentinelRefusal.MatchString(err.Error()) {
		op.storeErr = fmt.Errorf("%w; if the address is that of a sentinel, put the name of its master into "+
			"DEDUP_STORE_REDIS_SENTINEL_MASTER_NAME", op.storeErr)
	}
	return groups
}

// sentinelRefusal matches the answer of a Redis sentinel that was taken for a server or for a node of a cluster.
var sentinelRefusal = regexp.MustCompile(`(?i)unknown command .(eval|cluster)`)

func (op *operator) readGroups(ctx context.Context) ([]status.Group, error) {
	records, err := op.openStore(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, learnTimeout)
	defer cancel()
	return status.ReadGroups(ctx, records)
}

// matching returns the groups that the operator may mean: the given one, or else those with the application. If only a
// broker is given, it may be any of them.
func (op *operator) matching(groups []status.Group, application string) []status.Group {
	return slices.DeleteFunc(slices.Clone(groups), func(g status.Group) bool {
		switch {
		case op.given.Group() != "":
			return g.Name != op.given.Group() || g.Namespace != op.given.RocketMQ.Namespace
		case application != "":
			return !hasApplication(g, application)
		}
		return !namesBroker(op.given)
	})
}

func hasApplication(g status.Group, application string) bool {
	return slices.ContainsFunc(g.Versions, func(v status.Version) bool { return v.Application == application })
}

// asJavaStore returns the store with the format of the Java library, unless the operator has ruled that out.
func (op *operator) asJavaStore() (_ config.Store, possible bool) {
	s := op.config.Store
	switch {
	case s.SharesWithJava() || op.given.IsSet("store."+s.Type+".java_compatible"):
		return s, false
	case s.Type == "redis":
		possible = s.Redis.Prefix == settings.RedisPrefix
		s.Redis.JavaCompatible = true
		s.Redis.Prefix = ""
		return s, possible
	case s.MySQL.Table == settings.Table:
		s.MySQL.Table = settings.JavaTable
	}
	s.MySQL.JavaCompatible = true
	return s, s.Type == "mysql"
}

// selectGroup returns the consumer group that the command is about. It returns nil unless exactly one matches, and the
// command then works with what the operator has given.
func (op *operator) selectGroup(application string) (*status.Group, error) {
	name := op.given.Group()
	found := op.matching(op.groups, application)
	supplied := len(op.given.Topics) > 0 || op.given.IsSet("application") || op.application != ""
	used := slices.ContainsFunc(op.groups, func(g status.Group) bool { return hasApplication(g, application) })
	unknown := len(found) == 0 && cmp.Or(name, application) != ""
	switch {
	case len(found) == 1:
		return &found[0], nil
	case op.storeErr != nil:
	case unknown && used: // The store was not emptied, so a file cannot replace the group's settings.
		op.unknownGroup = op.unknownGroupError(name)
	case unknown && !supplied && (name != "" || op.connection.file == ""):
		op.unknownGroup = fmt.Errorf("%w. If the store was emptied, start a consumer, or give a configuration "+
			"file with the topics", op.unknownGroupError(cmp.Or(name, application)))
	case !supplied && namesBroker(op.given):
		return nil, usageError("--group is missing. " + op.describeGroups())
	case unknown && application != everyApplication:
		op.unusedStore = op.unknownGroupError(cmp.Or(name, application))
	}
	return nil, nil
}

func (op *operator) unknownGroupError(name string) error {
	if namespace := op.given.RocketMQ.Namespace; namespace != "" {
		name += " in the namespace " + namespace
	}
	advice := "Check the group, the store's address, and --prefix or --table"
	if op.config.Store.Type == "redis" {
		advice = "Check the group, the store's address and --prefix; if this Redis is only a cache, add the database"
	}
	return fmt.Errorf("no consumer of the group %s has used this store (%s). %s %s",
		name, op.describeStore(), op.describeGroups(), advice)
}

// describeStore says where the records are looked for, without an address.
func (op *operator) describeStore() string {
	if op.records == nil {
		return op.config.Store.Type
	}
	switch l := op.records.Traits().Layout; {
	case l.Table != "":
		return l.Database + ", table " + l.Table
	case l.Prefix != "":
		return l.Database + ", prefix " + l.Prefix
	default:
		return l.Database
	}
}

// describeGroups returns a sentence that lists the groups of the store as flags.
func (op *operator) describeGroups() string {
	const most = 20
	var flags []string
	for _, g := range op.groups[:min(len(op.groups), most)] {
		flag := "--group " + shell.Quote(g.Name)
		if g.Namespace != "" {
			flag += " --namespace " + shell.Quote(g.Namespace)
		}
		flags = append(flags, flag)
	}
	if len(op.groups) > most {
		flags = append(flags, fmt.Sprint("and ", len(op.groups)-most, " more"))
	}
	if len(flags) == 0 {
		return "It knows no group at all."
	}
	return "It knows: " + strings.Join(flags, ", ") + "."
}

// learnStore opens the store again if the consumers use another format or other layers.
func (op *operator) learnStore(ctx context.Context) error {
	c, err := saved.ApplyToStore(op.config, op.affected)
	if err != nil {
		return err
	}
	if !reflect.DeepEqual(c.Store, op.config.Store) {
		op.config = c
		op.closeStore()
		_, _ = op.openStore(ctx) // op.admin reports the error.
	}
	op.missingShards = saved.MissingShards(op.affected)
	op.missingCache = saved.MissingCache(c.Store, op.affected)
	op.otherCache = op.checkCache(ctx)
	return nil
}

// checkCache returns an error if the consumers cache their keys in another Redis than the given one. It returns nil if
// the cache is down, because the commands "forget" and "replay" then refuse each key anyway.
func (op *operator) checkCache(ctx context.Context) error {
	if op.records == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cacheTimeout)
	defer cancel()
	for _, v := range op.affected {
		if other, _ := status.IsOtherCache(ctx, op.records, v.Application); other {
			return fmt.Errorf("this Redis is not the cache of the consumers of %s: check its address and its database "+
				"number. If the cache was just emptied or restarted, let a consumer run for 15 seconds", v.Group)
		}
	}
	return nil
}

// learnGroup puts the settings of a group into op.config, and notes what speaks against using them.
func (op *operator) learnGroup(ctx context.Context, g status.Group) (err error) {
	if (len(g.Versions) == 0 || len(g.Unsaved) > 0) && len(op.given.Topics) == 0 {
		op.undecided = fmt.Errorf("the store lacks the settings of some consumers of %s, as it does after it was "+
			"emptied: wait until they have saved them again, or give a configuration file with the topics", g.Name)
	}
	if len(g.Versions) == 0 {
		return nil
	}
	given := op.given
	if op.unread != nil {
		given = config.Default()
	}
	choice := saved.Choose(g.Versions, given)
	if len(choice.Undecided) > 0 {
		op.undecided = fmt.Errorf("the running consumers of %s have different settings: %s. Wait until the deploy is "+
			"over, or give a configuration file that sets the right value", g.Name, strings.Join(choice.Undecided, "; "))
	}
	op.noteDifferences(choice.Differences)
	op.learned = true
	op.otherClient = choice.Broker == ""
	op.scopeTopics, op.storeErr = op.readScopeTopics(ctx, choice.Application)
	topics := slices.Concat(topicNames(op.given), op.scopeTopics)
	op.config, op.functions, err = saved.Apply(op.config, choice.Settings, topics)
	onKafka := len(op.config.Kafka.Brokers) > 0 || (!namesBroker(op.config) && choice.Broker == status.Kafka)
	setGroup(&op.config, g.Name, onKafka)
	return err
}

// checkNamed returns an error if only the store says which group gets a replay. The operator must name the group, or
// an application that has the same name as the group.
func (op *operator) checkNamed(g status.Group, application string) error {
	if op.given.Group() != "" || strings.TrimPrefix(g.Namespace+"%"+g.Name, "%") == application {
		return nil
	}
	return fmt.Errorf("--group is missing, and the store alone must not decide which group gets a replay. %s",
		op.describeGroups())
}

func (op *operator) noteDifferences(differences []saved.Difference) {
	source := cmp.Or(op.connection.file, "your flags or variables")
	var contradictions []string
	for _, d := range differences {
		if text := d.Describe(source, "the consumers"); d.Essential() {
			contradictions = append(contradictions, text)
		} else {
			op.differences = append(op.differences, text)
		}
	}
	if len(contradictions) > 0 {
		op.contradiction = fmt.Errorf("the consumers contradict %s: %s. Correct that, or leave it out: the consumers "+
			"have saved their settings", source, strings.Join(contradictions, "; "))
	}
}

// readScopeTopics returns the sorted topics of the messages that the consumers have had. A consumer whose client hides
// its subscriptions can name its topics in no other way. It reads nothing if no group is selected.
func (op *operator) readScopeTopics(ctx context.Context, application string) (topics []string, _ error) {
	if !op.learned || op.storeErr != nil {
		return nil, op.storeErr
	}
	ctx, cancel := context.WithTimeout(ctx, learnTimeout)
	defer cancel()
	scopes, err := status.ReadScopes(ctx, op.records, application)
	for _, s := range scopes {
		if printable.Is(s.Topic) {
			topics = append(topics, s.Topic)
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics), err
}

// settingsState returns a text that changes whenever learn may come to another result.
func settingsState(groups []status.Group, scopeTopics []string) string {
	state := fmt.Sprint(scopeTopics)
	for _, g := range groups {
		state += fmt.Sprint(g.Name, len(g.Unsaved) > 0)
		for _, v := range g.Versions {
			state += v.Digest()
		}
	}
	return state
}

func namesBroker(c config.Config) bool { return len(c.RocketMQ.NameServers)+len(c.Kafka.Brokers) > 0 }

// listenerConfig returns the configuration of the listener that computes keys for the tool. Some values that consumers
// may have are refused in a file, so it leaves out those that make no difference to a key.
func (op *operator) listenerConfig() config.Config {
	c := op.config
	if !op.learned {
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
	errNoBroker    usageError = "the address of the broker is missing: " + addBroker
	errOtherClient usageError = "the consumers use another client through package anylistener, whose retries and " +
		"dead letters dedupctl cannot reach"
)

// whyNoBroker returns why the tool cannot read the consumers' messages, or nil if it can.
func (op *operator) whyNoBroker() error {
	switch {
	case op.unread != nil:
		return op.unread
	case !namesBroker(op.config) && op.otherClient:
		return errOtherClient
	case !namesBroker(op.config):
		return errNoBroker
	case !op.learned && len(op.config.Topics) == 0 && op.storeErr != nil:
		return fmt.Errorf("the topics are unknown: %v", op.storeErr)
	case op.unknownGroup != nil, op.undecided != nil:
		return op.doubt()
	case len(op.config.Topics) == 0:
		return errors.New("the topics are unknown: no consumer has named one in this store")
	}
	c := op.listenerConfig()
	problems := op.connection.asSource(problemsOf(c.Validate()))
	if problems == nil {
		problems, _ = checkListener(c)
	}
	if problems != nil {
		return problems
	}
	return nil
}
