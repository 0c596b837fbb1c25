//go:build unix

package dedupctl

import (
	"database/sql"
	"errors"
	"net/http"
	"os"
	"os/signal"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// onKafka moves a fixture to the real Kafka.
func onKafka(t *testing.T, s fixture) fixture {
	address := testserver.Shared(t, "DEDUP_TEST_KAFKA")
	kafka, err := kadm.NewOptClient(kgo.SeedBrokers(address))
	if err == nil {
		defer kafka.Close()
		_, err = kafka.CreateTopic(t.Context(), 2, 1, nil, s.topic)
	}
	if err != nil {
		t.Fatal(err)
	}
	s.address = address
	_, rest, _ := strings.Cut(s.read("consumer.yaml"), "store:")
	s.write(t, "consumer.yaml", "kafka: {brokers: ['"+address+"'], group: "+s.topic+", consume_from: first}\nstore:"+rest)
	return s
}

func inNamespace(t *testing.T, s fixture) fixture {
	servers := []string{testserver.Shared(t, "DEDUP_TEST_NAMESRV")}
	wait.UntilSuccess(t, "create the topic", func() error {
		return rmqadmin.CreateTopic(t.Context(), s.topic, 2, servers, rmqadmin.Options{Namespace: "ns"})
	})
	return s.variant(t, "consumer.yaml", "rocketmq:", "rocketmq:\n  namespace: ns")
}

// variant is s with another configuration file.
func (s fixture) variant(t *testing.T, name string, changes ...string) fixture {
	s.file = s.write(t, name, strings.NewReplacer(changes...).Replace(s.read("consumer.yaml")))
	return s
}

// No index of a broker knows these keys. The body is long enough for RocketMQ's client to compress it.
func TestReplayFindsMessagesAndSendsThemToOneGroup(t *testing.T) {
	t.Parallel()
	for name, move := range map[string]func(*testing.T, fixture) fixture{"RocketMQ": inNamespace, "Kafka": onKafka} {
		for _, key := range []string{"json:no", "default"} {
			t.Run(name+", "+key, func(t *testing.T) {
				t.Parallel()
				s := move(t, newFixture(t, "key: keys", "key: "+key))
				s.consume(t, `no=$(cut -d'"' -f4); test -e fixed -o $no != x-K-3 || exit 65; echo $no >>got`)
				s.variant(t, "other.yaml", "group: ", "group: other-", "key: "+key, "key: default").consume(t, "echo >>other")
				s.produce(t, "K", "--count", "3", "--body", `{"no":"x-{key}"}`+strings.Repeat(" ", 5000))
				s.awaitKeys(t, "--status done", 2)
				s.awaitKeys(t, "--status dead", 1)
				s.write(t, "fixed", "")
				s.says(t, 0, "replay -y --reason=r --force --status done", "2 of 2 done")
				s.says(t, 0, "replay -y --reason=r --force --topic "+s.topic, "3 of 3 done; 2 of them not sent")
				s.awaitKeys(t, "--status done", 3)
				s.awaitKeys(t, "--status retrying", 0)
				s.awaitOutput(t, "doctor --verbose", `ok +group: the member count of \S+ is 1\b`, `ok +subscriptions`)

				first := strings.Fields(s.ctl(t, 0, "replay", "--force", "--status", "done", "--dry-run"))
				s.ctl(t, 0, "replay", "--force", first[0], "--message-id", first[2], "--depth", "1", "--dry-run")
				s.ctl(t, 1, "replay", "--force", first[0], "--message-id", "0@99", "--dry-run")
				wait.Until(t, "the other group has its three", func() bool { return len(s.read("other")) >= 3 })
				if got := strings.Join(sortedLines(s.read("got")), " "); got != "x-K-1 x-K-1 x-K-2 x-K-2 x-K-3" || len(s.read("other")) != 3 {
					t.Errorf("got %s, and %d in the other group", got, len(s.read("other")))
				}
			})
		}
	}
}

func TestTheDoctorFindsAGroupThatDisagrees(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.awaitOutput(t, "doctor", `warning +retry topic: .* does not exist`, `note +group: the member count of .* is 0\b`, `note +consumers`)
	s.consume(t, "true")
	twins := s.variant(t, "twins.yaml", "rocketmq:", "rocketmq:\n  instance_name: twin", "key: keys", "key: keys, tags: paid")
	twins.consume(t, "true")
	twins.consume(t, "true")
	s.awaitOutput(t, "doctor", `problem +group: the member count of .* is 3 \(client IDs: 2\)`, `problem +subscriptions: .*:paid`)
	s.ctl(t, 1, "doctor")
}

func TestTheDoctorFindsASilentBroker(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	b := rmqtest.Start(t)
	if err := b.CreateTopic("orders", 1); err != nil {
		t.Fatal(err)
	}
	const connectionsOfAGroup = 203
	b.DropReplies(connectionsOfAGroup, 100)
	fixture{file: file(t, strings.Replace(valid, "127.0.0.1:1", b.NameServer(), 1))}.awaitOutput(t, "doctor", `problem +broker`)
}

func TestTheDoctorFindsBadStoresAndSettings(t *testing.T) {
	t.Parallel()
	redis := testserver.Redis(t, "--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru", "--appendonly", "no")
	fixture{file: file(t, "store: {redis: {addrs: ['"+redis.Addr()+"']}}")}.awaitOutput(t, "doctor --verbose", "the broker address is required",
		`problem +redis`, `warning +eviction`, `warning +persistence`, `warning +replicas`, `ok +memory: .*maxmemory is 105 MB`,
		`ok +clock`, `ok +latency`)
	fixture{file: file(t, valid+"defaults: {retention: 1s}")}.awaitOutput(t, "doctor", `problem +configuration: .*retention`, `problem +redis`)
	fixture{file: file(t, "rocketmq: {group: g}\ntopics: [{name: t, lease: 1ms}]\nstore: {type: memory}")}.
		says(t, 1, "doctor", "topics[0].lease")
	fixture{file: file(t, valid)}.awaitOutput(t, "doctor", `problem +redis: Redis is down`, `problem +topic: the name server is down`)
	fixture{file: file(t, "store: {redis: {cluster: true, addrs: ["+testserver.Shared(t, "DEDUP_TEST_REDIS_CLUSTER")+"]}}")}.
		awaitOutput(t, "doctor --verbose", `(?s)(ok +clock.*){3}`)

	f, _, table, run := inMySQL(t)
	run("ALTER TABLE " + table + " DROP PRIMARY KEY")
	binlog := `warning +binlog: log_bin is false`
	if testserver.IsMySQL() { // Unlike MariaDB, MySQL 8 writes its binary log by default.
		binlog = `ok +binlog: log_bin is true`
	}
	fixture{file: f}.awaitOutput(t, "doctor --verbose", `problem +mysql: .*no primary key`, "ADD PRIMARY KEY", `ok +clock`,
		`ok +persistence`, "semi-synchronous replication is off", binlog)
}

// inMySQL is inUse with a table of its own, and a way to run statements.
func inMySQL(t *testing.T) (f string, s store.Store, table string, run func(string)) {
	address := testserver.SharedSQL(t)
	open := func() (*sql.DB, error) { return sql.Open("mysql", "root@tcp("+address+")/dedup") }
	table = newTable(t, open)
	f, s = inUse(t, "type: mysql, mysql: {address: '"+address+"', database: dedup, username: root, migrate: true, table: "+table+"}")
	return f, s, table, func(statement string) {
		db, err := open()
		if err == nil {
			defer db.Close()
			_, err = db.Exec(statement)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestAnAccountThatOnlyReadsIsEnoughForReading(t *testing.T) {
	t.Parallel()
	k := store.Key{Application: "g", Topic: "t", ID: "A1"}
	reads := func(f string, s store.Store, env ...string) {
		reportFirstStart(t, s)
		if _, err := contract.Single(s).Complete(t.Context(), k, store.NewOwner(), time.Hour); err != nil {
			t.Fatal(err)
		}
		for line, code := range map[string]int{
			"get A1": 0, "ls": 0, "stuck": 4, "stats": 0, "forget g:t::A1 --force -y --reason r": 1,
		} {
			call(t, env, append(strings.Fields(line), "-c", f)...).exits(t, code)
		}
		doctor := call(t, env, "doctor", "-c", f)
		doctor.exits(t, 4)
		matches(t, doctor.stdout.String(), `unknown +\w+: write access is not checked`)
		if got := doctor.stdout.String(); strings.Contains(got, "GRANT") {
			t.Errorf("got\n%s\nwant no advice to grant permissions", got)
		}
	}
	redis := testserver.Redis(t, strings.Fields(
		"--user oncall on >password ~dedup:* +ping +info +time +scan +get +pttl +hgetall +hmget +eval +evalsha")...)
	f, s := inUse(t, "redis: {addrs: ['"+redis.Addr()+"']}")
	reads(f, s, "DEDUP_STORE_REDIS_USERNAME=oncall", "DEDUP_STORE_REDIS_PASSWORD=password")

	f, s, table, run := inMySQL(t)
	user := table[:20] // MySQL allows 32 characters.
	run("CREATE USER " + user + "@'127.0.0.1' IDENTIFIED BY 'password'")
	defer run("DROP USER " + user + "@'127.0.0.1'")
	run("GRANT SELECT ON " + table + " TO " + user + "@'127.0.0.1'")
	reads(f, s, "DEDUP_STORE_MYSQL_USERNAME="+user, "DEDUP_STORE_MYSQL_PASSWORD=password")

	section, reader := inPostgres(t)
	f, s = inUse(t, "type: postgres, "+section)
	reads(f, s, reader)

	// An account that may write only one of the two tables is a consumer's account with a problem.
	user = regexp.MustCompile(`ctl_\w+`).FindString(reader)
	db := openPostgres(t, testserver.Shared(t, "DEDUP_TEST_POSTGRES"))
	if _, err := db.Exec("GRANT ALL ON " + user + ".inbox TO " + user); err != nil {
		t.Fatal(err)
	}
	doctor := call(t, []string{reader}, "doctor", "-c", f)
	doctor.exits(t, 1)
	matches(t, doctor.stdout.String(), `GRANT INSERT, UPDATE, DELETE ON \S+_metadata`)
}

// withDeadKeys returns the file of a store with so many dead keys of the application g.
func withDeadKeys(t *testing.T, n int) string {
	var keys []store.Key
	for i := range n {
		keys = append(keys, store.Key{Application: "g", Topic: "t", ID: strconv.Itoa(i)})
	}
	return withDead(t, keys...)
}

// withDead returns the file of a store in which these keys are dead.
func withDead(t *testing.T, keys ...store.Key) string {
	f, s := inUse(t, "type: sqlite, sqlite: {file: '"+t.TempDir()+"/records.db'}")
	for _, k := range keys {
		c := store.Claim{Key: k, Owner: store.NewOwner(), Lease: time.Minute, AttemptRetention: time.Hour}
		_, err := contract.Single(s).Claim(t.Context(), c)
		err = errors.Join(err, status.SaveDeadLetters(t.Context(), s, status.Failure{Key: c.Key}))
		if err = errors.Join(err, contract.Single(s).DeadLetter(t.Context(), c.Key, c.Owner, time.Hour)); err != nil {
			t.Fatal(err)
		}
	}
	return f
}

func TestATypoMarksNothingAsDone(t *testing.T) {
	t.Parallel()
	s := newFixture(t, "key: keys", "key: keys, tags: paid || sent")
	markDone := func(s fixture, code int, key string, more ...string) {
		s.ctl(t, code, append([]string{"mark-done", strings.ReplaceAll(key, "OWN", s.topic), "-y", "--reason=r"}, more...)...)
	}
	for key, code := range map[string]int{"x:OWN:paid:1": 2, "OWN:x:paid:1": 2, "OWN:OWN:x:1": 2, "OWN:OWN:sent:1": 0} {
		markDone(s, code, key, "--force") // No consumer has used the store.
	}
	broken := s.variant(t, "broken.yaml", "lease:", "retention: 720h, leese:")
	markDone(broken, 2, "OWN:OWN:paid:1", "--force")
	markDone(broken, 0, "OWN:OWN:paid:1", "--force", "--retention=720h")
}

func TestAnIDWithSeveralKeysIsRejected(t *testing.T) {
	t.Parallel()
	payment := store.Key{Application: "g", Topic: "payments", ID: "A42"}
	refund := store.Key{Application: "g", Topic: "refunds", ID: "A42"}
	s := fixture{file: withDead(t, payment, refund)}
	const flags = " A42 --application g -y --reason r"
	for _, command := range []string{"forget", "release", "mark-done", "mark-done --status dead"} {
		s.says(t, 2, command+flags, "instead of the ID\n  g:payments::A42 (dead)\n  g:refunds::A42 (dead)")
	}
	s.says(t, 0, "mark-done --topic refunds"+flags, "1 of 1 changed")
	s.says(t, 0, "mark-done --topic payments"+flags, "g:payments::A42 was=dead")
}

func TestStuckShowsApplicationIfFileOmitsIt(t *testing.T) {
	t.Parallel()
	fixture{file: withDeadKeys(t, 1)}.awaitOutput(t, "stuck --application g", `dismiss .* --application g `)
}

func TestAChangeOfManyKeysPrintsProgressAndASummary(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	f := withDeadKeys(t, 60)
	state := t.TempDir()
	run := func(code int, state, line string) string {
		t.Helper()
		p := call(t, []string{"XDG_STATE_HOME=" + state}, append(strings.Fields(line), "--application", "g", "-c", f)...)
		p.exits(t, code)
		return p.stderr.String() + p.stdout.String()
	}
	wantLines := func(got string, least, most int, pattern string) {
		t.Helper()
		matches(t, got, pattern)
		if n := strings.Count(got, "\n"); n < least || n > most {
			t.Errorf("got\n%s\nwant %d to %d lines", got, least, most)
		}
	}
	const markDead = "mark-done --status dead --reason r"
	wantLines(run(0, state, markDead+" --dry-run"), 1, 10, `60 × would be changed\n(  g:.*\n){3}  and 57 more`)
	wantLines(run(0, state, markDead+" --dry-run --verbose"), 60, 70, "60 of 60 would")
	wantLines(run(0, state, markDead+" --dry-run -o json"), 60, 70, `({"key".*\n){60}`)
	if question := run(2, state, markDead); strings.Contains(question, "step") {
		t.Errorf("got\n%s\nwant no word about steps", question)
	}
	wantLines(run(0, state, markDead+" -y --rate 20"), 1, 15, `(?s)logged in .*mark-done: at \d+ of 60.*60 of 60 changed`)
	if log := (fixture{dir: state}).read("dedupctl/changes.log"); strings.Count(log, `"action":"mark-done"`) != 60 {
		t.Errorf("got the change log\n%s\nwant 60 changes", log)
	}
	wantLines(run(1, state, "mark-done --status done --reason r -y"), 1, 10, "60 × it is already done")

	f = withDeadKeys(t, 20)
	wantLines(run(0, f, markDead+" -y"), 20, 35, `(?s)logging each change here(.*dedup: change){20}`) // A file cannot be a folder.
}

func TestAClosedTerminalOrPipeLeavesNoKeyHalfChanged(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	s := fixture{file: withDeadKeys(t, 100)}
	markDone := strings.Fields("mark-done --application g --status dead -y --reason r -o json -c " + s.file)
	if !signal.Ignored(syscall.SIGHUP) { // or the tool would inherit that
		p := call(t, nil, append(markDone, "--rate", "2")...)
		p.says(t, "mark-done: at ")
		p.signal(t, syscall.SIGHUP)
		p.exits(t, 1)
		p.says(t, "of 100 changed")
	}
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	reader.Close()
	p := prepare(markDone)
	p.Stdout = writer
	p.start(t)
	p.exits(t, 0)
	s.awaitKeys(t, "--status dead --application g", 0)
	s.awaitKeys(t, "--status retrying --application g", 0)
	s.awaitKeys(t, "--status running --application g", 0)
}

func TestLogMetricsToolAndPageShowOneNumber(t *testing.T) {
	t.Parallel()
	s := newFixture(t, "store: {", "store: {mysql: {password: never-shown}, ")
	consumer := s.consume(t, "sleep 0.2", "--metrics", "127.0.0.1:0")
	s.produce(t, "K", "--count", "40", "--resend", "50")
	v := visitor{t, "http://" + call(t, nil, "serve", "-c", s.file, "--listen", "127.0.0.1:0").address(t)}
	s.awaitOutput(t, "stats -o json", `"ran":40,.*"duplicates_prevented":20`)
	shows(t, v.overview, `Duplicates prevented<dd>20<`)
	shows(t, func() string { return v.text(http.Get("http://" + consumer.address(t) + "metrics")) },
		`dedup_duplicates_prevented_total\{.*\} 20\n`, `dedup_running\{`)
	consumer.signal(t, syscall.SIGTERM)
	consumer.says(t, "duplicates=20")

	got := v.text(http.Get(v.site + "configuration"))
	if strings.Contains(got, "never-shown") || !strings.Contains(got, "<dt>store.type<dd>redis") {
		t.Errorf("got %s, want the consumer's settings without a secret", got)
	}
}
