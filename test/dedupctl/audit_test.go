//go:build unix

package dedupctl

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// audits repeats an audit until it prints all the patterns, because consumers commit their offsets late.
func (s fixture) audits(t *testing.T, patterns ...string) {
	t.Helper()
	shows(t, func() string {
		out, _ := exec.Command(binary, "audit", "-c", s.file, "--recheck=1ms", "--list=all", "--verbose").CombinedOutput()
		return string(out) // The exit code is not final yet.
	}, patterns...)
}

// auditedStore opens the store of the file, and returns it with the application of the keys.
func (s fixture) auditedStore(t *testing.T) (_ store.Store, application string) {
	t.Helper()
	c, err := config.Load(s.file)
	if err != nil {
		t.Fatal(err)
	}
	records, closeRecords, err := open.Store(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = closeRecords() }) // nothing is left to lose
	return records, c.KeyApplication()
}

// removeRecord makes a message look as if the group had skipped it.
func (s fixture) removeRecord(t *testing.T, id string) {
	t.Helper()
	records, application := s.auditedStore(t)
	if err := records.Forget(t.Context(), store.Key{Application: application, Topic: s.topic, ID: id}); err != nil {
		t.Fatal(err)
	}
}

func TestAnAuditListsUnaccountedMessagesForReplay(t *testing.T) {
	t.Parallel()
	onEveryBroker(t, func(t *testing.T, s fixture) {
		s.produce(t, "K", "--count=4")
		s.consume(t, `test $DEDUP_KEY != bad || exit 65; echo $DEDUP_KEY >>got`)
		s.audits(t, "done: +4")
		s.ctl(t, 0, "audit")

		s.removeRecord(t, "K-2")
		s.audits(t, "unaccounted .*:K-2 ", "unaccounted: +1", "done: +3")
		otherKey := s.variant(t, "other.yaml", "key: keys", "key: default")
		matches(t, otherKey.withFile(t).run("audit --recheck=1ms"), "the consumers' settings conflict", "unaccounted: +1")
		list := s.write(t, "audit.json", s.ctl(t, 1, "audit", "--recheck=1ms", "-o=json"))
		edited := s.write(t, "edited.json", strings.ReplaceAll(s.read("audit.json"), ":K-2", ":K-9"))
		s.says(t, 1, "audit --recheck=1ms", "rollback")
		s.says(t, 1, "audit --recheck=1ms -o=json", "rollback")
		s.says(t, 2, "replay -y --reason=r --from "+list, "--never-ran")
		s.says(t, 0, "replay --dry-run --from "+list, "the replay itself would be rejected")
		indented := s.write(t, "indented.json", inUTF16(strings.ReplaceAll(s.read("audit.json"), `,"`, ",\r\n  \"")))
		s.says(t, 0, "replay --dry-run --from "+indented, "1 of 1 would be changed")
		s.says(t, 1, "replay -y --reason=r --lost --from "+list, "contains no lost messages")
		lost := s.write(t, "lost.json", strings.Replace(s.read("audit.json"), "{", `{"lost":true,`, 1))
		s.says(t, 2, "replay -y --reason=r --lost --from "+lost, "this store has no transactions")
		s.says(t, 1, "replay -y --reason=r --never-ran --from "+edited, "0 of 1 done")
		s.says(t, 0, "replay -y --reason=r --never-ran --from "+list, "1 of 1 done")
		s.says(t, 0, "replay -y --reason=r --never-ran --force --from "+list, "already done")
		matches(t, s.ctl(t, 0, "audit", "-o=json"), `^{"done":4,.*"cannot_tell":0,"unaccounted":0,`)
		if got := s.read("got"); strings.Count(got, "K-2") != 2 || strings.Count(got, "K-") != 5 {
			t.Errorf("got the runs %q, want only K-2 twice", got)
		}

		s.produce(t, "bad")
		s.audits(t, "dead .*:bad ", "dead: +1")
		s.ctl(t, 1, "audit")
	})
}

func TestAnAuditTakesTheTagsFromTheConsumers(t *testing.T) {
	t.Parallel()
	s := inNamespace(t, newFixture(t, "key: keys", "key: keys, key_without_tag: true"))
	s.produce(t, "A", "--tag=created")
	s.produce(t, "B", "--tag=已付")
	s.variant(t, "paid.yaml", "key: keys", "key: keys, tags: 已付").consume(t, "true")
	s.audits(t, "filtered .*:A ", "done .*:B ")
	s.removeRecord(t, "B")
	s.audits(t, "filtered .*:A ", "unaccounted .*:B ")
}

