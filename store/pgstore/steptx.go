package pgstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// claimID identifies a claim.
type claimID struct {
	key   store.Key
	owner store.Owner
}

// stepTx is one call of TransactStep.
type stepTx struct {
	claimID
	store  *Store
	lock   advisoryLock // shows that the transaction is open; the lock of its key would block renewals
	locked bool         // the transaction has locked the record from its start
	renews bool         // Renew was called while the record was locked, and the renewal is not committed yet
}

// leaveRenewalToStep reports whether a running step has locked the claim's record. If so, it asks that step to renew
// the claim when it ends.
func (s *Store) leaveRenewalToStep(id claimID) bool {
	return s.lockedBySteps.CompareAndSwap(id, false, true) || s.lockedBySteps.CompareAndSwap(id, true, true)
}

// TransactStep calls do in a transaction, and commits do's changes together with the steps that it returns. If do
// returns "", only its changes are committed. If do tries to commit, the server rejects the commit and rolls back.
//
// An error from do is returned unchanged, and [store.ErrNotOwner] means that t has lost the claim. In both cases the
// transaction is rolled back. See [store.Transactor] for the other errors.
//
// Under REPEATABLE READ and SERIALIZABLE, a transaction cannot write a record that was renewed after it began. At these
// levels the step locks the record from the start, so no other consumer can take the key over. Renewals are then
// postponed until the step ends.
func (s *Store) TransactStep(ctx context.Context, k store.Key, t store.Owner,
	do func(ctx context.Context, tx *sql.Tx) (store.Steps, error)) error {
	if err := k.ValidateOwned(t); err != nil {
		return readError(opTransact, err)
	}
	release, err := s.pool.admit(ctx)
	if err != nil {
		return err
	}
	defer release()
	step := &stepTx{claimID: claimID{k, t}, store: s, lock: advisoryLock{s.table.records, rand.Int64()}}
	x, err := step.begin(ctx)
	if err != nil {
		return readError(opTransact, err)
	}
	defer step.renewAfterRollback(ctx)
	return step.run(ctx, x, do)
}

// renewAfterRollback writes a postponed renewal that the transaction has not committed. It does so even if ctx has
// ended, because Renew has reported success, and the handler may continue after its step.
func (s *stepTx) renewAfterRollback(ctx context.Context) {
	if s.renews {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readBackTimeout)
		defer cancel()
		s.store.Renew(ctx, []store.Renewal{{Key: s.key, Owner: s.owner}})
	}
}

func (s *stepTx) begin(ctx context.Context) (*transaction, error) {
	setUp := `SELECT current_setting('transaction_isolation') NOT LIKE 'read %', ` +
		markTransaction(contract.TxInfoFrom(ctx))
	takeLock := `SELECT pg_try_advisory_xact_lock(` + lockID(s.lock.records, strconv.FormatInt(s.lock.hash, 10)) + `); `
	hasClaim := true
	for try := 0; ; try++ {
		x, err := s.store.pool.begin(ctx, func(tx *sql.Tx) error {
			var keepsSnapshot bool
			if err := tx.QueryRowContext(ctx, setUp).Scan(&keepsSnapshot, new(bool)); err != nil {
				return err
			}
			s.locked = keepsSnapshot && hasClaim
			if _, err := tx.ExecContext(ctx, takeLock+forbidCommit); err != nil || !s.locked {
				return err
			}
			return s.write(ctx, tx, &s.store.table.statements.lockOwn, "")
		})
		if errors.Is(err, store.ErrNotOwner) { // Shadow mode runs steps without a claim.
			hasClaim = false
		} else if !isConflict(err) || try >= conflictRetries || !backoff(ctx, try) {
			return x, err
		}
	}
}

// run calls do and ends the transaction.
func (s *stepTx) run(ctx context.Context, x *transaction,
	do func(context.Context, *sql.Tx) (store.Steps, error)) error {
	defer x.close()
	var steps store.Steps
	err := x.run(ctx, s.lock, func() (err error) {
		if s.locked {
			s.store.lockedBySteps.Store(s.claimID, false)
			defer func() {
				due, _ := s.store.lockedBySteps.LoadAndDelete(s.claimID)
				s.renews, _ = due.(bool)
			}()
		}
		steps, err = do(ctx, x.tx)
		return err
	})
	if err != nil {
		return contract.JoinTxEnd(err, uncommittedEnd(x.finish(ctx, nil)))
	}
	err = x.commit(ctx, func() error { return s.save(x, steps) })
	switch {
	case err == nil:
		s.renews = false
	case errors.Is(err, store.ErrNotOwner):
		return err
	case hasState(err, "42P01", "42501"): // The table is not found, or may not be written.
		err = fmt.Errorf("%w; a step that changes the role or the search_path must restore it", err)
	case errors.Is(uncommittedEnd(err), contract.ErrUnknown):
		err = fmt.Errorf("%w: %w", store.ErrInvalid, err)
	case neterr.As[unknownOutcome](err) && steps != "":
		isOurs := func(found *row) bool { return found.Owner == s.owner && found.Steps == steps }
		if s.store.readBack(ctx, s.key, isOurs) {
			return nil
		}
	}
	return contract.JoinTxEnd(commitError(err), uncommittedEnd(err))
}

// save writes a postponed renewal and the steps, and allows the commit.
func (s *stepTx) save(x *transaction, steps store.Steps) error {
	statements := &s.store.table.statements
	if s.renews {
		if err := s.write(x.life, x.tx, &statements.renewOwn, ""); err != nil {
			return err
		}
	}
	if err := x.allowCommit(); err != nil || steps == "" {
		return err
	}
	if err := steps.Validate(); err != nil {
		return err
	}
	return s.write(x.life, x.tx, &statements.saveSteps, steps)
}

// write runs a statement on the owner's claim. After ErrNotOwner, the transaction must be rolled back.
func (s *stepTx) write(ctx context.Context, tx *sql.Tx, q *statement, steps store.Steps) error {
	record := &row{key: s.key.Bounded(), Owner: s.owner, Steps: steps}
	err := s.store.table.save(ctx, tx, q, []*row{record})
	if err == nil && !record.hasLease {
		return store.ErrNotOwner
	}
	return err
}
