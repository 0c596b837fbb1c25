package storeadmin

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sweep"
)

// Validate returns the problems of open.Store that need no server. It calls the same constructors, but connects to
// nothing and creates no file.
func Validate(c config.Config) (problems config.Problems) {
	// Constructors report all mistakes at once. So they check their options even if they get nil for a store or a
	// cancelled context, and the errors about those are dropped here.
	add := func(err error) {
		found, _ := errors.AsType[config.Problems](c.Explain(err))
		problems = append(problems, found...)
	}
	addOrClose := func(client io.Closer, _ store.Store, err error) {
		if err == nil {
			_ = client.Close() // it has no connection
		}
		add(err)
	}
	s := c.Store
	if s.Uses("redis") {
		addOrClose(connect.NewRedis(s.Redis, store.MaxDuration))
	}
	if s.Uses("mysql") {
		addOrClose(connect.NewMySQL(s.MySQL))
	}
	if s.Uses("postgres") {
		addOrClose(connect.NewPostgres(s.Postgres))
	}
	if s.Uses("sqlite") {
		cancelled, cancel := context.WithCancel(context.Background())
		cancel()
		_, err := connect.OpenSQLite(cancelled, s.SQLite)
		add(err)
		add(checkPath(s.SQLite.File))
	}
	if s.Type == "layered" {
		_, err := layeredstore.New(nil, nil, layeredstore.Options{Retention: s.Layered.Retention})
		add(err)
	}
	if s.Type == "layered" && s.Layered.Filter != "none" {
		_, err := connect.NewFilter(c, nil, nil)
		add(err)
	}
	_, err := sweep.New(nil, sweep.Options{Batch: s.Sweep.Batch})
	add(err)
	return problems
}

// checkPath returns an error if the SQLite path is a folder, or lies in a folder that does not exist.
func checkPath(file string) error {
	isFolder := func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && info.IsDir()
	}
	if isFolder(file) || !isFolder(filepath.Dir(file)) {
		return settings.Invalid("path", file, "want a file in a folder that exists")
	}
	return nil
}
