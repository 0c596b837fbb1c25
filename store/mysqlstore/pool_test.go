package mysqlstore_test

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

func TestIdleConnectionsAreClosedOnlyIfNewOnesMayHelp(t *testing.T) {
	t.Parallel()
	closed := map[error]int{
		errReadOnly: 3, errNoTable: 3, context.Canceled: 3, mysql.ErrInvalidConn: 3,
		&net.OpError{Op: "read", Err: net.ErrClosed}: 3,
		&net.OpError{Op: "dial", Err: net.ErrClosed}: 0,
		mysqlstore.NotSent(context.Canceled):         0,

		errAutocommit: 0, errDeadlock: 0, errTooLong: 0, errors.New("unknown"): 0,
	}
	for _, n := range []uint16{1040, 1045, 1129, 1135, 1203, 1226, 1461} {
		closed[&mysql.MySQLError{Number: n}] = 0
	}
	for err, want := range closed {
		onFake(t, err.Error(), script{"DELETE": {err}, "disconnect": {time.Second}}, func(t *testing.T, f *fakeServer) {
			wantMentions(t, f.s.Forget(t.Context(), newKey()), "forget")
			f.wantSent("disconnect", want)
		})
	}
}

func TestIdleConnectionsAreNotClosedTooOften(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		first, second any
		closed        int
	}{
		"a server error follows another":    {errNoTable, errNoTable, 0},
		"a server error follows a success":  {1, errNoTable, 3},
		"the server stays read-only":        {errReadOnly, errReadOnly, 3},
		"a network error follows a success": {1, mysql.ErrInvalidConn, 0},
		"a network error follows a failure": {errTooLong, mysql.ErrInvalidConn, 3},
	} {
		onFake(t, name, script{sqlInsert: {c.first}}, func(t *testing.T, f *fakeServer) {
			f.s.Claim(t.Context(), requests(newKeys(1)))
			f.play(script{sqlInsert: {c.second, 1}})
			f.s.Claim(t.Context(), requests(newKeys(1)))
			f.wantSent("disconnect", c.closed)
		})
	}
}

func TestAnUnsafeSettingIsResetOnAllIdleConnections(t *testing.T) {
	t.Parallel()
	// A transaction also turns chaining off before it rolls back.
	for name, rollbacks := range map[string]int{
		"claim": 0, "load steps": 0, "transact": 1, "transact step": 1, "heartbeat": 0,
	} {
		onFake(t, name, nil, func(t *testing.T, f *fakeServer) {
			held := request(newKey(), store.NewOwner())
			claims(t, f.s, held, 1)
			f.play(script{"@@autocommit": {errAutocommit, errTooLong}})
			if err := operations(t.Context(), f.s, held)[name](); err == nil {
				t.Error("got no error")
			}
			f.wantSent("SET SESSION autocommit = 1", 3)
			f.wantSent("SET SESSION completion_type = 0", 3+rollbacks)
		})
	}
}

func TestAConnectionThatCannotEndItsReadIsClosed(t *testing.T) {
	t.Parallel()
	onFake(t, "the read still counts", script{"ROLLBACK": {errKilled}}, func(t *testing.T, f *fakeServer) {
		wantFailure(t, errorOf(f.s.GetMetadata(t.Context(), []string{"group"})), failure{})
		f.wantSent("disconnect", 1)
	})
}

