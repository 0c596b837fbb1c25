package rocketmq

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/killtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/rmqcluster"
)

const (
	chaosQueues  = 8
	shardingKeys = 32
)

// disturbance is something that happens while all queues have a backlog.
type disturbance struct {
	name string
	do   func(*fleet)
}

// chaosPlan is one form of TestOrderSurvivesChaos. Consumer a runs from the start.
type chaosPlan struct {
	keys         int // how many business keys are sent; a fifth of all messages are duplicates on top of that
	lease, work  time.Duration
	disturbances []disturbance
}

var shortChaos = chaosPlan{
	keys: 800, lease: 6 * time.Second, work: 100 * time.Millisecond,
	disturbances: []disturbance{
		{"outage", func(f *fleet) { f.outage(20*time.Second, func() {}) }},
		{"kill and restart", func(f *fleet) { f.kill("a"); f.join("a") }},
		{"join", func(f *fleet) { f.join("b") }},
		{"leave", func(f *fleet) { f.leave("a") }},
	},
}

var longChaos = chaosPlan{
	keys: 10_000, work: 60 * time.Millisecond,
	disturbances: []disturbance{
		{"join", func(f *fleet) { f.join("b") }},
		{"outage", func(f *fleet) { f.outage(45*time.Second, func() {}) }},
		{"kill and restart", func(f *fleet) { f.kill("a"); f.join("a") }},
		{"join", func(f *fleet) { f.join("c") }},
		{"leave", func(f *fleet) { f.leave("a") }},
		{"kill", func(f *fleet) { f.kill("b") }},
		{"join, leave and kill at once", func(f *fleet) {
			f.join("d")
			f.join("e")
			f.kill("c")
			f.leave("d")
			f.join("c")
		}},
		{"kill in an outage", func(f *fleet) { f.outage(45*time.Second, func() { f.kill("e") }) }},
	},
}

// TestOrderSurvivesChaos runs ordered consumers as processes, and judges them by what their handlers print.
func TestOrderSurvivesChaos(t *testing.T) {
	t.Parallel()
	plan := tier.Pick(shortChaos, shortChaos, longChaos)
	on := underTest()
	if on == proxy {
		tier.Require(t, tier.Long)
	}
	t.Run(on.name, func(t *testing.T) {
		t.Parallel()
		plan.run(newFleet(newDriver(t, on, false), plan))
	})
}

// TestRollingDeploys replaces each of three ordered consumers five times under steady traffic. It does the same with
// the plain client, to compare how long the queues stall.
func TestRollingDeploys(t *testing.T) {
	t.Parallel()
	tier.Require(t, tier.Long)
	on := underTest()
	for name, plain := range map[string]bool{"listener": false, "plain client": true} {
		t.Run(on.name+"/"+name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(newDriver(t, on, false), chaosPlan{work: 100 * time.Millisecond})
			f.process.Plain = plain
			for i := range 3 {
				f.join(fmt.Sprint("v0-", i))
			}
			f.catchUp()
			var stalls []time.Duration
			for version := 1; version <= 5; version++ {
				before := len(f.events())
				f.deploy(version)
				stalls = append(stalls, longestStall(f.sent, f.events()[before:]).Round(time.Second))
			}
			f.awaitCommits()
			for instance := range f.running {
				f.leave(instance)
			}
			f.Logf("figure: the longest stall of a queue in each deploy: %v", stalls)
			if got := judge(f.sent, f.events()); !plain && got != (verdict{unconfirmed: got.unconfirmed}) {
				f.Errorf("got %+v, want no fault", got)
			}
		})
	}
}

// deploy replaces one consumer after the other. The new one starts ten seconds before the old one stops.
func (f *fleet) deploy(version int) {
	for i := range 3 {
		f.sendFor(5 * time.Second)
		f.join(fmt.Sprintf("v%d-%d", version, i))
		f.sendFor(10 * time.Second)
		f.leave(fmt.Sprintf("v%d-%d", version-1, i))
	}
	f.catchUp()
}

// sendFor sends to every queue once a second.
func (f *fleet) sendFor(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
		f.send(shardingKeys)
	}
}

// catchUp keeps sending until every queue is consumed again.
func (f *fleet) catchUp() {
	f.sendFor(2 * time.Second)
	before := len(f.events())
	wait.UntilCount(f.T, "a run in every queue", chaosQueues, func() int {
		f.sendFor(time.Second)
		return f.activeQueues(before)
	})
}

