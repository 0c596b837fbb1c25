//go:build unix

package clusters

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/storetest"
)

func TestContract(t *testing.T) {
	onEveryEngine(t, func(t *testing.T, d *database) {
		onUserPool, db := d.onUserPool(d.node(0), func(*mysql.Config) {})
		for name, s := range map[string]store.Store{"Open": d.open(d.node(0)), "the user's pool": onUserPool} {
			t.Run(name, func(t *testing.T) {
				storetest.Run(t, storetest.Harness{New: func(testing.TB) store.Store { return s }, Hooks: hooks(db)})
			})
		}
	})
}

// hooks find the row of a key with the query for scopes from the package comment of mysqlstore.
func hooks(db *sql.DB) storetest.Hooks {
	set := func(change string) func(context.Context, store.Store, store.Key) error {
		return func(ctx context.Context, _ store.Store, k store.Key) error {
			var scope string
			err := db.QueryRowContext(ctx, "SELECT id FROM dedup_record WHERE scope = X'0000000000000000' AND data = ?",
				fmt.Sprintf("%q %q", k.Application, k.Topic)).Scan(&scope)
			if err != nil {
				return err
			}
			_, err = db.ExecContext(ctx, "UPDATE dedup_record SET "+change+" WHERE scope = UNHEX(?) AND tag = ? AND id = ?",
				scope, k.Tag, k.ID)
			return err
		}
	}
	return storetest.Hooks{Corrupt: set("status = 'METADATA'"), Persist: set("expire_time = 9223372036854775807")}
}

// start does with the store what a consumer does when it starts.
func start(ctx context.Context, dsn, table string) error {
	ctx, cancel := context.WithTimeout(ctx, wait.Limit)
	defer cancel()
	s, err := mysqlstore.Open(ctx, dsn, mysqlstore.Options{Table: table})
	if err != nil {
		return err
	}
	return errors.Join(s.Check(ctx), s.Close())
}

func TestConsumersStartAtTheSameMoment(t *testing.T) {
	onEveryEngine(t, func(t *testing.T, d *database) {
		for round := range 6 {
			table := fmt.Sprint("records_", round)
			var consumers sync.WaitGroup
			for i := range 6 {
				node := i * (round % 2) // Every other round uses only the first node.
				consumers.Go(func() {
					if err := start(t.Context(), d.dsn(d.node(node)), table); err != nil {
						t.Errorf("round %d, consumer %d: %v", round, i, err)
					}
				})
			}
			consumers.Wait()
			must(t, start(t.Context(), d.dsn(d.node(round)), table))
		}
	})
}

// On Galera, one consumer's CREATE TABLE can abort another one's look at the table. That is rare, so this test repeats
// a schema change that has the same effect.
func TestMigrateSurvivesTheSchemaChangeOfAnotherSession(t *testing.T) {
	onEveryEngine(t, func(t *testing.T, d *database) {
		s := d.open(d.node(0))
		db := d.connect(0)
		ctx, stop := context.WithCancel(t.Context())
		var consumers sync.WaitGroup
		defer consumers.Wait()
		defer stop()
		for range 4 {
			consumers.Go(func() {
				for ctx.Err() == nil {
					if err := s.Migrate(t.Context()); err != nil {
						t.Error(err)
					}
				}
			})
		}
		for i := range 40 {
			execute(t, db, fmt.Sprintf("ALTER TABLE dedup_record COMMENT '%d'", i))
		}
	})
}

// The first claim in a topic saves the topic's name. A node that lags does not see that row, and writes it again.
func TestAConsumerStartsOnANodeThatLags(t *testing.T) {
	onEveryEngine(t, func(t *testing.T, d *database) {
		if len(d.nodes) == 1 {
			t.Skip("SKIPPED: there is no other node")
		}
		first := d.open(d.node(0))
		d.createTable("lagging", "n INT PRIMARY KEY")
		release := d.holdBack(1)
		for n := range 8 { // These commits occupy all the threads with which the node applies commits.
			execute(t, d.connect(0), fmt.Sprintf("INSERT INTO lagging VALUES (%d)", n+2))
		}
		must(t, first.Check(t.Context()))
		defer time.AfterFunc(3*time.Second, release).Stop() // A Galera node commits nothing until it has caught up.
		must(t, start(t.Context(), d.dsn(d.node(1)), ""))
	})
}

