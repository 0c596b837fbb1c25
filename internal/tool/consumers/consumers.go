// Package consumers determines what the tools know about a store's consumers: their topics, their retentions, and any
// reasons why records must not be changed. Package ops and dedupctl both get this information from [Learn].
//
// Anyone who can write to the store can forge the settings that consumers have saved there, so nothing in this package
// decides where a message is sent.
package consumers

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Query specifies which consumers a tool operates on.
type Query struct {
	Application string // whose keys the tool can select; "" for all
	Group       string // may be ""
	Expected    Expected
}

// Expected holds the settings that the consumers should have, named as in the configuration file. Only those that
// determine a message's record, such as the key, can block changes. If the running consumers disagree with each other,
// the tool uses the expected value.
type Expected struct {
	Source           any    // a file's name or [catalog.Flags]; nil unless dedupctl is the caller
	Group, Namespace string // the consumer group that the settings apply to
	Values           map[string]string

	// Topics holds the per-topic settings. The "*" entry applies to all other topics.
	Topics map[string]map[string]string
}

// Known is the result of [Learn].
type Known struct {
	// Settings holds the group's settings. If its versions differ, it holds one version's values with the topics of all
	// versions. It is nil unless the query matches exactly one group and that group has saved its settings.
	Settings *status.Settings

	// Groups has the groups that the query may mean. If it names no group and no application, that is all of them.
	Groups []status.Group

	Differences []Difference // between Query.Expected and Settings; none of them is essential

	// Each of these errors forbids changes.
	UnknownGroup  error // other groups have used the application, but not this one
	Undecided     error // the running consumers disagree, or some have not saved their settings
	Contradiction error // Query.Expected disagrees with the consumers
	MissingShards error
	MissingCache  error // the store has no cache, or not the consumers' cache

	// Unused indicates that no consumer of the application has used the store, which may be emptied or the wrong one.
	Unused error

	expected   Expected
	current    []status.Version // see Affected
	earlier    []status.Version // of the same groups
	otherGroup error            // Contradiction, if it suggests that Query.Expected describes other consumers
}

// Rejection returns the reason why changes are not allowed, or nil.
func (k *Known) Rejection() error { return cmp.Or(k.Doubt(), k.Contradiction, k.MissingCache) }

// PauseRejection is Rejection for a pause or a resume. They depend on no key, and are needed most during a bad deploy,
// so it only checks that the tool has the right store and group.
func (k *Known) PauseRejection() error {
	return cmp.Or(k.UnknownGroup, k.MissingShards, k.otherGroup, k.MissingCache)
}

// Doubt returns the reason why query results may be incomplete, or nil.
func (k *Known) Doubt() error { return cmp.Or(k.UnknownGroup, k.MissingShards, k.Undecided) }

// Learn compares the saved settings of the groups with the query and with the tool's store. It makes at most two kinds
// of request: it checks the store's cache, and lists all groups if the query matches none of the given ones.
func Learn(ctx context.Context, s store.Store, groups []status.Group, q Query) *Known {
	k := &Known{expected: q.Expected, current: q.Affected(groups)}
	var meant []status.Group
	for _, g := range groups {
		if q.means(g) {
			meant = append(meant, g)
		}
		k.earlier = append(k.earlier, q.selectable(g, g.Earlier)...)
	}
	name := cmp.Or(q.Expected.Group, q.Group, q.Application)
	k.Groups = meant
	if name == "" {
		k.Groups = groups
	}
	switch {
	case len(meant) == 1:
		k.learnGroup(meant[0])
	case len(meant) > 1 || name == "":
	case q.Application != "" && len(k.current) > 0: // The store was not emptied, so nothing can replace the settings.
		k.UnknownGroup = unknownGroup(ctx, s, name, q.Expected.Namespace)
	default:
		k.Unused = unknownGroup(ctx, s, name, q.Expected.Namespace)
	}
	k.MissingShards = cmp.Or(contract.ShardDoubt(s), missingShards(s.Traits(), k.current))
	if k.MissingCache = missingCache(s.Traits(), k.current); k.MissingCache == nil {
		k.MissingCache = otherCache(ctx, s, k.current)
	}
	return k
}

// means reports whether the query names the group, or its application if it names no group.
func (q Query) means(g status.Group) bool {
	switch {
	case q.Expected.Group != "":
		return g.Name == q.Expected.Group && g.Namespace == q.Expected.Namespace
	case q.Group != "" && g.Name != q.Group:
		return false
	case q.Application == "":
		return q.Group != ""
	}
	return HasApplication(g, q.Application) || (len(g.Versions) == 0 && g.Name == cmp.Or(q.Group, q.Application))
}

// HasApplication reports whether a current version of the group has this application.
func HasApplication(g status.Group, application string) bool {
	return slices.ContainsFunc(g.Versions, func(v status.Version) bool { return v.Application == application })
}

// Affected returns the current settings of the groups whose keys the query can select.
func (q Query) Affected(groups []status.Group) (versions []status.Version) {
	for _, g := range groups {
		versions = append(versions, q.selectable(g, g.Versions)...)
	}
	return versions
}

