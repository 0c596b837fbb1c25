package mysqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
)

// Store keeps records in a MySQL or MariaDB table. Create one with [New] or [Open]. It is safe for concurrent use.
// Only a Store returned by Open needs to be closed. Before closing your own pool, call [Store.Wait] to let background
// calls finish.
type Store struct {
	pool           *pool
	table          *table
	sharesWithJava bool
	skew           time.Duration // Options.Skew
	ownsPool       bool          // Open created the pool

	dispatcher *dispatcher
	reader     *rowReader
	steps      *stepStore
	transactor *transactor
	inspector  *inspector
	sweeper    *sweeper
	heartbeats *heartbeats
	metadata   *metadataStore
	schema     *schema
}

var (
	_ store.Store      = (*Store)(nil)
	_ store.Sweeper    = (*Store)(nil)
	_ store.Transactor = (*Store)(nil)
)

// New returns a Store that uses db, which can be your service's own pool; your statements keep their timeouts. The pool
// must use a [Connector] for transactions, and is much slower on MySQL without one. The caller is responsible for
// closing db. New does no I/O and reports all invalid options in a single error. Call [Store.Migrate] next to create
// the table, and [Store.Check] to verify the table and the server.
func New(db *sql.DB, o Options) (*Store, error) {
	return open(db, o.withDefaults(settings.Table), nativeFormat{}, nativeSchemaRules{})
}

// NewJavaCompatible is like [New] for a table shared with Java consumers. See "Sharing a table with the Java library"
// in the package comment for the limitations. [Store.Migrate] upgrades the Java library's table in place.
func NewJavaCompatible(db *sql.DB, o Options) (*Store, error) {
	o = o.withDefaults(settings.JavaTable)
	if o.Skew == 0 {
		o.Skew = defaultSkew
	}
	s, err := open(db, o, javaFormat{skew: o.Skew.Milliseconds()}, javaSchemaRules{})
	if err != nil {
		return nil, err
	}
	s.sharesWithJava = true
	s.skew = o.Skew
	return s, nil
}

// open validates the arguments and connects the parts of a Store.
func open(db *sql.DB, o Options, f format, rules schemaRules) (*Store, error) {
	var missing error
	if db == nil {
		missing = errors.New("db is nil")
	}
	if err := errors.Join(missing, o.validate(f)); err != nil {
		return nil, fmt.Errorf("mysqlstore: %w", err)
	}
	t := newTable(o.Table, f)
	p := &pool{
		db:              db,
		tableLockProbe:  "SELECT 0 FROM " + t.quotedName() + " WHERE FALSE FOR UPDATE",
		endTimeout:      endTimeout,
		readBackTimeout: readBackTimeout,
		abandonAfter:    abandonAfter,
		idleTimeout:     idleTimeout,
	}
	p.observe = t.key.observe
	p.limiter.Store(&batcher.ConnLimiter{DB: db, Setting: poolSizeSetting})
	p.cooldown.Store(new(cooldown))
	reader := &rowReader{pool: p, table: t}
	steps := &stepStore{pool: p, table: t}
	metadata := &metadataStore{pool: p, table: t}
	scopes := f.newScopes(metadata)
	claims := &claimWriter{pool: p, table: t, reader: reader, writeSlots: make(semaphore, maxLargeWrites)}
	transactor := &transactor{pool: p, table: t, reader: reader, steps: steps, scopes: scopes}
	return &Store{
		pool:       p,
		table:      t,
		dispatcher: newDispatcher(&executor{pool: p, scopes: scopes, claims: claims, steps: steps}, o.retries),
		reader:     reader,
		steps:      steps,
		transactor: transactor,
		inspector:  &inspector{pool: p, table: t, scopes: scopes, rangeRows: scanRangeRows},
		sweeper:    &sweeper{pool: p, table: t},
		heartbeats: &heartbeats{pool: p, table: t},
		metadata:   metadata,
		schema:     &schema{pool: p, table: t, rules: rules},
	}, nil
}

// Claim attempts to claim each key. New keys are inserted in batches of up to 128. Existing records are read, and any
// takeovers share one UPDATE. The result is Busy if a key's row stays locked for over a second.
func (s *Store) Claim(ctx context.Context, claims []store.Claim) {
	calls := make([]call, len(claims))
	for i := range claims {
		c := &calls[i]
		q := &claims[i]
		s.table.initValidCall(c, opClaim, q.Key, q.Owner, q.Validate())
		c.claim = *q
	}
	calls = s.dispatcher.run(ctx, calls)
	for i := range claims {
		claims[i].Result, claims[i].Err = resultOf(&calls[i], calls[i].claim.Result)
	}
}

// Settle ends each claim. Claims that the caller still owns are completed with one UPDATE per 128 claims. For other
// settlements the rows are read first.
func (s *Store) Settle(ctx context.Context, settlements []store.Settlement) {
	calls := make([]call, len(settlements))
	for i := range settlements {
		c := &calls[i]
		t := &settlements[i]
		s.table.initValidCall(c, t.End.String(), t.Key, t.Owner, t.Validate())
		c.settlement = *t
		c.settlement.Result = 0
	}
	calls = s.dispatcher.run(ctx, calls)
	for i := range settlements {
		settlements[i].Result, settlements[i].Err = resultOf(&calls[i], calls[i].settlement.Result)
	}
}

// Renew restarts the stored lease of each claim, with one statement. The records are read
// back only if a claim was not renewed.
func (s *Store) Renew(ctx context.Context, renewals []store.Renewal) {
	calls := make([]call, len(renewals))
	for i := range renewals {
		s.table.initValidCall(&calls[i], opRenew, renewals[i].Key, renewals[i].Owner, renewals[i].Validate())
	}
	calls = s.dispatcher.run(ctx, calls)
	for i := range renewals {
		renewals[i].Err = calls[i].storeError()
	}
}