// The handlers are quick, so kills also hit early claims. Each process has the same name, so it gets the queues
// immediately.
func TestAKillRepeatsOnlyTheRunningMessageOfAQueue(t *testing.T) {
	t.Parallel()
	if underTest() != v5 {
		t.Skip("SKIPPED: this test does not depend on the broker's version")
	}
	f := newFleet(newDriver(t, v5, false), chaosPlan{lease: shortChaos.lease})
	p := f.process
	p.Instance = f.Group + "-a"
	p.Killtest = true
	settings, err := json.Marshal(p)
	f.Must(err)
	client := redis.NewClient(&redis.Options{Addr: p.Redis})
	defer client.Close()
	records, err := redisstore.New(client, redisstore.Options{})
	f.Must(err)
	killtest.Run(t, killtest.Case{
		Env: processEnv + "=" + string(settings), Group: f.Group, Topic: f.Group, Records: records, Ordered: true,
		Send: func(ids ...string) {
			for _, id := range ids {
				m := primitive.NewMessage(f.Group, []byte(id)).WithKeys([]string{id}).WithShardingKey(id)
				_, err := f.producer.SendSync(t.Context(), m)
				f.Must(err)
			}
		},
	})
}

func (p chaosPlan) run(f *fleet) {
	f.join("a")
	var stalls []string
	for i, d := range p.disturbances {
		total := p.keys * (i + 1) / len(p.disturbances)
		f.Must(os.WriteFile(f.process.Hold, nil, 0o600))
		f.send(total - len(f.sent) - shardingKeys)
		before := len(f.events())
		f.Must(os.Remove(f.process.Hold))
		wait.UntilCount(f.T, "a run in every queue", chaosQueues, func() int { return f.activeQueues(before) })
		d.do(f)
		f.send(shardingKeys) // Every queue has work afterwards, so its stall shows.
		f.awaitCommits()
		stalls = append(stalls, fmt.Sprintf("%s %.0f s", d.name, longestStall(f.sent, f.events()[before:]).Seconds()))
	}
	for instance := range f.running {
		f.leave(instance)
	}
	f.wantAllAccounted()
	got := judge(f.sent, f.events())
	dead := len(f.Read(brokertest.DeadLetters))
	f.Logf("figure: keys=%d messages=%d %+v dead=%d; longest stalls: %s",
		len(f.sent), f.messages, got, dead, strings.Join(stalls, ", "))
	if got != (verdict{repeats: got.repeats, unconfirmed: got.unconfirmed}) || got.repeats > f.kills*chaosQueues || dead > 0 {
		f.Errorf("got %+v and %d dead letters, want only one repeat for each queue and kill", got, dead)
	}
}

// fleet is a topic with a producer, a store and consumer processes.
type fleet struct {
	*driver
	process     process
	store       *testserver.Proxy
	producer    rocketmq.Producer
	output, log *os.File // the standard output and the standard error of all processes

	running         map[string]child // by instance name
	sent            map[string]position
	lengths         [chaosQueues]int // how many business keys each queue has
	messages, kills int
}

type child struct {
	*exec.Cmd
	input io.Closer
}

func newFleet(d *driver, p chaosPlan) *fleet {
	f := &fleet{driver: d, running: map[string]child{}, sent: map[string]position{}}
	f.store = testserver.NewProxy(d.T, testserver.Redis(d.T).Addr())
	f.process = process{
		Name: d.Group, Endpoint: d.Endpoint, Redis: f.store.Addr(), Credentials: d.credentials, Lease: p.lease, Work: p.work,
		Hold: filepath.Join(d.TempDir(), "hold"),
	}
	f.output = f.createFile("events")
	f.log = f.createFile("log")
	d.Cleanup(func() {
		if log, _ := os.ReadFile(f.log.Name()); d.Failed() {
			d.Logf("the consumers have logged:\n%s", log)
		}
	})
	d.Create(orders, chaosQueues)
	var err error
	f.producer, err = rocketmq.NewProducer(
		producer.WithNameServer([]string{d.NameServer}), producer.WithInstanceName(d.Group),
		producer.WithCredentials(rmqcluster.Administrator.Credentials), producer.WithSendMsgTimeout(time.Minute),
		producer.WithQueueSelector(producer.NewHashQueueSelector()))
	d.Must(err)
	d.Must(f.producer.Start())
	d.Cleanup(func() { d.Must(f.producer.Shutdown()) })
	return f
}

