package mysqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/mysqldsn"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// closeTimeout is how long Close waits for background calls.
const closeTimeout = 2 * time.Second

// errDSN replaces the driver's error, which can contain the password.
var errDSN = errors.New("mysqlstore: open: the DSN is malformed; " +
	"use the form user:password@tcp(host:port)/database, with parameters that go-sql-driver/mysql accepts")

// Open returns a Store with its own connection pool, and calls [Store.Migrate]. You can pass your service's DSN
// unchanged. Call [Store.Close] when the listeners have stopped.
//
// The pool has up to 40 connections and uses [Connector]. Statements in transaction handlers use the timeouts set by
// the server and the DSN; Open only sets a dial timeout. To use a different pool, call [New].
func Open(ctx context.Context, dsn string, o Options) (*Store, error) {
	db, err := openDB(dsn)
	if err != nil {
		return nil, err
	}
	s, err := New(db, o)
	if err == nil {
		err = s.Migrate(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	s.ownsPool = true
	return s, nil
}

// Close waits up to two seconds for background calls to finish, and closes the pool if [Open] created it.
func (s *Store) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	_ = s.Wait(ctx) // At worst, an unreleased claim blocks its key for one lease.
	if !s.ownsPool {
		return nil
	}
	if err := s.pool.db.Close(); err != nil {
		return fmt.Errorf("mysqlstore: close: %w", err)
	}
	return nil
}

func openDB(dsn string) (*sql.DB, error) {
	c, err := mysql.ParseDSN(dsn)
	if reason := mysqldsn.Explain(err); reason != "" {
		return nil, errors.New("mysqlstore: open: " + reason)
	}
	if err != nil || dsn == "" {
		return nil, errDSN
	}
	c.Timeout = cmp.Or(c.Timeout, settings.MySQLDialTimeout)
	c.Params = settings.MySQLSession(c.Params)
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return nil, errDSN
	}
	db := sql.OpenDB(Connector(connector))
	db.SetMaxOpenConns(settings.MySQLMaxOpen)
	db.SetMaxIdleConns(settings.MySQLMaxOpen)
	db.SetConnMaxLifetime(settings.MySQLMaxLifetime)
	return db, nil
}
