package listener

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
)

const (
	perSecond   = 500 // messages at least
	chaosQueues = 16
	fleetSize   = 5
)

// shortChaos is just long enough for every action: a run of less than 40 seconds never restarts the store.
const shortChaos = 45 * time.Second

// soakTime returns how long a test goes on. Runs on MySQL are always short, because the long ones
// have already run on MariaDB.
func soakTime(short, long time.Duration) time.Duration {
	if testserver.IsMySQL() {
		return short
	}
	return tier.Pick(short, short, long)
}

// chaosSeed determines which faults occur and when. The results still vary from run to run.
func chaosSeed(t *testing.T) uint64 {
	t.Helper()
	if seed, ok := tier.Seed(t); ok {
		return seed
	}
	return rand.Uint64()
}

// chaos is a fleet, its store, and the way between them.
type chaos struct {
	*fleet
	server    breakable
	dead      bool // the server
	proxy     *testserver.Proxy
	front     *testserver.Server // nil without layers
	frontAway bool
}

// Consumers are killed, paused for longer than their lease, join and leave while
// messages flow, and their store dies, hangs and is cut off. It is not parallel: it
// takes the whole machine. Its consumers are processes that it kills, which goes with
// the real broker only.
func TestChaosLosesAndRegrantsNoKey(t *testing.T) {
	tier.Require(t, tier.Full)
	surviveChaos(t, soakTime(shortChaos, 3*time.Minute), "Redis", 0)
}

// A done key has a full record for its first 30 seconds, so only a longer run depends on the digests.
func TestChaosOverCompactRecordsLosesAndRegrantsNoKey(t *testing.T) {
	tier.Require(t, tier.Long)
	surviveChaos(t, time.Minute, "Redis", 1_000_000)
}

func TestChaosOverMySQLLosesAndRegrantsNoKey(t *testing.T) {
	tier.Require(t, tier.Long)
	surviveChaos(t, soakTime(shortChaos, 3*time.Minute), "MySQL", 0)
}

// surviveChaos runs chaos for d over one of the stores in breakables. compact is redisstore.Options.Compact.
func surviveChaos(t *testing.T, d time.Duration, kind string, compact int) {
	s := newFaultEnv(t, realBroker, chaosQueues)
	s.Compact = compact
	c := newChaos(s, kind)
	seed := c.run(s, d, perSecond)
	j := newChecker(lease)
	c.finish(j.read, func() bool { return j.lost == 0 })
	t.Logf("figure: chaos store=%s seconds=%.0f seed=%d %v dead=%d", kind, d.Seconds(), seed, j.figures, s.dead())
	for _, floor := range j.missing(d, perSecond) {
		t.Error(floor)
	}
	c.wantAllAccounted(s, s.Group, s.Topic)
	j.findLost()
	for _, f := range j.findings {
		t.Errorf("%s: %s\n%s", f.what, f.note.line(), c.explain(f.note))
	}
	if j.bad() > 0 {
		t.Error("want no key lost, none claimed after its record, and no concurrent runs that a pause does not explain")
	}
}

// newChaos starts a store of one of breakables, which has the records of s.
func newChaos(s *testEnv, kind string) *chaos {
	s.t.Helper()
	c := &chaos{server: breakables[kind].start(s.t)}
	c.proxy = testserver.NewProxy(s.t, c.server.Addr())
	breakables[kind].keep(s, c.proxy.Addr())
	return c
}

// run has a fleet consume while more than perSecond messages are sent and chaos
// goes on for d. It returns the seed of that.
func (c *chaos) run(s *testEnv, d time.Duration, perSecond int) (seed uint64) {
	s.t.Helper()
	seed = chaosSeed(s.t)
	s.t.Logf("seed %d; repeat with DEDUP_TEST_SEED", seed)
	c.fleet = newFleet(s.t, s.deployment, fleetSize)
	tr := s.startTraffic(c.diary, seed, perSecond*11/10)
	start := time.Now()
	runPlan(newPlan(seed, d), c.do)
	time.Sleep(d - time.Since(start))
	tr.stop()
	for range chaosQueues { // a queue is in order: once this has run, all of it was delivered
		tr.send(1)
	}
	return seed
}

