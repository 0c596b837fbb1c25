package mysqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// password must never be seen in an error.
const password = "s3cr3t-pa55word"

// user creates a user with the given privileges on a table until the test ends, and returns a pool for that user.
func user(t *testing.T, root *sql.DB, address, privileges, on string) *sql.DB {
	t.Helper()
	name := "u" + store.NewOwner().String()[:12]
	executes(t, root, "CREATE USER '%s'@'127.0.0.1' IDENTIFIED BY '%s'", name, password)
	t.Cleanup(func() { executes(t, root, "DROP USER '%s'@'127.0.0.1'", name) })
	executes(t, root, "GRANT %s ON %s TO '%s'@'127.0.0.1'", privileges, on, name)
	return opened(t, name+":"+password+"@tcp("+address+")/dedup")
}

func opened(t testing.TB, dsn string) *sql.DB {
	t.Helper()
	connector, err := mysql.MySQLDriver{}.OpenConnector(dsn)
	if err != nil {
		t.Fatal(err)
	}
	db := sql.OpenDB(mysqlstore.Connector(connector))
	t.Cleanup(func() { _ = db.Close() }) // nothing is left to lose
	return db
}

// over is a store over db for a table that is there already, or is not.
func over(t testing.TB, db *sql.DB, table string) *mysqlstore.Store {
	t.Helper()
	s, err := mysqlstore.New(db, mysqlstore.Options{Table: table})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestAUserWithoutPermissionsGetsAClearError(t *testing.T) {
	tier.Require(t, tier.Full) // It creates accounts on the server.
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		root := pool(t, address, "")
		owner := migrated(t, root, mysqlstore.Options{})
		name := strings.Trim(owner.Table(), "`")
		s := over(t, user(t, root, address, "SELECT", "dedup."+name), name)

		held := requests(newKeys(4))
		claimsAll(t, owner, held)
		everyStepOf(t, s, held, store.NotRetryable, "INSERT command denied", "UPDATE command denied", "locking clause")
		err := s.Check(within(t, ample))
		fails(t, "check", err, store.NotRetryable)
		if !strings.Contains(err.Error(), "INSERT, UPDATE command denied to user") {
			t.Errorf("check: got %v, want it to mention the missing privilege", err)
		}
		missing := over(t, user(t, root, address, "SELECT, INSERT, UPDATE, DELETE", "dedup.*"), table(t, root))
		fails(t, "migrate without CREATE", missing.Migrate(within(t, ample)), store.NotRetryable)
		minimal := over(t, user(t, root, address, "SELECT, INSERT, UPDATE, DELETE", "dedup."+name), name)
		if err := minimal.Check(within(t, ample)); err != nil {
			t.Errorf("check with the documented privileges: %v", err)
		}
		sendHeartbeat(t, minimal, store.Heartbeat{Application: "billing", Node: store.NewOwner(), Number: 1})
		executes(t, root, "UPDATE %s SET expire_time = 1 WHERE tag = 'paid'", owner.Table())
		if swept, err := minimal.Sweep(within(t, ample), "", 100); err != nil || swept.Removed < len(held) {
			t.Errorf("sweep with the documented privileges: got %+v, %v, want %d rows", swept, err, len(held))
		}
		if err := minimal.Migrate(within(t, ample)); err != nil {
			t.Errorf("migrate of an up-to-date table, without the privileges to alter it: %v", err)
		}
	})
}

// everyStep wants every call to fail with a class, in words that the error has.
func everyStep(t *testing.T, s *mysqlstore.Store, class store.ErrorClass, words ...string) {
	t.Helper()
	everyStepOf(t, s, requests(newKeys(4)), class, words...)
}

// everyStepOf is everyStep for four given claims.
func everyStepOf(t *testing.T, s *mysqlstore.Store, held []store.Claim, class store.ErrorClass, words ...string) {
	t.Helper()
	k := held[0].Key
	token := held[0].Owner
	_, claim := contract.Single(s).Claim(within(t, ample), request(k, token))
	_, complete := contract.Single(s).Complete(within(t, ample), k, token, time.Hour)
	_, fence := contract.Single(s).FencingToken(within(t, ample), k, token)
	for what, err := range map[string]error{
		"claim": claim, "complete": complete, "fence": fence,
		"save steps":          s.SaveSteps(within(t, ample), k, token, store.NewSteps(1, "")),
		"release":             contract.Single(s).Release(within(t, ample), k, token, true),
		"dead letter":         contract.Single(s).DeadLetter(within(t, ample), k, token, time.Hour),
		"renew":               contract.Single(s).Renew(within(t, ample), k, token),
		"claim of a batch":    claimMany(within(t, ample), s, requests(newKeys(3)))[2].Err,
		"release of a batch":  settleMany(within(t, ample), s, settlements(held))[3].Err,
		"complete of a batch": settleMany(within(t, ample), s, settlements(held))[2].Err,
	} {
		fails(t, what, err, class)
		said := len(words) == 0
		for _, w := range words {
			said = said || strings.Contains(err.Error(), w)
		}
		if !said || strings.Contains(err.Error(), password) {
			t.Errorf("%s: got %v, want it to say one of %q", what, err, words)
		}
	}
}

