package mysqlstore_test

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

func TestASweepCountsTheRowsOfAllItsStatements(t *testing.T) {
	t.Parallel()
	key := resultSet{{"a", "b", "c"}}
	const next = "61.62.63"
	for name, c := range map[string]struct {
		last    resultSet
		deletes []any
		want    store.SweepResult
		err     error
	}{
		"all succeed":     {key, []any{500, 499, 1}, store.SweepResult{Examined: 2000, Removed: 1000, Next: next}, nil},
		"one deadlocks":   {key, []any{1, errDeadlock, 1, 1}, store.SweepResult{Examined: 2000, Removed: 3, Next: next}, nil},
		"a row is locked": {key, []any{500, errLockWait}, store.SweepResult{Examined: 2000, Removed: 500, Next: next}, nil},
		"one fails":       {key, []any{500, errDiskFull}, store.SweepResult{Examined: 2000, Removed: 500}, errDiskFull},

		"another sweep empties the table": {nil, []any{0, 0, 0}, store.SweepResult{Examined: 1001}, nil},
	} {
		replies := script{
			"OFFSET 1999": {c.last}, "LIMIT 2000": {slices.Repeat(key, 1001)}, "COUNT": {resultSet{{0}}}, "DELETE": c.deletes,
		}
		onFake(t, name, replies, func(t *testing.T, f *fakeServer) {
			if got, err := f.s.Sweep(t.Context(), "", 2000); got != c.want || !errors.Is(err, c.err) {
				t.Errorf("got %+v, %v, want %+v, %v", got, err, c.want, c.err)
			}
			f.wantSent("DELETE", len(c.deletes))
		})
	}
}

func TestForgetDeletesAClaimThatEndsDuringTheCall(t *testing.T) {
	t.Parallel()
	released := resultSet{{"a", "b", "c", "RELEASED", "", 1, 0, 1000, 1000, 0, 0, 2000, 1000, false, ""}}
	onFake(t, "by a release", script{"DELETE": {0, 1}, "SELECT scope": {released}}, func(t *testing.T, f *fakeServer) {
		wantFailure(t, f.s.Forget(t.Context(), newKey()), failure{})
		f.wantSent("DELETE", 2)
	})
}

func TestHeartbeatIdentifiesItsServerOrCluster(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ variable, value, uuid, run string }{
		"one server":        {run: "7 db:3306"},
		"Galera is off":     {"wsrep_cluster_address", "gcomm://", "0000-00", "7 db:3306"},
		"Galera":            {"wsrep_cluster_address", "gcomm://", "0a1b-20", "0a1b-20"},
		"Group Replication": {"group_replication_group_name", "3c4d-50", "", "3c4d-50"},
	} {
		replies := script{
			"@@hostname":       {resultSet{{1234, "7", "db", "3306", 41, -5}}}, // The clock has gone back since a loss.
			"GLOBAL VARIABLES": {resultSet{{c.variable, c.value}}},
			"GLOBAL STATUS":    {resultSet{{"name", c.uuid}}},
			".STATISTICS": {resultSet{
				{"PRIMARY", true, "scope", true, true, nil},
				{"PRIMARY", true, "tag", true, true, nil},
				{"PRIMARY", true, "id", true, true, nil},
			}},
		}
		onFake(t, name, replies, func(t *testing.T, f *fakeServer) {
			got := sendHeartbeat(t, f.s, store.Heartbeat{Application: "app", Node: store.NewOwner(), Number: 42})
			want := store.HeartbeatReply{Server: "db:3306", Before: 41, Run: c.run, Time: time.UnixMicro(1234)}
			if got != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
			f.wantSent("SELECT fencing_token FROM `records` WHERE expire_time", 0)

			// The node applies heartbeat 42 between the first read and the locking one.
			replies["`records` WHERE expire_time"] = []any{resultSet{{42}}}
			f.play(replies)
			got = sendHeartbeat(t, f.s, store.Heartbeat{Application: "app", Node: store.NewOwner(), Number: 43})
			if got.Before != 42 {
				t.Errorf("got the previous number %d from a lagging node, want 42", got.Before)
			}
		})
	}
}

