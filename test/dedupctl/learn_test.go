//go:build unix

package dedupctl

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// withAService runs a test on both brokers. The fixture's file says nothing about keys, and nothing about the retries.
// The test asks once without a file and once with that one.
func withAService(t *testing.T, test func(t *testing.T, s fixture, operators []onCall)) {
	t.Parallel()
	onBothBrokers(t, func(t *testing.T, s fixture) {
		s = s.variant(t, "consumer.yaml", "\n  max_reconsume_times: 1", "", "retries: [1s], ", "")
		operators := []onCall{s.withFile(t), s.withoutFile(t)}
		for i := range operators {
			if strings.HasPrefix(s.read("consumer.yaml"), "kafka:") { // A replay needs the service's own name for this topic.
				operators[i].env = append(operators[i].env, "DEDUP_KAFKA_DEAD_LETTER_TOPIC="+s.topic+".dlq")
			}
		}
		test(t, s, operators)
	}, ", key: keys", "")
}

func TestAnAuditKnowsTheFingerprintOfAService(t *testing.T) {
	withAService(t, func(t *testing.T, s fixture, operators []onCall) {
		sv := &service{key: key.JSON("no"), fingerprint: key.JSON("sum")}
		sv.repaired.Store(true)
		sv.start(t, s)
		s.produce(t, "A", "--body", `{"no":"A","sum":10}`)
		wait.Until(t, "the order is charged", func() bool { return len(sv.charges()) == 1 })
		s.produce(t, "A", "--body", `{"no":"A","sum":25}`)
		// This file has the key, but not the fingerprint.
		operators = append(operators, s.variant(t, "key.yaml", "{name:", "{key: 'json:no', name:").withFile(t))
		for _, o := range slices.Backward(operators) {
			o.awaits("audit --recheck 1ms -o json", `"done":1,.*"dead":1,`, "exit code 1$")
		}
	})
}

func TestAReplayKeepsTheOrderOfAService(t *testing.T) {
	withAService(t, func(t *testing.T, s fixture, operators []onCall) {
		sv := &service{key: key.JSON("no"), ordered: true}
		sv.start(t, s)
		const orders = 20
		s.produce(t, "A", "--count", fmt.Sprint(orders), "--body", `{"no":"{key}"}`)
		operators[1].awaitsDeadLetters(orders)
		sv.repaired.Store(true)
		operators[0].says("replay --status dead -y --reason fixed", 0, "20 of 20 done")
		// The audit lists the messages of each queue in their order.
		listed := operators[1].awaits("audit --list done", `(?s)(done .*){20}`)
		charges := sv.charges()
		last := map[string]int{}
		for _, m := range regexp.MustCompile(`:(A-\d+) .* queue (\S+),`).FindAllStringSubmatch(listed, -1) {
			at := slices.Index(charges, m[1])
			if at < last[m[2]] {
				t.Errorf("%s has overtaken an earlier order of queue %s: %v", m[1], m[2], charges)
			}
			last[m[2]] = at
		}
		if len(charges) != orders || len(last) == 0 {
			t.Errorf("got the charges %v from the queues %v, want each order once", charges, last)
		}
	})
}

func TestKeyFunctionDeadLettersAreReplayedUnderListedKeys(t *testing.T) {
	withAService(t, func(t *testing.T, s fixture, operators []onCall) {
		sv := &service{key: key.Func(orderNumber)}
		sv.start(t, s)
		tag := "paid"
		if strings.HasPrefix(s.read("consumer.yaml"), "kafka:") {
			tag = ""
		}
		s.produce(t, "A", "--count", "3", "--tag", tag,
			"--body", `{"no":"{key}"}`)
		operators[1].awaitsDeadLetters(3)
		for _, o := range operators {
			o.says("audit", 4, "must run inside your service", `admin\.New\(records, admin\.Options`, `a\.Audit\(ctx, admin\.`)
			o.says("get order-A-2 --body", 0, "dead", `\{"no":"A-2"\}`)
			if out := o.says("stuck", 1, "order-A-3", "dedupctl replay"); strings.Contains(out, "dedupctl audit") {
				t.Error("stuck suggests an audit, which cannot work")
			}
		}
		sv.repaired.Store(true)
		operators[0].says("replay order-A-1 -y --reason fixed", 0, "1 of 1 done")
		operators[1].says("replay --status dead -y --reason fixed", 0, "2 of 2 done")
		if got := slices.Sorted(slices.Values(sv.charges())); fmt.Sprint(got) != "[order-A-1 order-A-2 order-A-3]" {
			t.Errorf("got the charges %v, want each order once", got)
		}
		if out := operators[1].says("stuck", 0); strings.Contains(out, "dedupctl audit") {
			t.Error("stuck suggests an audit, which cannot work")
		}

		// An order that has never failed is not listed, but its record names its message.
		s.produce(t, "B", "--body", `{"no":"B"}`)
		operators[1].awaits("get order-B --body", "done", `\{"no":"B"\}`)
		operators[1].says("replay order-B --force -y --reason again", 0, "1 of 1 done")
	})
}

