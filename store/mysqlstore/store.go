package mysqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// Store keeps the records in a table of MySQL or MariaDB. Make one with [New]. It is
// safe for concurrent use and needs no closing. Before you close its pool, call
// [Store.Wait] to let calls in the background finish.
type Store struct {
	db         *sql.DB
	options    Options
	layout     *layout
	statements statements
	batcher    *batcher.Batcher[rowKey, *call]
	background batcher.Tasks
	claimSlots semaphore
	otherSlots semaphore
	writeSlots semaphore
	txLimiter  atomic.Pointer[txLimiter] // shards with the same pool share it
	prepared   preparedStatements
	scopes     atomic.Pointer[scopeCache]
	rangeRows  int // scanRangeRows, except in tests
	resets     neterr.ResetLimiter

	batchesWithRecords atomic.Int64 // consecutive batches of claims in which a key already had a row
}

var (
	_ store.Store      = (*Store)(nil)
	_ store.Inspector  = (*Store)(nil)
	_ store.Sweeper    = (*Store)(nil)
	_ store.Transactor = (*Store)(nil)
	_ store.Monitor    = (*Store)(nil)

	_ store.StepTransactor = (*Store)(nil)
)

// New returns a Store that uses db. Use this pool for nothing else: a handler that
// holds its last connection would wait for itself. You close it. New does no I/O and
// reports all mistakes in o at once. Then call [Store.Migrate] to create the table,
// and [Store.Check] to test it and the server.
func New(db *sql.DB, o Options) (*Store, error) {
	return open(db, o.withDefaults(settings.Table), &native)
}

func open(db *sql.DB, o Options, l *layout) (*Store, error) {
	var missing error
	if db == nil {
		missing = errors.New("db is nil")
	}
	if err := errors.Join(missing, o.validate()); err != nil {
		return nil, fmt.Errorf("mysqlstore: %w", err)
	}
	s := &Store{db: db, options: o, layout: l, statements: l.statements("`" + o.Table + "`")}
	s.rangeRows = scanRangeRows
	s.scopes.Store(new(scopeCache))
	s.claimSlots = make(semaphore, maxClaimBatches)
	s.otherSlots = make(semaphore, maxOtherBatches)
	s.writeSlots = make(semaphore, maxLargeWrites)
	s.txLimiter.Store(new(txLimiter))
	s.batcher = batcher.New(batchLimits, &s.background, (*call).key, s.execBatch)
	return s, nil
}

// slowAfter is how long a batch, which may be waiting for a row lock, can delay other batches.
const slowAfter = 50 * time.Millisecond

// batchLimits controls how the calls of concurrent callers share statements. Batching pays off because a
// commit takes about as long for many rows as for one.
var batchLimits = batcher.Limits{
	MaxInFlight: 2, FullSize: 8,
	SlowAfter: slowAfter, MaxSlow: 8,
	MinTimeout: time.Second,
}

// Wait blocks until the Store has no background statements, whose callers have given up. Call it before you
// close the pool. It takes at most a second after the last call has returned, or after the deadline of a
// cancelled call. If ctx ends first, Wait returns its error.
func (s *Store) Wait(ctx context.Context) error { return s.background.Wait(ctx) }

// compat reports whether the table is shared with Java consumers.
func (s *Store) compat() bool { return s.layout != &native }

// boundedKey returns the key with those parts hashed that are too long for the table.
func (s *Store) boundedKey(k store.Key) store.Key {
	if s.compat() {
		return javaParts(k)
	}
	return k.Bounded()
}

// columnsOf returns the values of the key columns for a bounded key. Keys without a topic are those of heartbeats and
// metadata.
func (s *Store) columnsOf(k store.Key) rowKey {
	switch {
	case s.compat():
		return rowKey{k.Application, k.Topic, k.Tag, k.ID}
	case k.Topic == "":
		return rowKey{internalScope, k.Application, k.ID}
	}
	return rowKey{scopeOf(k), k.Tag, k.ID}
}

// Claim asks for the right to run each key. Every 128 new keys take one INSERT. If a key has a record,
// the rows are read, and takeovers share one UPDATE. The answer is Busy if the record's row stays locked for
// longer than innodb_lock_wait_timeout.
func (s *Store) Claim(ctx context.Context, claims []store.Claim) {
	calls := make([]call, len(claims))
	for i := range claims {
		c := &calls[i]
		q := &claims[i]
		s.initValidCall(c, opClaim, q.Key, q.Owner, q.Validate())
		c.claim = *q
	}
	calls = s.run(ctx, calls)
	for i := range claims {
		claims[i].Result, claims[i].Err = resultOf(&calls[i], calls[i].claim.Result)
	}
}

// Settle ends each claim. Every 128 completes of the callers' own claims take one UPDATE. For other settlements the
// rows are read first.
func (s *Store) Settle(ctx context.Context, settlements []store.Settlement) {
	calls := make([]call, len(settlements))
	for i := range settlements {
		c := &calls[i]
		t := &settlements[i]
		s.initValidCall(c, t.End.String(), t.Key, t.Owner, t.Validate())
		c.settlement = *t
		c.settlement.Result = 0
	}
	calls = s.run(ctx, calls)
	for i := range settlements {
		settlements[i].Result, settlements[i].Err = resultOf(&calls[i], calls[i].settlement.Result)
	}
}

// Renew restarts the stored lease of each claim, with one statement. The records are read
// back only if a claim was not renewed.
func (s *Store) Renew(ctx context.Context, renewals []store.Renewal) {
	calls := make([]call, len(renewals))
	for i := range renewals {
		s.initValidCall(&calls[i], opRenew, renewals[i].Key, renewals[i].Owner, renewals[i].Validate())
	}
	calls = s.run(ctx, calls)
	for i := range renewals {
		renewals[i].Err = calls[i].storeError()
	}
}

// FencingToken returns a number that is higher than every earlier one for k, and at least the server's time in
// milliseconds.
func (s *Store) FencingToken(ctx context.Context, k store.Key, t store.Owner) (int64, error) {
	calls := make([]call, 1)
	s.initValidCall(&calls[0], opFencingToken, k, t, k.ValidateOwned(t))
	calls = s.run(ctx, calls)
	return resultOf(&calls[0], calls[0].record.FencingToken)
}