// It runs in real time, because fake time stops while the keep-alive timer waits for the connection.
func TestStatementEndsAfterClusterFailover(t *testing.T) {
	t.Parallel()
	f := &fakeServer{t: t, used: map[string]int{}, script: script{
		"UPDATE orders":    {silence{}},
		"@@hostname":       {resultSet{{1, "7", "first", "3306", 0, nil}}, resultSet{{2, "8", "second", "3306", 1, nil}}},
		"GLOBAL VARIABLES": {resultSet{{"group_replication_group_name", "3c4d-50"}}},
		".STATISTICS": {resultSet{
			{"PRIMARY", true, "scope", true, true, nil},
			{"PRIMARY", true, "tag", true, true, nil},
			{"PRIMARY", true, "id", true, true, nil},
		}},
	}}
	f.s = over(t, poolOver(t, mysqlstore.Connector(f)), "records")
	node := store.NewOwner()
	sendHeartbeat(t, f.s, store.Heartbeat{Application: "app", Node: node, Number: 1})
	ctx := contract.WithTxInfo(within(t, ample), contract.TxInfo{Lease: time.Second}) // It sends no keep-alive.
	err := f.transact(ctx, func(tx *sql.Tx) error {
		// The failover must be later than the transaction's last reply, even on a coarse clock.
		lastReply := time.Now()
		wait.Until(t, "the clock advances", func() bool { return time.Now().After(lastReply) })
		sendHeartbeat(t, f.s, store.Heartbeat{Application: "app", Node: node, Number: 2})
		return errorOf(tx.ExecContext(ctx, "UPDATE orders"))
	})
	if want := "the database failed over"; !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestMigrateLocksOnlyForUpgradeAndRestoresSession(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		replies                  script
		text                     string
		alters, releases, closed int
	}{
		"it succeeds":        {nil, "<nil>", 1, 1, 1},
		"there is no table":  {script{".TABLES": {resultSet{}}, "GET_LOCK": {errKilled}}, "<nil>", 0, 0, 1},
		"the lock is taken":  {script{"GET_LOCK": {resultSet{{0}}}}, "still migrating", 0, 0, 1},
		"strict mode fails":  {script{"STRICT": {errLockWait}}, "1205", 0, 1, 1},
		"it deadlocks once":  {script{"STRICT": {errDeadlock, 0}}, "<nil>", 1, 2, 2},
		"the upgrade fails":  {script{"ALTER": {errLockWait}}, "in: ALTER TABLE", 1, 1, 1},
		"the deadline comes": {script{"STRICT": {silence{}}}, "deadline", 0, 1, 3},
		"the release hangs":  {script{"STRICT": {errLockWait}, "DO ": {silence{}}}, "1205", 0, 1, 1},
	} {
		replies := javaTable("utf8")
		maps.Copy(replies, c.replies)
		onFake(t, name, replies, func(t *testing.T, f *fakeServer) {
			if err := openCompat(t, f.db, 0).Migrate(within(t, ample)); !strings.Contains(fmt.Sprint(err), c.text) {
				t.Errorf("got %v, want %s", err, c.text)
			}
			f.wantSent("ALTER TABLE", c.alters)
			f.wantSent("RELEASE_LOCK", c.releases)
			f.wantSent("disconnect", c.closed)
		})
	}
}

func TestCheckAcceptsSettingsUpToTheirLimits(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		settings  resultSet
		isolation string
		want      []string
	}{
		"at the limits": {resultSet{{"shop", true, false, 100_000}}, "READ-COMMITTED", []string{"table records"}},
		"beyond them": {resultSet{{nil, false, true, 99_999}}, "READ-UNCOMMITTED", []string{
			"DSN", "autocommit", "completion_type", "sql_select_limit", "tx_isolation",
			"table records",
		}},
	} {
		replies := script{"SELECT DATABASE()": {c.settings}, "SHOW VARIABLES": {resultSet{{"tx_isolation", c.isolation}}}}
		onFake(t, name, replies, func(t *testing.T, f *fakeServer) {
			var got []string
			for _, p := range problems(f.s.Check(t.Context())) {
				got = append(got, p.Field)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got problems with %q, want %q", got, c.want)
			}
		})
	}
}

// javaTable describes a table of the Java library whose columns all have one character set.
func javaTable(charset string) script {
	var columns resultSet
	for _, name := range []string{"application_name", "TOPIC", "tag", "msg_uniq_key", "status", "expire_time"} {
		columns = append(columns, []driver.Value{name, "varchar", 36, "varchar(9)", false, false, false, false, charset, 9})
	}
	return script{"GET_LOCK": {resultSet{{1}}}, ".TABLES": {resultSet{{"InnoDB", false}}}, ".COLUMNS": {columns}}
}

