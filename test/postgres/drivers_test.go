package postgres

import (
	"bytes"
	"context"
	"database/sql"
	"database/sql/driver"
	"net"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/lib/pq"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var (
	pgxWrapped = wrappedRoute("pgx-wrapped", stdlib.GetDefaultDriver())
	pqWrapped  = wrappedRoute("pq-wrapped", &pq.Driver{})
)

// wrappedRoute registers a driver that wraps connections as otelsql does. It also hides ResetSession, so that pgx keeps
// a connection with an open transaction, as pgx v5.8 does.
func wrappedRoute(name string, inner driver.Driver) Route {
	sql.Register(name, wrappingDriver{inner})
	return Route{Driver: name}
}

type wrappingDriver struct{ inner driver.Driver }

func (d wrappingDriver) Open(dsn string) (driver.Conn, error) {
	conn, err := d.inner.Open(dsn)
	if err != nil {
		return nil, err
	}
	return wrappedConn{conn.(contextConn)}, nil
}

type contextConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ExecerContext
	driver.QueryerContext
}

type wrappedConn struct{ contextConn }

func (c wrappedConn) Raw() driver.Conn { return c.contextConn }

// openWithoutCancel returns a pool of pgx whose cancel requests get lost. pgx sends one when a connection breaks.
func openWithoutCancel(t *testing.T, dsn string) *sql.DB {
	t.Helper()
	config, err := pgx.ParseConfig(dsn)
	if err != nil {
		t.Fatal(err)
	}
	config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return connWithoutCancel{conn}, err
	}
	db := stdlib.OpenDB(*config)
	t.Cleanup(func() { db.Close() })
	return db
}

type connWithoutCancel struct{ net.Conn }

func (c connWithoutCancel) Write(message []byte) (int, error) {
	const cancelCode = "\x04\xd2\x16\x2e" // It follows the message's length.
	if bytes.Index(message, []byte(cancelCode)) == 4 {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(message)
}

// See https://github.com/jackc/pgx/pull/2481.
func TestATransactionLeftInThePoolIsNotJoined(t *testing.T) {
	t.Parallel()
	Each(t, []Route{PGX, PQ, pgxWrapped, pqWrapped}, func(t *testing.T, r Route) {
		db := r.Open(t)
		db.SetMaxOpenConns(1)
		b := newInbox(t, db)
		defer db.Close() // An open transaction would block the removal of the schema.
		for _, left := range []string{"BEGIN; INSERT INTO @.orders VALUES (2)", "BEGIN; SELECT 1/0"} {
			db.ExecContext(t.Context(), b.sql(left))
			b.want(committed, "inbox", left, b.script("order!"))

			db.ExecContext(t.Context(), b.sql(left))
			claims := newClaims(1)
			wantClaims(t, b.Store, claims, store.Claimed)
			wantCompletes(t, b.Store, claims, store.Completed)
			if Value[int](t, b.admin, b.sql("SELECT count(*) FROM @.record")+whereKey(claims[0].Key)) != 1 {
				t.Errorf("after %q, the done record is not committed", left)
			}
		}
	})
}

// See https://github.com/jackc/pgx/issues/672.
func TestATransactionBeginsAgainAfterItsConnectionBreaks(t *testing.T) {
	t.Parallel()
	Each(t, Routes, func(t *testing.T, r Route) {
		proxy := testserver.NewProxy(t, r.Addr(t))
		b := newInbox(t, r.OpenAt(t, proxy.Addr()))
		for _, kind := range txKinds {
			proxy.CutRepliesWith("BEGIN", 1)
			b.want(committed, kind, "lost BEGIN", b.script("order!"))
		}
	})
}

// In the mode exec, pgx sends every []byte as bytea. See https://github.com/jackc/pgx/issues/2231.
func TestTheModeForPgBouncerKeepsAHandlersArguments(t *testing.T) {
	t.Parallel()
	b := newInbox(t, PGXPooled.Open(t))
	b.want(committed, "inbox", "bytes as JSON and text", func(ctx context.Context, tx *sql.Tx) error {
		const insert = "INSERT INTO @.orders SELECT 1 WHERE $1::jsonb = '{}' AND $2::text = 'a'"
		return errorOf(tx.ExecContext(ctx, b.sql(insert), []byte("{}"), []byte("a")))
	})
}
