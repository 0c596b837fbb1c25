package chaos

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/grpclistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/killtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/rmqcluster"
)

const (
	orders = 10_000 // A fifth of all messages are duplicates on top of these.
	kills  = 20
	queues = 4 // on each broker

	// mostHeld is more messages than two consumers of two brokers can have in memory.
	mostHeld = 10 * parallel
)

func TestChaosWithRedisLosesNothingAndRepeatsLittle(t *testing.T) {
	requireOwnCluster(t)
	f := newFleet(t, testserver.Redis(t).Addr(), false)
	f.run()
	if f.repeats > kills*parallel {
		t.Errorf("got %d repeats, want at most %d for each of %d kills", f.repeats, parallel, kills)
	}
}

func TestChaosWithTransactionsLeavesOneRowForEachOrder(t *testing.T) {
	requireOwnCluster(t)
	database := testserver.MariaDB(t)
	database.Exec("CREATE TABLE dedup.orders (no VARCHAR(20))") // No index keeps a second row out.
	newFleet(t, database.Addr(), true).run()
	got := strings.Fields(database.Exec("SELECT COUNT(*), COUNT(DISTINCT no) FROM dedup.orders"))
	t.Logf("figure: rows=%s orders_with_a_row=%s", got[0], got[1])
	if want := fmt.Sprint(orders); got[0] != want || got[1] != want {
		t.Errorf("got %s rows for %s orders, want %s of each", got[0], got[1], want)
	}
}

func TestAKillLeavesNoAcknowledgedMessageWithoutARecord(t *testing.T) {
	tier.Require(t, tier.Long)
	f := newFleet(t, testserver.Redis(t).Addr(), false)
	f.process.Killtest = true
	records, err := f.process.openStore(t.Context())
	f.Must(err)
	killtest.Run(t, killtest.Case{
		Env: f.process.env(), Group: f.Group, Topic: f.Group, Records: records.(store.Inspector), Send: f.send,
	})
}

// requireOwnCluster skips the test unless it may restart the servers: scripts/services.sh has started them for an entry
// of the matrix that only these tests use.
func requireOwnCluster(t *testing.T) {
	tier.Require(t, tier.Long)
	if !strings.HasPrefix(os.Getenv("DEDUP_SERVICES_ENTRY"), "grpc-") {
		t.Skip("SKIPPED: this test restarts servers; run scripts/test.sh long grpc")
	}
}

// fleet is a topic on every broker, a store and consumer processes.
type fleet struct {
	*rmqcluster.Cluster
	history
	brokers   []string
	process   process
	store     *testserver.Proxy
	consumers [2]*exec.Cmd

	messages    int
	interrupted int // handlers that were running at a kill

	output, log *os.File // the standard output and the standard error of all processes
	lines       *bufio.Reader
	unfinished  string // the start of the next line
}

func newFleet(t *testing.T, storeAddress string, transact bool) *fleet {
	f := &fleet{history: newHistory(), store: testserver.NewProxy(t, storeAddress)}
	f.Cluster = rmqcluster.New(t, rmqcluster.Options{
		NameServer: testserver.Shared(t, "DEDUP_TEST_ROCKETMQ5"), Endpoint: testserver.Shared(t, "DEDUP_TEST_ROCKETMQ5_PROXY"),
	})
	f.brokers = slices.Sorted(maps.Keys(f.Masters))
	account := f.Account("consumer", "*", "*")
	f.process = process{Name: f.Group, Store: f.store.Addr(), Transact: transact, Server: grpclistener.Server{
		Endpoint:  testserver.Shared(t, "DEDUP_TEST_ROCKETMQ5_GRPC"),
		AccessKey: account.AccessKey, SecretKey: account.SecretKey, NoTLS: true,
	}}
	for _, f.Broker = range f.brokers {
		f.Create(brokertest.Orders, queues)
		for queue := range queues {
			f.CommitQueue(queue, 0) // Otherwise the group would skip the messages that were sent before its start.
		}
	}
	f.output = f.open("events", os.O_CREATE|os.O_WRONLY|os.O_APPEND)
	f.log = f.open("log", os.O_CREATE|os.O_WRONLY|os.O_APPEND)
	f.lines = bufio.NewReader(f.open("events", os.O_RDONLY))
	t.Cleanup(func() {
		if log, _ := os.ReadFile(f.log.Name()); t.Failed() {
			t.Logf("the end of the consumers' log:\n%s", log[max(0, len(log)-20_000):])
		}
	})
	return f
}

func (f *fleet) open(name string, flag int) *os.File {
	file, err := os.OpenFile(filepath.Join(f.ArtifactDir(), name), flag, 0o600)
	f.Must(err)
	f.Cleanup(func() { f.Must(file.Close()) })
	return file
}