func TestAConflictOfAFingerprintFunctionIsNotMistakenForDone(t *testing.T) {
	withAService(t, func(t *testing.T, s fixture, operators []onCall) {
		sv := &service{key: key.JSON("no"), fingerprint: key.Func(func(m *key.Message) (string, error) { return string(m.Body), nil })}
		sv.start(t, s)
		o := operators[1]
		s.produce(t, "A", "--body", `{"no":"A","sum":10}`)
		o.awaitsDeadLetters(1)
		sv.repaired.Store(true)
		o.says("replay --status dead -y --reason fixed", 0, "1 of 1 done")
		s.produce(t, "A", "--body", `{"no":"A","sum":25}`)
		o.awaitsDeadLetters(1)
		o.says("audit", 4, "must run inside your service")
		o.says("get A", 0, "Conflict")
		o.says("replay --status dead -y --reason r --force", 1, "different fingerprint")
		if got := sv.charges(); len(got) != 1 {
			t.Errorf("got the charges %v, want one", got)
		}
	})
}

const markK = "mark-done G:T::K -y --reason r"

// markLine returns markK for the group and the topic of a fixture.
func (s fixture) markLine() string { return strings.Replace(markK, "G:T", s.topic+":"+s.topic, 1) }

func TestAFileThatContradictsTheConsumersChangesNothing(t *testing.T) {
	withAService(t, func(t *testing.T, s fixture, operators []onCall) {
		(&service{key: key.JSON("no"), fingerprint: key.JSON("sum"), ordered: true}).start(t, s)
		operators[1].awaits("stuck", "exit code 0$")
		cases := [][3]string{
			{"{name:", "{key: keys, name:", "key of topic .* is keys in .*other.yaml, but json:no in the consumers"},
			{"{name:", "{fingerprint: '', name:", "fingerprint of topic .* is not set in"},
			{"{name:", "{missing_key: retry, name:", "missing_key of topic .* is retry in"},
			{"{name:", "{mode: shadow, name:", "mode of topic .* is shadow in"},
			{"topics: [", "topics: [{name: other}, ", "the topic other is in"},
			{"store:", "application: shop\nstore:", "application is shop in"},
			{"rocketmq:", "rocketmq:\n  orderly: false", "rocketmq.orderly is false in"},
			{"kafka: {", "kafka: {order: key, ", "kafka.order is key in"},
			{"kafka: {", "kafka: {dead_letter_topic: dead, ", "kafka.dead_letter_topic is dead in"},
		}
		for _, c := range cases {
			if !strings.Contains(s.read("consumer.yaml"), c[0]) { // It is a setting of the other broker.
				continue
			}
			o := s.variant(t, "other.yaml", c[0], c[1]).withFile(t)
			o.says(s.markLine(), 2, "nothing was changed", c[2])
			o.says("stuck", 0, "warning: the consumers' settings conflict", c[2])
		}
		contradicting := s.variant(t, "other.yaml", cases[0][0], cases[0][1]).withFile(t)
		contradicting.says("doctor", 1, cases[0][2])
		for _, verb := range []string{"replay", "dismiss", "release", "dead-letter", "mark-done", "forget"} {
			contradicting.says(verb+" K -y --reason r", 2, "nothing was changed, because the consumers' settings conflict")
		}
		for _, line := range []string{"get K --timeout 0", "ls", "stats", "audit --since 1m --recheck 1ms"} {
			matches(t, contradicting.run(line), "warning: the consumers' settings conflict")
		}
		operators[1].says("get K --timeout 0", 1, "(?i)no record")

		// The same key in other words is no contradiction, and the tool does not act on a lease.
		o := s.variant(t, "other.yaml", "{name:", "{key: '{json:no}', name:").withFile(t)
		o.says("doctor", 0, "lease of topic .* is 15s in .*, but 30s in the consumers")
		o.says(s.markLine()+" --dry-run", 0)

		o = s.variant(t, "other.yaml", "defaults: {", "defaults: {retention: 72h, ").withFile(t)
		o.says("doctor", 0, "retention of topic .* is 72h0m0s in")
		o.says(s.markLine(), 0)
		o.says("get K --timeout 0 -o json", 0, `"expires_in_seconds":259\d\d\d`)
	})
}