func (f *fleet) wantAllAccounted() {
	client := redis.NewClient(&redis.Options{Addr: f.store.Addr()})
	defer client.Close()
	records, err := redisstore.New(client, redisstore.Options{})
	f.Must(err)
	f.AllowAudits()
	brokertest.WantAllAccounted(f.T, records, f.Operator(records, brokertest.Options{Key: key.Keys()}), f.Group, f.Group)
}

func (f *fleet) createFile(name string) *os.File {
	file, err := os.OpenFile(filepath.Join(f.ArtifactDir(), name), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	f.Must(err)
	f.Cleanup(func() { f.Must(file.Close()) })
	return file
}

// send publishes n new business keys. After every fourth, it sends one of the last hundred again.
func (f *fleet) send(n int) {
	for range n {
		number := len(f.sent)
		id, queue := f.publish(number)
		f.sent[id] = position{queue, f.lengths[queue]}
		f.lengths[queue]++
		if number%4 == 3 {
			f.publish(number - rand.IntN(min(number, 100)))
		}
	}
}

func (f *fleet) publish(number int) (id string, queue int) {
	id = fmt.Sprint("订单-", number)
	m := primitive.NewMessage(f.Group, []byte("succeeds"))
	if number%199 == 198 {
		m.Body = []byte(failsOnce)
	}
	m.WithKeys([]string{id}).WithShardingKey(fmt.Sprint("customer-", number%shardingKeys))
	result, err := f.producer.SendSync(f.Context(), m)
	f.Must(err)
	f.messages++
	return id, result.MessageQueue.QueueId
}

func (f *fleet) join(instance string) {
	p := f.process
	p.Instance = f.Group + "-" + instance
	f.Must(os.RemoveAll(p.tombstone(p.Instance)))
	settings, err := json.Marshal(p)
	f.Must(err)
	c := child{Cmd: exec.CommandContext(f.Context(), os.Args[0])}
	c.Env = append(os.Environ(), processEnv+"="+string(settings))
	c.Stdout = f.output
	c.Stderr = f.log
	c.input, err = c.StdinPipe()
	f.Must(err)
	before := len(f.events())
	f.Must(c.Start())
	f.running[instance] = c
	f.Await("the start of a consumer", func() bool {
		return slices.ContainsFunc(f.events()[before:], func(e event) bool { return e.what == ready })
	})
}

func (f *fleet) leave(instance string) {
	c := f.running[instance]
	delete(f.running, instance)
	f.Must(c.input.Close())
	f.Must(c.Wait())
}

func (f *fleet) kill(instance string) {
	c := f.running[instance]
	delete(f.running, instance)
	f.Must(os.WriteFile(f.process.tombstone(f.Group+"-"+instance), nil, 0o600))
	f.Must(c.Process.Kill())
	_ = c.Wait() // It reports the kill.
	event{what: killed, instance: instance}.print(f.output)
	f.kills++
}

// outage cuts all connections to the store and refuses new ones. It calls meanwhile after a third of the time.
func (f *fleet) outage(d time.Duration, meanwhile func()) {
	f.store.Refuse(true)
	time.Sleep(d / 3)
	meanwhile()
	time.Sleep(d - d/3)
	f.store.Refuse(false)
}

func (f *fleet) events() (all []event) {
	text, err := os.ReadFile(f.output.Name())
	f.Must(err)
	for line := range strings.Lines(string(text)) {
		if strings.HasSuffix(line, "\n") { // The last line may be incomplete.
			e, err := parseEvent(line)
			f.Must(err)
			all = append(all, e)
		}
	}
	return all
}

// activeQueues returns how many queues have an event from this index on.
func (f *fleet) activeQueues(from int) int {
	active := map[int]bool{}
	for _, e := range f.events()[from:] {
		if p, ok := f.sent[e.id]; ok && e.what != unanswered {
			active[p.queue] = true
		}
	}
	return len(active)
}

// awaitCommits waits until the broker has the group's offset at the end of every queue.
func (f *fleet) awaitCommits() {
	for queue := range chaosQueues {
		what := fmt.Sprint("the end of queue ", queue)
		committed := func() int { return int(f.Offset(rmqcluster.QueryOffset, orders, queue)) }
		end := func() int { return int(f.Offset(rmqcluster.MaxOffset, orders, queue)) }
		wait.UntilCount(f.T, what, end(), committed)
		f.Await(what, func() bool { return committed() == end() }) // The last messages reach their queue late.
	}
}
