package mysqlstore_test

import (
	"context"
	"database/sql"
	"math"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// By hand, a message takes four round trips: BEGIN, its record, its work and COMMIT.
func TestTheRoundTripsOfATransaction(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		const short = "&innodb_lock_wait_timeout=1&lock_wait_timeout=1"
		handler := func(b *shop) { b.wantTxState(newKey(), store.Claimed) }
		afterLockWait := func(b *shop) {
			if !b.s.InCooldown() {
				b.s.SetAbandonAfter(time.Millisecond)
				b.meetLock()
			}
			handler(b)
		}
		done := newKey()
		duplicate := func(b *shop) {
			if _, err := b.transact(done, b.sell(done)); err != nil {
				t.Error(err)
			}
		}
		batch := func(b *shop) {
			k := newKey()
			sell := func(ctx context.Context, tx *sql.Tx, _ []int) error { return b.sell(k)(ctx, tx, 1) }
			if _, err := b.s.TransactBatch(within(t, ample), txRequests([]store.Key{k, newKey()}), sell); err != nil {
				t.Error(err)
			}
		}
		for name, c := range map[string]struct {
			params           string
			transact         func(*shop)
			mariaDB, onMySQL int
		}{
			"a handler":                          {"", handler, 4, 4},
			"a handler after a lock wait":        {"", afterLockWait, 4, 6},
			"a handler with short lock timeouts": {short, handler, 4, 4},
			"a duplicate":                        {"", duplicate, 4, 4},
			"a batch":                            {"", batch, 4, 4},
		} {
			if *withSurrogate && name == "a duplicate" { // Such a table's rows are read outside the transaction.
				continue
			}
			proxy := testserver.NewProxy(t, address)
			dsn := "root@tcp(" + proxy.Addr() + ")/dedup?interpolateParams=true" + c.params
			connector, err := mysql.MySQLDriver{}.OpenConnector(dsn)
			if err != nil {
				t.Fatal(err)
			}
			b := newShop(t, address, connector)
			b.through.SetMaxOpenConns(1)
			b.s.SetAbandonAfter(ample) // A slow machine must not start a cooldown.
			got := math.MaxInt
			for range 5 { // The first transactions also connect, set wait_timeout and save the topic's name.
				before := proxy.RoundTrips()
				c.transact(b)
				got = min(got, proxy.RoundTrips()-before)
			}
			want := c.mariaDB
			if testserver.IsMySQL() {
				want = c.onMySQL
			}
			if got != want {
				t.Errorf("%s: got %d round trips, want %d", name, got, want)
			}
		}
	})
}

// By hand, a message takes two statements: its claim and its complete.
func TestTheRoundTripsOfAMessageWithoutATransaction(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		for name, c := range map[string]struct {
			connector, queries bool // The handler's query counts, too.
			mariaDB, onMySQL   int
		}{
			"with a Connector":                   {true, false, 2, 2},
			"with a handler that uses that pool": {true, true, 3, 5},
			"without a Connector":                {false, false, 2, 8},
		} {
			proxy := testserver.NewProxy(t, address)
			connector := connectorTo(t, proxy.Addr(), "")
			if c.connector {
				connector = mysqlstore.Connector(connector)
			}
			b := shopOver(t, address, connector)
			b.through.SetMaxOpenConns(1)
			got := math.MaxInt
			for range 5 { // The first message also saves the topic's name.
				before := proxy.RoundTrips()
				claim := request(newKey(), store.NewOwner())
				claims(t, b.s, claim, 1)
				if c.queries {
					number(t, b.through, "SELECT 1")
				}
				completes(t, b.s, claim.Key, claim.Owner, time.Hour, store.Completed)
				got = min(got, proxy.RoundTrips()-before)
			}
			want := c.mariaDB
			if testserver.IsMySQL() {
				want = c.onMySQL
			}
			if got != want {
				t.Errorf("%s: got %d round trips, want %d", name, got, want)
			}
		}
	})
}
