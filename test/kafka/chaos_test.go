package kafka_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/killtest"
)

// Processes consume while others join, leave and are killed. What people write by hand loses
// records or repeats many of them; with this library none is lost, the order of each Kafka key is
// kept, and what runs again was running when its process was killed.
func TestKilledConsumersLoseNothing(t *testing.T) {
	const short = 15 * time.Second
	d := tier.Pick(short, short, 90*time.Second)
	t.Run(string(guarded), func(t *testing.T) { survive(t, guarded, kafkalistener.OrderKey, d) })
	runInLongTier := func(name string, m mode, order kafkalistener.Order, d time.Duration) {
		t.Run(name, func(t *testing.T) {
			tier.Require(t, tier.Long)
			survive(t, m, order, d)
		})
	}
	runInLongTier("by partition", guarded, kafkalistener.OrderPartition, d)
	runInLongTier(string(transacted), transacted, kafkalistener.OrderKey, d)
	for _, m := range []mode{first, last, loose} {
		runInLongTier(string(m), m, kafkalistener.OrderKey, short)
	}
}

// It also shows that a kill repeats only the record that was running in each partition, or for each Kafka key.
func TestAKillLeavesNoAcknowledgedMessageWithoutARecord(t *testing.T) {
	t.Parallel()
	for _, order := range []kafkalistener.Order{kafkalistener.OrderKey, kafkalistener.OrderPartition} {
		for _, kind := range []string{"Redis", "compact Redis", "MariaDB"} {
			t.Run(order.String()+"/"+kind, func(t *testing.T) {
				t.Parallel()
				killRepeatedly(t, order, kind)
			})
		}
	}
	for _, kind := range []string{afterOutage, fewKeys} {
		t.Run("key/"+kind, func(t *testing.T) {
			t.Parallel()
			killRepeatedly(t, kafkalistener.OrderKey, kind)
		})
	}
}

const (
	afterOutage = "Redis after an outage"
	fewKeys     = "Redis with fewer Kafka keys than workers"
)

func killRepeatedly(t *testing.T, order kafkalistener.Order, kind string) {
	kafka := testserver.Shared(t, "DEDUP_TEST_KAFKA")
	r := newFixture(t, 4, kgo.SeedBrokers(kafka))
	m := member{
		Mode: reporting, Order: order, Topic: r.orders, Group: r.group, Prefix: "test_" + store.NewOwner().String(),
		Kafka: kafka, Redis: testserver.Shared(t, "DEDUP_TEST_REDIS"),
	}
	testserver.CleanUpRedis(t, m.Prefix)
	if kind == "compact Redis" {
		m.Compact = 1000
	}
	if kind == "MariaDB" {
		m.MySQL = testserver.Shared(t, "DEDUP_TEST_MARIADB")
		createTables(t, &m)
	}
	records, err := m.openRecords()
	if err != nil {
		t.Fatal(err)
	}
	c := killtest.Case{Group: r.group, Topic: r.orders, Records: records, Send: r.send, Ordered: true}
	if kind == fewKeys {
		c.Send = func(ids ...string) {
			for _, id := range ids {
				record := &kgo.Record{Topic: r.orders, Key: []byte{id[0] % 5}, Value: []byte(id)}
				r.must(r.client.ProduceSync(t.Context(), record).FirstErr())
			}
		}
	}
	if kind == afterOutage {
		proxy := testserver.NewProxy(t, m.Redis)
		m.Redis = proxy.Addr()
		c.Outage = proxy.BlackHole
	}
	c.Env = m.env(t)
	killtest.Run(t, c)
}

// chaosCase summarizes a handlerLog.
type chaosCase struct {
	records, copies, runs, lost, repeated, disordered, kills int

	unexplained int // the repeats that no kill explains
}