func TestOnlyAFullPoolIsBlamedForAMissingConnection(t *testing.T) {
	t.Parallel()
	for size, blamed := range map[int]bool{0: false, 1: true, 2: false} {
		onFake(t, fmt.Sprint("size ", size), nil, func(t *testing.T, f *fakeServer) {
			f.db.SetMaxOpenConns(size)
			conn, err := f.db.Conn(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			all := operations(within(t, 0), f.s, request(newKey(), store.NewOwner()))
			for _, name := range []string{"get", "sweep", "migrate", "heartbeat", "transact step"} {
				err := all[name]()
				wantFailure(t, err, notApplied(context.DeadlineExceeded))
				if strings.Contains(fmt.Sprint(err), "SetMaxOpenConns") != blamed {
					t.Errorf("%s: got %v, want the pool blamed: %v", name, err, blamed)
				}
			}
			if blamed {
				renew := operations(within(t, time.Second), f.s, request(newKey(), store.NewOwner()))["renew"]
				wantFailure(t, renew(), notApplied(context.DeadlineExceeded))
			}
		})
	}
}

// operations returns calls of a store that concern the claim c. Each name starts with the Op of the call's errors.
func operations(ctx context.Context, s *mysqlstore.Store, c store.Claim) map[string]func() error {
	one := contract.Single(s)
	steps := store.NewSteps(1, "sold")
	save := func() error { return s.SaveSteps(ctx, c.Key, c.Owner, steps) }
	saveInTx := func() error { return s.TransactStep(ctx, c.Key, c.Owner, savesTx(steps)) }
	transact := func(k store.Key) error {
		r := store.TxRequest{Key: k, Owner: store.NewOwner(), Retention: time.Hour}
		return errorOf(s.Transact(ctx, r, func(context.Context, *sql.Tx, int) error { return nil }))
	}
	inNewScope := store.Key{Application: c.Key.ID, Topic: "orders", ID: "1"}
	running := store.Query{Status: store.StatusRunning, Limit: 1}
	beat := store.Heartbeat{Application: "app", Node: c.Owner, Number: 1, LossSuspected: true}
	items := []store.Metadata{{Group: "group", Name: "name", Retention: time.Hour}}
	return map[string]func() error{
		"claim":                func() error { return errorOf(one.Claim(ctx, c)) },
		"claim in a new scope": func() error { return errorOf(one.Claim(ctx, request(inNewScope, c.Owner))) },
		"renew":                func() error { return one.Renew(ctx, c.Key, c.Owner) },
		"complete":             func() error { return errorOf(one.Complete(ctx, c.Key, c.Owner, time.Hour)) },
		"release":              func() error { return one.Release(ctx, c.Key, c.Owner, true) },
		"fencing token":        func() error { return errorOf(s.FencingToken(ctx, c.Key, c.Owner)) },
		"save steps twice":     func() error { return errors.Join(save(), save()) },
		"load steps":           func() error { return errorOf(s.LoadSteps(ctx, c.Key, c.Owner)) },
		"transact":             func() error { return transact(newKey()) },
		"transact a busy key":  func() error { return transact(c.Key) },
		"transact step":        saveInTx,
		"transact step twice":  func() error { return errors.Join(saveInTx(), saveInTx()) },
		"get":                  func() error { return errorOf(s.Get(ctx, c.Key)) },
		"scan":                 func() error { return errorOf(s.Scan(ctx, running)) },
		"sweep":                func() error { return errorOf(s.Sweep(ctx, "", 1000)) },
		"heartbeat":            func() error { return errorOf(s.Heartbeat(ctx, beat)) },
		"put metadata":         func() error { return s.PutMetadata(ctx, items) },
		"get metadata":         func() error { return errorOf(s.GetMetadata(ctx, []string{"group"})) },
		"plan":                 func() error { return errorOf(s.Plan(ctx)) },
		"migrate":              func() error { return s.Migrate(ctx) },
		"check":                func() error { return s.Check(ctx) },
		"look up": func() error {
			queries := []store.DoneQuery{{Key: c.Key}}
			s.LookUp(ctx, queries)
			return queries[0].Err
		},
	}
}

// failingConnector fails one statement on its way to a real server. It spares those whose errors a store may ignore.
type failingConnector struct {
	driver.Connector
	countdown atomic.Int64 // the statement that brings it to 0 fails
}

func (c *failingConnector) fails(query string) bool {
	cleansUp := strings.HasPrefix(query, "ROLLBACK") || strings.Contains(query, "RELEASE_LOCK")
	return !cleansUp && !setsTimeouts(query) && !strings.HasPrefix(query, sqlTimeouts) && c.countdown.Add(-1) == 0
}

func (c *failingConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return failingConn{conn.(mysqlConn), c}, nil
}

type failingConn struct {
	mysqlConn
	connector *failingConnector
}

func (c failingConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	if c.connector.fails(query) {
		return nil, errDiskFull
	}
	return c.mysqlConn.ExecContext(ctx, query, args)
}

func (c failingConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	if c.connector.fails(query) {
		return nil, errDiskFull
	}
	return c.mysqlConn.QueryContext(ctx, query, args)
}

func TestACallReportsTheErrorOfAnyOfItsStatements(t *testing.T) {
	t.Parallel()
	// Two calls are tested only up to a statement. A repeated step survives a failed COMMIT, because its steps are
	// already saved. Check goes on with other calls, whose errors have their own Op.
	lastTested := map[string]int64{"transact step twice": 10, "check": 7}
	testserver.OnSQL(t, func(t *testing.T, address string) {
		connector := &failingConnector{Connector: connectorTo(t, address, "")}
		defer connector.countdown.Store(0)
		s := migrated(t, poolOver(t, mysqlstore.Connector(connector)), mysqlstore.Options{})
		for name := range operations(t.Context(), s, store.Claim{}) {
			for n := range cmp.Or(lastTested[name], 100) {
				connector.countdown.Store(0)
				held := request(newKey(), store.NewOwner())
				claims(t, s, held, 1)
				connector.countdown.Store(n + 1)
				err := operations(within(t, ample), s, held)[name]()
				if err == nil && connector.countdown.Load() > 0 {
					break
				}
				got, ok := errors.AsType[*store.Error](err)
				if !ok || !errors.Is(err, errDiskFull) || got.Driver != "mysqlstore" || !strings.HasPrefix(name+" ", got.Op+" ") {
					t.Fatalf("%s, statement %d: got %v, want a store.Error of this call with %v", name, n+1, err, errDiskFull)
				}
			}
		}
	})
}

func TestEveryCallClosesItsConnectionsToAReadOnlyServer(t *testing.T) {
	t.Parallel()
	held := request(newKey(), store.NewOwner())
	for name := range operations(t.Context(), nil, held) {
		onFake(t, name, script{"": {errReadOnly}}, func(t *testing.T, f *fakeServer) {
			err := operations(t.Context(), f.s, held)[name]()
			if name == "check" || name == "migrate" {
				wantMentions(t, err, "point the pool at the primary")
			} else {
				wantFailure(t, err, notApplied(errReadOnly))
			}
			if n := f.db.Stats().Idle; n != 0 {
				t.Errorf("got %d idle connections, want 0", n)
			}
		})
	}
}

func TestUnreadableResultIsNotTreatedAsMissingRow(t *testing.T) {
	t.Parallel()
	for text, rows := range map[string]resultSet{"error 1021": {{errDiskFull}}, "Scan": {{"too few columns"}}} {
		onFake(t, text, script{sqlRead: {rows}}, func(t *testing.T, f *fakeServer) {
			wantMentions(t, contract.Single(f.s).Release(t.Context(), newKey(), store.NewOwner(), true), text)
		})
	}
}

func TestAnyCallOfABatchCanRevealAFailover(t *testing.T) {
	t.Parallel()
	replies := script{sqlInsert: {errTooLong, errTooLong, errReadOnly, 1}}
	onFake(t, "the second", replies, func(t *testing.T, f *fakeServer) {
		f.s.Claim(t.Context(), requests(risingKeys(0, 2, 1)))
		f.wantSent("disconnect", 3)
	})
}

func TestBatchesTakeMoreConnectionsOnlyForADistantServer(t *testing.T) {
	t.Parallel()
	const near = 100 * time.Microsecond
	const far = time.Millisecond
	for name, c := range map[string]struct {
		probes                          []any
		shards, open, idle, least, most int
	}{
		"distant":                    {[]any{far}, 1, 40, 40, 7, 7},
		"on another continent":       {[]any{200 * time.Millisecond}, 1, 40, 40, 7, 8},
		"near, with slow commits":    {[]any{near}, 1, 40, 40, 1, 1},
		"near, and then overloaded":  {[]any{near, far}, 1, 40, 40, 1, 1},
		"the probe fails":            {[]any{errKilled}, 1, 40, 40, 1, 1},
		"the probe fails once":       {[]any{errKilled, far}, 1, 40, 40, 7, 7},
		"a small pool":               {[]any{far}, 1, 6, 6, 3, 3},
		"a pool for four shards":     {[]any{far}, 4, 40, 40, 4, 4},
		"a pool that keeps few open": {[]any{far}, 1, 0, 2, 1, 4},
	} {
		onFake(t, name, script{"DO 0": c.probes, sqlComplete: {10 * time.Millisecond}}, func(t *testing.T, f *fakeServer) {
			shards := []*mysqlstore.Store{f.s}
			for i := 1; i < c.shards; i++ {
				shards = append(shards, over(t, f.db, fmt.Sprint("records", i)))
			}
			if _, err := mysqlstore.NewSharded(func(store.Key) int { return 0 }, shards...); err != nil {
				t.Fatal(err)
			}
			f.db.SetMaxOpenConns(c.open)
			f.db.SetMaxIdleConns(c.idle)
			var inUse int
			for range 55 { // The last round is between two probes.
				for range 7 {
					go operations(t.Context(), f.s, request(newKey(), store.NewOwner()))["complete"]()
					synctest.Wait()
				}
				inUse = f.db.Stats().InUse
				time.Sleep(100 * time.Millisecond)
			}
			if inUse < c.least || inUse > c.most {
				t.Errorf("got %d connections for 7 calls, want %d to %d", inUse, c.least, c.most)
			}
		})
	}
}
