package connect

import (
	"cmp"
	"context"
	"crypto/x509"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/pgdsn"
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
	return nil, nil, ExplainPostgres(err, c)
}

// pingPostgres returns as soon as ctx ends. lib/pq itself keeps waiting, for example if PgBouncer has accepted the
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
	Text: "the driver cannot read it; check its parameters, the files that they name, and variables such as PGSSLMODE"}}

// NewPostgres returns a connection pool and a store that uses the pool. It does not connect yet.
func NewPostgres(c config.Postgres) (*sql.DB, *pgstore.Store, error) {
	driverName, err := postgresDriver()
	if err != nil {
		return nil, nil, err
	}
	db, err := sql.Open(driverName, postgresDSN(c, driverName))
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
	host, port, _ := net.SplitHostPort(c.Address) // both are empty with a DSN
	params := map[string]string{
		"host": host, "port": port, "dbname": c.Database, "user": c.Username, "password": c.Password.Reveal(),
		"sslrootcert": c.TLS.CAFile, "sslcert": c.TLS.CertFile, "sslkey": c.TLS.KeyFile,
		"connect_timeout": strconv.Itoa(int(c.DialTimeout.Seconds())),
	}
	maps.DeleteFunc(params, func(_, value string) bool { return value == "" })
	fromDSN, _ := pgdsn.Parse(c.DSN.Reveal()) // validation has parsed it
	maps.Copy(params, fromDSN)
	switch {
	case c.TLS.Insecure:
		params["sslmode"] = "require"
	case c.TLS.Enabled:
		params["sslmode"] = "verify-full"
	case c.DSN == "":
		params["sslmode"] = "disable"
	}
	setPgBouncerOption(params, c.PgBouncer, driverName)
	return pgdsn.Format(params)
}

// setPgBouncerOption sets the option that the driver needs behind PgBouncer. For pgx, it also translates the option of
// lib/pq, because dedupctl uses pgx and reads the same file as the service.
func setPgBouncerOption(params map[string]string, pgBouncer bool, driverName string) {
	if driverName == pqDriver {
		if pgBouncer {
			params["binary_parameters"] = "yes"
		}
		return
	}
	if pgBouncer || params["binary_parameters"] == "yes" {
		params["default_query_exec_mode"] = cmp.Or(params["default_query_exec_mode"], "cache_describe")
	}
	delete(params, "binary_parameters")
}

// postgresCauses explain the errors of PostgreSQL and PgBouncer. The first match is used.
func postgresCauses(c config.Postgres) []cause {
	const own = "store.postgres."
	key := func(name string) string { // A DSN replaces the keys of the address and the account.
		if c.DSN != "" {
			return own + "dsn"
		}
		return own + name
	}
	encryption := append(tlsCauses(own+"tls."),
		cause{hasText("no encryption", "SSL off", "SSL required"), own + "tls.enabled",
			"the server wants TLS, or does not admit this host"},
		cause{refusesTLS, own + "tls.enabled", "the server does not speak TLS"})
	if c.DSN != "" && !c.TLS.Enabled {
		for i := range encryption {
			encryption[i].setting = own + "dsn"
		}
	}
	return slices.Concat([]cause{
		{sqlProblem("PgBouncer"), own + "pgbouncer", "set this to true"},
		{sqlProblem("server"), key("address"), "this server cannot be used"},
		{sqlProblem("default_transaction_read_only"), key("username"), "the user cannot write"},
		{either(sqlProblem("privileges"), hasSQLState("42501")), key("username"), "the user lacks a right"},
		{both(sqlProblem("table "), hasText("; call Migrate")), own + "migrate", "set this to true to correct the table"},
		{either(sqlProblem("table "), sqlProblem("search_path")), own + "table", "this table cannot be used"},
		{either(hasSQLState("3D000"), hasText("no such database")), key("database"), "the server has no such database"},
		{either(hasSQLState("28P01"), hasText("authentication failed")),
			key("password"), "the server refused the user or the password"},
		{as[x509.HostnameError], key("address"), "the certificate is for another name"},
	}, encryption, []cause{
		{hasSQLState("28000"), key("username"), "the server does not admit this user"},
		{hasSQLState("53300"), own + "max_open", "the server has too many connections"},
		{either(hasSQLState("42704", "22023"), hasText("unsupported startup parameter")),
			own + "dsn", "the server does not know a parameter, or its value"},
		{hasText("received unexpected message", "unknown response for startup"),
			key("address"), "the server at this address is not PostgreSQL"},
		{as[sqlStateError], key("address"), "the server refused the request"},
		{either(is(context.DeadlineExceeded), is(driver.ErrBadConn), is(io.ErrUnexpectedEOF), hungUp, as[net.Error]),
			key("address"), noAnswer},
	})
}

// refusesTLS matches a server without TLS, unless the driver then tried without it and failed for another reason.
func refusesTLS(err error) bool {
	triedWithout := as[sqlStateError](err) || hasText("failed to receive message", "received unexpected message")(err)
	return hasText("server refused TLS", "SSL is not enabled")(err) && !triedWithout
}

// sqlStateError is an error of a PostgreSQL server, from either driver.
type sqlStateError interface {
	error
	SQLState() string
}

// hasSQLState matches PostgreSQL server errors with one of the given codes.
func hasSQLState(codes ...string) func(error) bool {
	return func(err error) bool {
		var answer sqlStateError
		return errors.As(err, &answer) && slices.Contains(codes, answer.SQLState())
	}
}

// ExplainPostgres adds the setting to check to an error of PostgreSQL. It returns nil for nil.
func ExplainPostgres(err error, c config.Postgres) error { return explained(err, postgresCauses(c)) }