func TestAServerThatRejectsTheStoreIsNotRetryable(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		root := pool(t, address, "")
		name := strings.Trim(migrated(t, root, mysqlstore.Options{}).Table(), "`")
		closed := pool(t, address, "")
		closed.Close()
		for what, c := range map[string]struct {
			db    *sql.DB
			table string
			words []string // one of them
		}{
			"wrong password":   {opened(t, "root:"+password+"@tcp("+address+")/dedup"), name, []string{"Access denied"}},
			"unknown database": {opened(t, "root@tcp("+address+")/no_such_database"), name, []string{"no_such_database"}},
			"no database":      {opened(t, "root@tcp("+address+")/"), name, []string{"No database selected"}},
			"no table":         {root, "no_such_table", []string{"no_such_table"}},
			"server needs TLS": {opened(t, "root@tcp("+address+")/dedup?tls=true"), name, []string{"TLS", "certificate"}},
			"closed pool":      {closed, name, []string{"database is closed"}},
		} {
			t.Run(what, func(t *testing.T) {
				t.Parallel()
				s := over(t, c.db, c.table)
				everyStep(t, s, store.NotRetryable, c.words...)
				if what != "no table" {
					fails(t, "migrate", s.Migrate(within(t, ample)), store.NotRetryable)
				}
				err := s.Check(within(t, ample))
				if err == nil || strings.Contains(err.Error(), password) {
					t.Errorf("check: got %v, want an error", err)
				}
			})
		}
	})
}

func TestAnUnreachableServerIsNotApplied(t *testing.T) {
	t.Parallel()
	s := over(t, opened(t, "root:"+password+"@tcp(127.0.0.1:1)/dedup"), "dedup_record")
	everyStep(t, s, store.NotApplied, testserver.ConnRefused().Error())
}

func TestAPoolOfOneConnectionWorks(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		db.SetMaxOpenConns(1)
		s := migrated(t, db, mysqlstore.Options{})
		if err := s.Check(within(t, ample)); err != nil {
			t.Fatalf("check: %v", err)
		}
		errs := make(chan error)
		const callers = 20
		for range callers {
			go func() { errs <- claimAndComplete(s, newKey()) }()
		}
		for range callers {
			if err := <-errs; err != nil {
				t.Error(err)
			}
		}
		k := newKey()
		claims(t, s, request(k, store.NewOwner()), 1)
		executes(t, db, "UPDATE %s SET expire_time = 1", s.Table())
		if n, err := s.Sweep(within(t, ample), "", 1000); err != nil || n.Removed == 0 {
			t.Errorf("sweep: got %+v, %v, want more than 0", n, err)
		}
		if err := s.Forget(within(t, ample), k); !errors.Is(err, store.ErrNoRecord) {
			t.Errorf("forget: got %v, want %v", err, store.ErrNoRecord)
		}
	})
}

// claimAndComplete takes a key through its life.
func claimAndComplete(s *mysqlstore.Store, k store.Key) error {
	ctx, cancel := context.WithTimeout(context.Background(), ample)
	defer cancel()
	token := store.NewOwner()
	if v, err := contract.Single(s).Claim(ctx, request(k, token)); err != nil || v.State != store.Claimed {
		return errors.Join(err, errors.New("claim: got "+v.State.String()+", want claimed"))
	}
	if c, err := contract.Single(s).Complete(ctx, k, token, time.Hour); err != nil || c != store.Completed {
		return errors.Join(err, errors.New("complete: got "+c.String()+", want completed"))
	}
	return nil
}

// serverError is the error of the server that err wraps.
func serverError(err error) (number uint16) {
	if serverErr, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return serverErr.Number
	}
	return 0
}
