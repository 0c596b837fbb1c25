package rocketmq

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/txmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/pgstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/postgres"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/rmqcluster"
)

// shopEnv turns the test binary into an HTTP service that takes orders. It holds a shopConfig as JSON.
const shopEnv = "ROCKETMQTEST_SHOP"

// The points around a commit at which a test interferes.
const (
	beforeCommit = "before COMMIT is sent"
	afterCommit  = "before the reply to COMMIT is read"
)

// shopConfig is what the instances of one service share.
type shopConfig struct {
	Schema     string // also the name of the application and of its topic
	NameServer string
	Database   string // host:port
	Postgres   bool
	DiesAt     string // the point at which the process exits, or ""

	SendTimeout time.Duration // 0 means wait.Limit
}

// service is one instance of the service. Each order is a row and a message with the same text, its note.
type service struct {
	shopConfig
	db       *sql.DB
	records  store.Store
	requests *txmsg.Requests
	log      *slog.Logger
	observer dedup.Observer // optional

	// onCommit is called at both points of an order's commit. An error breaks the connection.
	onCommit    atomic.Pointer[func(point string) error]
	unreachable atomic.Bool // every write to the database fails
}

// newService creates a schema with the table of orders, and connects to it.
func newService(t testing.TB, c shopConfig) *service {
	t.Helper()
	s := &service{shopConfig: c, log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	driver, dsn, cascade := "pgx", "", " CASCADE"
	if c.Postgres {
		s.Database = testserver.Shared(t, "DEDUP_TEST_POSTGRES")
		dsn = testserver.PostgresDSN(s.Database)
	} else {
		s.Database = testserver.SharedSQL(t)
		driver, dsn, cascade = "mysql", "root@tcp("+s.Database+")/", ""
	}
	server, err := sql.Open(driver, dsn)
	must(t, err)
	server.SetMaxIdleConns(0)
	postgres.Exec(t, server, "CREATE SCHEMA "+s.Schema)
	t.Cleanup(func() {
		postgres.Exec(t, server, "DROP SCHEMA "+s.Schema+cascade)
		must(t, server.Close())
	})
	must(t, s.connect(t.Context()))
	t.Cleanup(func() { must(t, s.db.Close()) })
	for _, table := range []string{"orders", "shipments"} {
		postgres.Exec(t, s.db, "CREATE TABLE "+table+" (note VARCHAR(100) NOT NULL)")
	}
	return s
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (s *service) connect(ctx context.Context) error {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return &commitConn{Conn: conn, service: s}, err
	}
	var records interface {
		store.Store
		Migrate(context.Context) error
	}
	if s.Postgres {
		config, err := pgx.ParseConfig(testserver.PostgresDSN(s.Database, "search_path="+s.Schema))
		if err != nil {
			return err
		}
		config.DialFunc = dial
		s.db = stdlib.OpenDB(*config)
		if records, err = pgstore.New(s.db, pgstore.Options{}); err != nil {
			return err
		}
	} else {
		config := mysql.NewConfig()
		config.User, config.Addr, config.DBName = "root", s.Database, s.Schema
		config.DialFunc = dial
		connector, err := mysql.NewConnector(config)
		if err != nil {
			return err
		}
		s.db = sql.OpenDB(mysqlstore.Connector(connector))
		if records, err = mysqlstore.New(s.db, mysqlstore.Options{}); err != nil {
			return err
		}
	}
	s.db.SetMaxOpenConns(20)
	s.db.SetMaxIdleConns(20)
	s.records = records
	return records.Migrate(ctx)
}

// commitConn is a connection to the database that calls the service's onCommit.
type commitConn struct {
	net.Conn
	service              *service
	hasOrder, committing atomic.Bool
}

var commitStatement = regexp.MustCompile(`(?i)(^|[^_o])commit\b`) // not autocommit, and not the name of a cursor

func (c *commitConn) Write(b []byte) (int, error) {
	hook := c.service.onCommit.Load()
	switch {
	case c.service.unreachable.Load():
		return 0, net.ErrClosed
	case hook == nil:
	case strings.Contains(string(b), "INSERT INTO orders"):
		c.hasOrder.Store(true)
	case commitStatement.Match(b) && c.hasOrder.Swap(false):
		if err := (*hook)(beforeCommit); err != nil {
			return len(b), c.Close()
		}
		c.committing.Store(true)
	}
	return c.Conn.Write(b)
}

func (c *commitConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if hook := c.service.onCommit.Load(); c.committing.Swap(false) && hook != nil {
		if err := (*hook)(afterCommit); err != nil {
			return 0, err
		}
	}
	return n, err
}

// at makes the commits of orders call f at a point.
func (s *service) at(point string, f func() error) {
	s.onCommit.Store(new(func(reached string) error {
		if reached != point {
			return nil
		}
		return f()
	}))
}

func (s *service) producerOptions() []producer.Option {
	return []producer.Option{
		producer.WithNameServer([]string{s.NameServer}), producer.WithSendMsgTimeout(cmp.Or(s.SendTimeout, wait.Limit)),
		producer.WithCredentials(rmqcluster.Administrator.Credentials),
	}
}

func (s *service) start(ctx context.Context) (err error) {
	s.requests, err = txmsg.NewRequests(s.records, s.Schema, txmsg.Options{Guard: s.guardOptions()})
	if err != nil {
		return err
	}
	return s.requests.Start(ctx, []string{s.Schema}, s.producerOptions()...)
}

func (s *service) guardOptions() dedup.Options {
	return dedup.Options{Logger: s.log, Observer: s.observer, CallTimeout: wait.Limit}
}

type orderFunc = func(context.Context, *sql.Tx) ([]*primitive.Message, error)

// save returns the work of an order. The business key of its message is the note, up to the first slash.
func (s *service) save(note string) orderFunc {
	return func(ctx context.Context, tx *sql.Tx) ([]*primitive.Message, error) {
		_, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES ('"+note+"')")
		no, _, _ := strings.Cut(note, "/")
		return []*primitive.Message{primitive.NewMessage(s.Schema, []byte(note)).WithKeys([]string{no})}, err
	}
}

// ServeHTTP responds with the outcome. Each attempt has its own note, so a message shows which attempt has sent it.
func (s *service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	no := r.Header.Get("Idempotency-Key")
	outcome, _ := s.requests.Do(r.Context(), request(no), s.save(no+"/"+rand.Text())) // The guard logs the error.
	fmt.Fprint(w, outcome)
}

func request(no string) txmsg.Request { return txmsg.Request{Endpoint: "POST /orders", Key: no} }

// post returns the response to an order, or the error's text.
func post(client *http.Client, url, no string) string {
	r, err := http.NewRequest(http.MethodPost, url, nil)
	if err != nil {
		return err.Error()
	}
	r.Header.Set("Idempotency-Key", no)
	response, err := client.Do(r)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err.Error()
	}
	return string(body)
}

