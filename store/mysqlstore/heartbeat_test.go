package mysqlstore_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// sendHeartbeat returns the heartbeat result of the only part of s.
func sendHeartbeat(t *testing.T, s store.Monitor, p store.Heartbeat) store.HeartbeatReply {
	t.Helper()
	beats, err := s.Heartbeat(within(t, ample), p)
	if err != nil || len(beats) != 1 {
		t.Fatalf("heartbeat: got %+v, %v, want one beat", beats, err)
	}
	return beats[0]
}

func TestHeartbeatsAreNotRecordsAndAreSwept(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		java, err := mysqlstore.NewJavaCompatible(db, mysqlstore.Options{Table: table(t, db)})
		if err != nil {
			t.Fatal(err)
		}
		if err := java.Migrate(within(t, ample)); err != nil {
			t.Fatal(err)
		}
		for name, s := range map[string]*mysqlstore.Store{
			"native": migrated(t, db, mysqlstore.Options{}), "beside the original": java,
		} {
			t.Run(name, func(t *testing.T) {
				sendHeartbeat(t, s, store.Heartbeat{Application: "billing", Node: store.NewOwner(), Number: 1, LossSuspected: true})
				for _, status := range []store.Status{0, store.StatusRunning, store.StatusRetrying, store.StatusDone,
					store.StatusDead} {
					page, err := s.Scan(within(t, ample), store.Query{Status: status, Limit: 10})
					if err != nil || len(page.Records) != 0 || page.Next != "" {
						t.Errorf("scan of %v: got %+v, %v, want nothing", status, page, err)
					}
				}
				if n, err := s.Sweep(within(t, ample), "", 10); n.Removed != 0 || err != nil {
					t.Errorf("sweep: got %+v, %v, want 0", n, err)
				}
				executes(t, db, "UPDATE %s SET expire_time = 1", s.Table())
				if n, err := s.Sweep(within(t, ample), "", 10); n.Removed != 2 || err != nil {
					t.Errorf("sweep of what has expired: got %+v, %v, want 2", n, err)
				}
			})
		}
	})
}

func TestAnExpiredHeartbeatAndAnExpiredSuspectedLossAreForgotten(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		s := migrated(t, db, mysqlstore.Options{})
		p := store.Heartbeat{Application: "billing", Node: store.NewOwner(), Number: 7, LossSuspected: true}
		sendHeartbeat(t, s, p)
		p.Number = 8
		p.LossSuspected = false
		if b := sendHeartbeat(t, s, p); b.Before != 7 || b.SinceLossSuspected < 0 || b.SinceLossSuspected > ample {
			t.Fatalf("got %+v, want 7 before and a doubt", b)
		}
		executes(t, db, "UPDATE %s SET expire_time = expire_time - %d", s.Table(), settings.HeartbeatRetention.Milliseconds())
		p.Number = 9
		if b := sendHeartbeat(t, s, p); b.Before != 0 || b.SinceLossSuspected < 0 {
			t.Errorf("after HeartbeatRetention: got %+v, want nothing before and the doubt", b)
		}
		executes(t, db, "UPDATE %s SET expire_time = 1", s.Table())
		p.Number = 10
		if b := sendHeartbeat(t, s, p); b.Before != 0 || b.SinceLossSuspected != -1 {
			t.Errorf("after SuspectedLossRetention: got %+v, want nothing before and no doubt", b)
		}
	})
}

// A heartbeat reads before it writes, and all consumers report a loss in the same row.
func TestAHeartbeatSucceedsIfItsRowChangesAfterItsSnapshot(t *testing.T) {
	t.Parallel()
	address := testserver.Shared(t, "DEDUP_TEST_MARIADB")
	var b *shop
	var armed atomic.Bool
	connector := connectorTo(t, address, "innodb_snapshot_isolation=1")
	b = newShop(t, address, hookedConnector{connector, func(_ context.Context, statement string) error {
		if strings.Contains(statement, "fencing_token") && armed.Swap(false) {
			executes(t, b.db, "UPDATE %s SET expire_time = expire_time + 1", b.s.Table())
		}
		return nil
	}})
	p := store.Heartbeat{Application: "billing", Node: store.NewOwner(), Number: 1}
	sendHeartbeat(t, b.s, p)
	armed.Store(true)
	p.Number = 2
	if got := sendHeartbeat(t, b.s, p); got.Before != 1 || armed.Load() {
		t.Errorf("got %+v, want 1 before and a changed row", got)
	}
}

func TestEachShardHasAHeartbeatOfItsOwn(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		a := migrated(t, db, mysqlstore.Options{})
		b := migrated(t, db, mysqlstore.Options{})
		s, err := mysqlstore.NewSharded(func(store.Key) int { return 0 }, a, b)
		if err != nil {
			t.Fatal(err)
		}
		p := store.Heartbeat{Application: "billing", Node: store.NewOwner(), Number: 1}
		sendHeartbeat(t, a, p)
		p.Number = 2
		beats, err := s.Heartbeat(within(t, ample), p)
		if err != nil {
			t.Fatal(err)
		}
		before := map[string]int64{}
		for _, b := range beats {
			before[b.Part] = b.Before
		}
		if len(beats) != 2 || before["0"] != 1 || before["1"] != 0 {
			t.Errorf("got %+v, want 1 before in shard 0 and none in shard 1", beats)
		}
	})
}

func TestAHeartbeatKeepsItsDeadline(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		var deadline lateDeadline
		db := poolOver(t, deadline.connector(t, address))
		s := migrated(t, db, mysqlstore.Options{})
		connected(t, db, 2)
		lock, err := db.Conn(within(t, ample))
		if err != nil {
			t.Fatal(err)
		}
		defer lock.Close() // which unlocks
		if _, err := lock.ExecContext(within(t, ample), "LOCK TABLES "+s.Table()+" WRITE"); err != nil {
			t.Fatal(err)
		}
		p := store.Heartbeat{Application: "billing", Node: store.NewOwner(), Number: 1}
		_, err = s.Heartbeat(deadline.after(t, p.Application, 0), p)
		if !errors.Is(err, context.DeadlineExceeded) { // The class depends on which statement the deadline interrupts.
			t.Errorf("got %v, want the end of the deadline", err)
		}
		if _, err := lock.ExecContext(within(t, ample), "UNLOCK TABLES"); err != nil {
			t.Fatal(err)
		}
		sendHeartbeat(t, s, p)
	})
}
