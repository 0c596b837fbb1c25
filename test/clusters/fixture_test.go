//go:build unix

// Package clusters tests the MySQL store on Galera, on Group Replication and on OceanBase. Each test is written once
// for all three, and runs on those that scripts/services.sh has started: see "scripts/test.sh long clusters". No test
// is parallel, because some of them kill or block a node.
package clusters

import (
	"context"
	"database/sql"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/txmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

func TestMain(m *testing.M) {
	open.LogTo(slog.New(slog.DiscardHandler))
	pushtest.Main(m, 4)
}

type engine struct {
	name        string
	variable    string   // has the addresses of the nodes
	processes   []string // the names of the nodes in scripts/services.sh
	syncReads   string   // a parameter of the DSN with which a node applies all earlier commits before it reads
	wrongAdvice string   // a pattern for advice that does not apply to the engine
}

var engines = []engine{
	{"Galera", "DEDUP_TEST_GALERA", []string{"galera-1", "galera-2", "galera-3"},
		"wsrep_sync_wait=1", `semi.?sync`},
	{"GroupReplication", "DEDUP_TEST_GROUP_REPLICATION", []string{"group-1", "group-2", "group-3"},
		"group_replication_consistency=%27BEFORE%27", `semi.?sync`},
	{"OceanBase", "DEDUP_TEST_OCEANBASE", []string{"seekdb"},
		"", `semi.?sync|innodb|binlog|log_bin`},
}

// database is an empty database of one test.
type database struct {
	engine
	t     *testing.T
	name  string
	nodes []string // host:port
}

// onEveryEngine runs a subtest for each engine, and skips those that are not running.
func onEveryEngine(t *testing.T, test func(t *testing.T, d *database)) {
	for _, e := range engines {
		t.Run(e.name, func(t *testing.T) {
			addresses := os.Getenv(e.variable)
			if addresses == "" {
				t.Skipf("SKIPPED: %s is not set; run scripts/test.sh long clusters", e.variable)
			}
			d := &database{engine: e, t: t, nodes: strings.Split(addresses, ",")}
			server := d.connect(0)
			d.name = "clusters_" + store.NewOwner().String()[:12]
			execute(t, server, "CREATE DATABASE "+d.name)
			t.Cleanup(func() { execute(t, server, "DROP DATABASE "+d.name) })
			for i := range d.nodes {
				db := d.connect(i)
				wait.Until(t, "every node has the database", func() bool { return db.Ping() == nil })
			}
			test(t, d)
		})
	}
}

// node returns the address of a node. The numbers wrap around, so that all are valid for a single server.
func (d *database) node(i int) string { return d.nodes[i%len(d.nodes)] }

func (d *database) dsn(address string) string { return "root@tcp(" + address + ")/" + d.name }

// connect returns a pool for the test's own statements, which see all earlier commits.
func (d *database) connect(node int) *sql.DB {
	db, err := sql.Open("mysql", d.dsn(d.node(node))+"?"+d.syncReads)
	must(d.t, err)
	db.SetMaxIdleConns(0) // The node may be killed between two statements.
	d.t.Cleanup(func() { db.Close() })
	return db
}

// createTable creates a table, and waits until every node has it.
func (d *database) createTable(name, columns string) {
	execute(d.t, d.connect(0), "CREATE TABLE "+name+" ("+columns+")")
	for i := range d.nodes {
		count(d.t, d.connect(i), "SELECT COUNT(*) FROM "+name)
	}
}

// holdBack keeps a node from applying the commits of other nodes until release is called. The node still responds.
// It needs the table "lagging".
func (d *database) holdBack(node int) (release func()) {
	conn, err := d.connect(node).Conn(d.t.Context())
	must(d.t, err)
	release = func() { conn.Close() } // The pool keeps no idle connections, so this ends the session and its lock.
	d.t.Cleanup(release)
	_, err = conn.ExecContext(d.t.Context(), "FLUSH TABLES lagging WITH READ LOCK")
	must(d.t, err)
	execute(d.t, d.connect(0), "INSERT INTO lagging VALUES (1)") // Later commits wait behind this one.
	return release
}

// open returns a store with a pool of its own.
func (d *database) open(address string) *mysqlstore.Store {
	s, err := mysqlstore.Open(d.t.Context(), d.dsn(address), mysqlstore.Options{})
	must(d.t, err)
	d.t.Cleanup(func() { must(d.t, s.Close()) })
	return s
}

// onUserPool returns a store on a pool that is set up as the package comment of mysqlstore says.
func (d *database) onUserPool(address string, change func(*mysql.Config)) (*mysqlstore.Store, *sql.DB) {
	c, err := mysql.ParseDSN(d.dsn(address))
	must(d.t, err)
	change(c)
	connector, err := mysql.NewConnector(c)
	must(d.t, err)
	db := sql.OpenDB(mysqlstore.Connector(connector))
	d.t.Cleanup(func() { db.Close() })
	db.SetMaxOpenConns(16)
	db.SetMaxIdleConns(16)
	s, err := mysqlstore.New(db, mysqlstore.Options{})
	must(d.t, err)
	must(d.t, s.Migrate(d.t.Context()))
	must(d.t, s.Check(d.t.Context()))
	return s, db
}

// shop is a topic of orders on a real RocketMQ, a topic for outgoing messages, and a table in which handlers book the
// orders. No index keeps a second row of an order out of that table.
type shop struct {
	*database
	nameServer string
	topic      string // also the name of the consumer group
	queues     int    // The topic has one queue for each consumer.
	producer   rocketmq.Producer
	shipped    tally // the outgoing messages that have arrived
	finished   tally // the messages that consumers have acknowledged
}

func newShop(d *database, consumers int) *shop {
	s := &shop{database: d, topic: d.name, queues: consumers}
	s.nameServer = testserver.Shared(d.t, "DEDUP_TEST_NAMESRV")
	s.createTable("orders", "n BIGINT AUTO_INCREMENT PRIMARY KEY, id VARCHAR(32) NOT NULL")
	servers := []string{s.nameServer}
	wait.UntilSuccess(s.t, "create the topic", func() error {
		return rmqadmin.CreateTopic(s.t.Context(), s.topic, s.queues, servers, rmqadmin.Options{})
	})
	wait.UntilSuccess(s.t, "create the topic", func() error {
		return rmqadmin.CreateTopic(s.t.Context(), s.topic+"-out", 1, servers, rmqadmin.Options{})
	})
	wait.UntilSuccess(s.t, "create the retry topic", func() error {
		return rmqadmin.EnsureRetryTopic(s.t.Context(), s.topic, servers, rmqadmin.Options{})
	})
	var err error
	s.producer, err = rocketmq.NewProducer(s.producerOptions("in", 0)...)
	must(s.t, err)
	must(s.t, s.producer.Start())
	s.t.Cleanup(func() { pushtest.Shutdown(s.producer) })
	return s
}

func (s *shop) producerOptions(role string, number int) []producer.Option {
	group := s.topic + "-" + role
	return []producer.Option{
		producer.WithNameServer([]string{s.nameServer}), producer.WithGroupName(group),
		producer.WithInstanceName(group + strconv.Itoa(number)), producer.WithSendMsgTimeout(wait.Limit),
	}
}

// send sends the order once to each queue, and so to each consumer. The producer takes the queues in turn.
func (s *shop) send(id string) error {
	for range s.queues {
		_, err := s.producer.SendSync(s.t.Context(), primitive.NewMessage(s.topic, []byte(id)).WithKeys([]string{id}))
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *shop) book(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) ([]*primitive.Message, error) {
	_, err := tx.ExecContext(ctx, "INSERT INTO orders (id) VALUES ('"+m.GetKeys()+"')")
	return []*primitive.Message{primitive.NewMessage(s.topic+"-out", m.Body)}, err
}

// handlers is how many handlers a consumer runs concurrently.
const handlers = 8

// member is a consumer that has not started. It reads the queue with its number.
type member struct {
	*shop
	listener listener.Listener
	number   int
	out      *txmsg.Publisher
}

func (s *shop) newMember(number int, records store.Store) *member {
	l, err := listener.NewDedupConcurrentListener(s.topic, records, listener.Options{
		Key: key.Keys(), DelayLevels: pushtest.BrokerLevels(), Policy: dedup.Policy{Lease: 15 * time.Second},
		Logger: slog.New(slog.NewTextHandler(s.t.Output(), &slog.HandlerOptions{Level: slog.LevelError})),
		Guard: dedup.Options{Observer: dedup.ObserverFunc(func(_ context.Context, e dedup.Event) {
			if e.Outcome.Finished() {
				s.finished.add(e.Key.ID, 1)
			}
		})},
	})
	must(s.t, err)
	out, err := txmsg.New(l)
	must(s.t, err)
	return &member{shop: s, listener: l, number: number, out: out}
}

// withOutbox returns the callback that runs h in a transaction and publishes its messages. l is m.out or wraps it.
func (m *member) withOutbox(l primitive.TransactionListener, h txmsg.Handler) listener.Callback {
	p, err := rocketmq.NewTransactionProducer(l, m.producerOptions("out", m.number)...)
	must(m.t, err)
	must(m.t, m.out.Start(m.t.Context(), p, m.topic+"-out"))
	m.t.Cleanup(func() { pushtest.Shutdown(p) })
	return m.listener.Tx(m.out.Wrap(p, h))
}

func (m *member) start(callback listener.Callback) {
	ownQueue := func(_, _ string, all []*primitive.MessageQueue, _ []string) (own []*primitive.MessageQueue) {
		for _, q := range all {
			if q.QueueId == m.number {
				own = append(own, q)
			}
		}
		return own
	}
	c, err := m.listener.NewPushConsumer(append(m.consumerOptions(m.topic, m.number),
		consumer.WithStrategy(ownQueue), consumer.WithConsumeGoroutineNums(handlers))...)
	must(m.t, err)
	m.subscribe(c, m.topic, callback)
}

func (s *shop) consumerOptions(group string, number int) []consumer.Option {
	return []consumer.Option{
		consumer.WithNameServer([]string{s.nameServer}), consumer.WithGroupName(group),
		consumer.WithInstance(group + strconv.Itoa(number)), consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
	}
}

func (s *shop) subscribe(c rocketmq.PushConsumer, topic string, callback listener.Callback) {
	must(s.t, c.Subscribe(topic, consumer.MessageSelector{}, callback))
	must(s.t, c.Start())
	s.t.Cleanup(func() { pushtest.Shutdown(c) })
}

// ship starts a plain consumer that counts the outgoing messages.
func (s *shop) ship() {
	c := pushtest.NewPushConsumer(s.t, s.consumerOptions(s.topic+"-ship", 0)...)
	s.subscribe(c, s.topic+"-out", func(_ context.Context, all ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		for _, m := range all {
			s.shipped.add(string(m.Body), 1)
		}
		return consumer.ConsumeSuccess, nil
	})
}

// wantOneRowEach checks that every node has exactly one row for each of the orders.
func (d *database) wantOneRowEach(orders int) {
	for i := range d.nodes {
		rows := count(d.t, d.connect(i), "SELECT COUNT(*) FROM orders")
		different := count(d.t, d.connect(i), "SELECT COUNT(DISTINCT id) FROM orders")
		if rows != orders || different != orders {
			d.t.Errorf("node %d: got %d rows for %d orders, want %d of both", i, rows, different, orders)
		}
	}
}

// tally counts events by key, such as the runs of each order, outside the store. It is safe for concurrent use.
type tally struct {
	mu     sync.Mutex // guards counts
	counts map[string]int
}

// add returns the key's new count.
func (c *tally) add(id string, n int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts == nil {
		c.counts = map[string]int{}
	}
	c.counts[id] += n
	return c.counts[id]
}

// keys returns how many keys were counted at least so often.
func (c *tally) keys(atLeast int) (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, count := range c.counts {
		if count >= atLeast {
			n++
		}
	}
	return n
}

func (c *tally) total() (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, count := range c.counts {
		n += count
	}
	return n
}

func execute(t *testing.T, db *sql.DB, statement string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), wait.Limit) // A broken cluster blocks every write.
	defer cancel()
	_, err := db.ExecContext(ctx, statement)
	must(t, err)
}

func count(t *testing.T, db *sql.DB, query string) (n int) {
	t.Helper()
	must(t, db.QueryRow(query).Scan(&n))
	return n
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