// runShop prints its URL, and takes orders until its standard input ends.
func runShop(config string) error {
	s := &service{log: slog.New(slog.DiscardHandler)}
	if err := json.Unmarshal([]byte(config), &s.shopConfig); err != nil {
		return err
	}
	if s.DiesAt != "" {
		s.at(s.DiesAt, func() error {
			os.Exit(0) // As with kill -9, nothing else runs.
			return nil
		})
	}
	if err := s.connect(context.Background()); err != nil {
		return err
	}
	if err := s.start(context.Background()); err != nil {
		return err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	go http.Serve(l, s)
	fmt.Println("http://" + l.Addr().String())
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}

// shop is a service with its topic on a real broker.
type shop struct {
	*rmqcluster.Cluster
	*service
}

// onDatabases runs a test in parallel on PostgreSQL and on the SQL server under test. Its service has not started.
func onDatabases(t *testing.T, test func(*shop)) {
	t.Parallel()
	nameServer := os.Getenv(underTest().nameServer)
	endpoint := os.Getenv(underTest().endpoint)
	open := nameServer == ""
	if open { // The entries for MySQL in scripts/matrix.sh have only the open cluster.
		nameServer = testserver.Shared(t, "DEDUP_TEST_NAMESRV")
		endpoint = nameServer
	}
	run := func(t *testing.T, onPostgres bool) {
		c := rmqcluster.New(t, rmqcluster.Options{
			NameServer: nameServer, Endpoint: endpoint, Open: open, Version4: underTest() == v4,
		})
		if underTest() == proxy { // It accepts transactional messages only for topics of that type.
			c.Ask(c.Masters[c.Broker], remoting.CreateTopic, rmqcluster.Fields{
				"topic": c.Group, "defaultTopic": "TBW102", "readQueueNums": "2", "writeQueueNums": "2", "perm": "6",
				"topicFilterType": "SINGLE_TAG", "order": "false", "attributes": "+message.type=TRANSACTION",
			}, "")
		}
		c.Create(orders, 2)
		test(&shop{c, newService(t, shopConfig{Schema: c.Group, NameServer: endpoint, Postgres: onPostgres})})
	}
	testserver.OnSQL(t, func(t *testing.T, _ string) { run(t, false) })
	t.Run("PostgreSQL", func(t *testing.T) {
		t.Parallel()
		run(t, true)
	})
}

// open starts the service in this process.
func (s *shop) open() {
	s.Helper()
	s.Must(s.start(s.Context()))
	requests := s.requests
	s.Cleanup(func() { s.Must(requests.Close()) })
}

// spawn starts the service in another process.
func (s *shop) spawn(diesAt string) (url string, kill func()) {
	s.Helper()
	c := s.shopConfig
	c.DiesAt = diesAt
	config, err := json.Marshal(c)
	s.Must(err)
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), shopEnv+"="+string(config))
	cmd.Stderr = os.Stderr
	_, err = cmd.StdinPipe()
	s.Must(err)
	out, err := cmd.StdoutPipe()
	s.Must(err)
	s.Must(cmd.Start())
	kill = sync.OnceFunc(func() {
		_ = cmd.Process.Kill() // It may have ended already.
		_ = cmd.Wait()         // It reports the kill.
	})
	s.Cleanup(kill)
	url, err = bufio.NewReader(out).ReadString('\n')
	s.Must(err)
	return strings.TrimSpace(url), kill
}

