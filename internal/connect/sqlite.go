package connect

import (
	"context"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

// OpenSQLite opens the database, and creates its file if that is missing.
func OpenSQLite(ctx context.Context, c config.SQLite) (*sqlitestore.Store, error) {
	s, err := sqlitestore.Open(ctx, c.File, sqlitestore.Options{Table: c.Table})
	return s, ExplainSQLite(err)
}

// ExplainSQLite adds the section to an error of SQLite. It returns nil for nil.
func ExplainSQLite(err error) error { return explained("store.sqlite", err) }