// FencingToken returns a number that is higher than every earlier one for k, and at least the server's time in
// milliseconds.
func (s *Store) FencingToken(ctx context.Context, k store.Key, t store.Owner) (int64, error) {
	calls := make([]call, 1)
	s.table.initValidCall(&calls[0], opFencingToken, k, t, k.ValidateOwned(t))
	calls = s.dispatcher.run(ctx, calls)
	return resultOf(&calls[0], calls[0].record.FencingToken)
}

// LookUp reports which keys are done, with one SELECT on the primary for every 128 keys. It takes no locks.
func (s *Store) LookUp(ctx context.Context, queries []store.DoneQuery) {
	s.reader.lookUp(ctx, queries)
}

// SaveSteps replaces the steps of k with one statement, which concurrent saves share.
func (s *Store) SaveSteps(ctx context.Context, k store.Key, t store.Owner, steps store.Steps) error {
	calls := []call{{steps: steps}}
	s.table.initValidCall(&calls[0], opSaveSteps, k, t, errors.Join(k.ValidateOwned(t), steps.Validate()))
	return s.dispatcher.run(ctx, calls)[0].storeError()
}

// LoadSteps reads the steps of k from the primary. It waits for a transaction that is saving them.
func (s *Store) LoadSteps(ctx context.Context, k store.Key, t store.Owner) (steps store.Steps, err error) {
	c := new(call)
	s.table.initValidCall(c, opLoadSteps, k, t, k.ValidateOwned(t))
	var release func()
	if c.err == nil {
		release, c.err = s.pool.limiter.Load().AcquireConn(ctx)
	}
	if c.err == nil {
		defer release()
		read := func(conn *sql.Conn) (store.Steps, error) { return s.steps.read(ctx, conn, "", c) }
		steps, c.err = readFromPrimary(ctx, s.pool, read)
		s.pool.repairConnections(ctx, []*call{c})
	}
	return steps, c.storeError()
}

// Transact runs do in a transaction that also writes the record. Your tables must be
// reachable through the Store's pool, which needs one connection for each concurrent transaction, plus two for other
// calls. With a smaller pool, transactions wait for each other. Other claims of the key wait while do runs, and get
// Busy after a second.
//
// The pool must use a [Connector]; otherwise the error wraps [store.ErrInvalid]. Statements in do use the pool's lock
// timeouts, and do must return their errors. If do ignores a deadlock that rolled back the transaction, Transact still
// notices and commits nothing.
//
// do must not end the transaction itself. The Connector rejects Commit and statements that commit, such as CREATE
// TABLE. A commit in a stored procedure cannot be prevented, and the error then reports that the key is done.
func (s *Store) Transact(ctx context.Context, r store.TxRequest,
	do func(ctx context.Context, tx *sql.Tx, attempt int) error) (store.ClaimResult, error) {
	if err := r.Validate(); err != nil {
		return store.ClaimResult{}, fmt.Errorf("mysqlstore: transact: %w", err)
	}
	return s.transactor.transact(ctx, r, do)
}

// TransactBatch runs do for up to 128 new keys in one transaction. One statement inserts their records, in key order.
// The call fails if another transaction holds one of the keys for more than a second.
//
// The notes on [Store.Transact] apply. The [Connector] also rejects statements that could end the transaction, such as
// CALL. Statements in do fail if they hit a locked row: immediately on MariaDB, and after a second on MySQL. The
// session's lock timeouts are restored afterwards.
func (s *Store) TransactBatch(ctx context.Context, requests []store.TxRequest,
	do func(ctx context.Context, tx *sql.Tx, indexes []int) error) ([]store.ClaimResult, error) {
	for _, r := range requests {
		if err := r.Validate(); err != nil {
			return nil, fmt.Errorf("mysqlstore: transact: %w", err)
		}
	}
	return s.transactor.transactBatch(ctx, requests, do)
}

// TransactStep runs do in a transaction that then saves the steps of k. The notes on [Store.Transact] about the pool,
// ignored errors and [Connector] apply.
//
// The error wraps [store.ErrInvalid] if do returns nil although its data may have been committed without the steps, for
// example by a stored procedure.
func (s *Store) TransactStep(ctx context.Context, k store.Key, t store.Owner,
	do func(ctx context.Context, tx *sql.Tx) (store.Steps, error)) error {
	if err := k.ValidateOwned(t); err != nil {
		return fmt.Errorf("mysqlstore: transact: %w", err)
	}
	return s.transactor.transactStep(ctx, k, t, do)
}

// Wait blocks until all statements that outlived their callers have finished. Call
// it before you close the pool. It takes at most a second after the last call has returned, or after the deadline of a
// canceled call. If ctx ends first, Wait returns its error.
func (s *Store) Wait(ctx context.Context) error { return s.pool.background.Wait(ctx) }

// lockWait is the longest that a claim waits for a locked row: a second in a multi-row statement, and another
// second when it is retried alone.
const lockWait = 2 * time.Second

// Traits describes the Store. SharesWithJava is true if the Store was created by [NewJavaCompatible].
func (s *Store) Traits() store.Traits {
	return store.Traits{
		Name: "mysql", LockTimeout: lockWait, SharesWithJava: s.sharesWithJava, NeedsSweeping: true, HasTransactions: true,
		Layout: store.Layout{Database: "mysql", Table: s.table.name, Skew: s.skew},
	}
}
