package storeadmin

import (
	"os"
	"path/filepath"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Validate returns the errors of open.Store that need no server. It makes the same clients and closes
// them again. It connects to nothing and creates no file.
func Validate(c config.Config) error {
	if err := c.Validate(); err != nil {
		return err
	}
	if c.Store.Uses("redis") {
		lease := c.ShortestLease()
		if c.Store.Type == "layered" {
			lease = store.MaxDuration // a cache has no leases
		}
		client, _, err := connect.NewRedis(c.Store.Redis, lease)
		if err != nil {
			return err
		}
		_ = client.Close() // it has no connection
	}
	if c.Store.Uses("mysql") {
		db, _, err := connect.NewMySQL(c.Store.MySQL)
		if err != nil {
			return err
		}
		_ = db.Close() // it has no connection
	}
	if c.Store.Uses("postgres") {
		db, _, err := connect.NewPostgres(c.Store.Postgres)
		if err != nil {
			return err
		}
		_ = db.Close() // it has no connection
	}
	if c.Store.Uses("sqlite") {
		return checkPath(c.Store.SQLite.File)
	}
	return nil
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
