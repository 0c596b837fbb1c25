package mysqlstore

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// Table is the quoted name of the table.
func (s *Store) Table() string { return s.table.quotedName() }

// Where is a condition that only the record of k meets.
func (s *Store) Where(k store.Key) string {
	var c call
	s.table.initCall(&c, "", k, store.Owner{})
	q := new(statement)
	s.table.addKey(q, s.table.keyValues(&c))
	return q.String()
}

// What the tests of classify need.
var (
	Classify      = classify
	ErrContention = errContention
)

// TransactFailed returns the error that a transaction reports for err.
func TransactFailed(s *Store, err error, class store.ErrorClass) error {
	return s.pool.transactFailed(err, class)
}

// NoConnection marks the error of getting a connection.
func NoConnection(err error) error { return noConnection{err} }

// NotSent is how the store marks errors.
func NotSent(err error) error { return neterr.NotSent(err) }

// KnownReplies are the numbers of the errors that the store knows.
func KnownReplies() (numbers []uint16) {
	for n := range serverErrors {
		numbers = append(numbers, n)
	}
	return numbers
}

// Batches is how many batches are on their way at a time, Overdue how long one
// of them counts.
const (
	Batches = maxOtherBatches
	Overdue = slowAfter
)

// NewGate returns the way into a gate for batches.
func NewGate() func(context.Context) (release func(), err error) {
	return make(semaphore, maxOtherBatches).acquire
}

// TakeClaimSlots permanently takes all the slots for claim batches.
func (s *Store) TakeClaimSlots() { s.dispatcher.claimSlots.takeAll() }

// TakeWriteSlots permanently takes all the slots for large claim writes.
func (s *Store) TakeWriteSlots() { s.dispatcher.executor.claims.writeSlots.takeAll() }

func (g semaphore) takeAll() {
	for range cap(g) {
		g <- struct{}{}
	}
}

// SaveTogether saves steps[i] for claims[i], all in one batch, and returns the errors.
func (s *Store) SaveTogether(ctx context.Context, claims []store.Claim, steps []store.Steps) (errs []error) {
	calls := make([]call, len(claims))
	for i, c := range claims {
		s.table.initCall(&calls[i], opSaveSteps, c.Key, c.Owner)
		calls[i].steps = steps[i]
	}
	for _, c := range s.dispatcher.run(ctx, calls) {
		errs = append(errs, c.storeError())
	}
	return errs
}

// FailAfterUpdates executes updates for a batch of two calls, fails the first call with err, and returns its error.
func (s *Store) FailAfterUpdates(ctx context.Context, err error, updates ...string) error {
	c := &call{op: opComplete}
	for _, text := range updates {
		if _, err := s.pool.update(ctx, newStatement(text), []*call{c, {}}); err != nil {
			return err
		}
	}
	c.setError(err)
	c.shouldRetry()
	return c.storeError()
}

// ExpireScopes has the same effect as a minute without calls.
func (s *Store) ExpireScopes() {
	cache := &s.inspector.scopes.(*hashedScopes).cache
	cache.Store(&scopeCache{names: cache.Load().names})
}

// SaveScope saves other names under the hash of the scope of k.
func (s *Store) SaveScope(ctx context.Context, k store.Key, application, topic string) error {
	c := &call{op: opClaim, columns: rowKey{scopeOf(k)}, parts: store.Key{Application: application, Topic: topic}}
	return s.inspector.scopes.(*hashedScopes).save(ctx, []*call{c})
}

// SetScanRows sets how many rows a page of a scan examines.
func (s *Store) SetScanRows(n int) { s.inspector.rangeRows = n }

// WithRetries returns options with which a failed call is repeated n times, or never if n is -1.
func (o Options) WithRetries(n int) Options {
	o.retries = n
	return o
}

// ScopeOf returns the value of the column scope for a key.
func ScopeOf(k store.Key) string { return scopeOf(k) }

// EndTimeout is the usual limit for a commit or rollback.
const EndTimeout = endTimeout

// SetTimeouts sets the limits for a commit or rollback, and for the check after a lost commit reply.
func (s *Store) SetTimeouts(end, readBack time.Duration) {
	s.pool.endTimeout = end
	s.pool.readBackTimeout = readBack
}

// SetIdleTimeout sets the wait_timeout of the store's own transactions.
func (s *Store) SetIdleTimeout(d time.Duration) { s.pool.idleTimeout = int64(d.Seconds()) }

// SetAbandonAfter sets the time limit of an optimistic INSERT.
func (s *Store) SetAbandonAfter(d time.Duration) { s.pool.abandonAfter = d }

// AgeCooldown moves the start of the cooldown back by d. It does nothing if there is no cooldown.
func (s *Store) AgeCooldown(d time.Duration) {
	c := s.pool.cooldown.Load()
	if started := c.started.Load(); started != nil {
		earlier := started.Add(-d)
		c.started.CompareAndSwap(started, &earlier)
	}
}

// InCooldown reports whether records are written with short lock timeouts.
func (s *Store) InCooldown() bool { return s.pool.cooldown.Load().isActive() }
