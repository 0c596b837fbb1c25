package connect

import (
	"cmp"
	"context"
	"crypto/tls"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/mysqldsn"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect/configfile"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// NewMySQL returns a connection pool and a store that uses the pool. It does not connect yet. The optional functions
// modify the driver's options.
func NewMySQL(c config.MySQL, changes ...func(*mysql.Config)) (*sql.DB, *mysqlstore.Store, error) {
	options, err := driverOptions(c)
	if err != nil {
		return nil, nil, err
	}
	for _, change := range changes {
		change(options)
	}
	connector, err := mysql.NewConnector(options)
	if err != nil {
		return nil, nil, rejectedDSN(err)
	}
	db := sql.OpenDB(mysqlstore.Connector(connector))
	db.SetMaxOpenConns(c.MaxOpen)
	db.SetMaxIdleConns(c.MaxOpen)
	db.SetConnMaxLifetime(c.MaxLifetime)
	s, err := NewMySQLOn(db, c)
	if err != nil {
		return nil, nil, errors.Join(err, db.Close())
	}
	return db, s, nil
}

// NewMySQLOn returns the store described by c, using an existing connection pool.
func NewMySQLOn(db *sql.DB, c config.MySQL) (*mysqlstore.Store, error) {
	newStore := mysqlstore.New
	if c.JavaCompatible {
		newStore = mysqlstore.NewJavaCompatible
	}
	s, err := newStore(db, storeOptions(c))
	if err != nil {
		return nil, fmt.Errorf("open: %w", err)
	}
	return s, nil
}

func storeOptions(c config.MySQL) mysqlstore.Options {
	o := mysqlstore.Options{Table: c.Table}
	if c.JavaCompatible || c.Skew != settings.MySQLSkew { // The store rejects a skew that would have no effect.
		o.Skew = c.Skew
	}
	return o
}

// StartMySQL connects, migrates the table if store.mysql.migrate is set, and checks the server and the table.
func StartMySQL(ctx context.Context, db *sql.DB, s *mysqlstore.Store, c config.MySQL) error {
	first, cancel := WithStartTimeout(ctx)
	defer cancel()
	err := db.PingContext(first)
	if err == nil && c.Migrate {
		err = migrate(ctx, c)
	}
	if err == nil {
		check, cancel := WithStartTimeout(ctx)
		defer cancel()
		err = s.Check(check)
	}
	return ExplainMySQL(err, c)
}

// migrate creates or updates the table. It uses its own connection pool without a read timeout, because altering a
// large table, or waiting for another instance to do so, can take long.
func migrate(ctx context.Context, c config.MySQL) error {
	db, s, err := NewMySQL(c, func(o *mysql.Config) { o.ReadTimeout = 0 })
	if err != nil {
		return err
	}
	return errors.Join(s.Migrate(ctx), db.Close())
}

// driverOptions builds the MySQL driver's options from the DSN or the separate fields, and fills in the dial timeout
// and session variables. The result contains the password: never print it.
func driverOptions(c config.MySQL) (*mysql.Config, error) {
	if len(mysqldsn.Split(c.DSN.Reveal())) > 1 {
		return nil, config.Problems{{Source: "config", Field: "store.mysql.dsn", Text: "multiple DSNs are only supported " +
			"by dedupctl: a consumer needs a Go function that picks each key's shard; see docs/stores.md#shards"}}
	}
	encryption, err := c.TLS.Config()
	if err != nil {
		return nil, fmt.Errorf("store.mysql.tls: %w", err)
	}
	o := mysql.NewConfig()
	o.Net = "tcp"
	o.Addr = c.Address
	o.DBName = c.Database
	o.User = c.Username
	o.Passwd = c.Password.Reveal()
	if c.DSN != "" {
		if o, err = mysql.ParseDSN(strings.TrimSpace(c.DSN.Reveal())); err != nil {
			return nil, rejectedDSN(err)
		}
	}
	if encryption != nil {
		o.TLS = encryption
	}
	o.Timeout = cmp.Or(o.Timeout, settings.MySQLDialTimeout)
	o.Params = settings.MySQLSession(o.Params)
	return o, followMySQLPassword(o, c)
}

// followMySQLPassword makes each new connection reread the file that o's password came from. With a DSN, that can also
// be password_file, because dedupctl puts its password into a DSN that has none.
func followMySQLPassword(o *mysql.Config, c config.MySQL) error {
	inDSNs := func(list string) (string, bool) { return mysqldsn.FindPassword(list, c.DSN.Reveal()) }
	password, follows := configfile.Follow(&c, c.DSNFile, o.Passwd, inDSNs)
	if !follows {
		password, follows = configfile.Follow(&c, c.PasswordFile, o.Passwd, configfile.WholeText)
	}
	if !follows {
		return nil
	}
	return o.Apply(mysql.BeforeConnect(func(_ context.Context, next *mysql.Config) error {
		next.Passwd = password()
		return nil
	}))
}

// rejectedDSN turns the driver's error about a DSN into a configuration problem. It keeps only messages that do not
// quote the DSN, which contains the password.
func rejectedDSN(err error) error {
	text := cmp.Or(mysqldsn.Explain(err), "the driver cannot parse the DSN; check its parameter values")
	if reason, ok := strings.CutPrefix(err.Error(), "invalid DSN: "); ok {
		text = reason
	}
	return config.Problems{{Source: "config", Field: "store.mysql.dsn", Text: text}}
}

// hasErrorNumber matches MySQL server errors with one of the given error numbers.
func hasErrorNumber(numbers ...uint16) func(error) bool {
	return func(err error) bool {
		serverErr, ok := errors.AsType[*mysql.MySQLError](err)
		return ok && slices.Contains(numbers, serverErr.Number)
	}
}

// ExplainMySQL prefixes a MySQL error with the configuration section or key to check. It returns nil if err is nil.
func ExplainMySQL(err error, c config.MySQL) error {
	hints := []hint{
		migrateHint,
		{as[tls.RecordHeaderError], "tls", "the server's TLS version is too old; upgrade the server, or turn on TLS 1.2 " +
			"there"},
	}
	if !c.TLS.Enabled { // MariaDB also says "Access denied" if it requires TLS.
		account := "password"
		if c.DSN != "" {
			account = "dsn"
		}
		hints = append(hints, hint{hasErrorNumber(1045), account, "the server rejected the login, or requires TLS"})
	}
	return explained("store.mysql", err, hints...)
}
