package ops

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// This file has the rules for a store that must search its shards for a key; see [contract.ShardSearcher].

// withShardAdvice completes the warning for a rejection that suggests MarkDone, if this writer would reject that too.
func (w writer) withShardAdvice(r Result) Result {
	advisesMarkDone := errors.Is(r.Err, catalog.MayStillRun) || errors.Is(r.Err, errUnconfirmed)
	if advisesMarkDone && r.Entry.Record.Status == 0 && w.lacksShard() {
		r.Warning = catalog.Sentences.Join(r.Warning, catalog.MarkDoneOnShards)
	}
	return r
}

// searcher returns nil if the store knows where the record of a key belongs.
func (rd reader) searcher() contract.ShardSearcher {
	s, _ := store.As[contract.ShardSearcher](rd.store)
	return s
}

// searchShards returns the records of k on all shards, or nil if the store needs no search.
func (rd reader) searchShards(ctx context.Context, k store.Key) ([]contract.ShardRecord, error) {
	if rd.searcher() == nil || !rd.canRead(k) {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	found, err := rd.searcher().SearchShards(ctx, k)
	if errors.Is(err, store.ErrInvalid) { // A key that the store rejects has no record.
		return nil, nil
	}
	return found, err
}

// describeShards lists the shards and the statuses of several records of one key, or returns nil for a single one.
func describeShards(found []contract.ShardRecord) catalog.Text {
	if len(found) < 2 {
		return nil
	}
	var parts []catalog.Text
	for _, r := range found {
		parts = append(parts, catalog.OnShard.With(catalog.Word(entryOf(r.Key, r.Record, nil).Status), r.Name))
	}
	return catalog.AndOnShard.Join(parts...)
}

// onShardOf returns a writer that changes only the shard which has the record of k now, even if that record is then
// removed or expires. It returns an error unless every shard responded and at most one has a record.
func (w writer) onShardOf(ctx context.Context, action Action, k store.Key) (writer, error) {
	switch found, err := w.reader.searchShards(ctx, k); {
	case err != nil:
		return w, catalog.UnchangedBecause.With(err)
	case len(found) > 1:
		return w, catalog.SeveralShards.With(describeShards(found), catalog.InsideService)
	case len(found) == 1:
		w.shard = found[0].Shard
	case action == MarkDone && w.lacksShard():
		return w, catalog.UnknownShard.With(catalog.InsideService)
	}
	return w, nil
}

// lacksShard reports whether the writer cannot create a record, because it does not know the shard of its key.
func (w writer) lacksShard() bool { return w.shard == nil && w.reader.searcher() != nil }

// database returns the store that has the record of the writer's key, without its cache.
func (w writer) database() store.Store {
	if w.shard != nil {
		return w.shard
	}
	return w.caches.database()
}

// possibleDatabases returns the stores in which a consumer may be creating a record of the writer's key.
func (w writer) possibleDatabases() []store.Store {
	if w.lacksShard() {
		return contract.ShardsOf(w.store)
	}
	return []store.Store{w.database()}
}

// lockOf returns the store and the key of the record that operators use to lock k. With shards it is next to the status
// entries, so that it is the same for operators with and without the sharding function.
func (w writer) lockOf(k store.Key) (store.Store, store.Key) {
	shards := contract.ShardsOf(w.store)
	if len(shards) == 0 {
		return w.database(), k.OfMessage(math.MaxUint64)
	}
	// A digest keeps the business key out of a shard to which it does not belong.
	id := fmt.Sprintf("%x", sha256.Sum256([]byte(k.String())))
	return shards[0], store.Key{Application: k.Application, Topic: k.Topic, ID: id}.OfMessage(math.MaxUint64)
}
