package main

import (
	"context"
	"database/sql"
	"errors"
	"strconv"
	"strings"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/pgstore/pgxstore"
)

// orders is the business table into which the handler inserts a row when -tx is set. It has no unique index on the
// order, so it does not reject duplicates.
type orders struct {
	table    string
	postgres bool
	db       *sql.DB
	pool     *pgxpool.Pool // nil without -pgxpool
}

func (s workload) ordersTable() string { return s.Table + "_orders" }

func openOrders(ctx context.Context, s workload, calls *roundTrips) (o orders, err error) {
	if !s.Transact {
		return o, nil
	}
	o = orders{table: s.ordersTable(), postgres: s.Store == inPostgres}
	open := openMySQL
	serial := "BIGINT AUTO_INCREMENT"
	if o.postgres {
		open = openPostgres
		serial = "BIGSERIAL"
	}
	if o.db, err = open(ctx, s, calls, s.Callbacks); err == nil {
		_, err = o.db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS "+o.table+" (n "+serial+" PRIMARY KEY, id VARCHAR(64))")
	}
	if err == nil && s.Pgxpool {
		o.pool, err = openPgxpool(ctx, s, calls)
	}
	return o, err
}

// withTxInsert returns a handler that inserts the order in the transaction of the deduplication record.
func (o orders) withTxInsert(handle listener.Handler) listener.TxHandler {
	insert := o.withBatchInsert(handle)
	return func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) error {
		return insert(ctx, tx, []*primitive.MessageExt{m})
	}
}

// withBatchInsert is like withTxInsert for all orders of a batch.
func (o orders) withBatchInsert(handle listener.Handler) listener.TxBatchHandler {
	return func(ctx context.Context, tx *sql.Tx, msgs []*primitive.MessageExt) error {
		if o.pool != nil {
			return o.insert(ctx, pgxExec(pgxstore.Tx(tx)), msgs, handle)
		}
		return o.insert(ctx, sqlExec(tx), msgs, handle)
	}
}

// insert adds the orders with one statement, and then calls the handler for each.
func (o orders) insert(
	ctx context.Context, exec execFunc, msgs []*primitive.MessageExt, handle listener.Handler,
) error {
	ids := make([]any, len(msgs))
	for i, m := range msgs {
		ids[i] = m.GetKeys()
	}
	if _, err := exec(ctx, "INSERT INTO "+o.table+" (id) "+o.values(len(ids), 1), ids); err != nil {
		return err
	}
	return inSequence(handle)(ctx, msgs)
}

// values returns a VALUES clause with the placeholders of the database.
func (o orders) values(rows, columns int) string {
	var text strings.Builder
	for n := range rows * columns {
		switch {
		case n == 0:
			text.WriteString("VALUES (")
		case n%columns == 0:
			text.WriteString("), (")
		default:
			text.WriteString(", ")
		}
		if o.postgres {
			text.WriteString("$" + strconv.Itoa(n+1))
		} else {
			text.WriteString("?")
		}
	}
	return text.String() + ")"
}

// transact runs f in a transaction without this library, and commits it if f returns nil.
func (o orders) transact(ctx context.Context, f func(execFunc) error) error {
	if o.pool != nil {
		return pgx.BeginFunc(ctx, o.pool, func(tx pgx.Tx) error { return f(pgxExec(tx)) })
	}
	tx, err := o.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	if err := f(sqlExec(tx)); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	return tx.Commit()
}

// execFunc runs a statement in a transaction, and returns the number of rows that it has changed.
type execFunc func(ctx context.Context, statement string, args []any) (int64, error)

func sqlExec(tx *sql.Tx) execFunc {
	return func(ctx context.Context, statement string, args []any) (int64, error) {
		return changedRows(tx.ExecContext(ctx, statement, args...))
	}
}

func pgxExec(tx pgx.Tx) execFunc {
	return func(ctx context.Context, statement string, args []any) (int64, error) {
		tag, err := tx.Exec(ctx, statement, args...)
		return tag.RowsAffected(), err
	}
}

func changedRows(result sql.Result, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}
