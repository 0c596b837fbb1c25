package mysqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// sellBatch sells the keys in one transaction. after is optional, and is called after each sale.
func (b *shop) sellBatch(keys []store.Key, after func(context.Context, *sql.Tx, int) error) ([]store.ClaimResult, error) {
	return b.s.TransactBatch(within(b.t, ample), txRequests(keys), forEach(func(ctx context.Context, tx *sql.Tx, i int) error {
		if err := b.sell(keys[i])(ctx, tx, 1); err != nil || after == nil {
			return err
		}
		return after(ctx, tx, i)
	}))
}

// forEach returns a handler for a batch that calls do with each index, until that fails.
func forEach(do func(context.Context, *sql.Tx, int) error) func(context.Context, *sql.Tx, []int) error {
	return func(ctx context.Context, tx *sql.Tx, indexes []int) error {
		for _, i := range indexes {
			if err := do(ctx, tx, i); err != nil {
				return err
			}
		}
		return nil
	}
}

func txRequests(keys []store.Key) (requests []store.TxRequest) {
	for _, k := range keys {
		requests = append(requests, store.TxRequest{Key: k, Owner: store.NewOwner(), Retention: time.Hour})
	}
	return requests
}

// After the batch, each key gets its own transaction, as in the engine. Goexit simulates a crash, because it leaves the
// store no chance to repair records.
func TestHandlerEndingItsBatchLosesAndRepeatsNothing(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		b := newShop(t, address, connectorTo(t, address, "multiStatements=true"))
		other := b.newStock()
		executes(t, b.db, "CREATE PROCEDURE %s() BEGIN START TRANSACTION; COMMIT; END", other)
		defer executes(t, b.db, "DROP PROCEDURE %s", other)
		sends := func(statement string) func(context.Context, *sql.Tx) error {
			return func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, statement)
				return err
			}
		}
		for name, mistake := range map[string]func(context.Context, *sql.Tx) error{
			"fails":                func(context.Context, *sql.Tx) error { return errors.New("no stock") },
			"hides a deadlock":     func(ctx context.Context, tx *sql.Tx) error { b.deadlock(ctx, tx, lastOnes["a text"]); return nil },
			"rolls back":           func(_ context.Context, tx *sql.Tx) error { return tx.Rollback() },
			"commits":              func(_ context.Context, tx *sql.Tx) error { return tx.Commit() },
			"sends ROLLBACK":       sends("ROLLBACK"),
			"sends COMMIT":         sends("COMMIT"),
			"sends BEGIN":          sends("BEGIN"),
			"sends two statements": sends("DO 1; COMMIT"),
			"truncates":            sends("TRUNCATE " + other),
			"calls a procedure":    sends("CALL " + other),
			"truncates and crashes": func(ctx context.Context, tx *sql.Tx) error {
				defer runtime.Goexit()
				return sends("TRUNCATE "+other)(ctx, tx)
			},
			"ignores rows.Err": func(ctx context.Context, tx *sql.Tx) error {
				b.deadlock(ctx, tx, lastOnes["a later row of a query"])
				return nil
			},
			"leaves rows open": func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.QueryContext(ctx, "SELECT * FROM "+b.sales)
				return err
			},
		} {
			t.Log("after the first sale, the handler", name)
			keys := newKeys(4)
			var batch sync.WaitGroup
			batch.Go(func() {
				_, err := b.sellBatch(keys, func(ctx context.Context, tx *sql.Tx, i int) error {
					if i == 0 {
						return mistake(ctx, tx)
					}
					return nil
				})
				if err == nil {
					t.Error("got no error")
				}
			})
			batch.Wait()
			for _, k := range keys {
				b.awaitEnd(k)
				if v, err := b.transact(k, b.sell(k)); err != nil || v.Attempt > 1 {
					t.Errorf("got %+v and %v, want the key done or its first attempt", v, err)
				}
				b.sold(k, 1)
			}
		}
	})
}

// database/sql rolls back in the background when a context ends. A statement that followed would be committed alone.
func TestACanceledBatchCommitsNothing(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		b := newShop(t, address, connectorTo(t, address, longWaits))
		keys := newKeys(3)
		ctx, cancel := context.WithCancel(within(t, ample))
		defer cancel()
		_, err := b.s.TransactBatch(ctx, txRequests(keys), forEach(func(_ context.Context, tx *sql.Tx, i int) error {
			for b.sell(keys[i])(t.Context(), tx, 1) == nil && i == 1 {
				cancel()
			}
			return nil
		}))
		fails(t, "transact", err, store.NotApplied)
		for _, k := range keys {
			b.awaitEnd(k)
			b.wantTxState(k, store.Claimed)
			b.sold(k, 1)
		}
	})
}

