package mysqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
)

// Sharded is a Store that spans several databases. A function you provide picks the database for each key's record,
// typically the one that holds the key's business data. Create one with [NewSharded]. It is safe for concurrent use.
//
// While a database is down, only the calls for its keys fail. However, the messages waiting for that database soon
// occupy all of a consumer's workers, which stalls the whole consumer.
//
// Do not change the function or the order of the shards while records exist. Records would be looked up in the wrong
// database, and done keys would be processed again. Add a shard only if no key moves, or after all records have
// expired.
type Sharded struct {
	pick   func(store.Key) int
	shards []*Store
}

var (
	_ store.Store      = (*Sharded)(nil)
	_ store.Sweeper    = (*Sharded)(nil)
	_ store.Transactor = (*Sharded)(nil)
)

// NewSharded returns a Store that spans the given shards. pick returns the index of the shard for a
// key. It must depend on the key only and be safe for concurrent use. If it panics or
// returns an index that does not exist, the call fails with [store.ErrInvalid].
// NewSharded does no I/O and reports all invalid arguments in a single error.
func NewSharded(pick func(store.Key) int, shards ...*Store) (*Sharded, error) {
	var errs []error
	if pick == nil {
		errs = append(errs, errors.New("pick is nil"))
	}
	if len(shards) == 0 {
		errs = append(errs, errors.New("at least one shard is required"))
	}
	type location struct {
		db    *sql.DB
		table string
	}
	taken := map[location]int{}
	perPool := map[*sql.DB]int64{}
	for i, s := range shards {
		if s == nil {
			errs = append(errs, fmt.Errorf("shard %d is nil", i))
			continue
		}
		at := location{s.pool.db, s.table.name}
		if first, found := taken[at]; found {
			errs = append(errs, fmt.Errorf("shard %d has the same pool and table as shard %d; use a different pool or table",
				i, first))
			continue
		}
		taken[at] = i
		perPool[at.db]++
	}
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("mysqlstore: sharded: %w", err)
	}
	for _, s := range shards {
		first := slices.IndexFunc(shards, func(other *Store) bool { return other.pool.db == s.pool.db })
		s.pool.limiter.Store(shards[first].pool.limiter.Load())
		s.pool.cooldown.Store(shards[first].pool.cooldown.Load())
		s.pool.shards.Store(perPool[s.pool.db])
	}
	return &Sharded{pick: pick, shards: append([]*Store(nil), shards...)}, nil
}

// Traits is like [Store.Traits]. SharesWithJava is true if any shard shares its table with Java.
func (s *Sharded) Traits() store.Traits {
	t := s.shards[0].Traits()
	t.Name = "sharded mysql"
	t.Layout.Shards = len(s.shards)
	t.SharesWithJava = slices.ContainsFunc(s.shards, func(shard *Store) bool { return shard.sharesWithJava })
	return t
}

// Shards returns the shards in order.
func (s *Sharded) Shards() []store.Store {
	all := make([]store.Store, len(s.shards))
	for i, shard := range s.shards {
		all[i] = shard
	}
	return all
}

// shard returns the index of the shard for a key. The name of the operation is used in errors.
func (s *Sharded) shard(op string, k store.Key) (int, error) {
	if err := k.Validate(); err != nil {
		return 0, fmt.Errorf("mysqlstore: %s: %w", op, err)
	}
	i, err := s.safePick(k)
	if err == nil && (i < 0 || i >= len(s.shards)) {
		err = fmt.Errorf("returned %d for a key, must be between 0 and %d", i, len(s.shards)-1)
	}
	if err != nil {
		return 0, fmt.Errorf("mysqlstore: %s: %w: the pick function passed to NewSharded %w",
			op, store.ErrInvalid, err)
	}
	return i, nil
}

// safePick calls the user's function that chooses a key's shard, and turns a panic into an error.
func (s *Sharded) safePick(k store.Key) (i int, err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case runtime.Error:
			err = fmt.Errorf("panicked for a key: %w", r)
		default: // The panic value may contain the key, which must not appear in errors.
			err = fmt.Errorf("panicked for a key with a value of type %T", r)
		}
	}()
	return s.pick(k), nil
}

