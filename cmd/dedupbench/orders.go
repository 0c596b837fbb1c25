package main

import (
	"context"
	"database/sql"
	"strconv"
	"strings"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// orders is the business table into which the handler inserts a row when -tx is set. It has no unique index on the
// order, so it does not reject duplicates. The zero value inserts nothing.
type orders struct {
	db     *sql.DB
	insert string
}

func (s workload) ordersTable() string { return s.Table + "_orders" }

func openOrders(ctx context.Context, s workload, calls *roundTrips) (o orders, err error) {
	if !s.Transact {
		return o, nil
	}
	open := openMySQL
	placeholder := "?"
	serial := "BIGINT AUTO_INCREMENT"
	if s.Store == inPostgres {
		open = openPostgres
		placeholder = "$1"
		serial = "BIGSERIAL"
	}
	o.insert = "INSERT INTO " + s.ordersTable() + " (id) VALUES (" + placeholder + ")"
	if o.db, err = open(ctx, s, calls, s.Callbacks); err == nil {
		_, err = o.db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS "+s.ordersTable()+
			" (n "+serial+" PRIMARY KEY, id VARCHAR(64))")
	}
	return o, err
}

// withInsert returns a handler that inserts the order in a separate commit before it calls the given handler.
func (o orders) withInsert(handle listener.Handler) listener.Handler {
	if o.db == nil {
		return handle
	}
	return func(ctx context.Context, m *primitive.MessageExt) error {
		if _, err := o.db.ExecContext(ctx, o.insert, m.GetKeys()); err != nil {
			return err
		}
		return handle(ctx, m)
	}
}

// withTxInsert returns a handler that inserts the order in the transaction of the deduplication record.
func (o orders) withTxInsert(handle listener.Handler) listener.TxHandler {
	return func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) error {
		if _, err := tx.ExecContext(ctx, o.insert, m.GetKeys()); err != nil {
			return err
		}
		return handle(ctx, m)
	}
}

// withBatchInsert returns a handler that inserts all orders of a batch with one statement.
func (o orders) withBatchInsert(handle listener.Handler) listener.TxBatchHandler {
	return func(ctx context.Context, tx *sql.Tx, msgs []*primitive.MessageExt) error {
		ids := make([]any, len(msgs))
		for i, m := range msgs {
			ids[i] = m.GetKeys()
		}
		if _, err := tx.ExecContext(ctx, o.insertRows(len(ids)), ids...); err != nil {
			return err
		}
		for _, m := range msgs {
			if err := handle(ctx, m); err != nil {
				return err
			}
		}
		return nil
	}
}

// insertRows returns the INSERT statement for n orders.
func (o orders) insertRows(n int) string {
	if strings.HasSuffix(o.insert, "(?)") {
		return o.insert + strings.Repeat(", (?)", n-1)
	}
	parts := []string{o.insert}
	for i := 2; i <= n; i++ {
		parts = append(parts, "($"+strconv.Itoa(i)+")")
	}
	return strings.Join(parts, ", ")
}
