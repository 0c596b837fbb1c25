package main

import (
	"cmp"
	"context"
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
	overGRPC    bool                       // that group uses package grpclistener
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

// learn opens the store and completes s.config with the settings that consumers have saved there. keyApplication is
// the application of a whole key on the command line, or "". A store that fails is no error here, because s.admin
// reports it.
func (s *session) learn(ctx context.Context, keyApplication string) error {
	s.config = s.given
	s.application = s.applicationFlag
	application := cmp.Or(s.application, s.given.KeyApplication(), keyApplication)
	s.groups = s.findGroups(ctx, application)
	wanted := cmp.Or(keyApplication, s.application, s.given.KeyApplication())
	group, err := s.selectGroup(application)
	if err != nil {
		return err
	}
	for _, g := range s.groups {
		for _, v := range g.Versions {
			own := group != nil && g.Name == group.Name && g.Namespace == group.Namespace
			if own || wanted == "" || wanted == everyApplication || wanted == v.Application {
				s.affected = append(s.affected, v)
			}
		}
	}
	if err := s.learnStore(ctx); err != nil {
		return err
	}
	if group != nil {
		err = s.learnGroup(ctx, *group)
		s.unconfirmed = cmp.Or(s.checkNamed(*group, application), saved.UnconfirmedTopics(s.given, s.config))
	}
	s.application = cmp.Or(s.application, s.config.KeyApplication())
	return err
}

// findGroups opens the store, and returns the groups that have used it. The address does not say whether Redis is a
// cluster, nor whether the records have the Java library's format, so it tries both.
func (s *session) findGroups(ctx context.Context, application string) []status.Group {
	groups, err := s.readGroups(ctx)
	if r := &s.config.Store.Redis; err != nil && strings.Contains(err.Error(), "MOVED ") && !r.Cluster {
		r.Cluster = true
		s.closeStore()
		groups, err = s.readGroups(ctx)
	}
	if java, possible := s.asJavaStore(); possible && s.records != nil && len(s.matching(groups, application)) == 0 {
		other := &session{config: s.config}
		other.config.Store = java
		defer other.closeStore()
		found, _ := other.readGroups(ctx) // An error only means that the format is not used.
		if len(s.matching(found, application)) > 0 {
			s.config.Store = java
			s.closeStore()
			groups, err = s.readGroups(ctx)
		}
	}
	if err != nil && s.storeErr == nil {
		s.storeErr = fmt.Errorf("the consumers' settings cannot be read from %s: %w", s.describeStore(), err)
	}
	if err != nil && s.config.Store.Redis.Sentinel.MasterName == "" && sentinelRefusal.MatchString(err.Error()) {
		s.storeErr = fmt.Errorf("%w; if the address is that of a sentinel, put the name of its master into "+
			"DEDUP_STORE_REDIS_SENTINEL_MASTER_NAME", s.storeErr)
	}
	return groups
}

// sentinelRefusal matches the answer of a Redis sentinel that was taken for a server or for a node of a cluster.
var sentinelRefusal = regexp.MustCompile(`(?i)unknown command .(eval|cluster)`)

func (s *session) readGroups(ctx context.Context) ([]status.Group, error) {
	records, err := s.openStore(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, learnTimeout)
	defer cancel()
	return status.ReadGroups(ctx, records)
}

// matching returns the groups that the operator may mean: the given one, or else those with the application. If only a
// broker is given, it may be any of them.
func (s *session) matching(groups []status.Group, application string) []status.Group {
	return slices.DeleteFunc(slices.Clone(groups), func(g status.Group) bool {
		switch {
		case s.given.Group() != "":
			return g.Name != s.given.Group() || g.Namespace != s.given.RocketMQ.Namespace
		case application != "":
			return !hasApplication(g, application)
		}
		return !namesBroker(s.given)
	})
}

func hasApplication(g status.Group, application string) bool {
	return slices.ContainsFunc(g.Versions, func(v status.Version) bool { return v.Application == application })
}

// asJavaStore returns the store with the format of the Java library, unless the operator has ruled that out.
func (s *session) asJavaStore() (_ config.Store, possible bool) {
	java := s.config.Store
	switch {
	case java.SharesWithJava() || s.given.IsSet("store."+java.Type+".java_compatible"):
		return java, false
	case java.Type == "redis":
		possible = java.Redis.Prefix == settings.RedisPrefix
		java.Redis.JavaCompatible = true
		java.Redis.Prefix = ""
		return java, possible
	case java.MySQL.Table == settings.Table:
		java.MySQL.Table = settings.JavaTable
	}
	java.MySQL.JavaCompatible = true
	return java, java.Type == "mysql"
}

// selectGroup returns the consumer group that the command is about. It returns nil unless exactly one matches, and the
// command then works with what the operator has given.
func (s *session) selectGroup(application string) (*status.Group, error) {
	name := s.given.Group()
	found := s.matching(s.groups, application)
	supplied := len(s.given.Topics) > 0 || s.given.IsSet("application") || s.application != ""
	used := slices.ContainsFunc(s.groups, func(g status.Group) bool { return hasApplication(g, application) })
	unknown := len(found) == 0 && cmp.Or(name, application) != ""
	switch {
	case len(found) == 1:
		return &found[0], nil
	case s.storeErr != nil:
	case unknown && used: // The store was not emptied, so a file cannot replace the group's settings.
		s.unknownGroup = s.unknownGroupError(name)
	case unknown && !supplied && (name != "" || s.connection.file == ""):
		s.unknownGroup = fmt.Errorf("%w. If the store was emptied, start a consumer, or give a configuration "+
			"file with the topics", s.unknownGroupError(cmp.Or(name, application)))
	case !supplied && namesBroker(s.given):
		return nil, usageError("--group is missing. " + s.describeGroups())
	case unknown && application != everyApplication:
		s.unusedStore = s.unknownGroupError(cmp.Or(name, application))
	}
	return nil, nil
}

func (s *session) unknownGroupError(name string) error {
	if namespace := s.given.RocketMQ.Namespace; namespace != "" {
		name += " in the namespace " + namespace
	}
	advice := "Check the group, the store's address, and --prefix or --table"
	if s.config.Store.Type == "redis" {
		advice = "Check the group, the store's address and --prefix; if this Redis is only a cache, add the database"
	}
	return fmt.Errorf("no consumer of the group %s has used this store (%s). %s %s",
		name, s.describeStore(), s.describeGroups(), advice)
}

// describeStore says where the records are looked for, without an address.
func (s *session) describeStore() string {
	if s.records == nil {
		return s.config.Store.Type
	}
	switch l := s.records.Traits().Layout; {
	case l.Table != "":
		return l.Database + ", table " + l.Table
	case l.Prefix != "":
		return l.Database + ", prefix " + l.Prefix
	default:
		return l.Database
	}
}

// describeGroups returns a sentence that lists the groups of the store as flags.
func (s *session) describeGroups() string {
	const most = 20
	var flags []string
	for _, g := range s.groups[:min(len(s.groups), most)] {
		flag := "--group " + printable.ShellWord(g.Name)
		if g.Namespace != "" {
			flag += " --namespace " + printable.ShellWord(g.Namespace)
		}
		flags = append(flags, flag)
	}
	if len(s.groups) > most {
		flags = append(flags, fmt.Sprint("and ", len(s.groups)-most, " more"))
	}
	if len(flags) == 0 {
		return "It knows no group at all."
	}
	return "It knows: " + strings.Join(flags, ", ") + "."
}

// learnStore opens the store again if the consumers use another format or other layers.
func (s *session) learnStore(ctx context.Context) error {
	c, err := saved.ApplyToStore(s.config, s.affected)
	if err != nil {
		return err
	}
	if !reflect.DeepEqual(c.Store, s.config.Store) {
		s.config = c
		s.closeStore()
		_, _ = s.openStore(ctx) // s.admin reports the error.
	}
	s.missingShards = saved.MissingShards(s.affected)
	s.missingCache = saved.MissingCache(c.Store, s.affected)
	s.otherCache = s.checkCache(ctx)
	return nil
}

// checkCache returns an error if the consumers cache their keys in another Redis than the given one. It returns nil if
// the cache is down, because the commands "forget" and "replay" then refuse each key anyway.
func (s *session) checkCache(ctx context.Context) error {
	if s.records == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cacheTimeout)
	defer cancel()
	for _, v := range s.affected {
		if other, _ := status.IsOtherCache(ctx, s.records, v.Application); other {
			return fmt.Errorf("this Redis is not the cache of the consumers of %s: check its address and its database "+
				"number. If the cache was just emptied or restarted, let a consumer run for 15 seconds", v.Group)
		}
	}
	return nil
}