func TestTheToolDoesNotGuessDuringARollingDeploy(t *testing.T) {
	t.Parallel()
	onBothBrokers(t, func(t *testing.T, s fixture) {
		o := s.withoutFile(t)
		next := s.variant(t, "next.yaml", "key: keys", "key: keys, fingerprint: 'json:sum', retention: 72h")
		old := s.consume(t, "true")
		o.awaits("stuck", "exit code 0$")
		site := "http://" + call(t, o.env, append([]string{"serve", "--listen", "127.0.0.1:0"}, o.flags...)...).address(t)
		page := func() string { return visitor{T: t}.text(http.Get(site)) }
		next.consume(t, "true")
		const lacks = "different settings: fingerprint of topic .* json:sum in "
		o.awaits("stuck", lacks, "exit code 4$")
		o.says(s.markLine(), 2, "nothing was changed", lacks)
		o.says("audit", 4, lacks)
		o.says("doctor", 4, lacks)
		shows(t, page, lacks)
		s.withFile(t).says(s.markLine(), 2, lacks)
		next.withFile(t).says(s.markLine()+" --dry-run", 0)

		old.signal(t, syscall.SIGTERM)
		old.exits(t, 0)
		o.says(s.markLine(), 0)
		o.says("get K --timeout 0 -o json", 0, `"expires_in_seconds":259\d\d\d`)
		wait.Until(t, "the page has the new settings", func() bool { return !strings.Contains(page(), "different settings") })
	})
}

func TestACanaryWithOtherHarmlessSettingsRejectsNothing(t *testing.T) {
	t.Parallel()
	onBothBrokers(t, func(t *testing.T, s fixture) {
		canary := s.variant(t, "canary.yaml", "key: keys", "key: keys, retention: 72h, lease: 20s")
		o := s.withoutFile(t)
		s.consume(t, "exit 65")
		s.produce(t, "K", "--count", "2")
		o.awaitsDeadLetters(2)
		p := canary.consume(t, "exit 65")
		o.awaits("stats -o json", fmt.Sprintf(`/%d"`, p.Process.Pid))
		o.says("stuck", 1, "dedupctl replay", "dedupctl dismiss")
		o.says("dismiss K-1 -y --reason r", 0)
		s.withFile(t).says("replay K-2 --dry-run", 0)
		o.says("mark-done K-2 -y --reason r", 0)
		o.says("get K-2 --timeout 0 -o json", 0, `"expires_in_seconds":259\d\d\d`)
		o.awaits("doctor", "exit code 0$")
		o.awaits("audit --recheck 1ms", "exit code 0$")
	})
}

func TestGroupsThatShareAnApplicationKeepTheirDeadLetters(t *testing.T) {
	t.Parallel()
	onBothBrokers(t, func(t *testing.T, s fixture) {
		s = s.variant(t, "consumer.yaml", "store:", "application: shop\nstore:")
		shipping := s.variant(t, "shipping.yaml", "group: ", "group: shipping-")
		theirs := shipping.withoutFile(t)
		shipping.consume(t, "exit 65")
		s.produce(t, "K")
		theirs.awaitsDeadLetters(1)
		skipsK := []string{"key: keys", "key: keys, tags: other"}
		if strings.HasPrefix(s.read("consumer.yaml"), "kafka:") {
			skipsK = []string{"consume_from: first", "consume_from: last"}
		}
		s.variant(t, "billing.yaml", skipsK...).consume(t, "true")

		o := s.withoutFile(t)
		o.awaits("stuck", "Nothing is stuck", "also has open dead letters.*--group shipping-")
		o.says("dismiss --status dead -y --reason r", 1, "no matching open dead letter")
		o.says("mark-done --status dead -y --reason r", 1, "no matching record")
		o.says("replay --status dead -y --reason r", 1, "no matching open dead letter")
		for _, name := range []string{"K", "shop:" + s.topic + "::K"} {
			o.says("replay -y --reason r "+name, 1, "a dead letter from group shipping-")
		}
		o.says("stuck --application *", 1, "open dead letters: 1")
		theirs.says("dismiss K -y --reason r", 0, "1 of 1 changed")
	})
}