// crash sends an order to a process that dies at a point of its commit.
func (s *shop) crash(no, point string) {
	s.Helper()
	url, kill := s.spawn(point)
	if got := post(http.DefaultClient, url, no); got == txmsg.Ran.String() {
		s.Fatal("the process did not die")
	}
	kill()
}

// want runs a request, and checks its outcome and that it has an error unless it succeeded.
func (s *shop) want(want txmsg.Outcome, r txmsg.Request, fn orderFunc) error {
	s.Helper()
	got, err := s.requests.Do(s.Context(), r, fn)
	if succeeded := want == txmsg.Ran || want == txmsg.Duplicate; got != want || succeeded != (err == nil) {
		s.Errorf("got %v, %v; want %v", got, err, want)
	}
	return err
}

// repeat is a client that repeats its request until it succeeds.
func (s *shop) repeat(want txmsg.Outcome, no string, fn orderFunc) {
	s.Helper()
	wait.UntilSuccess(s.T, "the repeat", func() error {
		got, err := s.requests.Do(s.Context(), request(no), fn)
		if err == nil && got != want {
			s.Errorf("got %v, want %v", got, want)
		}
		return err
	})
}

// rows returns the sorted notes in a table.
func (s *shop) rows(table string) (notes []string) {
	s.Helper()
	rows, err := s.db.Query("SELECT note FROM " + table)
	s.Must(err)
	defer rows.Close()
	for rows.Next() {
		var note string
		s.Must(rows.Scan(&note))
		notes = append(notes, note)
	}
	s.Must(rows.Err())
	slices.Sort(notes)
	return notes
}

