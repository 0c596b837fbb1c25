package pgstore

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// Migrate creates any missing tables and the index. Any number of instances may call it concurrently; one does the work
// while the others wait, for as long as ctx allows. If nothing is missing, it takes no locks and needs no permission to
// create tables.
//
// If manual action is needed, for example because the schema does not exist, the error is a [*store.Problem].
func (s *Store) Migrate(ctx context.Context) error {
	return problemOrError("migrate", s.pool.do(ctx, func(ctx context.Context, conn *sql.Conn) error {
		if err := s.checkConnection(ctx, conn); err != nil {
			return err
		}
		statements, err := s.table.plan(ctx, conn)
		if err != nil || len(statements) == 0 {
			return err
		}
		err = s.table.create(ctx, conn)
		if hasState(err, "42501") {
			return newProblem("privileges", "the account lacks permission to create the tables: "+err.Error(),
				"have the owner run: "+oneLine(statements))
		}
		return err
	}))
}

// create runs the missing statements in one transaction. It takes a lock, because concurrent CREATE TABLE statements
// fail despite IF NOT EXISTS, and uses READ COMMITTED to see the work of the lock's previous holder.
func (t *table) create(ctx context.Context, conn *sql.Conn) error {
	tx, err := conn.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		return err
	}
	defer tx.Rollback()
	// The lock's number does not depend on the schema, because another instance may name the same table without one.
	lock := hash(store.Key{Topic: "migrate", ID: t.name})
	_, err = tx.ExecContext(ctx, fmt.Sprintf(
		`SET LOCAL lock_timeout = 0; SET LOCAL statement_timeout = 0; SELECT pg_advisory_xact_lock(%d)`, lock))
	if err != nil {
		return err
	}
	statements, err := t.plan(ctx, tx)
	if err != nil {
		return err
	}
	for _, statement := range statements {
		if _, err := tx.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return tx.Commit()
}

func (t *table) plan(ctx context.Context, q sqlrows.Querier) ([]string, error) {
	tables, err := t.inspect(ctx, q)
	if err != nil {
		return nil, err
	}
	return plan(tables)
}

// plan returns the statements that the tables need, or the first problem that the user must fix manually.
func plan(tables []tableInfo) (statements []string, err error) {
	for _, t := range tables {
		if err := t.obstacle(); err != nil {
			return nil, err
		}
		statements = append(statements, t.pending()...)
	}
	return statements, nil
}

// oneLine formats statements for an error message.
func oneLine(statements []string) string {
	return strings.Join(strings.Fields(strings.Join(statements, "; ")), " ")
}