func TestAStoreThatNoConsumerHasUsedIsNeverFine(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	server := testserver.Redis(t)
	s = s.variant(t, "consumer.yaml", testserver.Shared(t, "DEDUP_TEST_REDIS"), server.Addr())
	o := s.withoutFile(t)
	consumer := s.consume(t, "true")
	o.awaits("stuck", "exit code 0$")
	const unknown = "no consumer of the group .* has used this store"
	for _, wrong := range []struct {
		name, application string
		changes           []string
	}{
		{"prefix", s.topic, []string{`prefix: "`, `prefix: "other`}},
		{"group", "other" + s.topic, []string{"group: ", "group: other"}},
		{"group of a used application", s.topic, []string{
			"group: ", "group: other", "store:", "application: " + s.topic + "\nstore:",
		}},
	} {
		t.Run("a file with topics and a wrong "+wrong.name, func(t *testing.T) {
			o := s.variant(t, "wrong.yaml", wrong.changes...).withFile(t)
			for _, command := range []string{"stuck", "get K --timeout 0", "ls", "stats", "audit", "doctor"} {
				matches(t, o.run(command), "no consumer of .* has (used|reported to) this store", "exit code [14]$")
			}
			o.says(strings.Replace(s.markLine(), s.topic, wrong.application, 1), 2, "nothing was changed", unknown)
		})
	}
	for _, wrong := range []string{"--group biling", "--prefix other:", "--namespace ns", "--redis redis://" + server.Addr() + "/1"} {
		for _, command := range []string{"stuck", "get K", "ls", "stats", "audit", "doctor"} {
			o.says(command+" "+wrong, 4, unknown)
		}
		o.says(s.markLine()+" "+wrong, 2, "nothing was changed", unknown)
	}
	onCall{t: t, flags: []string{"--redis", server.Addr(), "--prefix", "other:"}}.says(s.markLine(), 2, unknown)
	o.says("stuck --group biling", 4, "Known groups: --group "+s.topic)

	client := redis.NewClient(&redis.Options{Addr: server.Addr()})
	defer client.Close()
	check(t, client.FlushAll(t.Context()).Err())
	o.awaits(s.markLine(), "exit code 0$") // A running consumer saves its settings again.
	consumer.signal(t, syscall.SIGTERM)
	consumer.exits(t, 0)
	check(t, client.FlushAll(t.Context()).Err())
	o.says(s.markLine(), 2, unknown, "pass a configuration file that lists the topics")
	s.withFile(t).says(s.markLine(), 2, unknown, "add --force")
	s.withFile(t).says(s.markLine()+" --force", 0)
}

func TestAConsumerThatCannotStartDoesNotReplaceTheSettings(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	consumer := s.consume(t, "true")
	consumer.signal(t, syscall.SIGTERM)
	consumer.exits(t, 0)
	s.produce(t, "K")
	broken := s.variant(t, "broken.yaml", s.address, "127.0.0.1:1", "name: "+s.topic, "name: other")
	once(t, 1, "consume", "-c", broken.file, "--exec", "true")
	s.withoutFile(t).says("stuck", 1, "1 waiting in "+s.topic)
}

func TestAnAddressWithAPasswordIsNeverPrinted(t *testing.T) {
	t.Parallel()
	o := onCall{t: t, flags: []string{"--group", "g", "--redis", testserver.Shared(t, "DEDUP_TEST_REDIS")}}
	for _, flag := range []string{"--kafka u:4711@a:1", "--name-server http://u:4711@a:1", "--redis redis://:4711#x@a:1"} {
		if out := o.says("stuck "+flag, 2, "must be HOST:PORT"); strings.Contains(out, "4711") {
			t.Errorf("%s: the output has the password", flag)
		}
	}
}

