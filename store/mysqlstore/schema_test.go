package mysqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// problems are those that err joins.
func problems(err error) (all []*store.Problem) {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, e := range joined.Unwrap() {
			all = append(all, problems(e)...)
		}
	} else if problem, ok := errors.AsType[*store.Problem](err); ok {
		all = append(all, problem)
	}
	return all
}

// Each change is a manual change to a table. Check's error includes the statement that fixes it.
func TestCheckSaysWhatIsWrongWithATableAndHowToRepairIt(t *testing.T) {
	t.Parallel()
	cases := map[string]struct{ change, problem string }{
		"too short a column":        {"MODIFY id VARBINARY(100) NOT NULL", "column id is varbinary(100) NOT NULL"},
		"nullable":                  {"MODIFY expire_time BIGINT NULL", "column expire_time is bigint"},
		"other type":                {"MODIFY expire_time DOUBLE NOT NULL", "column expire_time is double"},
		"unsigned":                  {"MODIFY retention_ms BIGINT UNSIGNED NOT NULL", "unsigned NOT NULL"},
		"too small a number":        {"MODIFY retention_ms INT NOT NULL", "column retention_ms is int"},
		"text that folds case":      {"MODIFY id VARCHAR(255) CHARACTER SET utf8 NOT NULL", "column id is varchar(255)"},
		"status as a text":          {"MODIFY status VARCHAR(16) CHARACTER SET utf8 NOT NULL", "column status is varchar"},
		"too short an owner":        {"MODIFY owner BINARY(8) NOT NULL", "column owner is binary(8)"},
		"not nullable":              {"MODIFY runs INT NOT NULL DEFAULT 0", "column runs is int"},
		"a status is missing":       {"MODIFY status ENUM('CONSUMING','CONSUMED') NOT NULL", "column status is enum"},
		"missing column":            {"DROP COLUMN runs", "column runs is missing"},
		"no primary key":            {"DROP PRIMARY KEY", "no primary key (scope, tag, id)"},
		"another primary key":       {"DROP PRIMARY KEY, ADD PRIMARY KEY (id)", "no primary key (scope, tag, id)"},
		"primary key of a prefix":   {"DROP PRIMARY KEY, ADD PRIMARY KEY (scope, tag, id(4))", "no primary key (scope, tag, id)"},
		"more in the primary key":   {"DROP PRIMARY KEY, ADD PRIMARY KEY (scope, tag, id, status)", "no primary key (scope, tag, id)"},
		"a counter as primary key":  {"DROP PRIMARY KEY, ADD n INT AUTO_INCREMENT PRIMARY KEY", "no unique key (scope, tag, id)"},
		"too small a counter":       {strings.Replace(addSurrogate, "BIGINT", "INT", 1), "would run out of values"},
		"a reordered unique key":    {"DROP PRIMARY KEY, " + addRowID + ", ADD UNIQUE KEY dedup_uniq_key (id, scope, tag)", "in that order"},
		"a colliding primary key":   {"DROP PRIMARY KEY, ADD PRIMARY KEY (id), ADD UNIQUE KEY (scope, tag, id)", "PRIMARY could make"},
		"harmless: a counter":       {"ADD n BIGINT AUTO_INCREMENT UNIQUE", ""},
		"another unique key":        {"ADD UNIQUE KEY `by ``id` (id)", "could make two records collide"},
		"unique prefix of the key":  {"ADD UNIQUE KEY prefix (scope, tag, id(8))", "its unique key prefix cannot replace"},
		"column without a default":  {"ADD COLUMN `my ``note` VARCHAR(20) NOT NULL", "with no default"},
		"MyISAM":                    {"ENGINE=MyISAM", "the engine is MyISAM"},
		"several things at once":    {"ENGINE=MyISAM, DROP COLUMN mark_of_nobody, DROP COLUMN data", "column data is missing"},
		"harmless: longer":          {"MODIFY id VARBINARY(300) NOT NULL", ""},
		"harmless: more columns":    {"ADD COLUMN remark VARCHAR(20), ADD COLUMN seen INT NOT NULL DEFAULT 0", ""},
		"harmless: more indexes":    {"ADD INDEX (status, expire_time)", ""},
		"harmless: BIGINT attempts": {"MODIFY attempts BIGINT NULL", ""},
	}
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		for name, c := range cases {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				s := migrated(t, db, mysqlstore.Options{})
				if strings.Contains(c.change, "mark_of_nobody") {
					executes(t, db, "ALTER TABLE %s ADD COLUMN mark_of_nobody INT", s.Table())
				}
				executes(t, db, "ALTER TABLE %s %s", s.Table(), c.change)
				wantRepairable(t, db, s, c.problem)
			})
		}
	})
}

