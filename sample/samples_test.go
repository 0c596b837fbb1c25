//go:build unix

// Package sample_test runs the sample programs against real servers.
package sample_test

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Each sample gets every order twice, is restarted, and gets the same orders a third time before some new ones.
func TestEachSampleHandlesEveryOrderOnce(t *testing.T) {
	tier.Require(t, tier.Full)
	listener.LogTo(slog.New(slog.DiscardHandler))
	for _, c := range []struct {
		sample  string
		broker  func(*fixture) (send func(body []byte))
		handled func(*fixture) []string
		next    string // a second sample, which consumes the shipments and logs them
	}{
		{"consumer", (*fixture).rocketMQ, (*fixture).loggedOrders, ""},
		{"kafka", (*fixture).kafka, (*fixture).loggedOrders, ""},
		{"layered", (*fixture).rocketMQ, (*fixture).loggedOrders, ""},
		{"mysqltx", (*fixture).rocketMQ, (*fixture).savedOrders, ""},
		{"postgrestx", (*fixture).rocketMQ, (*fixture).savedOrders, ""},
		{"reconcile", (*fixture).rocketMQ, (*fixture).savedOrders, ""},
		{"outbox", (*fixture).rocketMQ, (*fixture).loggedOrders, "consumer"},
	} {
		t.Run(c.sample, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			publish := c.broker(f)
			send := func(orders ...string) {
				for _, no := range orders {
					publish(fmt.Appendf(nil, `{"order":{"no":%q}}`, no))
				}
			}
			program := f.build(c.sample, "orders")
			if c.next != "" {
				defer f.start(f.build(c.next, "shipments"))()
			}
			stop := f.start(program)
			f.await("the first message", func() bool { // a new group skips what was sent before it started
				send("probe-" + store.NewOwner().String())
				return len(c.handled(f)) > 0
			})
			all := func(orders []string) func() bool {
				return func() bool {
					got := c.handled(f)
					return !slices.ContainsFunc(orders, func(no string) bool { return !slices.Contains(got, no) })
				}
			}
			first := orderNumbers("A")
			second := orderNumbers("B")
			send(slices.Concat(first, first)...)
			f.await("the first orders", all(first))
			stop()
			send(slices.Concat(first, second)...)
			stop = f.start(program)
			f.await("the orders after the restart", all(second))
			stop()

			got := slices.DeleteFunc(c.handled(f), func(no string) bool { return strings.HasPrefix(no, "probe-") })
			slices.Sort(got)
			if want := slices.Concat(first, second); !slices.Equal(got, want) {
				t.Errorf("got the orders %v, want each of %v once", got, want)
			}
		})
	}
}

func TestHTTPSampleSavesAndPublishesEveryOrderOnce(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	f := newFixture(t)
	probe := f.rocketMQ()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	f.check(err)
	address := free.Addr().String()
	program := f.build("httporders", "orders", "127.0.0.1:8080", address)
	_, err = f.db.Exec("CREATE TABLE " + f.name + ".orders (no VARCHAR(64) NOT NULL)")
	f.check(err)
	_, err = f.db.Exec("CREATE TABLE " + f.name + ".stock AS SELECT 2 AS items")
	f.check(err)
	defer f.start(f.build("consumer", "orders"))()
	f.await("the first message", func() bool { // a new group skips what was sent before it started
		probe([]byte(`{"order":{"no":"probe"}}`))
		return len(f.loggedOrders()) > 0
	})
	f.check(free.Close())
	stop := f.start(program)
	post := func(key, no string) int {
		r, err := http.NewRequest(http.MethodPost, "http://"+address+"/orders",
			strings.NewReader(fmt.Sprintf(`{"order":{"no":%q}}`, no)))
		f.check(err)
		r.Header.Set("Idempotency-Key", key)
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			return 0
		}
		f.check(response.Body.Close())
		return response.StatusCode
	}
	f.await("a request without a key", func() bool { return post("", "A") == http.StatusBadRequest })
	for _, c := range []struct {
		key, no string
		want    int
	}{
		{"A", "A", http.StatusCreated},
		{"A", "A", http.StatusOK},
		{"A", "other", http.StatusUnprocessableEntity},
		{"\xff", "other", http.StatusBadRequest},
		{"B C", "other", http.StatusBadRequest},
		{"B", "B", http.StatusCreated},
		{"C", "C", http.StatusGone},
		{"B", "B", http.StatusOK},
	} {
		if got := post(c.key, c.no); got != c.want {
			t.Errorf("key %q, order %s: got the status %d, want %d", c.key, c.no, got, c.want)
		}
	}
	stop()
	f.await("the last order", func() bool { return len(f.loggedOrders()) >= 3 })
	saved := slices.Sorted(slices.Values(f.savedOrders()))
	published := slices.Sorted(slices.Values(f.loggedOrders()))
	if !slices.Equal(saved, []string{"A", "B"}) || !slices.Equal(published, []string{"A", "B", "probe"}) {
		t.Errorf("got the rows %v and the messages %v, want A and B once each", saved, published)
	}
}

