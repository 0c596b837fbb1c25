package target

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

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/saved"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/storeadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/toolconfig"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/consumers"
)

// learnTimeout limits one reading of the settings that consumers have saved.
const learnTimeout = 20 * time.Second

// learning holds the details of what Learn has asked for and found.
type learning struct {
	groups       []status.Group // those that the command can be about
	query        consumers.Query
	applications []string                   // see applicationsToRead
	functions    map[string]saved.Functions // by topic
	scopeTopics  []string                   // see readScopeTopics

	// unconfirmed is set if the group or the topics that a replay would use come only from the store.
	unconfirmed error
}

// Learn opens the store and completes s.Config with the settings that consumers have saved there. keyApplication is the
// application of a full key on the command line, or "". A store that fails is not an error here, because s.Admin
// reports it.
func (s *Session) Learn(ctx context.Context, keyApplication string) error {
	s.Config, s.functions = saved.ReplaceCustom(s.given)
	s.Application = s.applicationFlag
	application := cmp.Or(s.Application, s.given.KeyApplication(), keyApplication)
	s.applications = applicationsToRead(application, keyApplication)
	s.groups = s.findGroups(ctx, application)
	found := s.matching(s.groups, application)
	s.query = s.queryFor(found, cmp.Or(keyApplication, application))
	if err := s.learnStore(ctx); err != nil || s.storeErr != nil {
		s.Application = cmp.Or(s.Application, s.Config.KeyApplication())
		return err
	}
	s.Known = *consumers.Learn(ctx, s.Records, s.groups, s.query)
	err := s.checkSupplied(ctx, found)
	if s.Known.Settings != nil {
		err = s.applySettings(ctx, *s.Known.Settings)
	}
	if len(found) == 1 {
		s.unconfirmed = cmp.Or(s.checkNamed(found[0], application), saved.UnconfirmedTopics(s.given, s.Config))
	}
	s.Application = cmp.Or(s.Application, s.Config.KeyApplication())
	return err
}

// Relearn is like Learn without a full key. Call it if the argument turns out to be a business ID.
func (s *Session) Relearn(ctx context.Context) error {
	s.closeStore()
	*s = Session{sessionFlags: s.sessionFlags, given: s.given, Unread: s.Unread}
	return s.Learn(ctx, "")
}

// queryFor returns what the operator has said about the consumers, given the groups that this may mean.
func (s *Session) queryFor(found []status.Group, application string) consumers.Query {
	var q consumers.Query
	if application != EveryApplication {
		q.Application = application
	}
	if s.Unread == nil {
		q.Expected = saved.Expected(s.given)
	}
	q.Expected.Source = catalog.Flags
	if s.connection.File != "" {
		q.Expected.Source = s.connection.File
	}
	q.Expected.Group = s.given.Group()
	q.Expected.Namespace = s.given.RocketMQ.Namespace
	if len(found) == 1 {
		q.Expected.Group = found[0].Name
		q.Expected.Namespace = found[0].Namespace
	}
	return q
}

// applicationsToRead returns the applications whose groups a command needs. "" means all.
func applicationsToRead(application, keyApplication string) []string {
	if application == EveryApplication {
		application = ""
	}
	return []string{application, cmp.Or(keyApplication, application)}
}

// findGroups opens the store, and returns the groups that the command needs. The address does not say whether Redis is
// a cluster, nor whether the records have the Java library's format, so it finds out both.
func (s *Session) findGroups(ctx context.Context, application string) []status.Group {
	groups, err := s.readGroups(ctx)
	if s.Records != nil && storeadmin.NeedsClusterClient(ctx, s.Config.Store.Redis) {
		s.Config.Store.Redis.Cluster = true
		s.closeStore()
		groups, err = s.readGroups(ctx)
	}
	reached := s.Records != nil || errors.Is(err, storeadmin.ErrNoFirstShard)
	if java, possible := s.asJavaStore(); possible && reached && len(s.matching(groups, application)) == 0 {
		other := &Session{given: s.given, Config: s.Config}
		other.applications = s.applications
		other.Config.Store = java
		defer other.closeStore()
		found, _ := other.readGroups(ctx) // An error only means that the format is not used.
		if len(s.matching(found, application)) > 0 {
			s.Config.Store = java
			s.closeStore()
			groups, err = s.readGroups(ctx)
		}
	}
	if err != nil && s.storeErr == nil {
		s.storeErr = fmt.Errorf("cannot read the consumers' settings from %v: %w", s.describeStore(), err)
	}
	if err != nil && s.Config.Store.Redis.Sentinel.MasterName == "" && sentinelRejection.MatchString(err.Error()) {
		s.storeErr = fmt.Errorf("%w; if this is a sentinel's address, set DEDUP_STORE_REDIS_SENTINEL_MASTER_NAME to the "+
			"name of its master", s.storeErr)
	}
	return groups
}