// learnGroup puts the settings of a group into s.config, and notes what speaks against using them.
func (s *session) learnGroup(ctx context.Context, g status.Group) (err error) {
	if (len(g.Versions) == 0 || len(g.Unsaved) > 0) && len(s.given.Topics) == 0 {
		s.undecided = fmt.Errorf("the store lacks the settings of some consumers of %s, as it does after it was "+
			"emptied: wait until they have saved them again, or give a configuration file with the topics", g.Name)
	}
	if len(g.Versions) == 0 {
		return nil
	}
	given := s.given
	if s.unread != nil {
		given = config.Default()
	}
	choice := saved.Choose(g.Versions, given)
	if len(choice.Undecided) > 0 {
		s.undecided = fmt.Errorf("the running consumers of %s have different settings: %s. Wait until the deploy is "+
			"over, or give a configuration file that sets the right value", g.Name, strings.Join(choice.Undecided, "; "))
	}
	s.noteDifferences(choice.Differences)
	s.learned = true
	s.otherClient = choice.Broker == ""
	s.overGRPC = choice.Broker == status.RocketMQGRPC
	s.scopeTopics, s.storeErr = s.readScopeTopics(ctx, choice.Application)
	topics := slices.Concat(topicNames(s.given), s.scopeTopics)
	s.config, s.functions, err = saved.Apply(s.config, choice.Settings, topics)
	onKafka := len(s.config.Kafka.Brokers) > 0 || (!namesBroker(s.config) && choice.Broker == status.Kafka)
	setGroup(&s.config, g.Name, onKafka)
	return err
}