func orderNumbers(prefix string) (numbers []string) {
	for i := range 50 {
		numbers = append(numbers, fmt.Sprintf("%s%02d", prefix, i))
	}
	return numbers
}

// fixture gives one sample its own topics, groups, database and log file.
type fixture struct {
	t         *testing.T
	name, dir string
	db        *sql.DB // nil unless the sample uses a database
	log       *os.File
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, name: "sample_" + store.NewOwner().String()[:12], dir: t.TempDir()}
	var err error
	f.log, err = os.OpenFile(filepath.Join(f.dir, "log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	f.check(err)
	t.Cleanup(func() {
		f.check(f.log.Close())
		if t.Failed() {
			t.Logf("the sample's log:\n%s", f.readLog())
		}
	})
	return f
}

func (f *fixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// build compiles a sample that consumes the given topic. The samples have no flags for addresses and names, so that
// they stay short: build replaces those in their source code. changes are more pairs of old and new text.
func (f *fixture) build(sample, topic string, changes ...string) (program string) {
	file, err := filepath.Abs(filepath.Join(sample, "main.go"))
	f.check(err)
	source, err := os.ReadFile(file)
	f.check(err)
	text := strings.NewReplacer(
		`"orders"`, `"`+f.name+"-"+topic+`"`, `"shipments"`, `"`+f.name+`-shipments"`,
		`"billing`, `"`+f.name+"-"+sample, ")/shop", ")/"+f.name, "5432/shop?", "5432/dedup?search_path="+f.name+"&",
	).Replace(string(source))
	for change := range slices.Chunk(changes, 2) {
		if !strings.Contains(text, change[0]) {
			f.t.Fatalf("the sample no longer contains %q", change[0])
		}
		text = strings.Replace(text, change[0], change[1], 1)
	}
	for address, env := range map[string]string{
		"127.0.0.1:9876": "DEDUP_TEST_NAMESRV", "127.0.0.1:9092": "DEDUP_TEST_KAFKA",
		"127.0.0.1:6379": "DEDUP_TEST_REDIS", "127.0.0.1:3306": "DEDUP_TEST_MARIADB",
		"127.0.0.1:5432": "DEDUP_TEST_POSTGRES",
	} {
		if strings.Contains(text, address) {
			text = strings.ReplaceAll(text, address, testserver.Shared(f.t, env))
		}
	}
	if strings.Contains(text, "@tcp(") {
		f.createSchema("mysql", "root@tcp("+testserver.Shared(f.t, "DEDUP_TEST_MARIADB")+")/", "")
	}
	if strings.Contains(text, "postgres://") {
		f.createSchema("pgx", testserver.PostgresDSN(testserver.Shared(f.t, "DEDUP_TEST_POSTGRES")), " CASCADE")
	}
	program = filepath.Join(f.dir, sample)
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{file: program + ".go"}})
	f.check(err)
	f.check(os.WriteFile(program+".go", []byte(text), 0o600))
	f.check(os.WriteFile(program+".json", overlay, 0o600))
	build := exec.Command("go", "build", "-ldflags=-s -w", "-overlay", program+".json", "-o", program, "./"+sample)
	build.Stderr = f.log
	f.check(build.Run())
	return program
}