func survive(t *testing.T, mode mode, order kafkalistener.Order, d time.Duration) {
	r := newFixture(t, 8, kgo.SeedBrokers(testserver.Shared(t, "DEDUP_TEST_KAFKA")))
	m := member{
		Mode: mode, Order: order, Topic: r.orders, Group: r.group, Prefix: "test_" + store.NewOwner().String(),
		Kafka: testserver.Shared(t, "DEDUP_TEST_KAFKA"), Redis: testserver.Shared(t, "DEDUP_TEST_REDIS"),
		LogFile: filepath.Join(t.TempDir(), "handlerLog"),
	}
	testserver.CleanUpRedis(t, m.Prefix)
	if mode == transacted {
		m.MySQL = testserver.Shared(t, "DEDUP_TEST_MARIADB")
		createTables(t, &m)
	}
	if err := os.WriteFile(m.LogFile, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	fleet := []*exec.Cmd{m.start(t), m.start(t), m.start(t)}
	sent := make(chan []string, 1)
	var copies int
	life, stop := context.WithTimeout(t.Context(), d)
	defer stop()
	go func() {
		all, n := r.traffic(life)
		copies = n
		sent <- all
	}()
	killed := map[int]bool{} // by process ID
	for life.Err() == nil {
		time.Sleep(time.Second + rand.N(2*time.Second))
		i := rand.IntN(len(fleet))
		if old := fleet[i]; rand.IntN(3) == 0 {
			_ = old.Process.Signal(syscall.SIGTERM)
		} else {
			_ = old.Process.Kill()
			killed[old.Process.Pid] = true
		}
		fleet[i] = m.start(t)
	}
	all := <-sent
	r.catchUp()
	for _, p := range fleet {
		_ = p.Process.Signal(syscall.SIGTERM)
	}
	for _, p := range fleet {
		ours := mode == guarded || mode == transacted                                   // the others kill themselves
		if err := p.Wait(); ours && err != nil && err.Error() != "signal: terminated" { // it had only just started
			t.Errorf("a consumer ended with %v, want it to end in peace", err)
		}
	}
	if mode == guarded || mode == transacted {
		m.wantAllAccounted(t, r.client)
	}
	got := read(t, m.LogFile, all, killed)
	got.copies = copies
	t.Logf("figure: kafka mode=%q %+v", mode, got)
	switch mode {
	case guarded:
		if got.lost > 0 || got.disordered > 0 || got.unexplained > 0 || got.repeated > got.kills*workers {
			t.Errorf("got %+v, want none lost or out of order, and none repeated but what ran when a process was killed", got)
		}
	case transacted:
		if rows, keys := count(t, &m); rows != keys || keys != got.records {
			t.Errorf("got %d rows of %d records, want one for each of %d", rows, keys, got.records)
		}
	case last:
		if got.repeated <= got.copies {
			t.Error("this consumer repeats nothing: the test does not test")
		}
	default:
		if got.lost == 0 {
			t.Error("this consumer loses nothing: the test does not test")
		}
	}
}

func (m *member) wantAllAccounted(t *testing.T, client *kgo.Client) {
	records, err := m.openRecords()
	if m.MySQL == "" { // The members' read timeout is too short for large batches on a busy machine.
		patient := redis.NewClient(&redis.Options{Addr: m.Redis})
		defer patient.Close()
		records, err = redisstore.New(patient, redisstore.Options{Prefix: m.Prefix})
	}
	if err != nil {
		t.Fatal(err)
	}
	l, err := kafkalistener.New(m.Group, records, kafkalistener.Options{Key: body})
	if err != nil {
		t.Fatal(err)
	}
	brokertest.WantAllAccounted(t, records, l.Broker(client), m.Group, m.Topic)
}

// catchUp waits until all is committed.
func (r *fixture) catchUp() {
	r.Helper()
	behind := r.lag()
	wait.UntilCount(r.T, "the last commits", int(behind), func() int { return int(behind - r.lag()) })
}

// env is the variable that turns the test binary into this member.
func (m *member) env(t *testing.T) string {
	task, err := json.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return memberEnv + "=" + string(task)
}

func (m *member) start(t *testing.T) *exec.Cmd {
	c := exec.Command(os.Args[0])
	c.Env = append(os.Environ(), m.env(t))
	c.Stderr = os.Stderr
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Process.Kill(); _ = c.Wait() })
	return c
}

