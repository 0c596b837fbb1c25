package status

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/unicode17"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// storeIndex is the only metadata group that all applications share. Consumers never read it, and tools read it only
// to list all applications or all consumer groups.
const storeIndex = "applications"

// applicationGroup returns the metadata group with the index entries of an application's Settings, named by their
// digests, and with the number of its open dead letters.
func applicationGroup(application string) string { return "application " + application }

// GroupName identifies a consumer group.
type GroupName struct {
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"group,omitempty"`
}

// indexEntry records that a consumer group uses an application or, without a group, that the application exists.
type indexEntry struct {
	Application []byte `json:"application"` // unlike a string in JSON, it keeps bytes that are not UTF-8
	GroupName
}

func (e indexEntry) metadata(retention time.Duration) store.Metadata {
	text := encodeJSON(e)
	return store.Metadata{Group: storeIndex, Name: metadataName(text)[:32], Text: text, Retention: retention}
}

// ApplicationEntry returns the index entry that makes an application discoverable even if it has no consumer.
func ApplicationEntry(application string) store.Metadata {
	return indexEntry{Application: []byte(application)}.metadata(settings.SuspectedLossRetention)
}

// readApplications returns the sorted names of all applications that use a store.
func readApplications(ctx context.Context, s store.Monitor) ([]string, error) {
	entries, err := decodeGroups[indexEntry](ctx, s, storeIndex)
	var all []string
	for _, entry := range entries {
		all = append(all, string(entry.value.Application))
	}
	slices.Sort(all)
	return slices.Compact(all), err
}

// ReadGroupNames returns the sorted names of the groups that have used any of the applications; "" matches all.
func ReadGroupNames(ctx context.Context, s store.Monitor, applications ...string) ([]GroupName, error) {
	var indexes []string
	for _, application := range slices.Compact(slices.Sorted(slices.Values(applications))) {
		indexes = append(indexes, applicationGroup(application))
	}
	if slices.Contains(applications, "") {
		indexes = []string{storeIndex}
	}
	entries, err := decodeGroups[indexEntry](ctx, s, indexes...)
	var all []GroupName
	for _, entry := range entries {
		if n := entry.value.GroupName; n.Name != "" && printable.Is(n.Namespace, n.Name) {
			all = append(all, n)
		}
	}
	return sortedNames(all), err
}

func sortedNames(names []GroupName) []GroupName {
	return slices.Compact(slices.SortedFunc(slices.Values(names), func(a, b GroupName) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	}))
}

// selectApplications returns the application, or all applications of the store if it is "".
func selectApplications(ctx context.Context, s store.Monitor, application string) ([]string, error) {
	if application != "" {
		return []string{application}, nil
	}
	return readApplications(ctx, s)
}

// groupsOf returns the metadata groups of one kind for an application, or for all applications if it is "".
func groupsOf(ctx context.Context, s store.Monitor, kind groupKind, application string) ([]string, error) {
	applications, err := selectApplications(ctx, s, application)
	groups := make([]string, len(applications))
	for i, name := range applications {
		groups[i] = kind.of(name)
	}
	return groups, err
}

// decodeKind is decodeGroups for the groups that groupsOf returns.
func decodeKind[T any](ctx context.Context, s store.Monitor, kind groupKind, application string) ([]decoded[T], error) {
	groups, err := groupsOf(ctx, s, kind, application)
	if err != nil {
		return nil, err
	}
	return decodeGroups[T](ctx, s, groups...)
}

// groupKind is a kind of metadata group that exists once per application.
type groupKind string

func (k groupKind) of(application string) string {
	return string(k) + " " + unicode17.Quote(application)
}
