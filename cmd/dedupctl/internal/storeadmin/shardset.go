package storeadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// shardSet is the store of sharded consumers, without their function that picks the shard of a key. It reads by
// querying every shard. See [contract.ShardSearcher] for how records are changed.
type shardSet struct {
	*mysqlstore.Sharded // maps no key to a shard, and so rejects all per-key calls that are not overridden below

	candidates []*candidate
	shards     []*candidate // those that were found, in their order; the first one is never missing
	count      int          // how many shards the consumers have
	doubt      error
}

var _ contract.ShardSearcher = (*shardSet)(nil)

func newShardSet(candidates []*candidate) (*shardSet, error) {
	count, err := numberShards(candidates)
	if err != nil {
		return nil, err
	}
	if count == 0 {
		return nil, errNoFirstShard(candidates)
	}
	markOutdated(candidates)
	s := &shardSet{candidates: candidates, count: count}
	var stores []*mysqlstore.Store
	var missing []int
	for i := range count {
		at := slices.IndexFunc(s.candidates, func(c *candidate) bool { return c.index == i && !c.outdated })
		if at < 0 && i == 0 { // An outdated first shard still has a status to show. Doubt prevents changes.
			at = slices.IndexFunc(s.candidates, func(c *candidate) bool { return c.index == 0 })
		}
		if at < 0 {
			missing = append(missing, i)
			continue
		}
		s.shards = append(s.shards, s.candidates[at])
		stores = append(stores, s.candidates[at].store)
	}
	if len(missing) == 0 { // Otherwise what looks like a gap may be the missing shard.
		s.candidates = withoutGaps(candidates)
	}
	s.doubt = describeDoubt(count, missing, misfits(s.candidates))
	s.Sharded, err = mysqlstore.NewSharded(func(store.Key) int { return -1 }, stores...)
	return s, err
}

// describeDoubt returns one error for the numbers of the missing shards and for the misfits, or nil without any.
func describeDoubt(count int, missing []int, misfits []catalog.Text) error {
	var lacking error
	if len(missing) > 0 {
		lacking = catalog.ShardMissing.With(count, missing[0])
	}
	if len(missing) > 1 {
		lacking = catalog.MoreShardsMissing.With(lacking, len(missing)-1)
	}
	if len(misfits) < len(missing) { // Otherwise each missing shard may be one of the misfits.
		lacking = catalog.Detail.With(lacking, catalog.AddShards)
	}
	return catalog.And.Join(lacking, catalog.And.Join(misfits...))
}

// possibleShards returns the sections of the shards, and of the candidates that could not be read.
func (s *shardSet) possibleShards() (all []config.MySQL) {
	for _, c := range s.candidates {
		if c.err != nil || slices.Contains(s.shards, c) {
			all = append(all, c.config)
		}
	}
	return all
}

func (s *shardSet) Doubt() error { return s.doubt }

// Traits includes the missing shards in the shard count.
func (s *shardSet) Traits() store.Traits {
	t := s.Sharded.Traits()
	t.Layout.Shards = s.count
	return t
}

// unseen returns an error if a shard was missing when s was opened.
func (s *shardSet) unseen() error {
	if len(s.shards) == s.count {
		return nil
	}
	return fmt.Errorf("%w: %w", contract.ErrShardUnseen, s.doubt)
}

func (c *candidate) shardName() string { return fmt.Sprintf("shard %d (%v)", c.index, c) }

// named adds the shard's name to an error. It returns nil for nil.
func (c *candidate) named(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", c.shardName(), err)
}

// SearchShards queries all shards concurrently.
func (s *shardSet) SearchShards(ctx context.Context, k store.Key) (found []contract.ShardRecord, _ error) {
	records := make([]store.Record, len(s.shards))
	errs := make([]error, len(s.shards))
	inParallel(s.shards, func(i int, c *candidate) { records[i], errs[i] = c.store.Get(ctx, k) })
	unseen := s.unseen()
	for i, c := range s.shards {
		switch err := errs[i]; {
		case err == nil:
			found = append(found, contract.ShardRecord{Record: records[i], Shard: c.store, Name: c.shardName()})
		case errors.Is(err, store.ErrInvalid):
			return nil, err
		case !errors.Is(err, store.ErrNoRecord):
			unseen = fmt.Errorf("%w: %w", contract.ErrShardUnseen, c.named(err))
		}
	}
	return found, unseen
}

// Get returns the record for k. If there are several, it prefers a done one, because that proves that the work was
// performed. It returns [store.ErrNoRecord] only if every shard reports no record.
func (s *shardSet) Get(ctx context.Context, k store.Key) (store.Record, error) {
	found, err := s.SearchShards(ctx, k)
	if len(found) == 0 {
		return store.Record{}, cmp.Or(err, store.ErrNoRecord)
	}
	done := slices.IndexFunc(found, func(r contract.ShardRecord) bool { return r.Status == store.StatusDone })
	return found[max(done, 0)].Record, nil
}

// Forget removes the record for k if every shard responds and exactly one of them has it.
func (s *shardSet) Forget(ctx context.Context, k store.Key) error {
	switch found, err := s.SearchShards(ctx, k); {
	case err != nil:
		return err
	case len(found) == 0:
		return store.ErrNoRecord
	case len(found) > 1:
		return fmt.Errorf("%v has records on %s and on %s", k, found[0].Name, found[1].Name)
	default:
		return found[0].Shard.Forget(ctx, k)
	}
}

// LookUp reports a key as done if any shard does. It skips the shards that were missing when s was opened, so that dead
// letters can still be listed; Doubt then marks every result as incomplete.
func (s *shardSet) LookUp(ctx context.Context, queries []store.DoneQuery) {
	results := make([][]store.DoneQuery, len(s.shards))
	inParallel(s.shards, func(i int, c *candidate) {
		results[i] = slices.Clone(queries)
		c.store.LookUp(ctx, results[i])
	})
	for n := range queries {
		best := store.DoneQuery{Key: queries[n].Key}
		for i, c := range s.shards {
			a := results[i][n]
			if a.Err == nil && a.ExpiresIn > 0 {
				best = a
				break
			}
			best.Err = cmp.Or(best.Err, c.named(a.Err))
		}
		queries[n] = best
	}
}

// Scan lists the shards one after another. If a shard is missing, requesting the final page returns an error.
func (s *shardSet) Scan(ctx context.Context, q store.Query) (store.Page, error) {
	position, after, _ := strings.Cut(q.After, "/")
	i, _ := strconv.Atoi(position) // The first page has no position.
	if i < 0 || i >= len(s.shards) {
		return store.Page{}, cmp.Or(s.unseen(), store.ErrInvalid)
	}
	q.After = after
	page, err := s.shards[i].store.Scan(ctx, q)
	switch {
	case page.Next != "":
		page.Next = fmt.Sprint(i, "/", page.Next)
	case i+1 < s.count:
		page.Next = fmt.Sprint(i+1, "/")
	}
	return page, s.shards[i].named(err)
}

// GetMetadata reads from the first shard, as consumers do.
func (s *shardSet) GetMetadata(ctx context.Context, groups []string) ([]store.Metadata, error) {
	entries, err := s.shards[0].store.GetMetadata(ctx, groups)
	return entries, s.shards[0].named(err)
}

// PutMetadata writes to the first shard, as consumers do.
func (s *shardSet) PutMetadata(ctx context.Context, entries []store.Metadata) error {
	return s.shards[0].named(s.shards[0].store.PutMetadata(ctx, entries))
}