// wantOrders checks that there are n rows, that each has a message, and that no message lacks its row. It returns the
// number of messages, because the broker may publish one twice.
func (s *shop) wantOrders(n int) (messages int) {
	s.Helper()
	s.awaitCheckBacks()
	if underTest() == proxy {
		// The proxy drops commits, so the messages need a running instance. It can also forget a producer that has sent
		// nothing since its first heartbeat (apache/rocketmq#8316), and the probe of a second instance corrects that.
		s.open()
		s.awaitCheckBacks()
		s.open()
	}
	rows := s.rows("orders")
	if len(rows) != n {
		s.Fatalf("got the rows %q, want %d", rows, n)
	}
	var notes []string
	wait.UntilCount(s.T, "a message for each row", n, func() int {
		notes = nil
		for _, m := range s.Pull(orders) {
			notes = append(notes, string(m.Body))
		}
		messages = len(notes)
		slices.Sort(notes)
		notes = slices.Compact(notes)
		return len(notes)
	})
	if !slices.Equal(notes, rows) {
		s.Errorf("got the messages %q, want %q", notes, rows)
	}
	return messages
}

// awaitCheckBacks waits until the broker has gone through its half messages three times. It appends the open ones
// again each time that it asks about them.
func (s *shop) awaitCheckBacks() {
	s.Helper()
	offset := func(code int) int {
		response, err := s.Try(s.Masters[s.Broker], code, rmqcluster.Fields{
			"topic": "RMQ_SYS_TRANS_HALF_TOPIC", "queueId": "0", "consumerGroup": "CID_RMQ_SYS_TRANS",
		}, "")
		s.Must(err)
		n, err := strconv.Atoi(response.ExtFields["offset"])
		s.Must(err)
		return n
	}
	for range 3 {
		end := offset(rmqcluster.MaxOffset)
		wait.UntilCount(s.T, "the broker's check-backs", end, func() int { return offset(rmqcluster.QueryOffset) })
	}
}

func (s *shop) consumerOptions() []consumer.Option {
	return []consumer.Option{
		consumer.WithNameServer([]string{s.Endpoint}), consumer.WithCredentials(rmqcluster.Administrator.Credentials),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
	}
}

// ship starts a deduplicating consumer of the orders, with the same application and the same store.
func (s *shop) ship() {
	s.Helper()
	l, err := listener.NewDedupConcurrentListener(s.Group, s.records,
		listener.Options{Key: key.Keys(), Guard: s.guardOptions()})
	s.Must(err)
	c, err := l.NewPushConsumer(s.consumerOptions()...)
	s.Must(err)
	ship := func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) error {
		if count := m.GetProperty(primitive.PropertyTranscationCheckTimes); count != "" {
			s.Errorf("the handler saw the count of check-backs, %s", count)
		}
		_, err := tx.ExecContext(ctx, "INSERT INTO shipments VALUES ('"+string(m.Body)+"')")
		return err
	}
	s.Must(c.Subscribe(s.Group, consumer.MessageSelector{}, l.Tx(ship)))
	ended := make(chan error, 1)
	go func() { ended <- l.Run(s.Context()) }()
	s.Cleanup(func() { s.Must(<-ended) })
}

// wantShipments checks that the consumer has run each order once.
func (s *shop) wantShipments() {
	s.Helper()
	want := s.rows("orders")
	wait.UntilCount(s.T, "the shipments", len(want), func() int { return len(s.rows("shipments")) })
	if got := s.rows("shipments"); !slices.Equal(got, want) {
		s.Errorf("got the shipments %q, want %q", got, want)
	}
}
