package rocketmq

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/txmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/benchkit"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/postgres"
)

var (
	benchRuns = flag.Int("runs", 5, "BenchmarkRequests: the runs of each service")
	benchTime = flag.Duration("run-time", 2*time.Second, "BenchmarkRequests: the time of one run")
)

const (
	benchClients = 20
	insertOrder  = "INSERT INTO orders VALUES (?)"
)

// benchShop takes orders in four ways. Each saves a row and publishes a message.
type benchShop struct {
	name     string  // of its schema, its topic and its application
	db, ours *sql.DB // only the second has mysqlstore.Connector
	plain    rocketmq.Producer
	bare     rocketmq.TransactionProducer // inserts without a database transaction
	half     rocketmq.TransactionProducer
	requests *txmsg.Requests
	orders   atomic.Int64
}

// BenchmarkRequests prints a table of test/dedupbench/RESULTS.md. Run it with -benchtime 1x.
func BenchmarkRequests(b *testing.B) {
	s := newBenchShop(b)
	names := []string{"hand", "ours", "one-insert", "unsafe"}
	takes := []func(ctx context.Context, no string) error{
		s.sendThrough(s.half), s.asRequest, s.sendThrough(s.bare), s.insertThenSend,
	}
	rates := make([][]float64, len(takes))
	for round := range *benchRuns {
		for turn := range takes {
			i := (round + turn) % len(takes)
			s.rate(b, takes[i], *benchTime/4)
			rates[i] = append(rates[i], s.rate(b, takes[i], *benchTime))
		}
	}
	var rows int64
	must(b, s.db.QueryRow("SELECT COUNT(*) FROM orders").Scan(&rows))
	if rows != s.orders.Load() {
		b.Fatalf("got %d rows, want %d", rows, s.orders.Load())
	}
	fmt.Println("\n| consumer | messages/s | low–high | × hand |\n|---|--:|--:|--:|")
	for i, name := range names {
		fmt.Printf("| %s | %s | %s | %s |\n", name, benchkit.Format(benchkit.Median(rates[i])), benchkit.Range(rates[i]),
			benchkit.FactorOfRuns(rates[i], rates[0]))
	}
	fmt.Printf("\nMedian of %d interleaved runs of %v with %d clients.\n", *benchRuns, *benchTime, benchClients)
}

func newBenchShop(b *testing.B) *benchShop {
	s := &benchShop{name: "bench_" + store.NewOwner().String()[:12]}
	server := "root@tcp(" + testserver.SharedSQL(b) + ")/"
	admin, err := sql.Open("mysql", server)
	must(b, err)
	postgres.Exec(b, admin, "CREATE SCHEMA "+s.name)
	connector, err := mysql.MySQLDriver{}.OpenConnector(server + s.name + "?interpolateParams=true")
	must(b, err)
	s.db = sql.OpenDB(connector)
	s.ours = sql.OpenDB(mysqlstore.Connector(connector))
	s.db.SetMaxIdleConns(2 * benchClients)
	s.ours.SetMaxIdleConns(2 * benchClients)
	postgres.Exec(b, s.db, "CREATE TABLE orders (no VARCHAR(32) PRIMARY KEY)")
	records, err := mysqlstore.New(s.ours, mysqlstore.Options{})
	must(b, err)
	must(b, records.Migrate(b.Context()))

	addresses := []string{testserver.Shared(b, "DEDUP_TEST_NAMESRV")}
	must(b, rmqadmin.CreateTopic(b.Context(), s.name, 4, addresses, rmqadmin.Options{}))
	nameServer := producer.WithNameServer(addresses)
	s.plain, err = rocketmq.NewProducer(nameServer, producer.WithInstanceName(rand.Text()))
	must(b, err)
	s.half, err = rocketmq.NewTransactionProducer(handWritten{s.db, true}, nameServer,
		producer.WithInstanceName(rand.Text()), producer.WithGroupName(s.name))
	must(b, err)
	s.bare, err = rocketmq.NewTransactionProducer(handWritten{s.db, false}, nameServer,
		producer.WithInstanceName(rand.Text()), producer.WithGroupName(s.name+"-bare"))
	must(b, err)
	s.requests, err = txmsg.NewRequests(records, s.name, txmsg.Options{})
	must(b, err)
	must(b, errors.Join(s.plain.Start(), s.half.Start(), s.bare.Start()))
	must(b, s.requests.Start(b.Context(), []string{s.name}, nameServer))
	b.Cleanup(func() {
		must(b, errors.Join(s.requests.Close(), s.plain.Shutdown(), s.half.Shutdown(), s.bare.Shutdown()))
		postgres.Exec(b, admin, "DROP SCHEMA "+s.name)
		must(b, errors.Join(s.db.Close(), s.ours.Close(), admin.Close()))
	})
	return s
}