func TestAnUpgradeFirstConvertsTheKeysToUTF8(t *testing.T) {
	t.Parallel()
	for from, to := range map[string]string{
		"": "", "utf8": "", "utf8mb3": "", "utf8mb4": "", "ascii": "", "binary": "", "gbk": "utf8",
		"utf16": "utf8mb4", "utf16le": "utf8mb4", "utf32": "utf8mb4", "gb18030": "utf8mb4",
	} {
		onFake(t, "from "+from, javaTable(from), func(t *testing.T, f *fakeServer) {
			wantFailure(t, openCompat(t, f.db, 0).Migrate(t.Context()), failure{})
			if to == "" {
				f.wantSent("ALTER TABLE", 1)
				return
			}
			f.wantSent("ALTER TABLE", 2)
			f.wantSent("topic VARCHAR(9) CHARACTER SET "+to+" NOT NULL", 1)
		})
	}
}

func TestAFailedUpgradeBlamesLongKeysOnlyForTheirErrors(t *testing.T) {
	t.Parallel()
	const remedy = "LENGTH(tag) > 766 OR LENGTH(msg_uniq_key) > 766"
	for n, want := range map[uint16]string{1406: remedy, 1265: remedy, 1366: remedy, 1021: "in: ALTER TABLE"} {
		replies := javaTable("utf8")
		replies["ALTER"] = []any{&mysql.MySQLError{Number: n}}
		onFake(t, fmt.Sprint("error ", n), replies, func(t *testing.T, f *fakeServer) {
			wantMentions(t, openCompat(t, f.db, 0).Migrate(t.Context()), want)
		})
	}
}

func TestCheckSuggestsMigrateOnlyIfThatWouldAlterTheTable(t *testing.T) {
	t.Parallel()
	uniqueTag := resultSet{{"by_tag", true, "tag", true, true, nil}}
	for name, c := range map[string]struct {
		open    constructor
		indexes resultSet
		want    bool
	}{
		"our table with an obstacle":    {mysqlstore.New, uniqueTag, false},
		"our table without one":         {mysqlstore.New, nil, false},
		"a Java table with an obstacle": {mysqlstore.NewJavaCompatible, uniqueTag, false},
		"a Java table without one":      {mysqlstore.NewJavaCompatible, nil, true},
	} {
		replies := javaTable("utf8")
		replies[".STATISTICS"] = []any{c.indexes}
		replies["SELECT DATABASE()"] = []any{resultSet{{"shop", true, false, 1_000_000}}}
		replies["SHOW VARIABLES"] = []any{resultSet{{"tx_isolation", "READ-COMMITTED"}}}
		onFake(t, name, replies, func(t *testing.T, f *fakeServer) {
			s, err := c.open(f.db, mysqlstore.Options{})
			if err != nil {
				t.Fatal(err)
			}
			got := fmt.Sprint(s.Check(t.Context()))
			if strings.Contains(got, "call Migrate") != c.want || strings.Contains(got, "by_tag") != (c.indexes != nil) {
				t.Errorf("got %s, want any obstacle named, and Migrate suggested: %v", got, c.want)
			}
		})
	}
}

// A change here would hide the rows that running consumers have written.
func TestHeartbeatsAndMetadataAreStoredInScopeZero(t *testing.T) {
	t.Parallel()
	got := over(t, new(sql.DB), "records").Where(store.Key{Application: "a", ID: "b"})
	if want := "scope=X'0000000000000000' AND tag=X'61' AND id=X'62'"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAnInvalidArgumentIsNotAnErrorOfTheStore(t *testing.T) {
	t.Parallel()
	onFake(t, "and nothing is sent", nil, func(t *testing.T, f *fakeServer) {
		all := operations(t.Context(), f.s, store.Claim{})
		for _, err := range []error{
			all["claim"](), all["look up"](), all["load steps"](), all["heartbeat"](),
			f.s.PutMetadata(t.Context(), []store.Metadata{{}}),
		} {
			wantMentions(t, err, "mysqlstore: ")
			if !errors.Is(err, store.ErrInvalid) || errors.As(err, new(*store.Error)) {
				t.Errorf("got %v, want only ErrInvalid", err)
			}
		}
		f.wantSent("", 0)
	})
}
