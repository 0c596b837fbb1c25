package layered_test

import (
	"context"
	"database/sql"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter/bitmapfilter"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter/redisfilter"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

func TestMain(m *testing.M) {
	logging.Disable() // go-redis would log every failed connection of an outage.
	m.Run()
}

var filterKinds = []string{"bloom", "bitmap", "redis"}

// While orders and their duplicates keep coming, the filters of two consumers are overfilled until their results are
// wrong, and are rebuilt. Then both consumers and Redis restart with empty filters, and all that happens again.
func TestEachOrderRunsOnceWhileFiltersAreOverfilledAndRestarted(t *testing.T) {
	tier.Require(t, tier.Full)
	if tier.Race { // scripts/test.sh runs this test without the race detector.
		t.Skip("the RocketMQ client races with itself when it shuts down during a pull or a rebalance")
	}
	t.Parallel()
	var running sync.WaitGroup // The cases mostly wait, so they all run concurrently.
	defer running.Wait()
	for _, kind := range filterKinds {
		running.Go(func() {
			t.Run(kind+" on MariaDB", func(t *testing.T) {
				index, db, table := onMariaDB(t)
				(&shop{T: t, kind: kind, index: &pausable{Index: index}, db: db, runs: table + "_runs"}).test()
			})
		})
		running.Go(func() {
			t.Run(kind+" on SQLite", func(t *testing.T) {
				index, db := onSQLite(t)
				(&shop{T: t, kind: kind, index: &pausable{Index: index}, db: db, runs: "runs"}).test()
			})
		})
	}
}

// shop is a producer and a consumer group with one kind of filter.
type shop struct {
	*testing.T
	kind   string
	index  *pausable
	db     *sql.DB
	runs   string // the table to which the handler adds each order
	broker *rmqtest.Broker
	redis  *redis.Client

	sent, handled, rebuilds atomic.Int64
}

func (s *shop) test() {
	_, err := s.db.Exec("CREATE TABLE " + s.runs + " (id INTEGER NOT NULL)")
	must(s, err)
	s.Cleanup(func() { _, _ = s.db.Exec("DROP TABLE " + s.runs) }) // The next run has another name.
	s.broker = rmqtest.Start(s, rmqtest.Options{})
	must(s, s.broker.CreateTopic("orders", 4))
	const permissions = "~dedup-filter:* +@bitmap +@string +@transaction +expire +del" // as in docs/large-stores.md
	server := testserver.Redis(s, strings.Fields("--appendonly no --user filter on nopass +eval +keys "+permissions)...)
	o := redisstore.ClientOptions(server.Addr())
	o.Username = "filter"
	o.Password = "any"
	s.redis = redis.NewClient(o)
	s.Cleanup(func() { _ = s.redis.Close() })

	first, stopFirst := s.startConsumer()
	second, stopSecond := s.startConsumer()
	stopProducer := start(s, s.produce)
	s.overfill(first, second)
	stopFirst()
	server.Kill()
	first, _ = s.startConsumer()
	s.awaitOrders()
	server.Restart()
	stopSecond()
	second, _ = s.startConsumer()
	s.overfill(first, second)
	stopProducer()

	var runs, different int64
	await(s, "a row for each order and the last acknowledgement", func() bool {
		if s.broker.Lag("billing") > 0 {
			return false
		}
		must(s, s.db.QueryRow("SELECT COUNT(*), COUNT(DISTINCT id) FROM "+s.runs).Scan(&runs, &different))
		return different >= s.sent.Load() // The lag leaves out messages that wait for a retry.
	})
	s.Logf("%d orders, %d rebuilds", s.sent.Load(), s.rebuilds.Load())
	if want := s.sent.Load(); runs != want || different != want {
		s.Errorf("got %d runs of %d orders, want one of each of %d", runs, different, want)
	}
}

// produce sends each order twice, with a late duplicate of another one. It stays at most 200 orders ahead.
func (s *shop) produce(ctx context.Context) error {
	pause := tier.Pick(30*time.Millisecond, 30*time.Millisecond, 10*time.Millisecond)
	for sleep.For(ctx, pause) {
		if s.sent.Load() >= s.handled.Load()+200 {
			continue
		}
		n := s.sent.Add(1)
		for _, id := range []int64{n, n, 1 + rand.Int64N(n)} {
			m := primitive.NewMessage("orders", []byte("order")).WithKeys([]string{strconv.FormatInt(id, 10)})
			if err := s.broker.Produce("orders", m); err != nil {
				return err
			}
		}
	}
	return nil
}

// startConsumer starts a consumer without a cache, so that its filter sees every message.
func (s *shop) startConsumer() (f keyFilter, stop func()) {
	f = newFilter(s, s.kind, s.index, s.redis, 100, 8192, slog.New(slog.NewTextHandler(s, nil)))
	maintainEvery(f, 100*time.Millisecond)
	records, err := layeredstore.New(s.index.Index, nil, layeredstore.Options{Filter: f})
	must(s, err)
	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{
		Key: key.Keys(), DelayLevels: s.broker.DelayLevels(), MaxReconsumeTimes: 100,
		Guard: dedup.Options{Logger: slog.New(slog.DiscardHandler), CallTimeout: wait.Limit},
	})
	must(s, err)
	c, err := l.NewPushConsumer(consumer.WithNameServer([]string{s.broker.NameServer()}),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset))
	must(s, err)
	must(s, c.Subscribe("orders", consumer.MessageSelector{},
		l.Tx(func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) error {
			s.handled.Add(1)
			_, err := tx.ExecContext(ctx, "INSERT INTO "+s.runs+" (id) VALUES (?)", m.GetKeys())
			return err
		})))
	stopFilter := start(s, f.Run)
	stopListener := start(s, func(ctx context.Context) error { return l.Run(ctx) })
	return f, func() {
		stopListener()
		stopFilter()
	}
}

