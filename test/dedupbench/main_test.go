package main

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// TestMain lets the test binary act as a candidate's child process.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == workerCommand {
		os.Exit(run(context.Background(), os.Args[1:], os.Stdout, os.Stderr))
	}
	listener.LogTo(slog.New(slog.DiscardHandler))
	os.Exit(m.Run())
}

// runBenchmark runs a small benchmark. It returns the exit code, the row of each consumer
// without spaces, and the log.
func runBenchmark(t *testing.T, args ...string) (code int, rows map[string][]string, log string) {
	t.Helper()
	var out, errs bytes.Buffer
	args = append([]string{"consume", "-callbacks", "8", "-messages", "2000", "-reps", "1", "-dup", "20", "-time", "0"}, args...)
	code = run(t.Context(), args, &out, &errs)
	rows = map[string][]string{}
	for line := range strings.Lines(out.String()) {
		if cells := regexp.MustCompile(`\s*\|\s*`).Split(line, -1); len(cells) > 6 {
			rows[cells[5]] = cells[6:]
		}
	}
	return code, rows, errs.String()
}

func TestWithoutServersAConsumerThatRunsDuplicatesIsInvalid(t *testing.T) {
	tier.Require(t, tier.Full)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	code, rows, log := runBenchmark(t, "-namesrv", rmqtest.Start(t).NameServer(), "-store", "memory",
		"-contender", "again=DEDUPBENCH_CONTENDER=plain '"+self+"' "+workerCommand,
		"-contender", "broken=echo no luck >&2; exit 3")
	if code != 1 || rows["again"][rate] != "invalid" || rows["broken"][rate] != "invalid" {
		t.Errorf("got exit code %d and %v, want 1 and two invalid consumers", code, rows)
	}
	for _, want := range []string{"again is invalid: 400 runs beyond", "broken is invalid: exit status 3\n  no luck\n"} {
		if !strings.Contains(log, want) {
			t.Errorf("got\n%s\nwhich lacks %q", log, want)
		}
	}
	for _, name := range []string{plainName, oursName} {
		if row := rows[name]; row[rate] == "–" || row[toBaseline] == "–" || row[cpuTime] == "–" || row[p99] == "–" {
			t.Errorf("%s: figures are missing: %v", name, row)
		}
	}
}

// sharedStores returns the address of the shared server for each kind of store.
func sharedStores(t *testing.T) map[string]string {
	return map[string]string{
		inRedis: testserver.Shared(t, "DEDUP_TEST_REDIS"), inMySQL: testserver.SharedSQL(t),
		inPostgres: testserver.Shared(t, "DEDUP_TEST_POSTGRES"),
	}
}

func TestOnServersABatchSharesItsRoundTrips(t *testing.T) {
	for kind, address := range sharedStores(t) {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			code, rows, log := runBenchmark(t, "-namesrv", testserver.Shared(t, "DEDUP_TEST_NAMESRV"),
				"-store", kind, "-"+kind, address, "-batch", "4")
			if code != 0 || len(rows) != 5 { // with two lines of the head
				t.Fatalf("got exit code %d and %v, want 0 and three consumers\n%s", code, rows, log)
			}
			hand, err1 := strconv.ParseFloat(rows[handName][trips], 64)
			ours, err2 := strconv.ParseFloat(rows[oursName][trips], 64)
			pipelines := hand < 1.5
			if err1 != nil || err2 != nil || rows[plainName][trips] != "–" || pipelines != (kind == inRedis) || ours > 1.5 {
				t.Errorf("got %v, want none for plain, and under 1.5 with ours and with pipelines by hand", rows)
			}
		})
	}
}

// The first topic lasts for less than -time unless the machine stalls, so it has to grow.
func TestEveryConsumerWaitsForADistantStore(t *testing.T) {
	addresses := sharedStores(t)
	for kind, flags := range map[string][]string{
		inRedis: {"-contenders", "hand,intercepted", "-orderly", "-batch", "2"}, inMySQL: {"-contenders", "ours"},
		inPostgres: {"-contenders", "hand,ours", "-tx", "-pgxpool"},
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			code, rows, log := runBenchmark(t, append(flags, "-namesrv", testserver.Shared(t, "DEDUP_TEST_NAMESRV"),
				"-store", kind, "-"+kind, addresses[kind], "-distance", "10ms", "-dup", "0", "-messages", "100", "-time", "500ms")...)
			if code != 0 {
				t.Fatalf("got exit code %d, want 0\n%s", code, log)
			}
			for name := range strings.SplitSeq(flags[1], ",") {
				roundTrips := 2.0
				if name == interceptedName { // An ordered consumer claims a key while it records the previous success.
					roundTrips = 1
				}
				if added := number(strings.ReplaceAll(rows[name][p50], ",", "")); added < roundTrips*10_000 {
					t.Errorf("%s: got %v µs added, want at least %v round trips", name, added, roundTrips)
				}
			}
		})
	}
}

