package kafka_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"os/signal"
	"reflect"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/killtest"
)

// memberEnv is the environment variable that turns the test binary into a consumer. It holds a member as JSON.
const memberEnv = "KAFKALISTENER_TEST_MEMBER"

func TestMain(m *testing.M) {
	task := os.Getenv(memberEnv)
	if task == "" {
		_ = flag.Set("test.parallel", testserver.KafkaParallel) // The command line can override this.
		createSharedMutex()
		os.Exit(m.Run())
	}
	var member member
	err := json.Unmarshal([]byte(task), &member)
	if err == nil {
		err = member.consume()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// createSharedMutex uses the only mutex that all franz-go clients share, which a client locks if it gets partitions
// while it closes. With the tag synctests, the first use creates a channel. If that happened in a bubble, the next use
// by another test would crash the process.
func createSharedMutex() {
	noDial := func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
	client, err := kgo.NewClient(kgo.Dialer(noDial), kgo.ConsumeTopics("unused"))
	if err != nil {
		panic(err)
	}
	client.Close() // Its session is now the shared noConsumerSession.
	session := reflect.ValueOf(client).Elem().FieldByName("consumer").FieldByName("session")
	shared := (*atomic.Value)(session.Addr().UnsafePointer()).Load()
	field := reflect.ValueOf(shared).Elem().FieldByName("listOrEpochMu")
	mutex := reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Interface().(sync.Locker)
	mutex.Lock()
	defer mutex.Unlock()
}

// mode is how a consumer commits its offsets.
type mode string

const (
	guarded    mode = "with this library"
	transacted mode = "with this library, in transactions"
	reporting  mode = "with this library, for package killtest"
	first      mode = "commit, then process"
	last       mode = "process, then commit"
	loose      mode = "commit while the work is under way"
)

// member is a process that consumes until it is stopped or killed.
type member struct {
	Mode                          mode
	Order                         kafkalistener.Order
	Kafka, Redis, MySQL           string
	Topic, Group, Prefix, LogFile string
	Compact                       int // redisstore.Options.Compact
	handlerLog                    *os.File
}

const (
	memberLease = 3 * time.Second
	workers     = 32
)

func (m *member) consume() (err error) {
	if m.Mode == reporting {
		return m.report()
	}
	if m.handlerLog, err = os.OpenFile(m.LogFile, os.O_APPEND|os.O_WRONLY, 0); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	kafka := []kgo.Opt{
		kgo.SeedBrokers(m.Kafka), kgo.SessionTimeout(3 * time.Second), kgo.HeartbeatInterval(500 * time.Millisecond),
	}
	if m.Mode != guarded && m.Mode != transacted {
		return m.naive(ctx, kafka)
	}
	o := kafkalistener.Options{
		Key: body, Order: m.Order, Parallel: workers, Policy: dedup.Policy{Lease: memberLease},
		Retries: []time.Duration{100 * time.Millisecond, time.Second, time.Second, time.Second},
		Guard:   dedup.Options{Logger: slog.New(slog.DiscardHandler)},
	}
	if m.Mode == transacted {
		return m.transact(ctx, o, kafka)
	}
	return m.run(ctx, o, m.handle, kafka...)
}

// report replaces its killed predecessor immediately, because both have the same instance ID.
func (m *member) report() error {
	o := kafkalistener.Options{
		Key: body, Order: m.Order, Parallel: killtest.Handlers, Policy: dedup.Policy{Lease: memberLease},
		Guard: dedup.Options{Logger: slog.New(slog.DiscardHandler), Observer: dedup.ObserverFunc(killtest.Observe)},
	}
	return m.run(context.Background(), o, func(_ context.Context, r *kgo.Record) error {
		if m.Order == kafkalistener.OrderKey { // Package killtest then checks the order of each Kafka key.
			return killtest.Handle(r.Value, int(r.Key[0]), r.Offset)
		}
		return killtest.Handle(r.Value, int(r.Partition), r.Offset)
	}, kgo.SeedBrokers(m.Kafka), kgo.InstanceID(m.Group))
}

// openRecords returns the store in MySQL if the member has one, and else that in Redis.
func (m *member) openRecords() (store.Store, error) {
	if m.MySQL != "" {
		db, err := openMySQL(m.MySQL)
		if err != nil {
			return nil, err
		}
		return mysqlstore.New(db, mysqlstore.Options{Table: m.Prefix})
	}
	client := redisstore.ClientOptions(m.Redis)
	client.ReadTimeout = memberLease / 16
	records, err := redisstore.New(redis.NewClient(client), redisstore.Options{
		Prefix: m.Prefix, MinLease: memberLease, Compact: m.Compact,
	})
	return killtest.Patient{Store: records}, err
}

func (m *member) run(ctx context.Context, o kafkalistener.Options, h kafkalistener.Handler, kafka ...kgo.Opt) error {
	records, err := m.openRecords()
	if err != nil {
		return err
	}
	if m.Mode == reporting {
		records = killtest.Distant(records)
	}
	l, err := kafkalistener.New(m.Group, records, o)
	if err != nil {
		return err
	}
	if err := l.Subscribe(m.Topic, h); err != nil {
		return err
	}
	return l.Run(ctx, kafka...)
}

func openMySQL(address string) (*sql.DB, error) {
	o, err := mysql.ParseDSN("root@tcp(" + address + ")/dedup")
	if err != nil {
		return nil, err
	}
	connector, err := mysql.NewConnector(o)
	if err != nil {
		return nil, err
	}
	db := sql.OpenDB(mysqlstore.Connector(connector))
	db.SetMaxOpenConns(workers + 8)
	db.SetMaxIdleConns(workers + 8)
	return db, nil
}

func (m *member) transact(ctx context.Context, o kafkalistener.Options, kafka []kgo.Opt) error {
	records, err := m.openRecords()
	if err != nil {
		return err
	}
	l, err := kafkalistener.New(m.Group, records, o)
	if err != nil {
		return err
	}
	if err := l.SubscribeTx(m.Topic, func(ctx context.Context, tx *sql.Tx, r *kgo.Record) error {
		if _, err := tx.ExecContext(ctx, "INSERT INTO "+m.Prefix+"_books (id) VALUES (?)", r.Value); err != nil {
			return err
		}
		return m.handle(ctx, r)
	}); err != nil {
		return err
	}
	return l.Run(ctx, kafka...)
}

// handle notes its end, and fails now and then.
func (m *member) handle(ctx context.Context, r *kgo.Record) error {
	work := rand.N(20 * time.Millisecond)
	switch n := rand.IntN(1000); {
	case n < 3:
		work = time.Second
	case n < 30:
		work = rand.N(100 * time.Millisecond)
	}
	select {
	case <-time.After(work):
	case <-ctx.Done():
		return ctx.Err()
	}
	if rand.IntN(500) == 0 {
		return errTry
	}
	_, err := fmt.Fprintf(m.handlerLog, "%d %s %s\n", os.Getpid(), r.Key, r.Value)
	return err
}

// naive is what people write by hand. It tries again until a record is handled.
func (m *member) naive(ctx context.Context, kafka []kgo.Opt) error {
	c, err := kgo.NewClient(append(kafka, kgo.ConsumerGroup(m.Group), kgo.ConsumeTopics(m.Topic), kgo.DisableAutoCommit())...)
	if err != nil {
		return err
	}
	defer c.Close()
	handle := func(r *kgo.Record) {
		if m.Mode != last {
			m.dieOnce(r)
		}
		for m.handle(context.Background(), r) != nil {
		}
		m.dieOnce(r)
	}
	for ctx.Err() == nil {
		records := c.PollRecords(ctx, 200).Records()
		commit := func() { err = errors.Join(err, c.CommitRecords(context.Background(), records...)) }
		switch m.Mode {
		case first:
			commit()
			inParallel(records, handle)
		case last:
			inParallel(records, handle)
			commit()
		case loose:
			go inParallel(records, handle)
			commit()
		}
	}
	return nil // a commit that fails because of a rebalance is part of the game
}

// dieOnce kills the first process that comes to the first record, which has no copy. Kills at random
// moments can all miss the hazard: a naive consumer mostly waits for one slow record.
func (m *member) dieOnce(r *kgo.Record) {
	if string(r.Value) != "00-0000000" || os.Mkdir(m.LogFile+".died", 0o700) != nil {
		return
	}
	time.Sleep(time.Second) // for a commit beside the work
	if self, err := os.FindProcess(os.Getpid()); err == nil {
		_ = self.Kill()
	}
}

func inParallel(records []*kgo.Record, handle func(*kgo.Record)) {
	slots := make(chan struct{}, workers)
	for _, r := range records {
		slots <- struct{}{}
		go func() { defer func() { <-slots }(); handle(r) }()
	}
	for range workers {
		slots <- struct{}{}
	}
}
