package e2e

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"regexp"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/storetest"
)

var everySetting = flag.Bool("every-setting", false, "run the contract with every isolation level in every mode of the drivers")

// needsOwnTable matches the cases that expect a batch with duplicates to commit. Under SERIALIZABLE, the server may
// refuse that commit if another case updates a record on the same page.
var needsOwnTable = regexp.MustCompile(`serializable.*(batches_with_common_keys|batch_runs_only_the_new_keys)`)

func TestContract(t *testing.T) {
	t.Parallel()
	const isolation = "default_transaction_isolation="
	const mode = "default_query_exec_mode="
	run := func(r Route, params ...string) {
		t.Run(fmt.Sprint(r, params), func(t *testing.T) {
			t.Parallel()
			db := r.Open(t, params...)
			db.SetMaxOpenConns(32)
			table := Schema(t) + ".record"
			s := storeWithTable(t, db, table)
			hooks := contractHooks(PGX.Open(t), table)
			hooks.Silent = func(t testing.TB) store.Store {
				hole := testserver.NewProxy(t, "127.0.0.1:1")
				hole.BlackHole(true)
				return storeOnTable(t, r.OpenAt(t, hole.Addr()), table)
			}
			storeFor := func(t testing.TB) store.Store {
				if needsOwnTable.MatchString(t.Name()) {
					return storeWithTable(t, db, Schema(t)+".record")
				}
				return s
			}
			storetest.Run(t, storetest.Harness{New: storeFor, Hooks: hooks})
		})
	}
	run(PGXPooled)
	run(PQPooled)
	if !*everySetting {
		run(PGX, isolation+"serializable")
		run(PQ, isolation+"repeatable read")
		return
	}
	run(PGXPooled, mode+"exec")
	run(PGXPooled, mode+"simple_protocol")
	for _, level := range []string{"read committed", "repeatable read", "serializable"} {
		run(PQ, isolation+level)
		run(PQ, isolation+level, "binary_parameters=yes")
		for _, name := range []string{"cache_statement", "cache_describe", "describe_exec", "exec", "simple_protocol"} {
			run(PGX, isolation+level, mode+name)
		}
	}
}

// contractHooks change and read the table without the store.
func contractHooks(db *sql.DB, table string) storetest.Hooks {
	set := func(assignment string) func(context.Context, store.Store, store.Key) error {
		return func(ctx context.Context, _ store.Store, k store.Key) error {
			_, err := db.ExecContext(ctx, "UPDATE "+table+" SET "+assignment+whereKey(k))
			return err
		}
	}
	return storetest.Hooks{
		Corrupt: set("status = '?'"),
		Persist: set("expire_time = 9223372036854775807"),
		HasExpiry: func(ctx context.Context, _ store.Store, k store.Key) (has bool, err error) {
			err = db.QueryRowContext(ctx, "SELECT count(*) = 1 FROM "+table+whereKey(k)+" AND expire_time < 1e13").Scan(&has)
			return has, err
		},
	}
}

func whereKey(k store.Key) string {
	k = k.Bounded()
	return fmt.Sprintf(` WHERE (application, topic, tag, id) = ('\x%x', '\x%x', '\x%x', '\x%x')`, k.Application, k.Topic, k.Tag, k.ID)
}
