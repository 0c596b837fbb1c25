package open

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

// sqliteCauses explain the errors of SQLite. The first match is used.
var sqliteCauses = []cause{
	{hasText("Options.Table", `table "`), "store.sqlite.table", "this table cannot be used"},
	{func(error) bool { return true }, "store.sqlite.file", "this database cannot be used"},
}

func sqliteStore(ctx context.Context, c config.Config) (store.Store, func() error, error) {
	ctx, cancel := withStartTimeout(ctx)
	defer cancel()
	s, err := openSQLite(ctx, c.Store.SQLite)
	if err != nil {
		return nil, nil, err
	}
	if err := explained(s.Check(ctx), sqliteCauses); err != nil {
		return nil, nil, errors.Join(err, s.Close())
	}
	return s, s.Close, nil
}

func openSQLite(ctx context.Context, c config.SQLite) (*sqlitestore.Store, error) {
	s, err := sqlitestore.Open(ctx, c.File, sqlitestore.Options{
		Table:       c.Table,
		Synchronous: strings.ToUpper(c.Synchronous),
		BusyTimeout: c.BusyTimeout,
	})
	return s, explained(err, sqliteCauses)
}

// checkPath returns a problem if the SQLite path is a folder, or lies in a folder that does not exist.
func checkPath(file string) error {
	isFolder := func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && info.IsDir()
	}
	if isFolder(file) || !isFolder(filepath.Dir(file)) {
		return config.Problems{{Source: "config", Field: "store.sqlite.file", Text: "want a file in a folder that exists"}}
	}
	return nil
}
