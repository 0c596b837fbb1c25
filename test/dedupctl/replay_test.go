//go:build unix

package dedupctl

import (
	"context"
	"database/sql"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// onBothBrokers runs a test with one retry for each message. changes are those of newFixture.
func onBothBrokers(t *testing.T, test func(*testing.T, fixture), changes ...string) {
	t.Run("RocketMQ", func(t *testing.T) {
		t.Parallel()
		test(t, newFixture(t, changes...).variant(t, "consumer.yaml", "rocketmq:", "rocketmq:\n  max_reconsume_times: 1"))
	})
	t.Run("Kafka", func(t *testing.T) {
		t.Parallel()
		test(t, onKafka(t, newFixture(t, changes...)).variant(t, "consumer.yaml", "kafka: {", "kafka: {retries: [1s], "))
	})
}

// says runs a command once, and wants an exit code and a text in its output.
func (s fixture) says(t *testing.T, code int, line, want string) {
	t.Helper()
	stdout, stderr := once(t, code, append(strings.Fields(line), "-c", s.file)...)
	if !strings.Contains(stdout+stderr, want) {
		t.Errorf("%s: got %q and %q, want %q", line, stdout, stderr, want)
	}
}

// withLayers is s with a SQLite file, and in front of it recent: redis or memory.
func (s fixture) withLayers(t *testing.T, recent string) fixture {
	return s.variant(t, "consumer.yaml", "store: {",
		"store: {type: layered, layered: {index: sqlite, recent: "+recent+"}, sqlite: {file: '"+s.dir+"/records.db'}, ")
}

const (
	replayK = "replay K -y --reason=r --force"
	forgetK = "forget K -y --reason=r --force"
)

func TestAReplayReportsHowTheRunOfADeadLetterEnded(t *testing.T) {
	t.Parallel()
	onBothBrokers(t, func(t *testing.T, s fixture) {
		consumer := s.consume(t, "echo >>runs; test -e fixed || exit 3; while test -e slow; do sleep 0.1; done")
		s.produce(t, "K")
		s.awaitOutput(t, "stuck", `1 dead: exit status 3\n`, "dead letters")
		s.awaitOutput(t, "get K", `expires: .*in 2[34]h`, "dead letter")
		s.awaitKeys(t, "--status dead", 1)
		s.awaitKeys(t, "--status retrying", 0)
		s.says(t, 1, replayK, "its run failed")
		s.awaitOutput(t, "get K --timeout 0", "status: +dead") // ls and stuck list it as dead during its replay, too
		if got := len(s.read("runs")); got != 4 {
			t.Errorf("got %d runs, want two for the message and two for its replay", got)
		}
		s.write(t, "fixed", "")
		s.says(t, 0, "replay --status dead -y --reason=r", "1 of 1 done")
		s.says(t, 0, "replay K -y --reason=r", "already done")
		s.says(t, 1, "forget K -y --reason=r", "--force")
		if got := len(s.read("runs")); got != 5 {
			t.Errorf("got %d runs, want none after the fifth has succeeded", got)
		}

		s.write(t, "slow", "")
		s.says(t, 1, replayK+" --wait 0", "sent, not yet run")
		s.awaitOutput(t, "get K", "running")
		s.ctl(t, 0, "release", "K", "-y", "--reason=r")
		consumer.signal(t, syscall.SIGKILL)
	})
}

func TestAReplayIsRejectedWithoutAConsumer(t *testing.T) {
	t.Parallel()
	onBothBrokers(t, func(t *testing.T, s fixture) {
		consumer := s.consume(t, "true")
		s.produce(t, "K")
		s.awaitOutput(t, "get K", "will be skipped")
		consumer.signal(t, syscall.SIGTERM)
		consumer.exits(t, 0)
		s.awaitOutput(t, "doctor --verbose", `member count of \S+ is 0\b`)
		s.says(t, 1, "replay K --force --dry-run", "start a consumer")
		s.says(t, 1, replayK, "start a consumer")
		s.says(t, 0, "get K", "will be skipped")
	})
}

func TestAReplayIsRejectedIfTheGroupDoesNotReadTheTopic(t *testing.T) {
	t.Parallel()
	onBothBrokers(t, func(t *testing.T, s fixture) {
		other := newFixture(t)
		if strings.Contains(s.read("consumer.yaml"), "kafka:") {
			onKafka(t, other)
		}
		s.variant(t, "other.yaml", "name: "+s.topic, "name: "+other.topic).consume(t, "true")
		s.produce(t, "K")
		replay := "replay -y --reason=r " + s.topic + ":" + s.topic + "::K"
		s.says(t, 2, replay, "but not in the consumers")
		// Where the store has no settings of the consumers, the broker still knows their topics.
		s.variant(t, "unused.yaml", s.prefix, s.prefix+"unused:").says(t, 1, replay, "subscribes to "+s.topic)
	})
}

func TestAReplayIsRejectedForAGuardWithAnotherKafkaClient(t *testing.T) {
	t.Parallel()
	s := onKafka(t, newFixture(t))
	_, records := inUse(t, "redis: {addrs: ['"+testserver.Shared(t, "DEDUP_TEST_REDIS")+"'], prefix: '"+s.prefix+"'}")
	guard, err := dedup.New(records, dedup.Options{})
	if err != nil {
		t.Fatal(err)
	}
	kafka, err := kgo.NewClient(kgo.SeedBrokers(testserver.Shared(t, "DEDUP_TEST_KAFKA")),
		kgo.ConsumerGroup(s.topic), kgo.ConsumeTopics(s.topic))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	s.produce(t, "K")
	ctx, cancel := context.WithTimeout(t.Context(), wait.Limit)
	defer cancel()
	for r := range kafka.PollFetches(ctx).RecordsAll() {
		k := store.Key{Application: s.topic, Topic: r.Topic, ID: string(r.Key)}
		d := dedup.Delivery{Key: k, Message: 7} // another client has its own numbers for messages
		if got := guard.Deliver(ctx, d, func(context.Context) error { return nil }); got.Outcome != dedup.Ran {
			t.Fatal(got)
		}
	}
	s.says(t, 1, replayK, "another client")
	s.awaitOutput(t, "get K", "will be skipped", `\d@0 .*::K\n`)
}

func TestFileWithoutConsumersLayerChangesNoDoneKey(t *testing.T) {
	t.Parallel()
	onBothBrokers(t, func(t *testing.T, s fixture) {
		s = s.withLayers(t, "redis")
		s.consume(t, "echo >>runs")
		s.produce(t, "K")
		s.awaitOutput(t, "get K", "will be skipped", "owner")
		lacking := s.variant(t, "lacking.yaml", "type: layered", "type: sqlite",
			"addrs: ["+testserver.Shared(t, "DEDUP_TEST_REDIS")+"], ", "")
		lacking.says(t, 2, replayK, "have a Redis cache")
		lacking.says(t, 2, forgetK, "have a Redis cache")
		s.says(t, 0, "get K", "will be skipped")
		s.says(t, 0, replayK, "1 of 1 done")
		if got := len(s.read("runs")); got != 2 {
			t.Errorf("got %d runs, want 2", got)
		}
	})
}

func TestCachedKeyIsReplayedAfterForgetAndRestart(t *testing.T) {
	t.Parallel()
	onBothBrokers(t, func(t *testing.T, s fixture) {
		s = s.withLayers(t, "memory")
		consumer := s.consume(t, "echo >>runs")
		s.produce(t, "K")
		s.awaitOutput(t, "get K", "will be skipped", "owner")
		lacking := s.variant(t, "lacking.yaml", "type: layered", "type: sqlite")
		s.says(t, 1, replayK, "restart the consumers")
		lacking.says(t, 1, replayK, "restart the consumers")
		s.says(t, 0, "get K", "will be skipped")

		s.says(t, 1, forgetK, "restart them")
		s.says(t, 0, "get K", "may be skipped")
		s.says(t, 1, forgetK, "restart them")
		s.says(t, 1, replayK, "restart them")

		consumer.signal(t, syscall.SIGTERM)
		consumer.exits(t, 0)
		s.consume(t, "echo >>runs")
		s.says(t, 1, "get K", "would run")
		s.says(t, 0, "replay -y --reason=r "+s.topic+":"+s.topic+"::K", "1 of 1 done")
		if got := len(s.read("runs")); got != 2 {
			t.Errorf("got %d runs, want 2", got)
		}
	})
}

func TestAChangeOnLayersCanBeRepeatedWhenRedisIsBack(t *testing.T) {
	t.Parallel()
	onBothBrokers(t, func(t *testing.T, s fixture) {
		s = s.withLayers(t, "redis")
		s.consume(t, "echo >>runs")
		s.produce(t, "K")
		s.awaitOutput(t, "get K", "will be skipped")
		address := testserver.Shared(t, "DEDUP_TEST_REDIS")
		redis := testserver.NewProxy(t, address)
		tool := s.variant(t, "tool.yaml", address, redis.Addr())
		for runs, change := range []string{"replay --status done --force -y --reason=r", forgetK} {
			redis.Refuse(true)
			tool.says(t, 1, change, "repeat the command")
			tool.says(t, 0, "get K", "will be skipped")
			redis.Heal()
			tool.says(t, 0, change, "1 of 1")
			if change == forgetK {
				s.produce(t, "K")
			}
			wait.Until(t, "another run", func() bool { return len(s.read("runs")) == runs+2 })
		}
	})
}

// consumeSteps starts the command with --step that docs/dedupctl.md shows. Its step pay fails until there is a
// file "fixed".
func (s fixture) consumeSteps(t *testing.T) {
	t.Helper()
	var examples []string
	for _, page := range []string{"dedupctl.md", "zh/dedupctl.md"} {
		text, _ := os.ReadFile("../../docs/" + page) // a missing page has no example
		examples = append(examples, regexp.MustCompile(`dedupctl consume .*\\\n( +--step .*\n)+`).FindString(string(text)))
	}
	if examples[0] == "" || examples[0] != examples[1] {
		t.Fatalf("got %q, want the same example in both languages", examples)
	}
	for name, script := range map[string]string{
		"lock-stock.sh": `echo lock >>runs; printf 'L-%s\033' "$(cat)"`,
		"pay.sh":        `echo "$2" >>keys; test -e fixed || exit 3; echo pay >>runs`,
		"ship.sh":       `echo ship "$2" >>runs`,
	} {
		if err := os.Chmod(s.write(t, name, "#!/bin/sh\n"+script), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	p := prepare(nil)
	p.Path = "/bin/sh"
	p.Args = []string{"sh", "-c", "exec " + filepath.Dir(binary) + "/" + examples[0]}
	p.Dir = s.dir
	p.start(t)
	p.says(t, consuming)
}

func TestReplayResumesAfterFinishedSteps(t *testing.T) {
	t.Parallel()
	for name, move := range map[string]func(*testing.T, fixture) fixture{
		"redis":  func(_ *testing.T, s fixture) fixture { return s },
		"layers": func(t *testing.T, s fixture) fixture { return s.withLayers(t, "redis") },
		"postgres": func(t *testing.T, s fixture) fixture {
			section, _ := inPostgres(t)
			return s.variant(t, "consumer.yaml", "store: {", "store: {type: postgres, "+section+", ")
		},
		"mysql": func(t *testing.T, s fixture) fixture {
			address := testserver.Shared(t, "DEDUP_TEST_MARIADB")
			table := newTable(t, func() (*sql.DB, error) { return sql.Open("mysql", "root@tcp("+address+")/dedup") })
			return s.variant(t, "consumer.yaml", "store: {", "store: {type: mysql, mysql: {address: '"+address+
				"', database: dedup, username: root, migrate: true, table: "+table+"}, ")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onBothBrokers(t, func(t *testing.T, s fixture) {
				s = move(t, s)
				s.consumeSteps(t)
				s.produce(t, "K", "--body", "42")
				const get = "get K --timeout 0"
				s.awaitOutput(t, get, `step: +lock \(finished\)\nexpires`, "exit status 3 in step pay", "dead letter")
				s.produce(t, "K", "--body", "43") // This conflict must leave the dead letter as it is.
				s.awaitOutput(t, "get K", `(?s) yes .* yes .*Conflict: `, `status: +dead`, "exit status 3 in step pay")
				s.says(t, 0, get+" -o json", `"steps":[{"name":"lock","status":"finished"}]`)
				s.says(t, 0, get+" --body", `lock (finished) {"text":"L-42\u001b"}`)
				s.says(t, 2, "forget K --reason=r", "step lock (finished)\n"+ops.Forget.Effect().Error()+" Finished steps run")
				s.says(t, 0, "forget K --dry-run", "step lock (finished)\n"+
					"forget: 1 of 1 would be changed; 1 with steps, which will run again\n"+ops.Forget.Effect().Error()+" Finished steps run")
				s.write(t, "fixed", "")
				s.says(t, 1, "replay --status dead -y --reason=r", "1 of 2 done; 1 with steps, resumed") // not the conflict
				s.says(t, 1, "replay K -y --reason=r", "already done")
				if got := s.read("runs"); got != "lock\npay\nship L-42\x1b\n" {
					t.Errorf("got %q, want each step once, and the first one's result in the last", got)
				}
				if keys := strings.Fields(s.read("keys")); len(keys) != 3 || len(slices.Compact(keys)) != 1 {
					t.Errorf("got %q, want the same step key in three attempts", s.read("keys"))
				}
			}, "key: keys", "key: keys, fingerprint: 'json:@this'")
		})
	}
}
