//go:build unix

package dedupctl

import (
	"fmt"
	"regexp"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
)

// truth is the state after an incident. The numbers in the tool, the page and the metrics must all agree with it.
type truth struct {
	done, pending, retrying, dead, dismissed, filtered, unaccounted, cannotTell int // messages, as in an audit

	running, failing int  // keys whose handler runs, and keys that wait for another attempt
	counted          int  // dead letters that the running consumer has caused
	hidden           bool // a server cannot be reached, so nothing may claim that all is well
}

// cmdResult is a command's exit code and a pattern that its output must match.
type cmdResult struct {
	code    int
	pattern string
}

type stagedIncident struct {
	name  string
	short bool     // it runs in the full tier, and not only in the long one
	on    []string // the brokers on which it can be staged; nil means all
	stage func(*world)

	// oneStore says that it needs Redis, or chooses its store itself. The others are also staged on PostgreSQL.
	oneStore bool

	truth

	stuck, doctor, get cmdResult // get looks up order K
	page               string    // a pattern in the overview
}

var stagedIncidents = []stagedIncident{
	// Dead letters that our consumer causes.
	{
		name:  "five orders use up their retries",
		short: true,
		stage: func(w *world) {
			w.retryOnce()
			w.start()
			w.send("fail", "--count=4")
			w.send("fail")
		},
		truth:  truth{dead: 5, counted: 5},
		stuck:  cmdResult{1, `5 dead: exit status 3`},
		doctor: cmdResult{1, `problem +stuck: open dead letters`},
		get:    cmdResult{0, `status: +dead`},
		page:   `5 × exit status 3`,
	},
	{
		name:     "a handler crashes every time, with MySQL",
		oneStore: true,
		stage: func(w *world) {
			_, _, table, _ := inMySQL(w.t)
			w.edit("store: {", "store: {type: mysql, mysql: {address: '"+testserver.SharedSQL(w.t)+
				"', database: dedup, username: root, table: "+table+"}} #")
			w.set("max_attempts: 2")
			w.start()
			w.send("crash")
		},
		truth:  truth{dead: 1, counted: 1},
		stuck:  cmdResult{1, `1 dead: signal: killed`},
		doctor: cmdResult{1, `problem +stuck: open dead letters`},
		get:    cmdResult{0, `status: +dead`},
	},
	{
		name:     "a handler fails every time, with PostgreSQL",
		oneStore: true,
		stage: func(w *world) {
			w.usePostgres()
			w.set("max_attempts: 2")
			w.start()
			w.send("fail")
		},
		truth:  truth{dead: 1, counted: 1},
		stuck:  cmdResult{1, `1 dead: exit status 3`},
		doctor: cmdResult{1, `problem +stuck: open dead letters`},
		get:    cmdResult{0, `status: +dead`},
		page:   `1 × exit status 3`,
	},
	{
		name: "seven messages have no key",
		stage: func(w *world) {
			w.set("missing_key: dead_letter")
			w.start()
			w.produce(w.t, "N", "--count=7")
		},
		truth:  truth{dead: 7, counted: 7},
		stuck:  cmdResult{1, `has no readable key`},
		doctor: cmdResult{1, `problem +stuck: open dead letters`},
		get:    cmdResult{1, `no record`},
	},
	{
		name: "a body cannot be decoded",
		stage: func(w *world) {
			w.set("missing_key: retry")
			w.retryOnce()
			w.start()
			w.produce(w.t, "N", "--body", "\xff{")
		},
		truth:  truth{dead: 1, counted: 1},
		stuck:  cmdResult{1, `has no readable key`},
		doctor: cmdResult{1, `problem +stuck: open dead letters`},
		get:    cmdResult{1, `no record`},
	},
	{
		name:     "another message with the key is done, with layers",
		oneStore: true,
		short:    true,
		stage: func(w *world) {
			w.withLayers(w.t, "redis")
			w.set("fingerprint: 'json:do'")
			w.start()
			w.reach("done", "pay 10")
			w.send("pay 25")
		},
		truth:  truth{done: 1, dead: 1, counted: 1},
		stuck:  cmdResult{1, `may differ from another message.*::K --body`},
		doctor: cmdResult{1, `problem +stuck: open dead letters`},
		get:    cmdResult{0, `status: +done.*open dead letter`},
	},
	{
		name: "another message with the key has failed since",
		stage: func(w *world) {
			w.start()
			w.reach("dead", "reject")
			w.send("fail")
		},
		truth:  truth{dead: 1, counted: 1, retrying: 1, failing: 1},
		stuck:  cmdResult{1, `1 dead: exit status 65`},
		doctor: cmdResult{1, `problem +stuck: open dead letters`},
		get:    cmdResult{0, `status: +retrying.*open dead letter`},
	},
	{
		name: "another message is running the key at the last delivery",
		on:   []string{"RocketMQ"},
		stage: func(w *world) {
			w.retryOnce()
			w.start()
			w.reach("running", "hang")
			w.send("pay")
			w.awaitCounted()
		},
		truth:  truth{dead: 1, counted: 1, pending: 1, running: 1},
		stuck:  cmdResult{1, `1 dead`},
		doctor: cmdResult{1, `problem +stuck: open dead letters`},
		get:    cmdResult{0, `status: +running`},
	},
	{
		name:     "the record is damaged",
		oneStore: true,
		stage: func(w *world) {
			w.retryOnce()
			w.start()
			w.damageRecord()
			w.send("pay")
		},
		truth:  truth{dead: 1, counted: 1},
		stuck:  cmdResult{1, `1 dead`},
		doctor: cmdResult{1, `problem +stuck: open dead letters`},
		get:    cmdResult{0, `status: +corrupt`},
	},
	{
		name:     "the store is down at the last delivery",
		oneStore: true,
		on:       []string{"RocketMQ"}, // On Kafka, an outage uses up no retries.
		stage: func(w *world) {
			network := testserver.NewProxy(w.t, w.redis.Addr())
			w.edit(w.redis.Addr(), network.Addr())
			w.set("on_store_down: retry")
			w.retryOnce()
			w.start()
			network.Refuse(true)
			network.Cut()
			w.send("pay")
			w.awaitCounted()
			network.Heal()
		},
		truth:  truth{dead: 1, counted: 1},
		stuck:  cmdResult{1, `1 dead`},
		doctor: cmdResult{1, `problem +stuck: open dead letters`},
		get:    cmdResult{1, `open dead letter`},
	},
	{
		name:     "the store does not save the mark, and the consumer is killed",
		oneStore: true,
		stage: func(w *world) {
			network := testserver.NewProxy(w.t, w.redis.Addr())
			w.edit(w.redis.Addr(), network.Addr())
			w.set("store_wait: 2s")
			w.start()
			w.reach("running", "hang")
			w.edit(network.Addr(), w.redis.Addr())
			network.Refuse(true)
			network.Cut()
			w.write(w.t, "continue", "")
			w.awaitDeadLetters(w.t, 1)
			w.await("stuck -o json", `"lag":null`)
			w.stop(syscall.SIGKILL)
		},
		truth:  truth{dead: 1},
		stuck:  cmdResult{1, `1 dead`},
		doctor: cmdResult{1, `problem +stuck: open dead letters`},
		get:    cmdResult{0, `open dead letter`},
	},
	{
		name: "a dead letter outlives its record",
		stage: func(w *world) {
			w.start()
			w.reach("dead", "reject")
			w.awaitDeadLetters(w.t, 1)
			w.removeRecord(w.t, "K")
		},
		truth:  truth{dead: 1, counted: 1},
		stuck:  cmdResult{1, `1 dead: exit status 65`},
		doctor: cmdResult{1, `problem +stuck: open dead letters`},
		get:    cmdResult{1, `open dead letter`},
	},
	{
		name: "the consumer restarts after a dead letter",
		stage: func(w *world) {
			w.start()
			w.reach("dead", "reject")
			w.stop(syscall.SIGTERM)
			w.start()
		},
		truth:  truth{dead: 1},
		stuck:  cmdResult{1, `1 dead: exit status 65`},
		doctor: cmdResult{1, `problem +stuck: open dead letters`},
		get:    cmdResult{0, `status: +dead`},
	},

	// Dead letters that others cause.
	{
		name:  "the broker gives a message up",
		short: true,
		on:    []string{"RocketMQ"},
		stage: func(w *world) {
			w.start()
			w.stop(syscall.SIGTERM)
			w.send("fail")
			w.failInOwnClient(true)
		},
		truth:  truth{dead: 1},
		stuck:  cmdResult{1, `1 dead`},
		doctor: cmdResult{1, `problem +stuck: open dead letters`},
		get:    cmdResult{0, `open dead letter`},
	},
	{
		name:     "a consumer with another library gives a message up",
		oneStore: true,
		on:       []string{"RocketMQ"},
		stage: func(w *world) {
			w.edit(`prefix: "`+w.prefix+`"`, "java_compatible: true")
			w.start()
			w.stop(syscall.SIGTERM)
			w.send("fail")
			w.failInOwnClient(false)
		},
		truth:  truth{dead: 1},
		stuck:  cmdResult{1, `it may have run`},
		doctor: cmdResult{1, `problem +stuck: open dead letters`},
		get:    cmdResult{1, `open dead letter`},
	},

	// Dead letters that are no longer open.
	{
		name: "the producer resends a dead order",
		stage: func(w *world) {
			w.start()
			w.reach("dead", "reject")
			w.send("pay")
		},
		truth:  truth{done: 2, counted: 1},
		stuck:  cmdResult{0, `No dead letter is open`},
		doctor: cmdResult{0, `ok +lost records`},
		get:    cmdResult{0, `status: +done.*need no replay`},
	},
	{
		name:  "a dead letter is dismissed",
		short: true,
		stage: func(w *world) {
			w.start()
			w.send("reject")
			w.awaitDeadLetters(w.t, 1)
			w.says(w.t, 0, "dismiss K -y --reason=test", "1 of 1")
		},
		truth:  truth{dismissed: 1, counted: 1},
		stuck:  cmdResult{0, `No dead letter is open`},
		doctor: cmdResult{0, `ok +lost records`},
		get:    cmdResult{0, `status: +dead.*need no replay`},
	},
	{
		name: "a replay fails, and the next one succeeds",
		stage: func(w *world) {
			w.start()
			w.send("reject")
			w.awaitDeadLetters(w.t, 1)
			w.says(w.t, 1, "replay --status dead -y --reason=r", "0 of 1")
			w.write(w.t, "fixed", "")
			w.says(w.t, 0, "replay --status dead -y --reason=r", "1 of 1")
		},
		truth:  truth{done: 1, counted: 2},
		stuck:  cmdResult{0, `No dead letter is open`},
		doctor: cmdResult{0, `ok +lost records`},
		get:    cmdResult{0, `status: +done`},
	},

	// Messages that are late.
	{
		name: "a dead letter is behind a handler that hangs",
		stage: func(w *world) {
			w.start()
			w.reach("running", "hang")
			w.send("reject", "--count=4")
		},
		truth:  truth{pending: 1, running: 1, dead: 4, counted: 4},
		stuck:  cmdResult{1, `4 dead: exit status 65`},
		doctor: cmdResult{1, `problem +stuck: open dead letters`},
		get:    cmdResult{0, `status: +running`},
	},
	{
		name: "a key fails again and again",
		stage: func(w *world) {
			w.start()
			w.send("fail")
			w.await("stuck --older-than 20s", "1 retrying")
		},
		truth:  truth{retrying: 1, failing: 1},
		stuck:  cmdResult{1, `1 retrying`},
		doctor: cmdResult{1, `problem +stuck: retrying`},
		get:    cmdResult{0, `status: +retrying`},
	},
	{
		name: "a handler hangs",
		stage: func(w *world) {
			w.start()
			w.reach("running", "hang")
		},
		truth:  truth{pending: 1, running: 1},
		stuck:  cmdResult{1, `dedupctl release`},
		doctor: cmdResult{1, `problem +stuck: running`},
		get:    cmdResult{0, `status: +running`},
	},
	{
		name: "the only consumer is killed during a run",
		stage: func(w *world) {
			w.edit("kafka: {", "kafka: {session_timeout: 10s, ")
			w.start()
			w.send("hang")
			w.await("stuck --older-than 0s", "::K +running") // A report names a run only after its first second.
			w.stop(syscall.SIGKILL)
		},
		truth:  truth{pending: 1, failing: 1},
		stuck:  cmdResult{1, `waiting without a consumer: 1`},
		doctor: cmdResult{1, `problem +lag`},
		get:    cmdResult{0, `status: +retrying`},
		page:   `No consumer is reading it`,
	},
	{
		name:  "forty messages wait, and no consumer runs",
		short: true,
		stage: func(w *world) {
			w.start()
			w.stop(syscall.SIGTERM)
			w.send("pay", "--count=40")
		},
		truth:  truth{pending: 40},
		stuck:  cmdResult{1, `40 waiting in`},
		doctor: cmdResult{1, `problem +lag: 40 `},
		get:    cmdResult{1, `no record`},
		page:   `No consumer is reading it.* 40 `,
	},
	{
		name:  "a message fails in an ordered queue, and nothing waits for it",
		short: true,
		stage: func(w *world) {
			w.keepOrder()
			w.start()
			w.send("fail")
		},
		truth:  truth{pending: 1, failing: 1},
		stuck:  cmdResult{1, `Stuck: retrying: 1\n.*next try at.*dedupctl dead-letter`},
		doctor: cmdResult{1, `problem +stuck: retrying: 1.*block a queue: 0`},
		get:    cmdResult{0, `status: +retrying.*next try: `},
		page:   `blocked: ?\n.*no messages waiting behind it`,
	},
	{
		name: "a failing message blocks an ordered queue",
		stage: func(w *world) {
			w.keepOrder()
			w.start()
			w.send("fail")
			w.send("pay")
		},
		truth:  truth{pending: 2, failing: 1},
		stuck:  cmdResult{1, `is blocked since.*exit status 3.*dedupctl dead-letter`},
		doctor: cmdResult{1, `block a queue: 1.*queues: 0 waiting for the broker`},
		get:    cmdResult{0, `status: +retrying`},
		page:   `Blocked queues`,
	},
	{
		name: "a message without a key is moved out of an ordered queue",
		stage: func(w *world) {
			w.keepOrder()
			w.set("missing_key: retry")
			w.start()
			w.produce(w.t, "N")
			w.paste("stuck --older-than 1s", "to stop its retries", "-y", "is a dead letter.*\nexit code 0")
			w.send("pay")
		},
		truth:  truth{done: 1, dead: 1, counted: 1},
		stuck:  cmdResult{1, `1 dead`},
		doctor: cmdResult{1, `problem +stuck: open dead letters`},
		get:    cmdResult{0, `status: +done`},
		page:   `blocked: ?\n`,
	},

	// Messages that have no record.
	{
		name: "the offset is moved past an order",
		on:   []string{"RocketMQ", "Kafka"},
		stage: func(w *world) {
			w.edit("group: "+w.topic, "group: "+w.topic+"-plain")
			w.start()
			w.stop(syscall.SIGTERM)
			w.send("pay")
			w.skipWaiting()
			w.start()
		},
		truth:  truth{unaccounted: 1},
		stuck:  cmdResult{0, `No dead letter is open.*dedupctl audit`},
		doctor: cmdResult{0, `ok +lost records`},
		get:    cmdResult{1, `no record`},
	},
	{
		name: "the consumer subscribes to another tag",
		on:   []string{"RocketMQ", "4.9"},
		stage: func(w *world) {
			w.set("tags: paid")
			w.send("pay", "--tag=paiid")
			w.start()
		},
		truth:  truth{filtered: 1},
		stuck:  cmdResult{0, `No dead letter is open`},
		doctor: cmdResult{0, `ok +lost records`},
		get:    cmdResult{1, `no record`},
	},
	{
		name:     "Redis restarts empty, and then the consumer",
		oneStore: true,
		stage: func(w *world) {
			w.start()
			w.reach("done", "pay")
			w.redis.Kill()
			w.redis.Restart()
			w.await("get K --timeout 0", "the store was restarted")
			w.stop(syscall.SIGTERM)
			w.start()
		},
		truth:  truth{cannotTell: 1},
		stuck:  cmdResult{4, `from before \d`},
		doctor: cmdResult{1, `from before \d`},
		get:    cmdResult{4, `from before \d`},
		page:   `from before \d`,
	},

	// Faults of the setup.
	{
		name:     "the operator gives a wrong prefix",
		oneStore: true,
		stage: func(w *world) {
			w.start()
			w.reach("done", "pay")
			w.edit(`prefix: "`, `prefix: "wrong`)
		},
		truth:  truth{hidden: true},
		stuck:  cmdResult{4, `no consumer of the group`},
		doctor: cmdResult{4, `no consumer of the group`},
		get:    cmdResult{4, `no consumer of the group`},
		page:   `(?i)no consumer of the group`,
	},
	{
		name:     "the store is down",
		oneStore: true,
		stage: func(w *world) {
			w.start()
			w.reach("dead", "reject")
			w.stop(syscall.SIGTERM)
			w.serve()
			w.redis.Kill()
		},
		truth:  truth{hidden: true},
		stuck:  cmdResult{4, `refused`},
		doctor: cmdResult{1, `refused`},
		get:    cmdResult{4, `refused`},
		page:   `The store is not responding`,
	},
	{
		name: "the broker cannot be reached",
		stage: func(w *world) {
			w.start()
			w.stop(syscall.SIGTERM)
			w.send("pay")
			w.edit(w.address, "127.0.0.1:1")
		},
		truth:  truth{hidden: true},
		stuck:  cmdResult{4, `the dead-letter queue was not read`},
		doctor: cmdResult{1, `problem`},
		get:    cmdResult{1, `no record.*search for messages is incomplete`},
		page:   `Dead letters may be missing.*More messages may be waiting`,
	},
	{
		name:     "compact records without listpacks",
		oneStore: true,
		stage: func(w *world) {
			w.edit(w.redis.Addr(), testserver.Redis(w.t, "--hash-max-ziplist-entries", "0").Addr())
			w.edit("prefix:", "compact: 1000, prefix:")
			w.start()
			w.send("pay")
		},
		truth:  truth{done: 1},
		stuck:  cmdResult{0, `No dead letter is open`},
		doctor: cmdResult{0, `hash-max-listpack-entries`},
		get:    cmdResult{0, `status: +done`},
	},
}