func TestTheInboxByHandSavesABatchInOneTransaction(t *testing.T) {
	addresses := sharedStores(t)
	for kind, dsn := range map[string]string{inMySQL: "interpolateParams=true", inPostgres: withoutTLS} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			code, rows, log := runBenchmark(t, "-namesrv", testserver.Shared(t, "DEDUP_TEST_NAMESRV"), "-store", kind,
				"-"+kind, addresses[kind], "-tx", "-batch", "8", "-messages", "800", "-dup", "5", "-contenders", "hand")
			if code != 0 || number(rows[handName][trips]) > 3.5 || !slices.Contains(rows[handName], dsn) {
				t.Errorf("got exit code %d and %v, want 0, fewer than 4 round trips, and %s\n%s", code, rows, dsn, log)
			}
		})
	}
}

func TestTransactionsTakePartWithAndWithoutLayers(t *testing.T) {
	code, rows, log := runBenchmark(t, "-namesrv", testserver.Shared(t, "DEDUP_TEST_NAMESRV"), "-store", "mysql",
		"-mysql", testserver.Shared(t, "DEDUP_TEST_MARIADB"), "-redis", testserver.Shared(t, "DEDUP_TEST_REDIS"),
		"-tx", "-messages", "400", "-contenders", "plain,ours,layered")
	if code != 0 || len(rows[layeredName]) < len(rows[oursName]) || rows[layeredName][redisCPU] == "–" {
		t.Errorf("got exit code %d and %v, want 0 and the time of Redis with layers\n%s", code, rows, log)
	}
}

func TestAFullTableLosesAsManyRecordsAsItGains(t *testing.T) {
	t.Parallel()
	server := testserver.SQL(t)
	var out, log bytes.Buffer
	code := run(t.Context(), []string{
		"full", "-store", "mysql", "-mysql", server.Addr(), "-prefill", "2500",
		"-time", "200ms", "-rate", "500", "-reps", "1", "-callbacks", "8", "-after-prefill", "true",
	}, &out, &log)
	rows := parseTable(out.String()).byConsumer("")
	if code != 0 {
		t.Fatalf("got exit code %d, want 0\n%s", code, &log)
	}
	for _, c := range []struct {
		consumer, column string
		low, high        float64
	}{
		{"ours-full", "bytes", 40, 1000}, {"ours-full", "removed", 1, 1000},
		{"ours-full", "× ours", 0.001, 1000}, {"ours", "MySQL µs", 1, 1e9},
	} {
		cell := strings.ReplaceAll(rows[c.consumer][c.column], ",", "")
		if got, err := strconv.ParseFloat(cell, 64); err != nil || got < c.low || got > c.high {
			t.Errorf("%s, %s: got %q, want %v to %v in\n%s", c.consumer, c.column, cell, c.low, c.high, &out)
		}
	}
}

