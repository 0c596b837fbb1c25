package broker_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/pgstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/postgres"
)

const ordersPerSend = 4

// shop has a topic with a steady flow of orders, a private server behind a proxy, and two consumers. One of them uses
// batch transactions.
type shop struct {
	t          *testing.T
	topic      string
	server     *testserver.PostgresServer
	proxy      *testserver.Proxy
	producer   rocketmq.Producer
	consumers  []*process
	stopOrders func()
	sent       int // valid after stopOrders

	mu       sync.Mutex           // guards the fields below, and the reports of each process
	firstAck map[string]time.Time // by order
	acked    map[string]bool      // the orders that were acknowledged since sendAllAgain started
}

// process is a running consumer.
type process struct {
	settings
	kill   func()
	counts map[event]int
	last   map[event]time.Time
}

func newShop(t *testing.T, driver string) *shop {
	nameServers := []string{testserver.Shared(t, "DEDUP_TEST_NAMESRV")}
	s := &shop{
		t: t, topic: "postgres-test-" + rand.Text(), server: testserver.Postgres(t),
		firstAck: map[string]time.Time{}, acked: map[string]bool{},
	}
	s.proxy = testserver.NewProxy(t, s.server.Addr())
	s.server.Exec("CREATE TABLE orders (id text, written timestamptz)") // No unique key stops a duplicate.
	records, err := pgstore.New(postgres.PGX.OpenAt(t, s.server.Addr()), pgstore.Options{})
	s.must(err)
	s.must(records.Migrate(t.Context()))
	wait.UntilSuccess(t, "create the topic", func() error {
		return rmqadmin.CreateTopic(t.Context(), s.topic, 2, nameServers, rmqadmin.Options{})
	})
	for _, batches := range []bool{false, true} {
		s.consumers = append(s.consumers, s.startConsumer(settings{
			NameServer: nameServers[0], Topic: s.topic, Driver: driver, DSN: testserver.PostgresDSN(s.proxy.Addr()), Batches: batches,
		}))
	}
	s.startOrders(nameServers)
	return s
}

func (s *shop) startOrders(nameServers []string) {
	var err error
	s.producer, err = rocketmq.NewProducer(producer.WithNameServer(nameServers), producer.WithGroupName(s.topic),
		producer.WithInstanceName(s.topic), producer.WithSendMsgTimeout(30*time.Second))
	s.must(err)
	s.must(s.producer.Start())
	s.t.Cleanup(func() { _ = s.producer.Shutdown() }) // Everything is sent by then.
	ctx, cancel := context.WithCancel(s.t.Context())
	var sender sync.WaitGroup
	sender.Go(func() {
		for ; ctx.Err() == nil; s.sent += ordersPerSend {
			s.send(s.sent)
			time.Sleep(100 * time.Millisecond)
		}
	})
	s.stopOrders = func() {
		cancel()
		sender.Wait()
	}
	s.t.Cleanup(s.stopOrders)
}

func (s *shop) send(first int) {
	var messages []*primitive.Message
	for i := range ordersPerSend {
		messages = append(messages, primitive.NewMessage(s.topic, []byte("order")).WithKeys([]string{strconv.Itoa(first + i)}))
	}
	if _, err := s.producer.SendSync(context.Background(), messages...); err != nil {
		s.t.Error(err)
	}
}

// sendAllAgain waits for all orders, and then for a duplicate of each. An order without a record thus gets a second row.
func (s *shop) sendAllAgain() {
	s.awaitAll("all orders", func() int { return len(s.firstAck) })
	s.mu.Lock()
	clear(s.acked)
	s.mu.Unlock()
	for first := 0; first < s.sent; first += ordersPerSend {
		s.send(first)
	}
	s.awaitAll("all duplicates", func() int { return len(s.acked) })
}

// awaitAll waits until count reaches the number of orders. It gives up only if count stops rising, because a slow
// machine needs longer for the backlog.
func (s *shop) awaitAll(what string, count func() int) {
	s.t.Helper()
	for seen := 0; seen < s.sent; {
		s.await(what, func() bool {
			before := seen
			seen = count()
			return seen > before
		})
	}
}

// checkRows ends the consumers and returns the number of rows. Each order must have one row, which is older than its
// first acknowledgement. A younger row means that the order was lost and that only a duplicate has brought it back.
func (s *shop) checkRows() int {
	for _, c := range s.consumers {
		c.kill()
	}
	var rows map[string][]time.Time
	s.must(json.Unmarshal(postgres.Value[[]byte](s.t, postgres.PGX.OpenAt(s.t, s.proxy.Addr()),
		"SELECT json_object_agg(id, times) FROM (SELECT id, json_agg(written) AS times FROM orders GROUP BY id) o"), &rows))
	total := 0
	for order, acked := range s.firstAck {
		written := rows[order]
		total += len(written)
		if len(written) != 1 || written[0].After(acked) {
			s.t.Errorf("order %s has rows from %v, want one from before its acknowledgement at %v", order, written, acked)
		}
	}
	return total
}

func (s *shop) startConsumer(with settings) *process {
	text, err := json.Marshal(with)
	s.must(err)
	var log bytes.Buffer
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), consumerEnv+"="+string(text))
	cmd.Stderr = &log
	_, err = cmd.StdinPipe() // The consumer ends with this pipe, even if the test crashes.
	s.must(err)
	out, err := cmd.StdoutPipe()
	s.must(err)
	s.must(cmd.Start())
	c := &process{settings: with, counts: map[event]int{}, last: map[event]time.Time{}}
	var reader sync.WaitGroup
	reader.Go(func() {
		var r report
		for reports := json.NewDecoder(out); reports.Decode(&r) == nil; {
			s.note(c, r)
		}
		if err := cmd.Wait(); cmd.ProcessState.Exited() || s.t.Failed() {
			s.t.Errorf("a consumer ended with %v:\n%s", err, &log)
		}
	})
	c.kill = func() {
		_ = cmd.Process.Kill() // It may have ended already.
		reader.Wait()
	}
	s.t.Cleanup(c.kill)
	return c
}

func (s *shop) note(c *process, r report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c.counts[r.What]++
	c.last[r.What] = r.At
	if r.What == committed || r.What == skipped {
		s.acked[r.Order] = true
		if first, ok := s.firstAck[r.Order]; !ok || r.At.Before(first) {
			s.firstAck[r.Order] = r.At
		}
	}
}

// await calls done with the mutex held, until it returns true.
func (s *shop) await(what string, done func() bool) {
	s.t.Helper()
	for start := time.Now(); time.Since(start) < wait.Limit && !s.t.Failed(); time.Sleep(time.Millisecond) {
		s.mu.Lock()
		ok := done()
		s.mu.Unlock()
		if ok {
			return
		}
	}
	s.t.Fatalf("gave up waiting for %s", what)
}

func (s *shop) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