// wantRepairable checks that Check and Migrate report a problem, and that the statements they suggest fix it when
// executed verbatim. Migrate then finds nothing to do.
func wantRepairable(t *testing.T, db *sql.DB, s *mysqlstore.Store, problem string) {
	t.Helper()
	err := s.Check(within(t, ample))
	if problem == "" {
		if err != nil {
			t.Fatalf("check: got %v, want nothing", err)
		}
		return
	}
	if err == nil || !strings.Contains(err.Error(), problem) {
		t.Fatalf("check: got %v, want something about %q", err, problem)
	}
	if problem != "it is missing" { // An ALTER TABLE could copy a large table at the start of every consumer.
		if got := s.Migrate(within(t, ample)); !reflect.DeepEqual(problems(got), problems(err)) {
			t.Fatalf("migrate: got %v, want no change and %v", got, err)
		}
	}
	for _, f := range problems(err) {
		_, statement, found := strings.Cut(f.Remedy, "run: ")
		if !found || f.Text == "" || f.Field != "table "+strings.Trim(s.Table(), "`") {
			t.Fatalf("got field %q, text %q, remedy %q, want the table and a statement", f.Field, f.Text, f.Remedy)
		}
		if _, err := db.Exec(statement); err != nil {
			t.Fatalf("%s: %v", statement, err)
		}
	}
	if err := s.Check(within(t, ample)); err != nil {
		t.Fatalf("check after the remedies: %v", err)
	}
	if plan, err := s.Plan(within(t, ample)); err != nil || len(plan) > 0 {
		t.Fatalf("plan after the remedies: got %q, %v, want none", plan, err)
	}
}

func TestThePlanRepairsATableAndKeepsItsRows(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		s := migrated(t, db, mysqlstore.Options{})
		all := requests(newKeys(20))
		claimsAll(t, s, all)
		for _, r := range all[:10] {
			completes(t, s, r.Key, r.Owner, time.Hour, store.Completed)
		}
		executes(t, db, "ALTER TABLE %s DROP COLUMN data, DROP COLUMN runs,"+
			" MODIFY id VARCHAR(200) CHARACTER SET utf8 NULL, DROP PRIMARY KEY, ENGINE=MyISAM", s.Table())
		plan, err := s.Plan(within(t, ample))
		if err != nil || len(plan) != 1 {
			t.Fatalf("plan: got %q, %v, want one statement", plan, err)
		}
		executes(t, db, "%s", plan[0])
		for i, r := range all {
			if i < 10 {
				wantState(t, s, r.Key, store.Done)
			} else {
				claims(t, s, r, 1) // its own claim again
			}
		}
		if err := s.Check(within(t, ample)); err != nil {
			t.Errorf("check: %v", err)
		}
	})
}

func TestMigrateKeepsThePrimaryKeyOfAJavaTable(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		s, err := mysqlstore.NewJavaCompatible(db, mysqlstore.Options{Table: table(t, db)})
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Migrate(within(t, ample)); err != nil {
			t.Fatal(err)
		}
		executes(t, db, "ALTER TABLE %s DROP INDEX uniq_key, ADD n BIGINT AUTO_INCREMENT PRIMARY KEY", s.Table())
		plan, err := s.Plan(within(t, ample))
		if err != nil || len(plan) != 1 || strings.Contains(plan[0], "PRIMARY") {
			t.Errorf("got %q, %v, want one statement that leaves the primary key alone", plan, err)
		}
		wantRepairable(t, db, s, "it has no unique key")
	})
}

