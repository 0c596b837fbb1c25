package layered_test

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/storetest"
)

// withSweeper adds the Sweeper of the database to a layered store, because the suite does not use store.As.
type withSweeper struct {
	*layeredstore.Store
	store.Sweeper
}

// slowCache learns late that a key is done.
type slowCache struct{ store.Store }

func (c slowCache) Settle(ctx context.Context, settlements []store.Settlement) {
	time.Sleep(30 * time.Millisecond)
	c.Store.Settle(ctx, settlements)
}

// failingCache fails a third of its lookups and drops a third of its writes.
type failingCache struct{ store.Store }

func (c failingCache) LookUp(ctx context.Context, queries []store.DoneQuery) {
	if rand.IntN(3) > 0 {
		c.Store.LookUp(ctx, queries)
		return
	}
	for i := range queries {
		queries[i].ExpiresIn = time.Hour // A result that comes with an error must not count.
		queries[i].Err = errors.New("down")
	}
}

func (c failingCache) Settle(ctx context.Context, settlements []store.Settlement) {
	if rand.IntN(3) > 0 {
		c.Store.Settle(ctx, settlements)
	}
}

func TestContractOnSQLite(t *testing.T) {
	tier.Require(t, tier.Full)
	if tier.Race {
		t.Skip("SKIPPED: too slow for the race detector; scripts/test.sh full runs it without")
	}
	t.Parallel()
	index, db := onSQLite(t)
	cache := failingCache{memory(t)}
	s := layered(t, index, cache, layeredstore.Options{})
	storetest.Run(t, storetest.Harness{
		New:          func(testing.TB) store.Store { return withSweeper{s, index} },
		Hooks:        hooks(db, "dedup_record", rowInSQLite, s, cache),
		NoHeartbeats: true,
	})
}

func TestContractOnMariaDBAndRedis(t *testing.T) {
	t.Parallel()
	index, db, table := onMariaDB(t)
	for name, cache := range map[string]store.Store{"a healthy cache": onRedis(t), "a slow cache": slowCache{onRedis(t)}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := layered(t, index, cache, layeredstore.Options{})
			storetest.Run(t, storetest.Harness{
				New:   func(testing.TB) store.Store { return withSweeper{s, index} },
				Hooks: hooks(db, table, rowInMySQL, s, cache),
			})
		})
	}
}

// rowInSQLite returns the condition that selects the row of a bounded key.
func rowInSQLite(k store.Key) string {
	return fmt.Sprintf("(application, topic, tag, id) = (X'%x', X'%x', X'%x', X'%x')", k.Application, k.Topic, k.Tag, k.ID)
}

// rowInMySQL is rowInSQLite for MySQL. It compares each column separately, because MariaDB uses no index for a row
// comparison in an UPDATE. That would lock the whole table, and deadlock with the tests that run in parallel.
func rowInMySQL(k store.Key) string {
	var names []byte
	for _, name := range []string{k.Application, k.Topic, "", ""} {
		names = binary.BigEndian.AppendUint32(names, uint32(len(name)))
		names = append(names, name...)
	}
	scope := sha256.Sum256(names)
	return fmt.Sprintf("scope = X'%x' AND tag = X'%x' AND id = X'%x'", scope[:8], k.Tag, k.ID)
}

// hooks modify the index table directly. The recent store must drop each changed record, or it would keep serving the
// old one.
func hooks(db *sql.DB, table string, row func(store.Key) string, s *layeredstore.Store, r store.Store) storetest.Hooks {
	change := func(set string) func(context.Context, store.Store, store.Key) error {
		return func(ctx context.Context, _ store.Store, k store.Key) error {
			_, err := db.ExecContext(ctx, fmt.Sprintf("UPDATE %s SET %s WHERE %s", table, set, row(k.Bounded())))
			if err := errors.Join(err, s.Wait(ctx)); err != nil {
				return err
			}
			k = k.Bounded()
			k.Application += "#recent"
			if err := r.Forget(ctx, k); !errors.Is(err, store.ErrNoRecord) {
				return err
			}
			return nil
		}
	}
	return storetest.Hooks{
		Corrupt: change("status = 'METADATA'"),
		Persist: change(fmt.Sprintf("expire_time = %d", int64(math.MaxInt64))),
		HasExpiry: func(ctx context.Context, _ store.Store, k store.Key) (bool, error) {
			var n int
			err := db.QueryRowContext(ctx, fmt.Sprintf("SELECT COUNT(*) FROM %s WHERE expire_time < %d AND %s",
				table, int64(math.MaxInt64), row(k.Bounded()))).Scan(&n)
			return n == 1, err
		},
	}
}
