package postgres

import (
	"context"
	"crypto/rand"
	"database/sql"
	mathrand "math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/pgstore"
)

func TestRacingBatchesGetEachKeyOnce(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	for _, level := range []string{"read committed", "repeatable read", "serializable"} {
		t.Run(level, func(t *testing.T) {
			db := PGX.Open(t, "default_transaction_isolation="+level)
			table := Schema(t) + ".record"
			s := storeWithTable(t, db, table)
			for round := range 10 {
				keys := newClaims(32)
				if round%2 == 1 { // The callers race to take over expired claims.
					wantClaims(t, s, keys, store.Claimed)
					Exec(t, db, "UPDATE "+table+" SET expire_time = expire_time - lease_ms")
				}
				var granted atomic.Int64
				var callers sync.WaitGroup
				for range 6 {
					own := storeOnTable(t, db, table)
					claims := duplicatesOf(append(slices.Clone(keys), keys[0]))
					mathrand.Shuffle(len(claims), func(i, j int) { claims[i], claims[j] = claims[j], claims[i] })
					callers.Go(func() {
						own.Claim(t.Context(), claims)
						for _, c := range claims {
							if c.Result.State == store.Claimed {
								granted.Add(1)
							} else if c.Result.State != store.Busy {
								t.Errorf("got %v, %v, want claimed or busy", c.Result.State, c.Err)
							}
						}
					})
				}
				callers.Wait()
				if got := granted.Load(); got != 32 {
					t.Fatalf("round %d: got %d claims, want 32", round, got)
				}
			}
		})
	}
}

func TestEveryModeOfTheDriversKeepsEveryByte(t *testing.T) {
	t.Parallel()
	table := Schema(t) + ".Order-Records"
	for param, r := range map[string]Route{
		"default_query_exec_mode=cache_statement": PGX,
		"default_query_exec_mode=describe_exec":   PGX,
		"default_query_exec_mode=exec":            PGXPooled,
		"default_query_exec_mode=simple_protocol": PGXPooled,
		"standard_conforming_strings=off":         PQ,
		"bytea_output=escape":                     PQ,
	} {
		t.Run(param, func(t *testing.T) {
			s := storeWithTable(t, r.Open(t, param), table)
			claims := newClaims(3)
			for i := range claims {
				claims[i].Key.ID += "\x00\xff'\"\\x,{}$1 NULL"
			}
			wantClaims(t, s, claims[:1], store.Claimed)
			wantClaims(t, s, claims, store.Claimed)
			wantCompletes(t, s, claims, store.Completed)
			wantClaims(t, s, duplicatesOf(claims[1:2]), store.Done)
		})
	}
}

func TestDuplicatesNeitherWriteNorLockRows(t *testing.T) {
	t.Parallel()
	db := PGX.Open(t)
	table := Schema(t) + ".record"
	s := storeWithTable(t, db, table)
	claims := newClaims(32)
	wantClaims(t, s, claims, store.Claimed)
	wantCompletes(t, s, claims, store.Completed)
	versions := "SELECT string_agg(concat(xmin, '/', xmax), ' ') FROM " + table
	want := Value[string](t, db, versions)
	wantClaims(t, s, duplicatesOf(claims), store.Done)
	if got := Value[string](t, db, versions); got != want {
		t.Errorf("got the row versions %s, want %s", got, want)
	}
}

func TestAnOperatorsOpenTransactionBlocksOnlyItsKey(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	Each(t, Direct, func(t *testing.T, r Route) {
		db := r.Open(t, "lock_timeout=1h")
		db.SetMaxOpenConns(1)
		table := Schema(t) + ".record"
		s := storeWithTable(t, db, table)
		claims := newClaims(8)
		wantClaims(t, s, claims[:1], store.Claimed)
		tx, err := r.Open(t).Begin()
		if err != nil {
			t.Fatal(err)
		}
		defer tx.Rollback()
		if _, err := tx.Exec("DELETE FROM " + table); err != nil {
			t.Fatal(err)
		}

		s.Claim(endsAfter(t, wait.Limit), claims)
		completes := completesOf(claims)
		s.Settle(endsAfter(t, wait.Limit), completes)
		if claims[0].Result.State != store.Busy || store.ErrorClassOf(completes[0].Err) != store.NotApplied {
			t.Errorf("the locked key: got %+v and %v, want busy and not applied", claims[0], completes[0].Err)
		}
		for i := 1; i < len(claims); i++ {
			if claims[i].Result.State != store.Claimed || completes[i].Result != store.Completed {
				t.Errorf("key %d: got %+v and %+v, want claimed and completed", i, claims[i], completes[i])
			}
		}
		if got := Value[string](t, db, "SHOW lock_timeout"); got != "1h" {
			t.Errorf("got the session's lock_timeout %s, want 1h", got)
		}
	})
}

