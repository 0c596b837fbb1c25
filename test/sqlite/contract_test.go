package sqlite_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"net/url"
	"path/filepath"
	"reflect"
	"sync"
	"testing"
	"time"

	_ "modernc.org/sqlite"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/storetest"
)

func TestContract(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	const table = "records" // the other tests use the default name
	path := filepath.Join(t.TempDir(), "dedup.db")
	s := open(t, path, sqlitestore.Options{Table: table})
	storetest.Run(t, storetest.Harness{
		NoHeartbeats: true,
		New:          func(testing.TB) store.Store { return s },
		Hooks:        hooks(connect(t, path), table),
	})
}

// hooks reach into the table by a connection of their own.
func hooks(db *sql.DB, table string) storetest.Hooks {
	change := func(set string, value any) func(context.Context, store.Store, store.Key) error {
		return func(ctx context.Context, _ store.Store, k store.Key) error {
			_, err := db.ExecContext(ctx, `UPDATE `+table+` SET `+set+` = ? WHERE `+keyIs(k), value)
			return err
		}
	}
	return storetest.Hooks{
		Corrupt:   change("status", "?"),
		WrongType: nil, // a column of SQLite takes any type, which is a record that nobody understands
		Persist:   change("expire_time", int64(math.MaxInt64)),
		HasExpiry: func(ctx context.Context, _ store.Store, k store.Key) (bool, error) {
			var expires int64
			err := db.QueryRowContext(ctx, `SELECT expire_time FROM `+table+` WHERE `+keyIs(k)).Scan(&expires)
			if errors.Is(err, sql.ErrNoRows) {
				return false, nil
			}
			return expires > 0 && expires < math.MaxInt64, err
		},
		Silent: silent,
	}
}

func keyIs(k store.Key) string {
	k = k.Bounded()
	return fmt.Sprintf("(application, topic, tag, id) = (x'%x', x'%x', x'%x', x'%x')", k.Application, k.Topic, k.Tag, k.ID)
}

// silent is a store on a file that another connection has locked.
func silent(t testing.TB) store.Store {
	path := filepath.Join(t.TempDir(), "silent.db")
	s := open(t, path, sqlitestore.Options{})
	lock(t, path)
	return s
}

// lock holds the write lock of the file until the test ends.
func lock(t testing.TB, path string) (unlock func()) {
	t.Helper()
	c, err := connect(t, path).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.ExecContext(t.Context(), `BEGIN EXCLUSIVE`); err != nil {
		t.Fatal(err)
	}
	unlock = sync.OnceFunc(func() {
		if _, err := c.ExecContext(context.Background(), `ROLLBACK`); err != nil {
			t.Error(err)
		}
		_ = c.Close()
	})
	t.Cleanup(unlock)
	return unlock
}

func open(t testing.TB, path string, o sqlitestore.Options) *sqlitestore.Store {
	t.Helper()
	o = withBusyTimeout(o, wait.Limit)
	s, err := sqlitestore.Open(t.Context(), path, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// withBusyTimeout sets how long a call waits for another writer, unless that is set already. The field is private,
// because only tests need it.
func withBusyTimeout(o sqlitestore.Options, d time.Duration) sqlitestore.Options {
	timeout := reflect.ValueOf(&o).Elem().FieldByName("busyTimeout")
	timeout = reflect.NewAt(timeout.Type(), timeout.Addr().UnsafePointer()).Elem()
	timeout.SetInt(cmp.Or(timeout.Int(), int64(d)))
	return o
}

// connect opens the file past the store. What pragmas name is set on every
// connection.
func connect(t testing.TB, path string, pragmas ...string) *sql.DB {
	t.Helper()
	q := url.Values{"_pragma": append([]string{fmt.Sprintf("busy_timeout(%d)", wait.Limit.Milliseconds())}, pragmas...)}
	db, err := sql.Open("sqlite", "file:"+path+"?"+q.Encode())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}