// run disturbs two consumers while they work off a backlog, and checks what holds for every store.
func (f *fleet) run() {
	f.sendBacklog()
	f.start(0)
	f.start(1)
	var afterProxy string
	for i := range kills {
		victim := i % len(f.consumers)
		// The last fifth of the orders is left for the time during and after the restart of the broker.
		wait.UntilCount(f.T, "more orders", (i+1)*orders*4/5/kills, func() int {
			f.read()
			return len(f.done)
		})
		f.await("a running handler", func() bool { return f.running[f.consumers[victim].Process.Pid] > 0 })
		if i == kills/4 {
			f.outage(func() { f.kill(victim) })
		} else {
			f.kill(victim)
		}
		f.start(victim)
		if i == kills/2 {
			afterProxy = f.restart("proxy5")
			f.Register() // In local mode the broker has restarted too, and a new consumer cannot start without a route.
		}
	}
	broker := "broker5-a"
	if strings.HasPrefix(os.Getenv("DEDUP_SERVICES_ENTRY"), "grpc-local-") {
		broker = "proxy5" // The two share a process.
	}
	afterBroker := f.restart(broker)
	f.awaitEnd()
	dead := 0
	for _, f.Broker = range f.brokers {
		dead += len(f.Pull(brokertest.DeadLetters))
	}
	lost := orders - len(f.done)
	f.Logf("figure: orders=%d messages=%d kills=%d interrupted=%d lost=%d repeats=%d wrong_repeats=%d dead=%d; "+
		"after the proxy's restart: %s; after the broker's: %s",
		orders, f.messages, kills, f.interrupted, lost, f.repeats, f.wrongRepeats, dead, afterProxy, afterBroker)
	if lost > 0 || f.wrongRepeats > 0 || dead > 0 {
		f.Errorf("got %d lost orders, %d runs of acknowledged orders and %d dead letters, want none", lost, f.wrongRepeats, dead)
	}
	if f.acknowledgements < f.messages {
		f.Errorf("got %d acknowledgements, want at least one for each of %d messages", f.acknowledgements, f.messages)
	}
	if f.interrupted < kills {
		f.Errorf("the kills have interrupted only %d handlers, so they prove little", f.interrupted)
	}
}

// sendBacklog sends all orders. Half of the duplicates follow their order immediately, so that the two overlap.
func (f *fleet) sendBacklog() {
	for number := range orders {
		f.send(fmt.Sprint("order-", number))
		switch number % 8 {
		case 3:
			f.send(fmt.Sprint("order-", number))
		case 7:
			f.send(fmt.Sprint("order-", rand.IntN(number)))
		}
	}
}

// send spreads messages over the brokers and their queues. Each has its order as its key and body.
func (f *fleet) send(orders ...string) {
	for _, order := range orders {
		f.Broker = f.brokers[f.messages%len(f.brokers)]
		f.SendRaw(f.Group, f.messages/len(f.brokers)%queues, 0, []byte(order), rmqcluster.Fields{"KEYS": order})
		f.messages++
	}
}

func (f *fleet) start(i int) {
	c := exec.CommandContext(f.Context(), os.Args[0])
	c.Env = append(os.Environ(), f.process.env())
	c.Stdout = f.output
	c.Stderr = f.log
	_, err := c.StdinPipe() // It stays open until this process ends.
	f.Must(err)
	f.Must(c.Start())
	f.consumers[i] = c
	f.await("the first run of a consumer", func() bool {
		_, hasRun := f.running[c.Process.Pid]
		return hasRun
	})
}

func (f *fleet) kill(i int) {
	c := f.consumers[i]
	f.Must(c.Process.Kill())
	_ = c.Wait() // It reports the kill.
	if c.ProcessState.Exited() {
		f.Errorf("a consumer has ended by itself: %v", c.ProcessState)
	}
	f.read()
	f.interrupted += f.running[c.Process.Pid]
}

// outage cuts the consumers off from the store for twice the invisible time, and calls meanwhile near its end.
func (f *fleet) outage(meanwhile func()) {
	f.store.Refuse(true)
	time.Sleep(2 * invisible)
	meanwhile()
	f.store.Refuse(false)
}

// restart restarts a server and reports how soon the consumers resume once it responds.
func (f *fleet) restart(server string) string {
	out, err := exec.Command("../../../scripts/services.sh", "restart", server).CombinedOutput()
	if err != nil {
		f.Fatalf("restart %s: %v\n%s", server, err, out)
	}
	start := time.Now()
	f.read()
	before := f.runs
	f.await("a run after the restart", func() bool { return f.runs > before })
	first := time.Since(start)
	f.await("new messages after the restart", func() bool { return f.runs > before+mostHeld })
	return fmt.Sprintf("1 run in %.1f s, %d in %.1f s", first.Seconds(), mostHeld, time.Since(start).Seconds())
}

// awaitEnd waits until the consumers are silent for longer than a message stays hidden, so that late repeats show. While
// messages are missing, it waits much longer.
func (f *fleet) awaitEnd() {
	for last := time.Now(); ; time.Sleep(time.Second) {
		if f.read() {
			last = time.Now()
		}
		patience := 3 * invisible
		if len(f.done) < orders || f.acknowledgements < f.messages {
			patience = 5 * time.Minute
		}
		if time.Since(last) > patience {
			return
		}
	}
}

func (f *fleet) await(what string, ok func() bool) {
	f.Helper()
	f.Await(what, func() bool {
		f.read()
		return ok()
	})
}

// read adds the new lines of the consumers to the history, and reports whether there were any.
func (f *fleet) read() (found bool) {
	for {
		text, err := f.lines.ReadString('\n')
		f.unfinished += text
		if err == io.EOF {
			return found
		}
		f.Must(err)
		f.Must(f.add(f.unfinished))
		f.unfinished = ""
		found = true
	}
}