// Write takes the log of the filters, and counts their rebuilds.
func (s *shop) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "the new filter is in use") {
		s.rebuilds.Add(1)
	}
	return len(line), nil
}

// overfill adds keys to each filter until ten results in a row are wrong: a Bloom filter then reports new keys as seen,
// and a bitmap forgets them. It lets orders pass through these filters, and then through a rebuilt one.
func (s *shop) overfill(filters ...keyFilter) {
	for _, f := range filters {
		await(s, "a filled filter", func() bool { return gauge(f, "filter_keys") > 0 })
	}
	s.index.paused.Store(true)
	before := s.rebuilds.Load()
	// Even the smallest filter in Redis would need 20,000 keys, one request each. So its bits are set directly.
	const setAllBits = `for _, part in ipairs(redis.call('KEYS', 'dedup-filter:{orders:*')) do
		redis.call('SETRANGE', part, 0, string.rep('\255', redis.call('STRLEN', part))) end return 1`
	await(s, "Redis", func() bool { return s.redis.Eval(s.Context(), setAllBits, nil).Err() == nil })
	for _, f := range filters {
		for wrong := 0; wrong < 10; {
			k := order(rand.Int64())
			known := f.Seen(k)
			if known || !f.Seen(k) {
				wrong++
			} else {
				wrong = 0
			}
		}
	}
	s.awaitOrders()
	s.index.paused.Store(false)
	await(s, "a rebuild", func() bool { return s.rebuilds.Load() > before })
	s.awaitOrders()
}

func (s *shop) awaitOrders() {
	want := s.handled.Load() + tier.Pick[int64](30, 30, 100)
	await(s, "more orders", func() bool { return s.handled.Load() >= want })
}

// pausable is an index whose scans can be held up, so that a filter cannot be rebuilt.
type pausable struct {
	layeredstore.Index
	paused atomic.Bool
}

func (p *pausable) Scan(ctx context.Context, q store.Query) (store.Page, error) {
	for p.paused.Load() && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	return p.Index.Scan(ctx, q)
}

type keyFilter interface {
	store.Gauger
	Seen(store.Key) bool
	Run(context.Context) error
}

func newFilter(
	t testing.TB, kind string, index layeredstore.Index, client *redis.Client, keys, maxBytes uint64, log *slog.Logger,
) (f keyFilter) {
	var err error
	switch kind {
	case "bloom":
		f, err = filter.NewManager(index, keys, filter.ManagerOptions{MaxBytes: maxBytes, Logger: log})
	case "bitmap":
		f, err = bitmapfilter.New(index, keys, filter.ManagerOptions{MaxBytes: maxBytes, Logger: log})
	case "redis":
		f, err = redisfilter.New(client, "orders", index, keys, redisfilter.Options{MaxBytes: maxBytes, Logger: log})
	}
	must(t, err)
	return f
}

// maintainEvery gives a filter a shorter interval than its options allow.
func maintainEvery(f keyFilter, interval time.Duration) {
	field := reflect.ValueOf(f).Elem().FieldByName("every")
	if !field.IsValid() {
		field = reflect.ValueOf(f).Elem().FieldByName("options").FieldByName("Every")
	}
	*(*time.Duration)(field.Addr().UnsafePointer()) = interval
}

func gauge(f keyFilter, name string) float64 {
	for _, g := range f.Gauges() {
		if g.Name == name {
			return g.Value
		}
	}
	return 0
}

func order(id int64) store.Key {
	return store.Key{Application: "billing", Topic: "orders", ID: strconv.FormatInt(id, 10)}
}

// start runs a service until stop is called or the test ends.
func start(t testing.TB, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := run(ctx); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

func await(t testing.TB, what string, happened func() bool) {
	t.Helper()
	for end := time.Now().Add(3 * time.Minute); !happened(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) || t.Failed() {
			t.Fatalf("gave up waiting for %s", what)
		}
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