func TestAHostileRowIsCorruptUntilItIsCompleted(t *testing.T) {
	t.Parallel()
	db := PGX.Open(t)
	table := Schema(t) + ".record"
	s := storeWithTable(t, db, table)
	for _, assignment := range []string{
		`status = '",{'`, "owner = ''", "attempts = -1", "attempts = 2147483647", "runs = 2147483647", "fencing_token = -1",
		"lease_ms = 0", "lease_ms = 9223372036854775807", "attempt_retention_ms = 9223372036854775807", "status = 'CONSUMED'",
	} {
		t.Run(assignment, func(t *testing.T) {
			claims := newClaims(2)
			wantClaims(t, s, claims, store.Claimed)
			Exec(t, db, "UPDATE "+table+" SET "+assignment)
			wantClaims(t, s, duplicatesOf(claims), store.Corrupt)
			wantCompletes(t, s, claims, store.Repaired)
			wantClaims(t, s, duplicatesOf(claims), store.Done)
		})
	}
}

func TestPlansForATinyTableAreNotKept(t *testing.T) {
	t.Parallel()
	// On the shared server, each CREATE SCHEMA of another test would discard all plans.
	db := PGX.OpenAt(t, testserver.Postgres(t, "autovacuum=off").Addr())
	db.SetMaxOpenConns(1)
	const table = "record"
	s := storeWithTable(t, db, table)
	work := func() {
		for _, n := range slices.Repeat([]int{1, 8}, 8) { // The server keeps a plan after five executions.
			claims := newClaims(n)
			wantClaims(t, s, claims, store.Claimed)
			wantClaims(t, s, claims, store.Claimed)
			wantCompletes(t, s, claims, store.Completed)
			if err := s.Forget(t.Context(), claims[0].Key); err != nil {
				t.Fatal(err)
			}
		}
	}
	rowsRead := func() int {
		Exec(t, db, "SELECT pg_stat_force_next_flush()")
		return Value[int](t, db, "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE relid = $1::regclass", table)
	}
	wantClaims(t, s, newClaims(2), store.Claimed)
	Exec(t, db, "VACUUM ANALYZE "+table)
	work()
	const size = 20_000 // also more keys than the server has room for locks by default
	wantClaims(t, s, newClaims(size), store.Claimed)
	before := rowsRead()
	work()
	if got := rowsRead() - before; got > 2*size {
		t.Errorf("got %d rows read, want one scan of %d rows at most", got, size)
	}
}

func TestErrorsHaveAClassAndARemedyButNoKey(t *testing.T) {
	t.Parallel()
	Each(t, Direct, func(t *testing.T, r Route) {
		table := Schema(t) + ".record"
		db := r.Open(t, "password=secret")
		storeWithTable(t, db, table)
		Exec(t, db, "ALTER TABLE "+table+" ADD CONSTRAINT refuse CHECK (false)")
		full := r.Open(t)
		full.SetMaxOpenConns(1)
		conn, err := full.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		for _, c := range []struct {
			db          *sql.DB
			table, text string
			class       store.ErrorClass
		}{
			{db, table, "refuse", store.NotRetryable},
			{db, table + "_missing", "Migrate", store.NotRetryable},
			{r.Open(t, "role=pg_monitor"), table, "the account needs", store.NotRetryable},
			{r.Open(t, "user=nobody", "password=secret"), table, "nobody", store.NotRetryable},
			{r.Open(t, "default_transaction_read_only=on"), table, "primary", store.NotApplied},
			{r.OpenAt(t, "127.0.0.1:1", "password=secret"), table, "refused", store.NotApplied},
			{full, table, "SetMaxOpenConns", store.NotApplied},
		} {
			claims := newClaims(1)
			claims[0].Key.ID = "secret"
			ctx := t.Context()
			if c.db == full {
				ctx = endsWhileWaiting(t, full)
			}
			storeOnTable(t, c.db, c.table).Claim(ctx, claims)
			err := claims[0].Err
			if err == nil || store.ErrorClassOf(err) != c.class || !strings.Contains(err.Error(), c.text) ||
				strings.Contains(err.Error(), "secret") || strings.Contains(err.Error(), "736563726574") {
				t.Errorf("got %v, want %q, %v and no secret", err, c.text, c.class)
			}
		}
	})
}