// createSchema creates a schema, which on MySQL is a database, and drops it when the test ends.
func (f *fixture) createSchema(driver, dsn, dropOption string) {
	var err error
	f.db, err = sql.Open(driver, dsn)
	f.check(err)
	_, err = f.db.Exec("CREATE SCHEMA " + f.name)
	f.check(err)
	f.t.Cleanup(func() {
		_, err := f.db.Exec("DROP SCHEMA " + f.name + dropOption)
		f.check(err)
		f.check(f.db.Close())
	})
}

// start runs a program. stop sends it SIGTERM and wants the exit code 0.
func (f *fixture) start(program string) (stop func()) {
	cmd := exec.CommandContext(f.t.Context(), program)
	cmd.Stdout = f.log
	cmd.Stderr = f.log
	f.check(cmd.Start())
	return func() {
		f.check(cmd.Process.Signal(syscall.SIGTERM))
		f.check(cmd.Wait())
	}
}

func (f *fixture) await(what string, done func() bool) {
	f.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !done(); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(deadline) {
			f.t.Fatalf("the sample did not handle %s", what)
		}
	}
}

// rocketMQ creates the topics with one queue each, so that new orders are delivered after earlier duplicates.
func (f *fixture) rocketMQ() func([]byte) {
	servers := []string{testserver.Shared(f.t, "DEDUP_TEST_NAMESRV")}
	for _, topic := range []string{"-orders", "-shipments"} {
		wait.UntilSuccess(f.t, "create the topic", func() error {
			return rmqadmin.CreateTopic(f.t.Context(), f.name+topic, 1, servers, rmqadmin.Options{})
		})
	}
	p, err := rocketmq.NewProducer(producer.WithNameServer(servers), producer.WithInstanceName(f.name))
	f.check(err)
	f.check(p.Start())
	f.t.Cleanup(func() { f.check(p.Shutdown()) })
	return func(body []byte) {
		_, err := p.SendSync(f.t.Context(), primitive.NewMessage(f.name+"-orders", body))
		f.check(err)
	}
}

func (f *fixture) kafka() func([]byte) {
	p, err := kgo.NewClient(kgo.SeedBrokers(testserver.Shared(f.t, "DEDUP_TEST_KAFKA")), kgo.AllowAutoTopicCreation())
	f.check(err)
	f.t.Cleanup(p.Close)
	send := func(body []byte) {
		record := &kgo.Record{Topic: f.name + "-orders", Key: []byte("one partition"), Value: body}
		f.check(p.ProduceSync(f.t.Context(), record).FirstErr())
	}
	send([]byte(`{"order":{"no":"probe-0"}}`)) // creates the topic
	return send
}

func (f *fixture) readLog() string {
	text, err := os.ReadFile(f.log.Name())
	f.check(err)
	return string(text)
}

func (f *fixture) loggedOrders() (orders []string) {
	for _, match := range regexp.MustCompile(`charging \{"order":\{"no":"(.*?)"`).FindAllStringSubmatch(f.readLog(), -1) {
		orders = append(orders, match[1])
	}
	return orders
}

func (f *fixture) savedOrders() (orders []string) {
	rows, err := f.db.Query("SELECT no FROM " + f.name + ".orders")
	if err != nil {
		return nil // the sample has not created its table yet
	}
	defer rows.Close()
	for rows.Next() {
		var no string
		f.check(rows.Scan(&no))
		orders = append(orders, no)
	}
	f.check(rows.Err())
	return orders
}