// checkNamed returns an error if only the store says which group gets a replay. The operator must name the group, or
// an application that has the same name as the group.
func (s *session) checkNamed(g status.Group, application string) error {
	if s.given.Group() != "" || strings.TrimPrefix(g.Namespace+"%"+g.Name, "%") == application {
		return nil
	}
	return fmt.Errorf("--group is missing, and the store alone must not decide which group gets a replay. %s",
		s.describeGroups())
}

func (s *session) noteDifferences(differences []saved.Difference) {
	source := cmp.Or(s.connection.file, "your flags or variables")
	var contradictions []string
	for _, d := range differences {
		if text := d.Describe(source, "the consumers"); d.Essential() {
			contradictions = append(contradictions, text)
		} else {
			s.differences = append(s.differences, text)
		}
	}
	if len(contradictions) > 0 {
		s.contradiction = fmt.Errorf("the consumers contradict %s: %s. Correct that, or leave it out: the consumers "+
			"have saved their settings", source, strings.Join(contradictions, "; "))
	}
}

// readScopeTopics returns the sorted topics of the messages that the consumers have had. A consumer whose client hides
// its subscriptions can name its topics in no other way. It reads nothing if no group is selected.
func (s *session) readScopeTopics(ctx context.Context, application string) (topics []string, _ error) {
	if !s.learned || s.storeErr != nil {
		return nil, s.storeErr
	}
	ctx, cancel := context.WithTimeout(ctx, learnTimeout)
	defer cancel()
	scopes, err := status.ReadScopes(ctx, s.records, application)
	for _, scope := range scopes {
		if printable.Is(scope.Topic) {
			topics = append(topics, scope.Topic)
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