// unordered starts the body of each record that is sent with two Kafka keys at the same time. Two workers then compete
// for its business key.
const unordered = "xx"

// traffic sends numbered records with 50 Kafka keys, and returns their bodies and the number of duplicates. Every
// second record is followed by a duplicate of an earlier one.
func (r *fixture) traffic(ctx context.Context) (all []string, copies int) {
	send := func(key, body string) {
		record := &kgo.Record{Topic: r.orders, Key: []byte(key), Value: []byte(body)}
		r.client.Produce(context.Background(), record, func(_ *kgo.Record, err error) {
			if err != nil {
				r.Error(err)
			}
		})
	}
	for i := 0; ctx.Err() == nil; i++ {
		body := fmt.Sprintf("%02d-%07d", i%50, i)
		all = append(all, body)
		send(body[:2], body)
		if i > 100 && i%2 == 0 {
			earlier := all[len(all)-1-rand.IntN(100)]
			send(earlier[:2], earlier)
			copies++
		}
		if i%20 == 10 {
			body := fmt.Sprintf("%s-%07d", unordered, i)
			all = append(all, body)
			send(body+"a", body)
			send(body+"b", body)
			copies++
		}
		if i%10 == 0 {
			time.Sleep(10 * time.Millisecond)
		}
	}
	if err := r.client.Flush(context.Background()); err != nil {
		r.Error(err)
	}
	return all, copies
}

// read evaluates the handlers' log. Records are in order if those of a Kafka key first succeed in the order in which
// they were sent. A process records each run before it starts the next one with the same Kafka key, so a kill explains
// a repeat only if the earlier run was the killed process's last with that key.
func read(t *testing.T, handlerLog string, all []string, killed map[int]bool) (got chaosCase) {
	text, err := os.ReadFile(handlerLog)
	if err != nil {
		t.Fatal(err)
	}
	type worker struct {
		pid      int
		kafkaKey string
	}
	runs := map[string][]worker{}
	last := map[worker]string{}
	newest := map[string]string{}
	for line := range strings.Lines(string(text)) {
		var w worker
		var body string
		if _, err := fmt.Sscan(line, &w.pid, &w.kafkaKey, &body); err != nil {
			t.Fatal(err)
		}
		got.runs++
		runs[body] = append(runs[body], w)
		last[w] = body
		switch {
		case len(runs[body]) > 1:
			got.repeated++
		case strings.HasPrefix(body, unordered):
		case body < newest[w.kafkaKey]:
			got.disordered++
		default:
			newest[w.kafkaKey] = body
		}
	}
	for body, workers := range runs {
		for _, w := range workers[:len(workers)-1] {
			if !killed[w.pid] || last[w] != body {
				got.unexplained++
			}
		}
	}
	got.records = len(all)
	got.kills = len(killed)
	for _, body := range all {
		if len(runs[body]) == 0 {
			got.lost++
		}
	}
	return got
}

func createTables(t *testing.T, m *member) {
	db, err := openMySQL(m.MySQL)
	if err != nil {
		t.Fatal(err)
	}
	records, err := mysqlstore.New(db, mysqlstore.Options{Table: m.Prefix})
	if err != nil {
		t.Fatal(err)
	}
	if err := records.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := db.Exec("CREATE TABLE " + m.Prefix + "_books (id VARBINARY(20) NOT NULL)"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, err := db.Exec("DROP TABLE " + m.Prefix + ", " + m.Prefix + "_books"); err != nil {
			t.Error(err)
		}
		_ = db.Close()
	})
}

func count(t *testing.T, m *member) (rows, keys int) {
	db, err := openMySQL(m.MySQL)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if err := db.QueryRow("SELECT COUNT(*), COUNT(DISTINCT id) FROM "+m.Prefix+"_books").Scan(&rows, &keys); err != nil {
		t.Fatal(err)
	}
	return rows, keys
}
