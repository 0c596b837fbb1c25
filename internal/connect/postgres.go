package connect

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/pgdsn"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect/configfile"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/pgstore"
)

// The names under which the drivers register themselves with database/sql.
const (
	pgxDriver = "pgx/v5"
	pqDriver  = "postgres"
)

// OpenPostgres calls NewPostgres, and then tests the connection.
func OpenPostgres(ctx context.Context, c config.Postgres) (*sql.DB, *pgstore.Store, error) {
	db, s, err := NewPostgres(c)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := WithStartTimeout(ctx)
	defer cancel()
	err = pingPostgres(ctx, db)
	if err == nil {
		return db, s, nil
	}
	_ = db.Close()                      // it has no working connection
	if hasText("cannot parse `")(err) { // pgx quotes the DSN here, and does not hide every password.
		return nil, nil, errPostgresDSN
	}
	return nil, nil, ExplainPostgres(err)
}

// pingPostgres returns as soon as ctx is done. lib/pq itself keeps waiting, for example if PgBouncer has accepted the
// login but has no free server connection.
func pingPostgres(ctx context.Context, db *sql.DB) error {
	result := make(chan error, 1)
	go func() { result <- db.PingContext(ctx) }()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

var errPostgresDSN = config.Problems{{Source: "config", Field: "store.postgres.dsn",
	Text: "the driver cannot parse the DSN; check its parameters, the files they refer to, and variables such as " +
		"PGSSLMODE"}}

// NewPostgres returns a connection pool and a store that uses the pool. It does not connect yet.
func NewPostgres(c config.Postgres) (*sql.DB, *pgstore.Store, error) {
	driverName, err := postgresDriver()
	if err != nil {
		return nil, nil, err
	}
	db, err := newPostgresPool(c, driverName)
	if err != nil {
		return nil, nil, errPostgresDSN
	}
	db.SetMaxOpenConns(c.MaxOpen)
	db.SetMaxIdleConns(c.MaxOpen)
	db.SetConnMaxLifetime(c.MaxLifetime)
	s, err := pgstore.New(db, pgstore.Options{Table: c.Table})
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("open: %w", err), db.Close())
	}
	return db, s, nil
}

// newPostgresPool returns a pool whose new connections reread the password, if it came from store.postgres.dsn_file.
func newPostgresPool(c config.Postgres, driverName string) (*sql.DB, error) {
	dsn := postgresDSN(c, driverName)
	db, err := sql.Open(driverName, dsn)
	if err != nil {
		return nil, err
	}
	params, _ := pgdsn.Parse(dsn) // pgdsn has formatted it
	inDSN := func(text string) (string, bool) { return pgdsn.FindPassword(text, c.DSN.Reveal()) }
	password, follows := configfile.Follow(&c, c.DSNFile, params["password"], inDSN)
	if !follows {
		return db, nil
	}
	defer db.Close() // Only a pool reveals a registered driver. This one has no connection.
	return sql.OpenDB(&rotatingConnector{driver: db.Driver(), params: params, password: password}), nil
}

// rotatingConnector connects with the current password. It returns the driver and its connections unwrapped, because
// package pgstore recognizes them by their types.
type rotatingConnector struct {
	driver   driver.Driver
	params   map[string]string
	password func() string
}

func (c *rotatingConnector) Driver() driver.Driver { return c.driver }

func (c *rotatingConnector) Connect(ctx context.Context) (driver.Conn, error) {
	params := maps.Clone(c.params)
	params["password"] = c.password()
	if params["password"] == "" {
		delete(params, "password") // An empty one would override PGPASSWORD.
	}
	withContext, ok := c.driver.(driver.DriverContext)
	if !ok { // lib/pq
		return c.driver.Open(pgdsn.Format(params))
	}
	connector, err := withContext.OpenConnector(pgdsn.Format(params))
	if err != nil {
		return nil, err
	}
	return connector.Connect(ctx)
}

// postgresDriver returns the name of the driver that the program has imported. It prefers pgx.
func postgresDriver() (string, error) {
	for _, name := range []string{pgxDriver, pqDriver} {
		if slices.Contains(sql.Drivers(), name) {
			return name, nil
		}
	}
	return "", config.Problems{{Source: "config", Field: "store.postgres", Text: "this program has no PostgreSQL " +
		`driver; add import _ "github.com/jackc/pgx/v5/stdlib" or import _ "github.com/lib/pq"`}}
}

// postgresDSN returns the connection string of a valid section. The result contains the password: never print it.
func postgresDSN(c config.Postgres, driverName string) string {
	params, _ := pgdsn.Parse(c.DSN.Reveal()) // validation has parsed it
	connectTimeout := "5"                    // seconds for each host; the drivers have no short limit
	if len(pgdsn.SplitHosts(params)) > 1 {
		connectTimeout = "2" // After a failover, each new connection may have to wait this long for the old primary.
		params["target_session_attrs"] = cmp.Or(params["target_session_attrs"], "primary")
	}
	params["connect_timeout"] = cmp.Or(params["connect_timeout"], connectTimeout)
	translatePgBouncerOption(params, driverName)
	return pgdsn.Format(params)
}

// translatePgBouncerOption replaces the other driver's PgBouncer option with this driver's, because the server would
// reject it. A service with lib/pq reads the same file as dedupctl, which uses pgx.
func translatePgBouncerOption(params map[string]string, driverName string) {
	const (
		pgxOption = "default_query_exec_mode"
		pqOption  = "binary_parameters"
	)
	if driverName == pqDriver {
		if mode := params[pgxOption]; mode != "" && mode != "cache_statement" {
			params[pqOption] = cmp.Or(params[pqOption], "yes")
		}
		delete(params, pgxOption)
		return
	}
	if params[pqOption] == "yes" {
		params[pgxOption] = cmp.Or(params[pgxOption], "cache_describe")
	}
	delete(params, pqOption)
}

// sqlStateError is an error of a PostgreSQL server, from either driver.
type sqlStateError interface {
	error
	SQLState() string
}

// hasSQLState matches PostgreSQL server errors with one of the given codes.
func hasSQLState(codes ...string) func(error) bool {
	return func(err error) bool {
		var serverErr sqlStateError
		return errors.As(err, &serverErr) && slices.Contains(codes, serverErr.SQLState())
	}
}

// ExplainPostgres prefixes a PostgreSQL error with the section or key to check. It returns nil if err is nil.
func ExplainPostgres(err error) error { return explained("store.postgres", err, migrateHint) }