// selectable returns those versions of a group whose keys the query can select.
func (q Query) selectable(g status.Group, versions []status.Version) []status.Version {
	if q.Application == "" || q.means(g) {
		return versions
	}
	return slices.DeleteFunc(slices.Clone(versions), func(v status.Version) bool { return v.Application != q.Application })
}

// learnGroup chooses the settings of a group, and notes any reason not to use them.
func (k *Known) learnGroup(g status.Group) {
	if (len(g.Versions) == 0 || len(g.Unsaved) > 0) && len(k.expected.listed()) == 0 {
		k.Undecided = catalog.SettingsMissing.With(g.Name)
	}
	if len(g.Versions) == 0 {
		return
	}
	chosen, undecided := choose(g.Versions, k.expected)
	k.Settings = &chosen
	if len(undecided) > 0 {
		k.Undecided = catalog.SettingsDiffer.With(g.Name, catalog.And.Join(undecided...))
	}
	source := k.expected.Source
	var contradictions []catalog.Text
	differences := k.expected.compare(chosen)
	for _, d := range differences {
		if d.essential() {
			contradictions = append(contradictions, d.Describe(source, catalog.Consumers))
		} else {
			k.Differences = append(k.Differences, d)
		}
	}
	if len(contradictions) > 0 {
		k.Contradiction = catalog.SettingsConflict.With(source, catalog.And.Join(contradictions...))
	}
	if slices.ContainsFunc(differences, func(d Difference) bool { return slices.Contains(identifying, d.Key) }) {
		k.otherGroup = k.Contradiction
	}
}

func unknownGroup(ctx context.Context, s store.Store, name, namespace string) error {
	l := s.Traits().Layout
	var group any = name
	if namespace != "" {
		group = catalog.InNamespace.With(name, namespace)
	}
	advice := catalog.CheckTable
	if l.Database == "redis" {
		advice = catalog.CheckPrefix
	}
	return catalog.UnusedStore.With(group, DescribeStore(l), DescribeAllGroups(ctx, s), advice)
}

// DescribeStore returns an argument that describes where the records are stored, without including an address.
func DescribeStore(l store.Layout) any {
	switch {
	case l.Table != "":
		return catalog.WithTable.With(l.Database, l.Table)
	case l.Prefix != "":
		return catalog.WithPrefix.With(l.Database, l.Prefix)
	}
	return l.Database
}

// DescribeAllGroups is like DescribeGroups, but for all groups that have used a store.
func DescribeAllGroups(ctx context.Context, s store.Monitor) catalog.Text {
	names, err := status.ReadGroupNames(ctx, s, "")
	if err != nil {
		return catalog.GroupsUnlisted
	}
	return DescribeGroups(names...)
}

// DescribeGroups returns a sentence that lists groups.
func DescribeGroups(groups ...status.GroupName) catalog.Text {
	if len(groups) == 0 {
		return catalog.NoGroups
	}
	const most = 20
	var listed []catalog.Text
	for _, g := range groups[:min(len(groups), most)] {
		name := printable.ShellWord(g.Name)
		if g.Namespace == "" {
			listed = append(listed, catalog.Group.With(name))
		} else {
			listed = append(listed, catalog.GroupInNamespace.With(name, printable.ShellWord(g.Namespace)))
		}
	}
	if len(groups) > most {
		listed = append(listed, catalog.MoreGroups.With(len(groups)-most))
	}
	return catalog.KnownGroups.With(catalog.Comma.Join(listed...))
}

// missingShards returns an error if consumers spread their records over more databases than the tool's store has.
func missingShards(own store.Traits, versions []status.Version) error {
	for _, v := range versions {
		n, _ := strconv.Atoi(v.Values["store.mysql.shards"]) // Other stores save no number.
		if n > max(own.Layout.Shards, 1) {
			return catalog.MissingShards.With(v.Group, n)
		}
	}
	return nil
}

// HasRedisCache reports whether consumers with these settings have a Redis cache in front of their database.
func HasRedisCache(v status.Version) bool { return v.Values["store.layered.recent"] == "redis" }

// missingCache returns an error if consumers have a Redis cache that the tool's store does not clear.
func missingCache(own store.Traits, versions []status.Version) error {
	for _, v := range versions {
		switch prefix := v.Values["store.redis.prefix"]; {
		case !HasRedisCache(v):
		case !own.Cache.Shared():
			return catalog.MissingCache.With(v.Group)
		case prefix != own.Layout.Prefix:
			return catalog.OtherCachePrefix.With(v.Group, prefix, own.Layout.Prefix)
		}
	}
	return nil
}

// cacheTimeout limits the check of the cache. It is short, because most commands work while the cache is down.
const cacheTimeout = 3 * time.Second

// otherCache returns an error if the consumers cache their keys in a different Redis from the store's. It returns nil
// if the cache is down, because "forget" and "replay" then reject each key anyway.
func otherCache(ctx context.Context, s store.Store, versions []status.Version) error {
	ctx, cancel := context.WithTimeout(ctx, cacheTimeout)
	defer cancel()
	for _, v := range versions {
		if other, _ := status.IsOtherCache(ctx, s, v.Application); other {
			return catalog.OtherCache.With(v.Group)
		}
	}
	return nil
}
