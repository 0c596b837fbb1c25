package mysqlstore_test

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// A server has only so many prepared statements, for all its users together, and
// what is between it and its clients may have none.
func TestAServerThatPreparesNoStatementsExecutesThem(t *testing.T) {
	t.Parallel()
	onPrivateServer(t, func(t *testing.T, server *testserver.SQLServer) {
		db := pool(t, server.Addr(), "")
		s := migrated(t, db, mysqlstore.Options{})
		works := func() {
			t.Helper()
			k := newKey()
			token := store.NewOwner()
			claims(t, s, request(k, token), 1)
			sharesSaves(t, s)
			transactsSteps(t, s)
			completes(t, s, k, token, time.Hour, store.Completed)
			r := store.TxRequest{Key: newKey(), Owner: store.NewOwner(), Retention: time.Hour}
			for _, want := range []store.State{store.Claimed, store.Done} {
				v, err := s.Transact(within(t, ample), r, func(context.Context, *sql.Tx, int) error { return nil })
				if err != nil || v.State != want {
					t.Fatalf("transact: got %+v, %v, want %v", v, err, want)
				}
			}
			late := store.TxRequest{Key: newKey(), Owner: store.NewOwner(), Retention: time.Hour}
			claims(t, s, request(late.Key, late.Owner), 1)
			if err := contract.Single(s).Release(within(t, ample), late.Key, late.Owner, true); err != nil {
				t.Fatal(err)
			}
			late.Owner = store.NewOwner()
			v, err := s.Transact(within(t, ample), late, func(context.Context, *sql.Tx, int) error { return nil })
			if err != nil || v.State != store.Claimed || v.Attempt != 2 {
				t.Fatalf("transact after a release: got %+v, %v, want attempt 2", v, err)
			}
		}
		works()
		var name string
		var prepared int
		err := db.QueryRow("SHOW GLOBAL STATUS LIKE 'Prepared_stmt_count'").Scan(&name, &prepared)
		if err != nil || prepared == 0 {
			t.Fatalf("nothing is prepared, so this test shows nothing: %v", err)
		}
		executes(t, db, "SET GLOBAL max_prepared_stmt_count = 0")
		db.SetMaxIdleConns(-1) // so that no connection has them any more
		db.SetMaxIdleConns(16)
		works()
	})
}