// A statement that alters a table waits for every open transaction, even if it changes nothing:
// https://github.com/openobserve/openobserve/pull/13469.
func TestMigrateDoesNotWaitForTheTransactionsOnItsTable(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		s := migrated(t, pool(t, address, ""), mysqlstore.Options{})
		r := store.TxRequest{Key: newKey(), Owner: store.NewOwner(), Retention: time.Hour}
		_, err := s.Transact(within(t, ample), r, func(ctx context.Context, _ *sql.Tx, _ int) error { return s.Migrate(ctx) })
		if err != nil {
			t.Error(err)
		}
	})
}

func TestManyInstancesMayMigrateConcurrently(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		const instances = 8
		var stores []*mysqlstore.Store
		first := pool(t, address, "")
		name := table(t, first)
		for range instances {
			stores = append(stores, over(t, pool(t, address, ""), name))
		}
		for round := range 2 { // The second round has nothing to do.
			errs := make(chan error)
			for _, s := range stores {
				go func() { errs <- errors.Join(s.Migrate(within(t, ample)), claimAndComplete(s, newKey())) }()
			}
			for range stores {
				if err := <-errs; err != nil {
					t.Errorf("round %d: %v", round, err)
				}
			}
		}
		if n := number(t, first, "SELECT COUNT(*) FROM %s WHERE status <> 'METADATA'", name); n != 2*instances {
			t.Errorf("records: got %d, want %d", n, 2*instances)
		}
	})
}

func TestManualSchemaMatchesMigrate(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		for kind, open := range map[string]func(*sql.DB, mysqlstore.Options) (*mysqlstore.Store, error){
			"native": mysqlstore.New, "java": mysqlstore.NewJavaCompatible,
		} {
			var shown [2]string
			for i := range shown {
				name := table(t, db)
				s, err := open(db, mysqlstore.Options{Table: name})
				if err != nil {
					t.Fatal(err)
				}
				if i == 0 {
					executes(t, db, "%s", strings.TrimSuffix(strings.TrimSpace(s.Schema()), ";"))
				} else if err := s.Migrate(within(t, ample)); err != nil {
					t.Fatal(err)
				}
				var ignored string
				if err := db.QueryRow("SHOW CREATE TABLE "+name).Scan(&ignored, &shown[i]); err != nil {
					t.Fatal(err)
				}
				shown[i] = strings.ReplaceAll(shown[i], name, "t")
				if plan, err := s.Plan(within(t, ample)); err != nil || len(plan) > 0 {
					t.Errorf("%s: plan: got %q, %v, want none", kind, plan, err)
				}
			}
			if shown[0] != shown[1] {
				t.Errorf("%s: by hand:\n%s\nby Migrate:\n%s", kind, shown[0], shown[1])
			}
		}
	})
}

func TestCheckFindsAViewAndAMissingTable(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		s := migrated(t, db, mysqlstore.Options{})
		name := "view_" + store.NewOwner().String()
		executes(t, db, "CREATE VIEW %s AS SELECT * FROM %s", name, s.Table())
		t.Cleanup(func() { drop(t, db, "VIEW "+name) })
		found := problems(over(t, db, name).Check(within(t, ample)))
		if len(found) != 1 || found[0].Text != "it is a view" || found[0].Remedy == "" {
			t.Errorf("a view: got %v, want that it is one", found)
		}
		wantMentions(t, over(t, db, name).Migrate(within(t, ample)), "it is a view")
		wantRepairable(t, db, over(t, db, table(t, db)), "it is missing")
	})
}

