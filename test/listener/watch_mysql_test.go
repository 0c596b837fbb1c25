package listener

import (
	"context"
	"database/sql"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// primary is a pool that can be moved to another server, as a failover does.
type primary struct {
	*sql.DB
	addr atomic.Pointer[string]
}

func newPrimary(t *testing.T, server *testserver.SQLServer) *primary {
	t.Helper()
	p := &primary{}
	addr := server.Addr()
	p.addr.Store(&addr)
	o, err := mysql.ParseDSN(server.DSN("dedup"))
	if err != nil {
		t.Fatal(err)
	}
	o.DialFunc = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, *p.addr.Load())
	}
	connector, err := mysql.NewConnector(o)
	if err != nil {
		t.Fatal(err)
	}
	p.DB = sql.OpenDB(mysqlstore.Connector(connector))
	t.Cleanup(func() { _ = p.Close() }) // nothing is left to lose
	return p
}

func (p *primary) move(to *testserver.SQLServer) {
	addr := to.Addr()
	p.addr.Store(&addr)
	p.SetMaxIdleConns(-1) // closes what goes to the other server
	p.SetMaxIdleConns(4)
}

// records creates the table on the server that the pool currently connects to.
func (p *primary) records(t *testing.T) *mysqlstore.Store {
	t.Helper()
	s, err := mysqlstore.New(p.DB, mysqlstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	must(t, s.Migrate(t.Context()))
	return s
}

// watchedIn starts watching a store. It returns the losses seen and a function that counts the heartbeat responses.
func watchedIn(t *testing.T, records *mysqlstore.Store) (l *lossObserver, heartbeats func() int) {
	t.Helper()
	l = &lossObserver{records: countHeartbeats(records), losses: make(chan seenLoss, 100)}
	var err error
	l.DedupConcurrentListener, err = listener.NewDedupConcurrentListener("billing", l.records, listener.Options{
		Key: key.Keys(), Guard: dedup.Options{Observer: l, Logger: slog.New(slog.DiscardHandler)},
	})
	must(t, err)
	must(t, l.Attach(t.Context(), pushtest.StopFunc(func() {})))
	t.Cleanup(func() { must(t, l.Close()) })
	return l, func() int { return int(l.records.responses.Load()) }
}

// heartbeatCounter counts the heartbeat responses.
type heartbeatCounter struct {
	store.Store
	responses atomic.Int64
}

func countHeartbeats(s store.Store) *heartbeatCounter {
	return &heartbeatCounter{Store: s}
}

func (c *heartbeatCounter) Unwrap() store.Store { return c.Store }

func (c *heartbeatCounter) Heartbeat(ctx context.Context, p store.Heartbeat) ([]store.HeartbeatReply, error) {
	beats, err := c.Store.Heartbeat(ctx, p)
	if err == nil {
		c.responses.Add(1)
	}
	return beats, err
}

// A restart of a database that keeps all its data is not a loss. A failover that drops data is.
func TestDurableRestartIsNotALossButLossyFailoverIs(t *testing.T) {
	t.Parallel()
	old := testserver.SQL(t)
	lagging := testserver.SQL(t)
	p := newPrimary(t, lagging)
	records := p.records(t)
	p.move(old)
	must(t, records.Migrate(t.Context()))
	l, heartbeats := watchedIn(t, records)
	wait.Until(t, "heartbeats", func() bool { return heartbeats() >= 2 })

	old.Kill()
	old.Restart()
	before := heartbeats()
	wait.Until(t, "heartbeats after the restart", func() bool { return heartbeats() >= before+2 })
	select {
	case loss := <-l.losses:
		t.Errorf("after a restart: got %v, want no loss", loss)
	default:
	}

	p.move(lagging)
	old.Kill() // a connection that was in use during the move would stay with it
	select {
	case loss := <-l.losses:
		if loss.Missing < 2 || !loss.Replaced {
			t.Errorf("got %+v, want missing heartbeats and another server", loss)
		}
	case <-time.After(wait.Limit):
		t.Error("the failover was not reported")
	}
}