// sentinelRejection matches the response of a Redis sentinel that was mistaken for a server or a cluster node.
var sentinelRejection = regexp.MustCompile(`(?i)unknown command .(eval|cluster)`)

func (s *Session) readGroups(ctx context.Context) ([]status.Group, error) {
	records, err := s.openStore(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, learnTimeout)
	defer cancel()
	return status.ReadGroups(ctx, records, s.wanted().Group, s.applications...)
}

// matching returns the groups that the operator may mean: the given one, or else those with the application. If only a
// broker is given, it may be any of them.
func (s *Session) matching(groups []status.Group, application string) []status.Group {
	return slices.DeleteFunc(slices.Clone(groups), func(g status.Group) bool {
		switch {
		case s.given.Group() != "":
			return g.Name != s.given.Group() || g.Namespace != s.given.RocketMQ.Namespace
		case application != "":
			return !consumers.HasApplication(g, application)
		}
		return !toolconfig.NamesBroker(s.given)
	})
}

// asJavaStore returns the store with the format of the Java library, unless the operator has ruled that out.
func (s *Session) asJavaStore() (_ config.Store, possible bool) {
	java := s.Config.Store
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

// checkSupplied checks that the operator has given the topics or the application, unless the flags select exactly one
// group of the store.
func (s *Session) checkSupplied(ctx context.Context, found []status.Group) error {
	supplied := len(s.given.Topics) > 0 || s.given.IsSet("application") || s.Application != ""
	switch {
	case len(found) == 1 || supplied || s.Known.UnknownGroup != nil:
	case s.Known.Unused != nil && (s.given.Group() != "" || s.connection.File == ""):
		s.Known.UnknownGroup = catalog.MayBeEmptied.With(s.Known.Unused)
	case toolconfig.NamesBroker(s.given):
		return cli.UsageError("--group is required. " + catalog.Tool.Text(consumers.DescribeAllGroups(ctx, s.Records)))
	}
	return nil
}

// describeStore says where the records are looked for, without an address.
func (s *Session) describeStore() any {
	if s.Records == nil {
		return s.Config.Store.Type
	}
	return consumers.DescribeStore(s.Records.Traits().Layout)
}

// learnStore opens the store again if the consumers use another format or other layers.
func (s *Session) learnStore(ctx context.Context) error {
	c, err := saved.ApplyToStore(s.Config, s.query.Affected(s.groups))
	if err == nil && !reflect.DeepEqual(c.Store, s.Config.Store) {
		s.Config = c
		s.closeStore()
		_, _ = s.openStore(ctx) // s.Admin reports the error.
	}
	return err
}

// applySettings puts the settings of the selected group into s.Config.
func (s *Session) applySettings(ctx context.Context, chosen status.Settings) (err error) {
	s.Learned = true
	s.OtherClient = chosen.Broker == ""
	s.OverGRPC = chosen.Broker == status.RocketMQGRPC
	s.scopeTopics, s.storeErr = s.readScopeTopics(ctx, chosen.Application)
	topics := slices.Concat(toolconfig.TopicNames(s.given), s.scopeTopics)
	s.Config, s.functions, err = saved.Apply(s.Config, chosen, topics)
	onKafka := len(s.Config.Kafka.Brokers) > 0 || (!toolconfig.NamesBroker(s.Config) && chosen.Broker == status.Kafka)
	toolconfig.SetGroup(&s.Config, chosen.Group, onKafka)
	return err
}

// checkNamed returns an error if only the store says which group gets a replay. The operator must name the group, or
// an application that has the same name as the group.
func (s *Session) checkNamed(g status.Group, application string) error {
	if s.given.Group() != "" || strings.TrimPrefix(g.Namespace+"%"+g.Name, "%") == application {
		return nil
	}
	return catalog.GroupUnconfirmed.With(consumers.DescribeGroups(g.GroupName))
}

// readScopeTopics returns the sorted topics of the messages that the consumers received. If a consumer's client hides
// its subscriptions, this is the only way to find its topics. It reads nothing if no group is selected.
func (s *Session) readScopeTopics(ctx context.Context, application string) (topics []string, _ error) {
	if !s.Learned || s.storeErr != nil {
		return nil, s.storeErr
	}
	ctx, cancel := context.WithTimeout(ctx, learnTimeout)
	defer cancel()
	scopes, err := status.ReadScopes(ctx, s.Records, application)
	for _, scope := range scopes {
		if printable.Is(scope.Topic) {
			topics = append(topics, scope.Topic)
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics), err
}
