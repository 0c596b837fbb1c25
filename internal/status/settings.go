package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/unicode17"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// The values of Settings.Broker. It is "" for a consumer that uses package anylistener.
const (
	RocketMQ     = "rocketmq"      // over the remoting protocol
	RocketMQGRPC = "rocketmq-grpc" // over gRPC, with package grpclistener
	Kafka        = "kafka"
)

const (
	// AnyTopic is the key in Settings.Topics that applies to all unlisted topics.
	AnyTopic = "*"
	// Function is the value of a key or a fingerprint that is Go code, and so cannot be computed by a tool.
	Function = keyexpr.Custom
)

// ErrNotListed indicates that a tool can neither compute a message's key or fingerprint nor find it in the inventory.
var ErrNotListed = errors.New("the message's key or fingerprint is computed by a Go function and was not " +
	"recorded: replay the message inside your service (docs/dedupctl.md#inside-your-service), or dismiss it")

// Values holds settings keyed by their names in the configuration file, such as "kafka.order". [Text] formats a value.
type Values map[string]string

// Text formats a setting as it is saved in [Values]. A list of durations is separated by spaces.
func Text(value any) string {
	if list, ok := value.([]time.Duration); ok {
		return strings.Trim(fmt.Sprint(list), "[]")
	}
	return fmt.Sprint(value)
}

// Settings describes a consumer, so that tools can handle records and messages the same way it does. It contains no
// secrets or addresses. Processes with equal settings share the same entries, identified by [Settings.Digest].
type Settings struct {
	Group       string `json:"group"`
	Namespace   string `json:"namespace,omitempty"`
	Application string `json:"application"` // the first part of every key
	Broker      string `json:"broker,omitempty"`
	Values      Values `json:"values"`

	Topics map[string]Values `json:"topics,omitempty"` // by name; see AnyTopic
}

// Topic returns the settings of a topic, or nil if the consumer does not read it.
func (s Settings) Topic(name string) Values {
	if values, listed := s.Topics[name]; listed {
		return values
	}
	return s.Topics[AnyTopic]
}

// Digest returns a hash that identifies the settings.
func (s Settings) Digest() string { return metadataName(encodeJSON(s))[:32] }

// Limits of the settings that readers accept.
const (
	maxTopics   = 1000
	maxVersions = 20 // of the running processes of one group, and of those that have stopped
)

// plausible reports whether a consumer could have saved the settings. Their names end up in commands and in requests
// to the broker, so escaping them would not be enough.
func (s Settings) plausible() bool {
	texts := []string{s.Group, s.Namespace, s.Application}
	for name, values := range s.Topics {
		texts = append(texts, name)
		texts = slices.AppendSeq(slices.AppendSeq(texts, maps.Keys(values)), maps.Values(values))
	}
	texts = slices.AppendSeq(slices.AppendSeq(texts, maps.Keys(s.Values)), maps.Values(s.Values))
	knownBroker := slices.Contains([]string{"", RocketMQ, RocketMQGRPC, Kafka}, s.Broker)
	return knownBroker && len(s.Topics) <= maxTopics && printable.Is(texts...)
}

// settingsGroup returns the metadata group that has each distinct Settings of a consumer group, without its topics.
func settingsGroup(n GroupName) string { return "settings of " + unicode17.Quote(n.Namespace, n.Name) }

func (s Settings) groupName() GroupName { return GroupName{Namespace: s.Namespace, Name: s.Group} }

// topicsGroup returns the metadata group that has one entry for each topic of the Settings with this digest.
func topicsGroup(digest string) string { return "settings " + digest }

// savedTopic is the text of an entry in a topicsGroup.
type savedTopic struct {
	Name   string `json:"name"`
	Values Values `json:"values"`
}

// Metadata returns the entries that store the settings. They outlive records with the given retention by a month. An
// entry that is too long for the store is omitted, and readers then treat the settings as unsaved.
func (s Settings) Metadata(retention time.Duration) []store.Metadata {
	retention = settingsRetention(retention)
	digest := s.Digest()
	var entries []store.Metadata
	for name, values := range s.Topics {
		entries = append(entries, store.Metadata{
			Group: topicsGroup(digest), Name: metadataName(name), Text: encodeJSON(savedTopic{name, values}),
			Retention: retention,
		})
	}
	s.Topics = nil
	head := store.Metadata{Group: settingsGroup(s.groupName()), Name: digest, Text: encodeJSON(s), Retention: retention}
	entries = append(append(entries, head), s.indexEntries(digest, retention)...)
	return slices.DeleteFunc(entries, func(e store.Metadata) bool { return len(e.Text) > settings.MaxMetadata })
}

