package orm

import (
	"context"
	"database/sql"

	"entgo.io/ent/dialect"
	entsql "entgo.io/ent/dialect/sql"
)

// Ent returns a driver for use inside the transaction of a message. Give it to your generated package:
// ent.NewClient(ent.Driver(Ent(tx))). Do not call that client's BeginTx or Close, which need a pool and panic.
// For PostgreSQL, write dialect.Postgres.
func Ent(tx *sql.Tx) dialect.Driver {
	return entDriver{entsql.NewDriver(dialect.MySQL, entsql.Conn{ExecQuerier: tx})}
}

type entDriver struct{ dialect.Driver }

// Tx returns the running transaction, with a Commit and a Rollback that do nothing. Ent calls it by itself, for
// example in UpdateOne.
func (d entDriver) Tx(context.Context) (dialect.Tx, error) { return dialect.NopTx(d), nil }
