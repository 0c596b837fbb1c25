package connect

import (
	"context"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

// sqliteCauses explain the errors of SQLite. The first match is used.
var sqliteCauses = []cause{
	{hasText("Options.Table", `table "`), "store.sqlite.table", "this table cannot be used"},
	{func(error) bool { return true }, "store.sqlite.file", "this database cannot be used"},
}

// OpenSQLite opens the database, and creates its file if that is missing.
func OpenSQLite(ctx context.Context, c config.SQLite) (*sqlitestore.Store, error) {
	s, err := sqlitestore.Open(ctx, c.File, sqlitestore.Options{
		Table:       c.Table,
		Synchronous: strings.ToUpper(c.Synchronous),
		BusyTimeout: c.BusyTimeout,
	})
	return s, ExplainSQLite(err)
}

// ExplainSQLite adds the setting to check to an error of SQLite. It returns nil for nil.
func ExplainSQLite(err error) error { return explained(err, sqliteCauses) }
