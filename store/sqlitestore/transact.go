package sqlitestore

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

var _ store.Transactor = (*Store)(nil)

// Transact runs do in a transaction that also writes the record. Your tables must be in
// the same database. Retention do short: SQLite has one writer at a time, so all other calls
// that write wait for it, up to BusyTimeout.
func (s *Store) Transact(ctx context.Context, r store.TxRequest,
	do func(ctx context.Context, tx *sql.Tx, attempt int) error) (store.ClaimResult, error) {
	if err := invalid("transact", r.Validate()); err != nil {
		return store.ClaimResult{}, err
	}
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return store.ClaimResult{}, storeError("transact", classify(err), err)
	}
	defer tx.Rollback() // does nothing after the commit
	x := &transaction{s, tx, stepOf(r.Key, nil), r.Owner}
	v, err := x.claim(ctx)
	if err != nil || v.State != store.Claimed {
		return v, err
	}
	if err := do(ctx, tx, v.Attempt); err != nil {
		return v, err
	}
	if err := x.complete(ctx, r.Retention); err != nil {
		return v, err
	}
	return v, x.commit(ctx)
}

// transaction is one that the record of a key is part of.
type transaction struct {
	store *Store
	tx    *sql.Tx
	step  step // the key and its hash
	token store.Owner
}

// claim takes the lock of the writer and then claims.
func (x *transaction) claim(ctx context.Context) (store.ClaimResult, error) {
	err := x.store.patiently(ctx, func() error {
		_, err := x.tx.ExecContext(ctx, x.store.named(`DELETE FROM dedup_record WHERE key_hash = x''`))
		return err
	})
	if err != nil {
		return store.ClaimResult{}, storeError("transact", classify(err), err)
	}
	row, found, err := x.read(ctx)
	if err != nil {
		return store.ClaimResult{}, storeError("transact", classify(err), err)
	}
	const unseen = time.Minute // nobody ever sees the claim
	c := store.Claim{Owner: x.token, Lease: unseen, AttemptRetention: unseen}
	changed := row.Claim(&c, time.Now().UnixMilli())
	if !changed || c.Result.State != store.Claimed {
		return c.Result, c.Err
	}
	if err := x.write(ctx, &row, found); err != nil {
		return store.ClaimResult{}, storeError("transact", classify(err), err)
	}
	return c.Result, nil
}

// errUndone is a transaction whose record has gone.
var errUndone = errors.New("SQLite has rolled the transaction back after an error that the handler did not return:" +
	" return the errors of your statements")

// complete has the record say done. If the claim is not there any more, what the
// callback has written before is not, either.
func (x *transaction) complete(ctx context.Context, keep time.Duration) error {
	row, found, err := x.read(ctx)
	if err == nil && (!found || row.Status != rule.Consuming || row.Owner != x.token) {
		return storeError("transact", store.NotApplied, errUndone)
	}
	if err == nil {
		row.Settle(&store.Settlement{Owner: x.token, End: store.Complete, Retention: keep}, time.Now().UnixMilli())
		err = x.write(ctx, &row, found)
	}
	if err != nil {
		return storeError("transact", classify(err), err)
	}
	return nil
}

// commit commits, and looks for the record when SQLite cannot tell whether it has.
func (x *transaction) commit(ctx context.Context) error {
	err := x.tx.Commit()
	if err == nil {
		return nil
	}
	class := classifyCommit(err)
	if class == store.MaybeApplied {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), x.store.options.BusyTimeout)
		defer cancel()
		row, _, errRead := x.store.look(ctx, x.step.key)
		switch {
		case errRead == nil && row.Status == rule.Consumed && row.Owner == x.token:
			return nil
		case errRead == nil:
			class = store.NotApplied
		}
	}
	return storeError("transact", class, err)
}

// read returns the row of the key, a zero one if there is none.
func (x *transaction) read(ctx context.Context) (row rule.Record, found bool, err error) {
	return readRow(x.tx.QueryRowContext(ctx, x.store.named(findQuery), x.step.hash[:]))
}

func (x *transaction) write(ctx context.Context, row *rule.Record, found bool) error {
	query := insertQuery
	if found {
		query = updateQuery
	}
	_, err := x.tx.ExecContext(ctx, x.store.named(query), arguments(&x.step, row, found)...)
	return err
}