func settingsRetention(ofRecords time.Duration) time.Duration {
	return min(ofRecords+settings.SuspectedLossRetention, store.MaxDuration)
}

// indexEntries returns the entries with which [ReadGroupNames] finds the group of the settings with this digest.
func (s Settings) indexEntries(digest string, retention time.Duration) []store.Metadata {
	inStore := indexEntry{[]byte(s.Application), s.groupName()}.metadata(retention)
	inApplication := inStore
	inApplication.Group = applicationGroup(s.Application)
	inApplication.Name = digest
	return []store.Metadata{inStore, inApplication}
}

// Group holds the settings saved by the members of one consumer group.
type Group struct {
	GroupName

	// Versions holds the settings of the running processes; there can be several during a rolling deploy. If no process is
	// running, it holds the settings of the last one to stop. A process that is still starting counts only if none has
	// ever started. Versions is empty if part of the settings is missing from the store.
	Versions []Version

	// Earlier holds previously used settings, most recent first. Records written with them may still exist.
	Earlier []Version

	// Unsaved lists the processes whose settings are missing from the store, as happens briefly after it is emptied.
	Unsaved []string
}

// Version is one version of a consumer group's settings.
type Version struct {
	Settings
	Processes []string // the running processes that use it, by host name and process ID

	digest  string
	running bool // one of the Processes has started
	started bool // a process has started with it, now or earlier

	// age is the time since a process last used these settings after a successful start. If no process has started with
	// them, it is the time since they were saved.
	age time.Duration
}

// Digest returns the digest under which the version is saved.
func (v Version) Digest() string { return v.digest }

// Idle returns the time since a process last used the version.
func (v Version) Idle() time.Duration { return v.age }

// ReadGroups returns the consumer groups that have used any of the applications ("" matches all), plus the named group
// unless its name is empty. They are sorted by namespace and name.
func ReadGroups(ctx context.Context, s store.Monitor, named GroupName, applications ...string) ([]Group, error) {
	names, err := ReadGroupNames(ctx, s, applications...)
	if err != nil {
		return nil, err
	}
	if named.Name != "" {
		names = append(names, named)
	}
	return readNamedGroups(ctx, s, sortedNames(names))
}

// readNamedGroups returns those of the named consumer groups that have used a store, in the same order.
func readNamedGroups(ctx context.Context, s store.Monitor, names []GroupName) ([]Group, error) {
	versions, err := readVersions(ctx, s, names)
	if err != nil {
		return nil, err
	}
	processes, err := decodeGroups[Process](ctx, s, groupsOfVersions(versions, processGroup.of)...)
	if err != nil {
		return nil, err
	}
	// A process saves its settings before its own entry, so this read finds the settings of every process read above.
	if versions, err = readVersions(ctx, s, names); err != nil {
		return nil, err
	}
	known, err := readOtherDigests(ctx, s, versions, names)
	if err != nil {
		return nil, err
	}
	nodes := byNode(processes)
	byName := map[GroupName][]Version{}
	for _, v := range versions {
		v.addUses(processes)
		v.addProcesses(nodes)
		known[v.digest] = true
		byName[v.groupName()] = append(byName[v.groupName()], v)
	}
	var groups []Group
	for _, name := range names {
		if len(byName[name]) == 0 {
			continue
		}
		g := Group{GroupName: name, Versions: currentVersions(byName[name])}
		g.Earlier = earlierVersions(byName[name], g.Versions)
		for _, p := range nodes {
			if p.Alive() && !p.Starting && !known[p.Settings] && p.Application == g.Versions[0].Application {
				g.Unsaved = append(g.Unsaved, p.Process)
			}
		}
		if err := g.readTopics(ctx, s); err != nil {
			return nil, err
		}
		groups = append(groups, g)
	}
	return groups, nil
}

// readVersions returns all saved settings of some consumer groups, without their topics and their processes.
func readVersions(ctx context.Context, s store.Monitor, names []GroupName) ([]Version, error) {
	groups := make([]string, len(names))
	for i, name := range names {
		groups[i] = settingsGroup(name)
	}
	entries, err := decodeGroups[Settings](ctx, s, groups...) // A damaged entry counts as unsaved.
	var all []Version
	for _, entry := range entries {
		if entry.value.plausible() {
			all = append(all, Version{Settings: entry.value, digest: entry.Name, age: entry.Age})
		}
	}
	return all, err
}