func BenchmarkClaimAndComplete(b *testing.B) {
	for name, n := range map[string]int{"one key": 1, "32 keys": 32} {
		b.Run(name, func(b *testing.B) {
			s := storeWithTable(b, PGX.Open(b), Schema(b)+".record")
			b.ReportAllocs()
			for b.Loop() {
				claims := newClaims(n)
				wantClaims(b, s, claims, store.Claimed)
				wantCompletes(b, s, claims, store.Completed)
			}
		})
	}
}

func BenchmarkTransact(b *testing.B) {
	s := storeWithTable(b, PGX.Open(b), Schema(b)+".record")
	b.ReportAllocs()
	for b.Loop() {
		c := newClaims(1)[0]
		r := store.TxRequest{Key: c.Key, Owner: c.Owner, Retention: time.Hour}
		got, err := s.Transact(b.Context(), r, func(context.Context, *sql.Tx, int) error { return nil })
		if err != nil || got.State != store.Claimed {
			b.Fatalf("got %v, %v, want a granted claim", got.State, err)
		}
	}
}

// storeOnTable returns a store without creating its table.
func storeOnTable(t testing.TB, db *sql.DB, table string) *pgstore.Store {
	t.Helper()
	s, err := pgstore.New(db, pgstore.Options{Table: table})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func storeWithTable(t testing.TB, db *sql.DB, table string) *pgstore.Store {
	t.Helper()
	s := storeOnTable(t, db, table)
	Exec(t, db, s.Schema())
	return s
}

func endsAfter(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// endsWhileWaiting returns a context that ends as soon as a call waits for a connection of db.
func endsWhileWaiting(t testing.TB, db *sql.DB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), wait.Limit)
	go func() {
		defer cancel()
		for ctx.Err() == nil && db.Stats().WaitCount == 0 {
			time.Sleep(time.Millisecond)
		}
	}()
	return ctx
}

func newClaims(n int) []store.Claim {
	claims := make([]store.Claim, n)
	for i := range claims {
		k := store.Key{Application: "shop", Topic: "orders", ID: rand.Text()}
		claims[i] = store.Claim{Key: k, Owner: store.NewOwner(), Lease: time.Hour, AttemptRetention: time.Hour}
	}
	return claims
}

// duplicatesOf returns claims of new owners for the same keys.
func duplicatesOf(claims []store.Claim) []store.Claim {
	claims = slices.Clone(claims)
	for i := range claims {
		claims[i].Owner = store.NewOwner()
	}
	return claims
}

func completesOf(claims []store.Claim) []store.Settlement {
	completes := make([]store.Settlement, len(claims))
	for i, c := range claims {
		completes[i] = store.Settlement{Key: c.Key, Owner: c.Owner, End: store.Complete, Retention: time.Hour}
	}
	return completes
}

func wantClaims(t testing.TB, s *pgstore.Store, claims []store.Claim, want store.State) {
	t.Helper()
	s.Claim(endsAfter(t, wait.Limit), claims)
	for _, c := range claims {
		if c.Err != nil || c.Result.State != want {
			t.Fatalf("claim: got %v, %v, want %v", c.Result.State, c.Err, want)
		}
	}
}

func wantCompletes(t testing.TB, s *pgstore.Store, claims []store.Claim, want store.CompleteResult) {
	t.Helper()
	completes := completesOf(claims)
	s.Settle(endsAfter(t, wait.Limit), completes)
	for _, c := range completes {
		if c.Err != nil || c.Result != want {
			t.Fatalf("complete: got %v, %v, want %v", c.Result, c.Err, want)
		}
	}
}