// withShard adds the shard's number to a [store.Error]. It returns other errors unchanged.
func withShard(i int, err error) error {
	failed, ok := errors.AsType[*store.Error](err)
	if !ok {
		return err
	}
	copied := *failed
	copied.Err = fmt.Errorf("shard %d: %w", i, failed.Err)
	return &copied
}

// onShard calls a function with the shard of the key, and adds the shard's number to its error.
func (s *Sharded) onShard(op string, k store.Key, call func(*Store) error) error {
	i, err := s.shard(op, k)
	if err != nil {
		return err
	}
	return withShard(i, call(s.shards[i]))
}

// Claim attempts to claim each key, calling all shards concurrently. It returns when the slowest shard has responded.
func (s *Sharded) Claim(ctx context.Context, claims []store.Claim) {
	for i := range claims {
		claims[i].Result = store.ClaimResult{}
	}
	scatter(ctx, s, claims, func(c *store.Claim) (string, store.Key, *error) { return opClaim, c.Key, &c.Err },
		(*Store).Claim)
}

// Settle ends each claim, calling all shards concurrently. It returns when the slowest shard has responded.
func (s *Sharded) Settle(ctx context.Context, settlements []store.Settlement) {
	for i := range settlements {
		settlements[i].Result = 0
	}
	scatter(ctx, s, settlements,
		func(t *store.Settlement) (string, store.Key, *error) { return t.End.String(), t.Key, &t.Err },
		(*Store).Settle)
}

// Renew restarts each claim's lease, calling all shards concurrently. It returns when the slowest shard has
// responded.
func (s *Sharded) Renew(ctx context.Context, renewals []store.Renewal) {
	scatter(ctx, s, renewals, func(r *store.Renewal) (string, store.Key, *error) { return opRenew, r.Key, &r.Err },
		(*Store).Renew)
}

// scatter groups the elements by shard, sends each group to its shard in parallel, and copies the results
// back. The describe function returns an element's operation name, its key, and a pointer to its error field.
func scatter[E any](ctx context.Context, s *Sharded, all []E, describe func(*E) (op string, k store.Key, err *error),
	send func(*Store, context.Context, []E)) {
	if len(all) == 1 {
		op, k, err := describe(&all[0])
		*err = s.onShard(op, k, func(shard *Store) error {
			send(shard, ctx, all)
			return *err
		})
		return
	}
	parts := make([][]E, len(s.shards))
	indexes := make([][]int, len(s.shards))
	used := []int(nil)
	for pos := range all {
		op, k, err := describe(&all[pos])
		i, failure := s.shard(op, k)
		*err = failure
		if failure != nil {
			continue
		}
		if parts[i] == nil {
			used = append(used, i)
		}
		parts[i] = append(parts[i], all[pos])
		indexes[i] = append(indexes[i], pos)
	}
	inParallel(used, func(i int) {
		send(s.shards[i], ctx, parts[i])
		for n, pos := range indexes[i] {
			all[pos] = parts[i][n]
			_, _, err := describe(&all[pos])
			*err = withShard(i, *err)
		}
	})
}

// FencingToken returns a number that is higher than every earlier one for k, from the key's shard.
func (s *Sharded) FencingToken(ctx context.Context, k store.Key, t store.Owner) (n int64, err error) {
	err = s.onShard(opFencingToken, k, func(shard *Store) (err error) {
		n, err = shard.FencingToken(ctx, k, t)
		return err
	})
	return n, err
}

// Transact runs do in a transaction on the shard for r.Key. That shard must contain the tables that do uses.
func (s *Sharded) Transact(ctx context.Context, r store.TxRequest,
	do func(ctx context.Context, tx *sql.Tx, attempt int) error) (v store.ClaimResult, err error) {
	var failure error // the handler's error, which is returned without a shard number
	err = s.onShard("transact", r.Key, func(shard *Store) (err error) {
		v, err = shard.Transact(ctx, r, func(ctx context.Context, tx *sql.Tx, attempt int) error {
			failure = do(ctx, tx, attempt)
			return failure
		})
		if failure != nil {
			failure = err
		}
		return err
	})
	return v, cmp.Or(failure, err)
}