// readOtherDigests returns the digests of the settings of those groups that share an application with one of the
// versions, and are not among the names.
func readOtherDigests(
	ctx context.Context, s store.Monitor, versions []Version, names []GroupName,
) (map[string]bool, error) {
	entries, err := decodeGroups[indexEntry](ctx, s, groupsOfVersions(versions, applicationGroup)...)
	digests := map[string]bool{}
	for _, entry := range entries {
		digests[entry.Name] = !slices.Contains(names, entry.value.GroupName)
	}
	return digests, err
}

// groupsOfVersions returns one metadata group for each application of the versions.
func groupsOfVersions(versions []Version, groupOf func(application string) string) []string {
	groups := map[string]bool{}
	for _, v := range versions {
		groups[groupOf(v.Application)] = true
	}
	return slices.Sorted(maps.Keys(groups))
}

// addUses notes whether a process has started with the version, and when it was used last. It takes all entries,
// because a process that has changed its settings has left a copy for each.
func (v *Version) addUses(processes []decoded[Process]) {
	for _, entry := range processes {
		if entry.value.Settings != v.digest || entry.value.Starting {
			continue
		}
		if !v.started || entry.Age < v.age {
			v.age = entry.Age
		}
		v.started = true
	}
}

// addProcesses notes which running processes use the version.
func (v *Version) addProcesses(nodes map[string]*Process) {
	for _, p := range nodes {
		if p.Settings == v.digest && p.Alive() {
			v.running = v.running || !p.Starting
			v.Processes = append(v.Processes, p.Process)
		}
	}
	slices.Sort(v.Processes)
}

// currentVersions returns the versions that running processes use, or else the one that was used last. A process
// has not used its settings until its start has succeeded.
func currentVersions(all []Version) []Version {
	slices.SortFunc(all, func(a, b Version) int { return cmp.Compare(a.digest, b.digest) })
	running := slices.DeleteFunc(slices.Clone(all), func(v Version) bool { return !v.running })
	if len(running) > 0 {
		return running
	}
	if used := slices.DeleteFunc(slices.Clone(all), func(v Version) bool { return !v.started }); len(used) > 0 {
		all = used
	}
	return []Version{slices.MinFunc(all, func(a, b Version) int { return cmp.Compare(a.age, b.age) })}
}

// earlierVersions returns the versions that were used last, apart from the current ones.
func earlierVersions(all, current []Version) []Version {
	earlier := slices.DeleteFunc(slices.Clone(all), func(v Version) bool {
		return !v.started || slices.ContainsFunc(current, func(c Version) bool { return c.digest == v.digest })
	})
	slices.SortFunc(earlier, func(a, b Version) int { return cmp.Compare(a.age, b.age) })
	return earlier[:min(len(earlier), maxVersions)]
}

// readTopics adds the topics to each version, and drops the versions that are incomplete or implausible.
func (g *Group) readTopics(ctx context.Context, s store.Monitor) error {
	var names []string
	for _, v := range slices.Concat(g.Versions[:min(len(g.Versions), maxVersions)], g.Earlier) {
		names = append(names, topicsGroup(v.digest))
	}
	entries, err := decodeGroups[savedTopic](ctx, s, names...)
	if err != nil {
		return err
	}
	topics := map[string]map[string]Values{} // by metadata group
	for _, name := range names {
		topics[name] = map[string]Values{}
	}
	for _, entry := range entries {
		topics[entry.Group][entry.value.Name] = entry.value.Values
	}
	var unsaved []string
	g.Earlier, _ = withTopics(g.Earlier, topics)
	g.Versions, unsaved = withTopics(g.Versions, topics)
	g.Unsaved = append(g.Unsaved, unsaved...)
	slices.Sort(g.Unsaved)
	return nil
}

// withTopics returns the versions whose topics are complete and plausible, and the processes of the others.
func withTopics(versions []Version, topics map[string]map[string]Values) (complete []Version, unsaved []string) {
	for _, v := range versions {
		v.Topics = topics[topicsGroup(v.digest)]
		if v.Settings.Digest() == v.digest && v.plausible() {
			complete = append(complete, v)
		} else {
			unsaved = append(unsaved, v.Processes...)
		}
	}
	return complete, unsaved
}