func TestTrafficCountsLostAndRepeatedKeys(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		calls int // of the handler for each message
		want  string
	}{
		"skipped": {0, "3 keys were lost, and 0 ran again"},
		"once":    {1, ""},
		"twice":   {2, "0 keys were lost, and 3 ran again"},
	} {
		tr := new(traffic)
		tr.Batch = 3
		batch, _ := tr.nextBatch()
		for range c.calls {
			_, _ = each(tr.handle)(t.Context(), batch...) // it cannot fail
		}
		if err := tr.check(); (err != nil) != (c.want != "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func TestTheRecordsOfARunAreRemoved(t *testing.T) {
	for kind, address := range sharedStores(t) {
		t.Run(kind, func(t *testing.T) {
			id := store.NewOwner().String()
			s := workload{Store: kind, Redis: address, MySQL: address, Postgres: address, Prefix: "test:" + id, Table: "test_" + id, Callbacks: 1}
			v, err := openServers(t.Context(), s, false)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := openStore(t.Context(), s, new(roundTrips)); err != nil { // creates the table
				t.Fatal(err)
			}
			if v.redis != nil {
				if err := v.redis.Set(t.Context(), s.Prefix+"key", "done", time.Minute).Err(); err != nil {
					t.Fatal(err)
				}
			}
			v.removeRecords(s)
			if v.redis != nil && v.redis.Exists(t.Context(), s.Prefix+"key").Val() != 0 {
				t.Error("the key is still there")
			}
			if db := cmp.Or(v.mysql, v.postgres); db != nil && db.QueryRow("SELECT 1 FROM "+s.Table).Err() == nil {
				t.Error("the table is still there")
			}
		})
	}
}

func TestBadUseExitsWith2(t *testing.T) {
	t.Parallel()
	for want, args := range map[string][]string{
		"usage:": nil, "-speed": {"consume", "-speed", "1"}, "not for use by hand": {workerCommand},
		"-keys must be": {"full", "-keys", "odd"}, "-batch must be": {"full", "-redis", "h:1", "-batch", "0"},
		"ours-full needs": {"consume", "-store", "mysql", "-contenders", "ours-full"},
	} {
		var out, log bytes.Buffer
		if code := run(t.Context(), args, &out, &log); code != 2 || !strings.Contains(log.String(), want) {
			t.Errorf("%v: got exit code %d and %q, want 2 and %q", args, code, log.String(), want)
		}
	}
}

func TestEveryCommandAndPageOfTheToolIsMeasured(t *testing.T) {
	tier.Require(t, tier.Long)
	nameServer := testserver.Shared(t, "DEDUP_TEST_NAMESRV")
	stores := []string{"-redis", testserver.Shared(t, "DEDUP_TEST_REDIS"), "-mysql", testserver.SharedSQL(t)}
	tool := filepath.Join(t.TempDir(), "dedupctl")
	build := exec.Command("go", "build", "-ldflags=-s -w", "-o", tool, "../../cmd/dedupctl")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, output)
	}
	var out, log bytes.Buffer
	args := []string{"tool", "-namesrv", nameServer, "-dedupctl", tool, "-records", "400", "-factor", "1", "-timeout", "2m"}
	code := run(t.Context(), append(args, stores...), &out, &log)
	replays := regexp.MustCompile(`replay a tenth *\| *[\d,.]+ *\| *\d+ *\|`).FindAllString(out.String(), -1)
	if code != 0 || len(replays) != 2 || strings.Contains(out.String(), "over the limit") {
		t.Errorf("got exit code %d, want 0 and figures for both stores\n%s\n%s", code, &out, &log)
	}
}

func TestACommandThatFailsOrMissesASourceGetsNoFigure(t *testing.T) {
	op := &operator{incident: &incident{workload: workload{Messages: 390}, dead: 10, retrying: 10}}
	tasks := op.tasks(0)
	const found = `echo 'open dead letters: 10'; `
	for _, c := range []struct {
		task, script string
		fails        bool
	}{
		{"stuck", found + "exit 1", false},
		{"stuck", found + "exit 3", true},
		{"stuck", "exit 1", true},
		{"stuck", found + "echo 'dedupctl: the results are incomplete: no broker' >&2; exit 1", true},
		{"doctor", found + "echo 'some messages may be missing: no broker'; exit 1", true},
		{"ls", "exit 0", true},
		{"page: overview", "exit 0", true},
	} {
		tool := filepath.Join(t.TempDir(), "dedupctl")
		if err := os.WriteFile(tool, []byte("#!/bin/sh\n"+c.script), 0o700); err != nil {
			t.Fatal(err)
		}
		var log bytes.Buffer
		b := toolBench{log: &log}
		b.Timeout = time.Hour
		i := slices.IndexFunc(tasks, func(t task) bool { return t.name == c.task })
		if cells := b.measureTask(t.Context(), op, tool, tasks[i]); b.failed != c.fails || (cells[0] == "failed") != c.fails {
			t.Errorf("%s as %q: got %q, want a failure: %t\n%s", c.task, c.script, cells, c.fails, &log)
		}
	}
}