func TestATableMayHaveANameInUpperCase(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		if number(t, db, "SELECT @@lower_case_table_names") != 0 {
			t.Skip("SKIPPED: this server ignores the case of table names, as is usual on macOS")
		}
		lower := table(t, db)
		var stores []*mysqlstore.Store
		for _, name := range []string{lower, strings.ToUpper(lower)} {
			s := over(t, db, name)
			t.Cleanup(func() { drop(t, db, "TABLE IF EXISTS "+name) })
			if err := s.Migrate(within(t, ample)); err != nil {
				t.Fatal(err)
			}
			if err := s.Check(within(t, ample)); err != nil {
				t.Errorf("check: %v", err)
			}
			stores = append(stores, s)
		}
		// One is broken, the other is not.
		executes(t, db, "ALTER TABLE %s DROP COLUMN runs", stores[0].Table())
		if err := stores[1].Check(within(t, ample)); err != nil {
			t.Errorf("check of %s beside %s: %v", stores[1].Table(), stores[0].Table(), err)
		}
		wantRepairable(t, db, stores[0], "column runs is missing")
	})
}

func TestCheckFindsSettingsThatWouldLoseRecords(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		name := strings.Trim(migrated(t, pool(t, address, ""), mysqlstore.Options{}).Table(), "`")
		isolation := isolationName(t, address)
		for what, c := range map[string]struct{ dsn, field, remedy string }{
			"autocommit off": {"/dedup?autocommit=0", "autocommit", "autocommit=1"},
			"few rows":       {"/dedup?sql_select_limit=100", "sql_select_limit", "sql_select_limit=1000000"},
			"chained":        {"/dedup?completion_type=1", "completion_type", "completion_type=0"},
			"no database":    {"/", "DSN", "/database"},
			"no isolation": {"/dedup?" + isolation + "=%27READ-UNCOMMITTED%27",
				isolation, "READ-COMMITTED"},
		} {
			found := problems(over(t, opened(t, "root@tcp("+address+")"+c.dsn), name).Check(within(t, ample)))
			if len(found) == 0 || found[0].Field != c.field || !strings.Contains(found[0].Remedy, c.remedy) {
				t.Errorf("%s: got %v, want one about %s with %s", what, found, c.field, c.remedy)
			}
		}
	})
}

func TestNewReportsAllProblemsTogether(t *testing.T) {
	t.Parallel()
	_, err := mysqlstore.New(nil, mysqlstore.Options{Table: "a b", Skew: -1})
	for _, want := range []string{"db is nil", "Options.Table", "Options.Skew"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want something about %s", err, want)
		}
	}
	for _, name := range []string{
		"a b", "a`b", "a;DROP TABLE t", "a'b", "a\"b", "a--b", "a/*b*/", "a\\b", "a\x00b", "ä", "a.b", "a\n", "123",
		strings.Repeat("a", 65), "\u202ea", "a%b",
	} {
		if _, err := mysqlstore.New(new(sql.DB), mysqlstore.Options{Table: name}); err == nil {
			t.Errorf("table %q: got no error", name)
		}
	}
	for _, name := range []string{"a", "_", "1a", "select", "T_Rocketmq_Dedup", strings.Repeat("a", 64)} {
		if _, err := mysqlstore.New(new(sql.DB), mysqlstore.Options{Table: name}); err != nil {
			t.Errorf("table %q: got %v", name, err)
		}
	}
}

func TestSkewIsOnlyForTheJavaFormatAndAtMostAnHour(t *testing.T) {
	t.Parallel()
	for skew, want := range map[time.Duration]struct{ native, java bool }{
		-1: {}, 0: {native: true, java: true}, 10 * time.Second: {java: true}, time.Hour: {java: true}, time.Hour + 1: {},
	} {
		o := mysqlstore.Options{Skew: skew}
		_, errNative := mysqlstore.New(new(sql.DB), o)
		_, errJava := mysqlstore.NewJavaCompatible(new(sql.DB), o)
		if (errNative == nil) != want.native || (errJava == nil) != want.java {
			t.Errorf("%v: got %v and %v, want it accepted by %+v", skew, errNative, errJava, want)
		}
	}
}

func TestMigrateGivesUpWhenItsContextEnds(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		s := over(t, db, table(t, db))
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		if err := s.Migrate(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want %v", err, context.Canceled)
		}
	})
}