// OceanBase ignores innodb_lock_wait_timeout, and has a variable of its own.
func TestOnlyTheStoresStatementsHaveAShortLockTimeout(t *testing.T) {
	const timeouts = "SHOW VARIABLES WHERE Variable_name IN ('innodb_lock_wait_timeout', 'ob_trx_lock_timeout')" +
		" AND Value IN ('1', '1000000')"
	onEveryEngine(t, func(t *testing.T, d *database) {
		s := d.open(d.node(0))
		k := store.Key{Application: "shop", Topic: "orders", ID: "A1"}
		request := store.TxRequest{Key: k, Owner: store.NewOwner(), Retention: time.Hour}
		_, err := s.Transact(t.Context(), request, func(ctx context.Context, tx *sql.Tx, _ int) error {
			var name, value string
			if err := tx.QueryRowContext(ctx, timeouts).Scan(&name, &value); !errors.Is(err, sql.ErrNoRows) {
				t.Errorf("in the handler: got %s = %s, %v, want the server's timeout", name, value, err)
			}
			ctx, cancel := context.WithTimeout(ctx, 8*time.Second) // OceanBase ends any statement after 10 seconds.
			defer cancel()
			duplicate := store.TxRequest{Key: k, Owner: store.NewOwner(), Retention: time.Hour}
			result, err := s.Transact(ctx, duplicate, func(context.Context, *sql.Tx, int) error { return nil })
			if err != nil || result.State != store.Busy {
				t.Errorf("a duplicate's transaction: got %v, %v, want %v", result.State, err, store.Busy)
			}
			claims := []store.Claim{{Key: k, Owner: store.NewOwner(), Lease: time.Minute, AttemptRetention: time.Hour}}
			s.Claim(ctx, claims)
			if c := claims[0]; c.Err != nil || c.Result.State != store.Busy {
				t.Errorf("a duplicate's claim: got %v, %v, want %v", c.Result.State, c.Err, store.Busy)
			}
			return nil
		})
		must(t, err)
	})
}

// heartbeatCounter counts the heartbeats that each server has responded to.
type heartbeatCounter struct {
	*mysqlstore.Store
	servers tally
}

func (c *heartbeatCounter) Heartbeat(ctx context.Context, h store.Heartbeat) ([]store.HeartbeatReply, error) {
	replies, err := c.Store.Heartbeat(ctx, h)
	for _, reply := range replies {
		c.servers.add(reply.Server, 1)
	}
	return replies, err
}

func TestOnlyARealLossRaisesAnAlarmBehindALoadBalancer(t *testing.T) {
	onEveryEngine(t, func(t *testing.T, d *database) {
		d.createTable("lagging", "n INT PRIMARY KEY")
		balancer := testserver.NewProxy(t, d.node(0))
		s, db := d.onUserPool(balancer.Addr(), func(*mysql.Config) {})
		balancer.Redirect(d.nodes...)
		db.SetMaxIdleConns(0) // Each heartbeat gets a new connection, and so the next node.
		counter := &heartbeatCounter{Store: s}
		g, err := dedup.New(counter, dedup.Options{Logger: slog.New(slog.DiscardHandler), CallTimeout: 3 * time.Second})
		must(t, err)
		var watcher sync.WaitGroup
		watcher.Go(func() { _ = g.Watch(t.Context(), "shop") }) // It fails only without an application.
		t.Cleanup(watcher.Wait)

		staysHealthy := func(nodes, heartbeats int) {
			wait.Until(t, fmt.Sprint(nodes, " nodes have responded to ", heartbeats, " heartbeats"), func() bool {
				must(t, g.Healthy())
				return counter.servers.keys(heartbeats) >= nodes
			})
		}
		staysHealthy(len(d.nodes), 2)
		if len(d.nodes) > 1 {
			release := d.holdBack(1)
			staysHealthy(1, 5)
			release()
		}
		staysHealthy(len(d.nodes), 6)

		admin := d.connect(0)
		wait.Until(t, "the loss is noticed", func() bool {
			_, _ = admin.Exec("DELETE FROM dedup_record") // It may conflict with a heartbeat on another node.
			var loss dedup.Loss
			return errors.As(g.Healthy(), &loss) && loss.Certain()
		})
	})
}

// A write through another node aborts an open transaction. After a harmless statement, Group Replication would commit
// the rest of that transaction, and the other nodes would leave the group. So this test comes late.
func TestATransactionThatAnotherNodeHasAbortedIsNotCommitted(t *testing.T) {
	onEveryEngine(t, func(t *testing.T, d *database) {
		if len(d.nodes) == 1 {
			t.Skip("SKIPPED: there is no other node")
		}
		d.createTable("accounts", "n INT PRIMARY KEY")
		d.createTable("orders", "n INT AUTO_INCREMENT PRIMARY KEY, id VARCHAR(32) NOT NULL")
		g, err := dedup.New(d.open(d.node(0)), dedup.Options{Logger: slog.New(slog.DiscardHandler)})
		must(t, err)
		runs := 0
		handler := func(ctx context.Context, tx *sql.Tx) error {
			runs++
			if runs == 1 {
				_, err := tx.ExecContext(ctx, "INSERT INTO accounts VALUES (1)")
				must(t, err)
				execute(t, d.connect(1), "INSERT INTO accounts VALUES (1)")
				count(t, d.connect(0), "SELECT COUNT(*) FROM accounts") // This waits until the node has applied the write.
				_, _ = tx.ExecContext(ctx, "DO 1")                      // The handler ignores its error, if there is one.
			}
			_, err := tx.ExecContext(ctx, "INSERT INTO orders (id) VALUES ('A1')")
			return err
		}
		k := store.Key{Application: "shop", Topic: "orders", ID: "A1"}
		wait.Until(t, "the order is done", func() bool {
			outcome, _ := g.DoTx(t.Context(), k, dedup.Policy{}, handler) // The first run fails.
			return outcome.Finished()
		})
		if runs != 2 {
			t.Errorf("got %d runs, want the aborted one and one more", runs)
		}
		d.wantOneRowEach(1)
	})
}