// With -v, this test logs all that an operator would see.
func TestNoStatementIsFalseInAStagedIncident(t *testing.T) {
	t.Parallel()
	run := func(t *testing.T, in stagedIncident, chooseStore func(*world)) {
		t.Parallel()
		onEveryBroker(t, func(t *testing.T, s fixture) {
			if in.on != nil && !slices.Contains(in.on, s.broker) {
				t.Log("staged only on", in.on)
				return
			}
			w := &world{fixture: s, t: t, redis: testserver.Redis(t)}
			w.edit(testserver.Shared(t, "DEDUP_TEST_REDIS"), w.redis.Addr(), "kafka: {", "kafka: {order: none, ")
			chooseStore(w)
			in.stage(w)
			in.check(w)
		}, "key: keys", "key: 'json:no'", "max_consume_time: 1m", "max_consume_time: 10m")
	}
	for _, in := range stagedIncidents {
		if !in.short && tier.Current() < tier.Long {
			continue
		}
		t.Run(in.name, func(t *testing.T) { run(t, in, func(*world) {}) })
		if !in.oneStore && tier.Current() == tier.Long {
			t.Run(in.name+", on PostgreSQL", func(t *testing.T) { run(t, in, (*world).usePostgres) })
		}
	}
}

// check repeats each query until it gives the expected result, because consumers report and commit with a delay. The
// audit runs first, so that the other queries see the final state.
func (in stagedIncident) check(w *world) {
	expect := func(name string, look func() string, pattern string, counts map[string]int) {
		text := look()
		deadline := time.Now().Add(wait.Limit)
		for mismatch(text, pattern, counts) != "" && time.Now().Before(deadline) && !w.t.Failed() {
			time.Sleep(2 * time.Second)
			text = look()
		}
		w.t.Logf("$ %s\n%s", name, text)
		if wrong := mismatch(text, pattern, counts); wrong != "" {
			w.t.Errorf("%s: %s", name, wrong)
		}
	}
	command := func(line string, a cmdResult, counts map[string]int) {
		expect(line, func() string { return w.run(line) }, fmt.Sprintf("%s.*exit code %d$", a.pattern, a.code), counts)
	}
	command("audit --recheck 1ms --verbose", cmdResult{code: in.auditCode()}, map[string]int{
		`done: +(\d+)`: in.done, `pending: +(\d+)`: in.pending, `retrying: +(\d+)`: in.retrying,
		`dead: +(\d+)`: in.dead, `dismissed: +(\d+)`: in.dismissed, `filtered: +(\d+)`: in.filtered,
		`unaccounted: +(\d+)`: in.unaccounted, `cannot tell: +(\d+)`: in.cannotTell,
	})
	stuck := map[string]int{
		`open dead letters: (\d+)`: in.dead, `running too long: (\d+)`: in.running, `retrying: (\d+)`: in.failing,
	}
	command("stuck --older-than 0s", in.stuck, stuck)
	if in.stuck.code != 0 && in.doctor.code != 1 && in.doctor.code != in.stuck.code {
		w.t.Errorf("the incident lets stuck exit with %d, but doctor with %d", in.stuck.code, in.doctor.code)
	}
	command("doctor --older-than 0s --verbose", in.doctor, stuck)
	listed := map[string]int{"dead": in.dead, "running": in.running, "retrying": in.failing, "dismissed": in.dismissed}
	for status, n := range listed {
		rows := map[string]int{`\n\S+:\S* +` + status + ` `: n}
		expect("ls", func() string { return w.run("ls") }, "", rows)
		if status != "dismissed" {
			expect("ls --status "+status, func() string { return w.run("ls --status " + status) }, "", rows)
		}
	}
	command("get K", in.get, nil)

	allClear := 0
	if in.dead == 0 && !in.hidden {
		allClear = 1
	}
	expect("page", w.overviewText, in.page, map[string]int{
		`(\d+) running`: in.running, `(\d+) retrying`: in.failing, `No dead letter is open`: allClear,
	})
	deadLetters := func() string { return regexp.MustCompile(`(?m)^dead:.*`).FindString(w.overviewText()) }
	expect("the page's dead letters", deadLetters, "dead:", map[string]int{`(\d+) ×`: in.dead})
	if w.consumer == nil {
		return
	}
	samples := map[string]int{`dedup_deliveries_total_dead (\d+)`: in.counted, `dedup_running (\d+)`: in.running}
	if tier.Current() == tier.Long { // Consumers update this gauge only once a minute.
		samples[`dedup_open_dead_letters (\S+)`] = in.dead
	}
	expect("metrics", w.metrics, "dedup_deliveries_total_dead", samples)
}

func (tr truth) auditCode() int {
	switch {
	case tr.dead > 0 || tr.unaccounted > 0:
		return 1
	case tr.cannotTell > 0 || tr.hidden:
		return 4
	}
	return 0
}

// mismatch returns "" if the text has the pattern, and the numbers that each pattern in counts captures add up to its
// count. A match without a number counts as 1.
func mismatch(text, pattern string, counts map[string]int) string {
	if !regexp.MustCompile("(?s)" + pattern).MatchString(text) {
		return fmt.Sprintf("want %#q", pattern)
	}
	for p, want := range counts {
		got := 0
		for _, match := range regexp.MustCompile(p).FindAllStringSubmatch(text, -1) {
			n := 1
			_, _ = fmt.Sscan(match[len(match)-1], &n) // Without a number, n stays 1.
			got += n
		}
		if got != want {
			return fmt.Sprintf("got %d for %#q, want %d", got, p, want)
		}
	}
	return ""
}