// consumeOne runs a consumer of another client on a store until the test ends. It completes order K and dead-letters
// order D. It returns the consumer's log.
func consumeOne(t *testing.T, group string, records store.Store) *buffer {
	t.Helper()
	log := new(buffer)
	l, err := anylistener.New(group, records, func(context.Context, anylistener.Message, error) error { return nil },
		anylistener.Options{Key: key.Keys(), Policy: dedup.Policy{Retention: 72 * time.Hour},
			Logger: slog.New(slog.NewJSONHandler(log, nil))})
	check(t, err)
	check(t, l.Start(t.Context(), nil))
	t.Cleanup(func() { check(t, l.Close()) })
	for id, result := range map[string]error{"K": nil, "D": dedup.Permanent(errors.New("no"))} {
		m := anylistener.Message{Topic: "orders", Key: id, ID: id}
		check(t, l.Handle(t.Context(), m, func(context.Context) error { return result }))
	}
	return log
}

func TestTheToolOpensAStoreAsItsConsumersDo(t *testing.T) {
	t.Parallel()
	onRedis := func(t *testing.T, addresses []string, create func(redis.UniversalClient, redisstore.Options) (*redisstore.Store, error), o redisstore.Options) store.Store {
		client := redis.NewUniversalClient(&redis.UniversalOptions{Addrs: addresses})
		t.Cleanup(func() { _ = client.Close() }) // The test is over.
		s, err := create(client, o)
		check(t, err)
		return s
	}
	onMySQL := func(t *testing.T, create func(*sql.DB, mysqlstore.Options) (*mysqlstore.Store, error)) (*mysqlstore.Store, []string) {
		dsn := "root@tcp(" + testserver.SharedSQL(t) + ")/dedup"
		table := newTable(t, func() (*sql.DB, error) { return sql.Open("mysql", dsn) })
		db, err := sql.Open("mysql", dsn)
		check(t, err)
		t.Cleanup(func() { _ = db.Close() }) // The test is over.
		s, err := create(db, mysqlstore.Options{Table: table})
		check(t, err)
		check(t, s.Migrate(t.Context()))
		return s, []string{"--mysql", dsn, "--table", table}
	}
	works := func(o onCall) {
		o.awaits("get K", "done", "exit code 0$")
		if out := o.says("stuck", 1, "orders::D"); strings.Contains(out, "dedupctl replay") {
			o.t.Error("stuck suggests a replay, which cannot reach another client")
		}
		o.says("replay D -y --reason r", 2, "publish the message again")
		o.says("mark-done D -y --reason r", 0)
		o.says("get D", 0, `in 7[12]h`) // The consumer's retention is 72 hours.
		o.says("forget K --force -y --reason r", 0)
	}
	for name, test := range map[string]func(t *testing.T, group string){
		"Redis with a password, from variables": func(t *testing.T, group string) {
			address := testserver.Redis(t).Addr()
			consumeOne(t, group, onRedis(t, []string{address}, redisstore.New, redisstore.Options{Compact: 1000}))
			admin := redis.NewClient(&redis.Options{Addr: address})
			defer admin.Close()
			check(t, admin.Do(t.Context(), "ACL", "SETUSER", "oncall", "on", ">hunter2", "~*", "+@all").Err())
			flagged := onCall{t: t, flags: []string{"--group", group, "--redis", "redis://oncall:hunter2@" + address}}
			if out := flagged.awaits("stuck", "set DEDUP_STORE_REDIS_PASSWORD instead", "redis://oncall@"); strings.Contains(out, "hunter2") {
				t.Errorf("the output has the password:\n%s", out)
			}
			works(onCall{t: t, env: []string{
				"DEDUP_KAFKA_GROUP=" + group, "DEDUP_STORE_REDIS_ADDRS=redis://oncall@" + address,
				"DEDUP_STORE_REDIS_PASSWORD=hunter2",
			}})
		},
		"sentinels": func(t *testing.T, group string) {
			sentinels := testserver.Shared(t, "DEDUP_TEST_REDIS_SENTINEL")
			first, _, _ := strings.Cut(sentinels, ",")
			o := onCall{t: t, flags: []string{"--group", group}}
			o.says("stuck --redis "+first, 4, "DEDUP_STORE_REDIS_SENTINEL_MASTER_NAME")
			o.says("stuck --redis "+sentinels, 4, "DEDUP_STORE_REDIS_SENTINEL_MASTER_NAME")
			o.env = []string{"DEDUP_STORE_REDIS_SENTINEL_MASTER_NAME=" + testserver.Shared(t, "DEDUP_TEST_REDIS_MASTER")}
			o.says("stuck --redis "+sentinels, 4, "has used this store")
		},
		"one address of a cluster": func(t *testing.T, group string) {
			nodes := strings.Split(testserver.Shared(t, "DEDUP_TEST_REDIS_CLUSTER"), ",")
			consumeOne(t, group, onRedis(t, nodes, redisstore.New, redisstore.Options{Prefix: group + ":"}))
			works(onCall{t: t, flags: []string{"--group", group, "--redis", nodes[0], "--prefix", group + ":"}})
			listed := onCall{t: t, env: []string{"DEDUP_STORE_REDIS_ADDRS=" + strings.Join(nodes, ",")}}
			listed.says("get D --group "+group+" --prefix "+group+":", 0, "done")
		},
		"one address of a cluster that is a cache": func(t *testing.T, group string) {
			index, flags := onMySQL(t, mysqlstore.New)
			nodes := strings.Split(testserver.Shared(t, "DEDUP_TEST_REDIS_CLUSTER"), ",")
			cache := onRedis(t, nodes, redisstore.New, redisstore.Options{Prefix: group + ":"})
			records, err := layeredstore.New(index, cache, layeredstore.Options{})
			check(t, err)
			consumeOne(t, group, records)
			o := onCall{t: t, flags: append(flags, "--group", group)}
			for _, node := range nodes { // The settings are in MySQL, so no node redirects the tool's first reads.
				o.awaits("mark-done "+group+":orders::N --force -y --reason r --redis "+node, "exit code 0$")
				o.says("forget N --force -y --reason r --redis "+node, 0)
			}
		},
		"Redis that is shared with Java": func(t *testing.T, group string) {
			address := testserver.Redis(t).Addr()
			consumeOne(t, group, onRedis(t, []string{address}, redisstore.NewJavaCompatible, redisstore.Options{}))
			works(onCall{t: t, flags: []string{"--group", group, "--redis", address}})
		},
		"MySQL that is shared with Java": func(t *testing.T, group string) {
			records, flags := onMySQL(t, mysqlstore.NewJavaCompatible)
			consumeOne(t, group, records)
			works(onCall{t: t, flags: append(flags, "--group", group)})
		},
		"MySQL with a cache": func(t *testing.T, group string) {
			index, flags := onMySQL(t, mysqlstore.New)
			address := testserver.Redis(t).Addr()
			cache := onRedis(t, []string{address}, redisstore.New, redisstore.Options{Prefix: "cache:"})
			records, err := layeredstore.New(index, cache, layeredstore.Options{})
			check(t, err)
			consumeOne(t, group, records)
			o := onCall{t: t, flags: append(flags, "--group", group)}
			o.awaits("get K", "done", "exit code 0$")
			o.says("mark-done D -y --reason r", 2, "nothing was changed", "a Redis cache", "add --redis")
			o.says("get K --table wrong", 4, "wrong")
			onCall{t: t, flags: []string{"--group", group, "--redis", address}}.says("stuck", 4, "only a cache, add the database")
			check(t, records.Wait(t.Context()))
			const forget = "forget K --force -y --reason r"
			other := " --redis " + testserver.Shared(t, "DEDUP_TEST_REDIS")
			o.awaits("doctor"+other, "is not the cache")
			o.says(forget+other, 2, "nothing was changed", "is not the cache")
			o.flags = append(o.flags, "--redis", address)
			client := redis.NewClient(&redis.Options{Addr: address})
			defer client.Close()
			for _, name := range client.Keys(t.Context(), "*cache of*").Val() { // A restart loses the registration.
				check(t, client.Del(t.Context(), name).Err())
			}
			o.awaits(forget+" --dry-run", "exit code 0$")
			works(o)
			if cached, err := records.Cached(t.Context(), store.Key{Application: group, Topic: "orders", ID: "K"}); cached || err != nil {
				t.Errorf("got %v, %v, want the forgotten key gone from the cache", cached, err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, "ctl-"+store.NewOwner().String()[:12])
		})
	}
}
