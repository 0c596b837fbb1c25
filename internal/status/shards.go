package status

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/unicode17"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// shardsGroup returns the metadata group with the Registrations of a consumer group. Every shard has it.
func shardsGroup(n GroupName) string { return "shards of " + unicode17.Quote(n.Namespace, n.Name) }

// ShardInterval is how often a process registers with its shards.
const ShardInterval = time.Minute

// maxShards is the highest Registration.Count that readers accept.
const maxShards = 10_000

// Registration records that a consumer process uses a table as one of its shards. Tools recognize that shards belong to
// one store because they all list the same process. Addresses would not work, because a server can have several.
type Registration struct {
	Node  string `json:"node"`  // see Report.Node
	Index int    `json:"index"` // from 0
	Count int    `json:"count"`

	Group GroupName     `json:"-"`
	Age   time.Duration `json:"-"`
}

// RegisterWithShards saves a Registration in each shard of the store, for as long as the settings last. It reports
// whether all were saved. The first shard is written last, so it lists only processes registered with every shard.
func (w *Writer) RegisterWithShards(ctx context.Context) bool {
	w.mu.Lock()
	group := w.group
	index := w.index
	w.mu.Unlock()
	if len(index) == 0 {
		return false
	}
	shards := contract.ShardsOf(w.store)
	for i, shard := range slices.Backward(shards) {
		entry := store.Metadata{
			Group: shardsGroup(group), Text: encodeJSON(Registration{Node: w.node, Index: i, Count: len(shards)}),
			Name:      metadataName(w.node)[:2], // The processes share 256 names, so that restarts do not pile up entries.
			Retention: index[0].Retention,
		}
		entries := []store.Metadata{entry}
		if i > 0 { // The first shard gets the index with the settings, and its absence shows that they are lost.
			entries = append(entries, index...)
		}
		if put(ctx, shard, entries) != nil {
			return false // The heartbeats report a shard that is down.
		}
	}
	return true
}

// ReadRegistrations returns the registrations in one shard. It selects the consumer groups as [ReadGroups] does.
func ReadRegistrations(
	ctx context.Context, shard store.Monitor, named GroupName, applications ...string,
) (all []Registration, _ error) {
	names, err := ReadGroupNames(ctx, shard, applications...)
	if err != nil {
		return nil, err
	}
	byGroup := map[string]GroupName{}
	for _, name := range append(names, named) {
		byGroup[shardsGroup(name)] = name
	}
	entries, err := decodeGroups[Registration](ctx, shard, slices.Collect(maps.Keys(byGroup))...)
	for _, entry := range entries {
		r := entry.value
		r.Group = byGroup[entry.Group]
		r.Age = entry.Age
		if r.Index >= 0 && r.Index < r.Count && r.Count <= maxShards {
			all = append(all, r)
		}
	}
	return all, err
}