// TransactBatch runs a transaction on the first request's shard, and skips requests that belong to other shards. If
// there are no requests, it checks all shards.
func (s *Sharded) TransactBatch(ctx context.Context, requests []store.TxRequest,
	do func(ctx context.Context, tx *sql.Tx, indexes []int) error) ([]store.ClaimResult, error) {
	if len(requests) == 0 {
		return nil, s.CheckTransactions(ctx)
	}
	var first int
	var part []store.TxRequest
	var indexes []int
	for i, r := range requests {
		shard, err := s.shard(opTransact, r.Key)
		if err != nil {
			return nil, err
		}
		if i == 0 {
			first = shard
		}
		if shard == first {
			part = append(part, r)
			indexes = append(indexes, i)
		}
	}
	var failure error // the handler's error, which is returned without a shard number
	partial, err := s.shards[first].TransactBatch(ctx, part, func(ctx context.Context, tx *sql.Tx, granted []int) error {
		failure = do(ctx, tx, batcher.Pick(indexes, granted))
		return failure
	})
	if failure != nil {
		return nil, err
	}
	if err != nil {
		return nil, withShard(first, err)
	}
	results := make([]store.ClaimResult, len(requests))
	for n, i := range indexes {
		results[i] = partial[n]
	}
	return results, nil
}

// SaveSteps replaces the steps of k on its shard.
func (s *Sharded) SaveSteps(ctx context.Context, k store.Key, t store.Owner, steps store.Steps) error {
	return s.onShard(opSaveSteps, k, func(shard *Store) error { return shard.SaveSteps(ctx, k, t, steps) })
}

// LoadSteps reads the steps of k on its shard.
func (s *Sharded) LoadSteps(ctx context.Context, k store.Key, t store.Owner) (steps store.Steps, err error) {
	err = s.onShard(opLoadSteps, k, func(shard *Store) (err error) {
		steps, err = shard.LoadSteps(ctx, k, t)
		return err
	})
	return steps, err
}

// TransactStep runs do in a transaction on the shard for k. That shard must contain the tables that do uses.
func (s *Sharded) TransactStep(ctx context.Context, k store.Key, t store.Owner,
	do func(ctx context.Context, tx *sql.Tx) (store.Steps, error)) error {
	var failure error // the step's error, which is returned without a shard number
	err := s.onShard(opTransact, k, func(shard *Store) error {
		err := shard.TransactStep(ctx, k, t, func(ctx context.Context, tx *sql.Tx) (steps store.Steps, _ error) {
			steps, failure = do(ctx, tx)
			return steps, failure
		})
		if failure != nil {
			failure = err
		}
		return err
	})
	return cmp.Or(failure, err)
}

// Get reads the record of k on its shard.
func (s *Sharded) Get(ctx context.Context, k store.Key) (r store.Record, err error) {
	err = s.onShard("get", k, func(shard *Store) (err error) {
		r, err = shard.Get(ctx, k)
		return err
	})
	return r, err
}

// Forget removes the record of k on its shard.
func (s *Sharded) Forget(ctx context.Context, k store.Key) error {
	return s.onShard("forget", k, func(shard *Store) error { return shard.Forget(ctx, k) })
}

// LookUp reports which keys are done. It queries all shards concurrently.
func (s *Sharded) LookUp(ctx context.Context, queries []store.DoneQuery) {
	for i := range queries {
		queries[i].ExpiresIn = 0
		queries[i].Fingerprint = 0
	}
	scatter(ctx, s, queries, func(q *store.DoneQuery) (string, store.Key, *error) { return "look up", q.Key, &q.Err },
		(*Store).LookUp)
}

// inParallel calls work for each shard concurrently and waits for all calls to return.
func inParallel(shards []int, work func(shard int)) {
	if len(shards) == 1 {
		work(shards[0])
		return
	}
	var all sync.WaitGroup
	for _, i := range shards {
		all.Go(func() { work(i) })
	}
	all.Wait()
}