func TestAnAuditOnlyReadsEveryKindOfStore(t *testing.T) {
	t.Parallel()
	const unaccounted = "unaccounted .*:K-2 "
	audit := func(t *testing.T, s fixture, want string, account ...string) {
		s.produce(t, "K", "--count=3")
		s.consume(t, "true")
		s.audits(t, "done: +3")
		s.removeRecord(t, "K-2")
		s.audits(t, want)
		p := call(t, account, "audit", "-c", s.file, "--recheck=1ms", "--list=all")
		<-p.ended
		matches(t, p.stdout.String(), want, "done: +2")
	}
	for name, c := range map[string]struct{ option, want string }{
		"Redis":            {"", unaccounted},
		"compact Redis":    {"compact: 1000, ", unaccounted},
		"shared with Java": {"java_compatible: true, ", "cannot_tell .*:K-2 .*Java"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			redis := testserver.Redis(t, strings.Fields(
				"--user oncall on >password ~* +ping +info +time +scan +get +pttl +hgetall +hmget +eval +evalsha")...)
			s := newFixture(t, "REDIS", redis.Addr(), `prefix: "OWN:", `, c.option)
			audit(t, s, c.want, "DEDUP_STORE_REDIS_USERNAME=oncall", "DEDUP_STORE_REDIS_PASSWORD=password")
		})
	}
	t.Run("MySQL", func(t *testing.T) {
		t.Parallel()
		_, _, table, run := inMySQL(t)
		user := table[:20] // MySQL allows 32 characters.
		run("CREATE USER " + user + "@'127.0.0.1' IDENTIFIED BY 'password'")
		defer run("DROP USER " + user + "@'127.0.0.1'")
		run("GRANT SELECT ON " + table + " TO " + user + "@'127.0.0.1'")
		s := newFixture(t, "store: {", "store: {type: mysql, mysql: {address: '"+testserver.SharedSQL(t)+
			"', database: dedup, username: root, table: "+table+"}} #")
		audit(t, s, unaccounted, "DEDUP_STORE_MYSQL_USERNAME="+user, "DEDUP_STORE_MYSQL_PASSWORD=password")
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		t.Parallel()
		section, reader := inPostgres(t)
		audit(t, newFixture(t, fixtureStore, "store: {type: postgres, "+section+"}"), unaccounted, reader)
	})
	t.Run("Redis in front of SQLite", func(t *testing.T) {
		t.Parallel()
		audit(t, newFixture(t).withLayers(t, "redis"), unaccounted)
	})
}

func TestKafkaRecordsThatCannotBeSeenAreReported(t *testing.T) {
	t.Parallel()
	s := onKafka(t, newFixtureWithoutTopic(t, "", nil))
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	connect := func(more ...kgo.Opt) *kgo.Client {
		client, err := kgo.NewClient(append(more, kgo.SeedBrokers(s.address), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
		must(err)
		t.Cleanup(client.Close)
		return client
	}
	send := func(client *kgo.Client, partition int32, at time.Time) {
		must(client.ProduceSync(t.Context(), &kgo.Record{Topic: s.topic, Partition: partition, Key: []byte("K"), Timestamp: at}).FirstErr())
	}
	client := connect(kgo.TransactionalID(s.topic), kgo.TransactionTimeout(10*time.Minute))
	must(client.BeginTransaction())
	send(client, 0, time.Now().Add(-10*time.Minute))
	matches(t, s.ctl(t, 4, "audit", "-o=json"), "blocked by an open transaction")
	s.awaitOutput(t, "stuck", "blocked by an open transaction")

	// Neither a transaction marker nor a recent open transaction is a reason for doubt.
	must(client.EndTransaction(t.Context(), kgo.TryCommit))
	must(client.BeginTransaction())
	send(client, 0, time.Now())
	// The audit counts the one record, and lacks nothing but a consumer.
	matches(t, s.ctl(t, 4, "audit", "-o=json"), `"cannot_tell":1,`, `"unseen":\["no consumer of the group[^"]*"\]`)

	send(connect(), 1, time.UnixMilli(-1))
	matches(t, s.ctl(t, 4, "audit", "-o=json"), "no valid timestamps")
}

func TestAnAuditRejectsWrongFlags(t *testing.T) {
	t.Parallel()
	s := newFixtureWithoutTopic(t, "127.0.0.1:1", nil)
	for _, flag := range []string{"--since=0s", "--recheck=0s", "--rate=-1", "--list=lost", "--topic=x", "--application=*"} {
		s.ctl(t, 2, "audit", flag)
	}
	matches(t, s.ctl(t, 4, "audit"), "incomplete")
}

func TestAnAuditCountsEachAmongManyMessages(t *testing.T) {
	parallelUnlessMeasured(t)
	onEveryBroker(t, func(t *testing.T, s fixture) {
		measuring.Lock()
		defer measuring.Unlock()
		n := manyMessages()
		s = s.variant(t, "consumer.yaml", testserver.Shared(t, "DEDUP_TEST_REDIS"), testserver.Redis(t).Addr())
		s.fill(t, n, func(i int) (key, body string) { return "K", fmt.Sprintf(`{"no":"order-%d","note":"%100s"}`, i, "") })
		records, _ := s.auditedStore(t)
		for from := 0; from < n; from += 500 {
			batch := make([]store.Settlement, min(500, n-from))
			for i := range batch {
				k := store.Key{Application: s.topic, Topic: s.topic, ID: fmt.Sprint("order-", from+i)}
				batch[i] = store.Settlement{Key: k, Owner: store.NewOwner(), End: store.Complete, Retention: time.Hour}
			}
			records.Settle(t.Context(), batch) // A failure shows in the audit.
		}
		plain := s.plainRate(t, n)
		matches(t, s.measure(t, n, plain, 0, "audit", "-c", s.file), fmt.Sprintf("done: +%d\n", n))
		if plain == 0 || n < 200_000 {
			return
		}

		// The plain consumer has committed its messages without records, which takes the most memory.
		group := s.topic + "-plain"
		err := errors.Join(
			status.SaveHistory(t.Context(), records, group, map[string]status.AuditSettings{s.topic: {Key: "json:no", Retention: time.Hour}}),
			records.PutMetadata(t.Context(), []store.Metadata{status.FirstStart(group, s.topic, nil)}))
		if err != nil {
			t.Fatal(err)
		}
		s = s.variant(t, "plain.yaml", "group: "+s.topic, "group: "+group)
		matches(t, s.measure(t, n, 0, 1, "audit", "-c", s.file, "--recheck=1ms", "--list=dead"), "unaccounted: +100000\n", "too many")
	}, "key: keys", "key: json:no")
}