// rate takes orders for a while, and returns how many that were in a second.
func (s *benchShop) rate(b *testing.B, take func(context.Context, string) error, d time.Duration) float64 {
	before := s.orders.Load()
	start := time.Now()
	errs := make([]error, benchClients)
	var clients sync.WaitGroup
	for i := range errs {
		clients.Go(func() {
			for errs[i] == nil && time.Since(start) < d {
				errs[i] = take(b.Context(), fmt.Sprintf("A%012d", s.orders.Add(1)))
			}
		})
	}
	clients.Wait()
	must(b, cmp.Or(errs...))
	return float64(s.orders.Load()-before) / time.Since(start).Seconds()
}

func (s *benchShop) message(no string) *primitive.Message {
	return primitive.NewMessage(s.name, benchkit.Body(200, "", no))
}

// insertThenSend loses the message if the process dies between the two.
func (s *benchShop) insertThenSend(ctx context.Context, no string) error {
	if _, err := s.db.ExecContext(ctx, insertOrder, no); err != nil {
		return err
	}
	_, err := s.plain.SendSync(ctx, s.message(no))
	return err
}

func (s *benchShop) asRequest(ctx context.Context, no string) error {
	_, err := s.requests.Do(ctx, request(no), func(ctx context.Context, tx *sql.Tx) ([]*primitive.Message, error) {
		_, err := tx.ExecContext(ctx, insertOrder, no)
		return []*primitive.Message{s.message(no)}, err
	})
	return err
}

// sendThrough takes an order with a half message, after which p's listener inserts the row.
func (s *benchShop) sendThrough(p rocketmq.TransactionProducer) func(context.Context, string) error {
	return func(ctx context.Context, no string) error {
		result, err := p.SendMessageInTransaction(ctx, s.message(no))
		if err == nil && result.State != primitive.CommitMessageState {
			return fmt.Errorf("the order %s was not saved", no)
		}
		return err
	}
}

// handWritten is the listener of a transactional producer. The unique index rejects a repeated order.
type handWritten struct {
	db   *sql.DB
	inTx bool
}

func (h handWritten) ExecuteLocalTransaction(m *primitive.Message) primitive.LocalTransactionState {
	if h.save(benchkit.OrderNo(m.Body)) != nil {
		return primitive.RollbackMessageState
	}
	return primitive.CommitMessageState
}

func (h handWritten) save(no string) error {
	if !h.inTx {
		_, err := h.db.Exec(insertOrder, no)
		return err
	}
	tx, err := h.db.Begin()
	if err != nil {
		return err
	}
	if _, err := tx.Exec(insertOrder, no); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	return tx.Commit()
}

func (h handWritten) CheckLocalTransaction(m *primitive.MessageExt) primitive.LocalTransactionState {
	var found int
	if h.db.QueryRow("SELECT 1 FROM orders WHERE no = ?", benchkit.OrderNo(m.Body)).Scan(&found) != nil {
		return primitive.RollbackMessageState + 1 // This is "unknown", whose name differs between versions of the client.
	}
	return primitive.CommitMessageState
}