func TestABatchInsertsUpTo128RecordsInTheOrderOfTheirKeys(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		b := newShop(t, address, connectorTo(t, address, ""))
		keys := slices.Repeat(newKeys(1), 130)
		for i := range keys {
			keys[i].ID = strconv.Itoa(999 - i)
		}
		executes(t, b.db, "CREATE TRIGGER t%s BEFORE INSERT ON %s FOR EACH ROW IF NEW.status = 'CONSUMED' THEN"+
			" IF NEW.id < @previous THEN SIGNAL SQLSTATE '45000'; END IF; SET @previous = NEW.id; END IF", store.NewOwner(), b.s.Table())
		results, err := b.sellBatch(keys, nil)
		if err != nil || results[127].State != store.Claimed || results[128].State != 0 {
			t.Fatalf("got %v, %v, want 128 keys claimed and the others left out", results, err)
		}
	})
}

func TestABatchDoesNotWaitLongForALockedKey(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		b := newShop(t, address, connectorTo(t, address, longWaits))
		keys := newKeys(2)
		_, err := b.transact(keys[1], func(context.Context, *sql.Tx, int) error {
			_, err := b.sellBatch(keys, nil)
			fails(t, "transact", err, store.NotApplied)
			if errors.Is(err, context.DeadlineExceeded) {
				return err
			}
			b.wantTxState(keys[0], store.Claimed)
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

func TestABatchLeavesOutTheKeysOfOtherShards(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := poolOver(t, mysqlstore.Connector(connectorTo(t, address, "")))
		keys := newKeys(3)
		shardOf := map[store.Key]int{keys[0]: 1, keys[1]: 0, keys[2]: 1}
		s := newSharded(t, func(k store.Key) int { return shardOf[k] },
			migrated(t, db, mysqlstore.Options{}), migrated(t, db, mysqlstore.Options{}))
		var ran []int
		results, err := s.TransactBatch(within(t, ample), txRequests(keys), forEach(func(_ context.Context, _ *sql.Tx, i int) error {
			ran = append(ran, i)
			return nil
		}))
		if err != nil || !slices.Equal(ran, []int{0, 2}) || results[1].State != 0 {
			t.Fatalf("got the runs %v, %v and %v, want the second key left out", ran, results, err)
		}
		wantState(t, s, keys[2], store.Done)
	})
}

func TestOnlyABatchGivesUpAtALockedRow(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		b := newShop(t, address, connectorTo(t, address, "innodb_lock_wait_timeout=4000&lock_wait_timeout=321"))
		b.through.SetMaxOpenConns(1)
		update := "UPDATE " + b.newStock() + " SET n = n + 1"
		holder, err := b.db.BeginTx(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer holder.Rollback()
		if _, err := holder.Exec(update); err != nil {
			t.Fatal(err)
		}
		for name, do := range map[string]func(ctx context.Context, tx *sql.Tx, cancel func()){
			"succeeds":    func(context.Context, *sql.Tx, func()) {},
			"commits":     func(_ context.Context, tx *sql.Tx, _ func()) { tx.Commit() },
			"rolls back":  func(_ context.Context, tx *sql.Tx, _ func()) { tx.Rollback() },
			"is canceled": func(_ context.Context, _ *sql.Tx, cancel func()) { cancel() },
			"meets a lock": func(ctx context.Context, tx *sql.Tx, _ func()) {
				if _, err := tx.ExecContext(ctx, update); err == nil || !strings.Contains(err.Error(), "1205") {
					t.Errorf("got %v, want a lock wait timeout", err)
				}
			},
		} {
			ctx, cancel := context.WithCancel(within(t, ample))
			_, err := b.s.TransactBatch(ctx, txRequests(newKeys(2)), func(ctx context.Context, tx *sql.Tx, _ []int) error {
				do(ctx, tx, cancel)
				return nil
			})
			cancel()
			timeouts := number(t, b.through, "SELECT @@innodb_lock_wait_timeout + @@lock_wait_timeout")
			if timeouts != 4321 || (err == nil) != (name == "succeeds") {
				t.Errorf("the handler %s: got %v, and timeouts that add up to %d, want 4321", name, err, timeouts)
			}
		}
	})
}
