package contract

import (
	"context"
	"errors"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Sharded is a store that spreads its records over several stores. The first one also holds all metadata.
type Sharded interface {
	Shards() []store.Store
}

// ShardSearcher is a sharded store with no function for mapping keys to shards, such as the one dedupctl opens. It
// reads by querying every shard, and cannot claim or settle keys. To change a record, use the shard that holds it.
type ShardSearcher interface {
	// SearchShards returns the records of k on all shards. If a shard does not respond, it also returns an error that
	// wraps [ErrShardUnseen].
	SearchShards(ctx context.Context, k store.Key) ([]ShardRecord, error)

	// Doubt returns an error if the addresses used to open the store do not exactly match the consumers' shards.
	Doubt() error
}

// ShardRecord is a record together with the shard that holds it.
type ShardRecord struct {
	store.Record
	Shard store.Store
	Name  string // the shard's name, without the password
}

// ErrShardUnseen means that a key may have a record on a shard that could not be read.
var ErrShardUnseen = errors.New("some shards could not be read")

// ShardDoubt returns the [ShardSearcher.Doubt] of the store behind s, or nil if it is not a ShardSearcher.
func ShardDoubt(s store.Store) error {
	if searcher, ok := store.As[ShardSearcher](s); ok {
		return searcher.Doubt()
	}
	return nil
}

// ShardsOf returns the shards behind s, or nil if it has none.
func ShardsOf(s store.Store) []store.Store {
	if sharded, ok := store.As[Sharded](s); ok {
		return sharded.Shards()
	}
	return nil
}
