package mysqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// SaveSteps replaces the steps of k with one statement, which concurrent saves share.
func (s *Store) SaveSteps(ctx context.Context, k store.Key, t store.Owner, steps store.Steps) error {
	calls := []call{{steps: steps}}
	s.initValidCall(&calls[0], opSaveSteps, k, t, errors.Join(k.ValidateOwned(t), steps.Validate()))
	return s.run(ctx, calls)[0].storeError()
}

// LoadSteps reads the steps of k from the primary. It waits for a transaction that is saving them.
func (s *Store) LoadSteps(ctx context.Context, k store.Key, t store.Owner) (steps store.Steps, err error) {
	c := new(call)
	s.initValidCall(c, opLoadSteps, k, t, k.ValidateOwned(t))
	if c.err == nil {
		read := func(conn *sql.Conn) (store.Steps, error) { return s.readSteps(ctx, conn, c) }
		steps, c.err = readFromPrimary(ctx, s, read)
		s.repairConnections(ctx, []*call{c})
	}
	return steps, c.storeError()
}

// TransactStep runs do in a transaction that then saves the steps of k. The notes at [Store.Transact] about the pool,
// hidden errors and [Connector] apply.
//
// The error wraps [store.ErrInvalid] if do returns nil although the transaction has already ended. A statement that
// commits implicitly, such as CREATE TABLE, ends it. Without a Connector, so do Commit, Rollback and a deadlock whose
// error do has ignored.
func (s *Store) TransactStep(ctx context.Context, k store.Key, t store.Owner,
	do func(ctx context.Context, tx *sql.Tx) (store.Steps, error)) (err error) {
	if err := k.ValidateOwned(t); err != nil {
		return fmt.Errorf("mysqlstore: transact: %w", err)
	}
	release, err := s.txLimiter.Load().acquire(ctx, s.db)
	if err != nil {
		return s.transactFailed(err, store.NotApplied)
	}
	defer release()
	x := &transaction{store: s}
	s.initCall(&x.record, opSaveSteps, k, t)
	if err := x.begin(ctx, x.setSavepoint); err != nil {
		return s.transactFailed(err, store.NotApplied)
	}
	defer x.rollback(ctx) // This does nothing after the commit.
	x.record.steps, err = do(ctx, x.tx.SQL)
	if err != nil {
		return x.abort(ctx, err)
	}
	ending, cancel := context.WithTimeout(ctx, endTimeout)
	defer cancel()
	err = x.saveSteps(ending)
	if err == nil {
		return x.commit(ending)
	}
	x.rollback(ctx)
	// ErrTxDone can mean that the step has called Commit itself. There are two exceptions: a Connector refuses such a
	// Commit, and when ctx ends, database/sql rolls the transaction back.
	maybeCommitted := errors.Is(err, sql.ErrTxDone) && !x.tx.Watched() && ctx.Err() == nil
	if maybeCommitted || errorNumber(err) == erNoSavepoint {
		return errStepEnded
	}
	return s.transactFailed(withoutKeys(err, &x.record), store.NotApplied)
}

var errStepEnded = fmt.Errorf("mysqlstore: transact: %w: the transaction ended inside the step, so its data may be"+
	" committed: return the errors of your statements, and remove Commit, Rollback and statements such as CREATE TABLE",
	store.ErrInvalid)

// setSavepoint checks the session's settings and sets a savepoint, which exists for as long as the transaction does.
// Unlike a write to the record, a savepoint does not block renewals.
func (x *transaction) setSavepoint(ctx context.Context) error {
	if _, err := x.tx.SQL.ExecContext(ctx, "SELECT "+nowIfSafeSession); err != nil {
		return err
	}
	_, err := x.tx.SQL.ExecContext(ctx, "SAVEPOINT dedup_step")
	return err
}

// saveSteps verifies that the transaction is still open, and then saves the steps. It checks first, because after a
// rollback the write would be committed on its own.
func (x *transaction) saveSteps(ctx context.Context) error {
	if x.tx.Aborted() {
		return errRolledBack
	}
	if _, err := x.tx.SQL.ExecContext(ctx, "RELEASE SAVEPOINT dedup_step"); err != nil {
		return err
	}
	if x.record.steps == "" {
		return nil
	}
	if err := x.record.steps.Validate(); err != nil {
		return err
	}
	calls := []*call{&x.record}
	if err := x.write(ctx, x.store.saveStepsStatement(calls)); err != errContention {
		return err
	}
	if err := x.store.readBackSteps(ctx, x.tx.SQL, calls); err != nil {
		return err
	}
	return x.record.err
}

// saveSteps saves the steps of the calls with one statement, and reads them back unless every row has changed.
func (s *Store) saveSteps(ctx context.Context, calls []*call) (pending []*call, err error) {
	unsure, err := s.update(ctx, s.saveStepsStatement(calls), calls)
	if len(unsure) > 0 {
		err = s.withPrimary(ctx, func(conn *sql.Conn) error { return s.readBackSteps(ctx, conn, unsure) })
	}
	return nil, err
}

// saveStepsStatement returns one UPDATE that saves the steps of each call. It puts the highest versions first, because
// two calls may be for the same claim.
func (s *Store) saveStepsStatement(calls []*call) *statement {
	slices.SortFunc(calls, func(a, b *call) int { return cmp.Compare(b.steps, a.steps) })
	fragments := s.statements.saveSteps
	q := newStatement(fragments[0])
	for _, c := range calls {
		q.add(" WHEN ")
		s.addOwned(q, c)
		q.add(" THEN ?", []byte(c.steps))
	}
	q.add(fragments[1])
	for i, c := range calls {
		q.separate(i, " OR ")
		s.addOwned(q, c)
		q.add(" AND IFNULL(LEFT(data, 8), X'') < ?", []byte(c.steps[:8])) // The first eight digits are the version.
	}
	q.add(fragments[2])
	return q
}

// readSteps returns the steps of the call's record, or ErrNotOwner.
func (s *Store) readSteps(ctx context.Context, from sqlrows.Querier, c *call) (steps store.Steps, err error) {
	err = from.QueryRowContext(ctx, s.ownedStatement(s.statements.loadSteps, c).String()).Scan(&steps)
	if errors.Is(err, sql.ErrNoRows) {
		return "", store.ErrNotOwner
	}
	return steps, err
}

// readBackSteps finds out which saves have succeeded, when their statement has not changed every row. A repeated
// save changes nothing, and succeeds here.
func (s *Store) readBackSteps(ctx context.Context, from sqlrows.Querier, calls []*call) error {
	for _, c := range calls {
		saved, err := s.readSteps(ctx, from, c)
		if err != nil && err != store.ErrNotOwner {
			return err
		}
		if saved != c.steps {
			c.err = store.ErrNotOwner
		}
	}
	return nil
}