// finish passes new log entries to judge until done returns true. It then stops all consumers and passes judge the
// remaining entries.
func (c *chaos) finish(judge func(logEntry), done func() bool) {
	c.t.Helper()
	var offset int64
	lastSuccess := time.Now()
	read := func() {
		var err error
		offset, err = readLogEntries(c.path, offset, func(n logEntry) {
			if n.kind == recorded {
				lastSuccess = time.Now()
			}
			judge(n)
		})
		if err != nil {
			c.t.Fatal(err)
		}
	}
	// A broker may take a consumer that has died for alive for 120 s, and the others ask for their queues every 20 s.
	// The limit counts from the latest success, because a slow machine needs longer for the backlog.
	const limit = 4 * time.Minute
	for ; time.Since(lastSuccess) < limit; time.Sleep(100 * time.Millisecond) {
		if read(); done() {
			break
		}
	}
	if !done() {
		c.t.Logf("the consumers have recorded nothing for %v: messages that still wait count as lost", limit)
	}
	for len(c.members) > 0 {
		c.leave(c.members[0])
	}
	c.leaving.Wait()
	read()
}

// wantAllAccounted audits a topic. It bypasses the proxy, which may still have faults left to inject.
func (c *chaos) wantAllAccounted(s *testEnv, group, topic string) {
	s.t.Helper()
	direct := s.deployment
	if direct.MySQL != "" {
		direct.MySQL = c.server.Addr()
	} else {
		direct.Redis = c.server.Addr()
	}
	records, err := direct.openRecords()
	if err != nil {
		s.t.Fatal(err)
	}
	l, err := listener.NewDedupConcurrentListener(group, records, listener.Options{Key: key.Keys()})
	if err != nil {
		s.t.Fatal(err)
	}
	broker := rmqadmin.NewBroker(l, []string{s.NameServer}, rmqadmin.Options{})
	brokertest.WantAllAccounted(s.t, records, broker, group, topic)
}

// explain returns the log entries for n's key and for everything else that happened at that time.
func (c *chaos) explain(n logEntry) string {
	var b strings.Builder
	_, err := readLogEntries(c.path, 0, func(other logEntry) {
		incident := strings.ContainsRune("jlkpczrhx", rune(other.kind))
		if keyOf(other.key) == n.key || (incident && n.at.Sub(other.at).Abs() < 6*lease) {
			b.Write(other.line())
		}
	})
	if err != nil {
		c.t.Error(err)
	}
	return b.String()
}

// do does one action and returns what undoes it.
func (c *chaos) do(d chaosAction) (undo func()) {
	awake := c.awake()
	if len(awake) == 0 && d.kind < doRestart {
		c.t.Log("all consumers are asleep")
		return nil
	}
	switch d.kind {
	case doKill:
		mortal := c.mortal()
		c.kill(mortal[d.draw%len(mortal)])
		c.join()
	case doPause:
		return c.freeze(awake[d.draw%len(awake)])
	case doLeave:
		c.leave(awake[d.draw%len(awake)])
		return c.join
	case doRestart:
		c.logEvent(wentDown, 0)
		c.server.Kill()
		c.dead = true
		return func() {
			c.server.Restart()
			c.dead = false
			c.logEvent(restarted, 0)
		}
	case doCut:
		c.logEvent(cutOff, 0)
		cuts[d.draw%len(cuts)](c.proxy)
		return c.proxy.Heal
	case doHang:
		if c.dead {
			return nil
		}
		c.logEvent(hung, 0)
		c.server.Pause()
		return func() {
			if !c.dead {
				c.server.Resume()
			}
		}
	case doForget:
		if c.front == nil || c.frontAway {
			return nil
		}
		if c.frontAway = true; d.draw%2 == 0 {
			c.front.Kill()
		} else {
			c.front.Pause()
		}
		return func() {
			c.front.Restart()
			c.frontAway = false
		}
	}
	return nil
}

// putInFront has a Redis of its own know the latest keys of s.
func (c *chaos) putInFront(s *testEnv) {
	c.front = testserver.Redis(s.t)
	s.Layered = true
	s.Redis = c.front.Addr()
}

// cuts are the ways to disturb the connections to the store.
var cuts = []func(*testserver.Proxy){
	(*testserver.Proxy).Cut,
	func(p *testserver.Proxy) { p.Refuse(true) },
	func(p *testserver.Proxy) { p.BlackHole(true) },
	func(p *testserver.Proxy) { p.SwallowReplies(20) },
	func(p *testserver.Proxy) { p.CutReplies(20) },
	func(p *testserver.Proxy) { p.BreakReplies(20) },
	func(p *testserver.Proxy) { p.BreakRequests(20) },
	func(p *testserver.Proxy) { p.Delay(lease / 10) },
}
