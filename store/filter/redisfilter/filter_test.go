package redisfilter_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter/redisfilter"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

var _ interface{ Seen(store.Key) bool } = (*redisfilter.Filter)(nil)

// table is an index whose scans list the keys that the test chooses.
type table struct {
	*memstore.Store
	mu   sync.Mutex
	done []store.Record
	scan func() // optional: called when a scan starts
}

func newTable(t *testing.T) *table {
	s, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return &table{Store: s}
}

func key(i int) store.Key { return store.Key{Application: "a", Topic: "orders", ID: strconv.Itoa(i)} }

func (x *table) complete(from, to int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for i := from; i < to; i++ {
		x.done = append(x.done, store.Record{Key: key(i), ExpiresIn: time.Hour})
	}
}

// Scan uses the number of the next row as its cursor.
func (x *table) Scan(_ context.Context, q store.Query) (store.Page, error) {
	if x.scan != nil && q.After == "" {
		x.scan()
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	at, _ := strconv.Atoi(q.After) // "" is the first
	if end := at + q.Limit; end < len(x.done) {
		return store.Page{Records: x.done[at:end], Next: strconv.Itoa(end)}, nil
	}
	return store.Page{Records: x.done[at:]}, nil
}

// member returns the filter of one consumer, for 1,000 keys.
func member(t *testing.T, client redis.UniversalClient, name string, x store.Store) *redisfilter.Filter {
	t.Helper()
	f, err := redisfilter.New(client, name, x, 1000, redisfilter.Options{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// run runs f until the test ends.
func run(t *testing.T, f *redisfilter.Filter) {
	f.Hurry(100 * time.Millisecond)
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- f.Run(ctx) }()
	t.Cleanup(func() {
		if stop(); <-ended != nil {
			t.Error("Run ended with an error")
		}
	})
}

func name() string { return "test-" + store.NewOwner().String() }

// ready waits until f knows a key, which it does once a filter is there.
func ready(t *testing.T, f *redisfilter.Filter) {
	t.Helper()
	wait.Until(t, "there is a filter", func() bool { return f.Seen(key(0)) })
}

func turn(t *testing.T, f *redisfilter.Filter) {
	t.Helper()
	if err := f.Turn(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func unknown(t *testing.T, f *redisfilter.Filter, from, to int) int {
	t.Helper()
	var keys []store.Key
	for i := from; i < to; i++ {
		keys = append(keys, key(i))
	}
	n, err := f.Unknown(t.Context(), keys)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func TestConsumersShareAFilterThatGrows(t *testing.T) {
	t.Parallel()
	for kind, env := range map[string]string{"a server": "DEDUP_TEST_REDIS", "a cluster": "DEDUP_TEST_REDIS_CLUSTER"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			client := redis.NewUniversalClient(&redis.UniversalOptions{
				Addrs: strings.Split(testserver.Shared(t, env), ","), ReadTimeout: wait.Limit,
			})
			defer client.Close()
			x := newTable(t)
			name := name()
			x.complete(0, 500)
			one := member(t, client, name, x)
			other := member(t, client, name, x)
			turn(t, one)
			if n := unknown(t, one, 0, 500); n != 0 {
				t.Errorf("got %d keys of the index that are called new, want none", n)
			}
			if n := unknown(t, one, 1000, 1200); n < 190 {
				t.Errorf("got %d of 200 new keys that are called new, want nearly all", n)
			}
			if n := unknown(t, other, 1000, 1200); n != 0 {
				t.Errorf("got %d keys that another consumer has added and are called new, want none", n)
			}
			unknown(t, one, 2000, 5000) // more than three times as many as planned
			x.complete(2000, 5000)
			var scans []time.Time // the first counts the records, the second fills the new filter
			x.scan = func() {
				if scans = append(scans, time.Now()); len(scans) == 2 {
					unknown(t, other, 5000, 5200) // their transactions commit after the scan
				}
			}
			turn(t, one)
			if len(scans) != 2 || scans[1].Sub(scans[0]) < redisfilter.ViewTime {
				t.Errorf("got scans at %v, want the second when all consumers know of the new filter", scans)
			}
			if n := unknown(t, one, 2000, 5200); n != 0 {
				t.Errorf("got %d keys that the new filter has lost, want none", n)
			}
			if n := unknown(t, other, 20000, 21000); n < 980 {
				t.Errorf("got %d of 1000 new keys that are called new, want nearly all", n)
			}
		})
	}
}

func TestFilterLostByRedisIsRebuilt(t *testing.T) {
	t.Parallel()
	server := testserver.Redis(t)
	client := redis.NewClient(&redis.Options{Addr: server.Addr(), ReadTimeout: wait.Limit}) // It ignores deadlines.
	defer client.Close()
	x := newTable(t)
	x.complete(0, 300)
	f := member(t, client, "lost", x)
	if f.Seen(key(1000)) || unknown(t, f, 1001, 1002) != 1 {
		t.Error("a new key costs a read before the first filter is filled")
	}
	turn(t, f)
	lost := []func() error{
		func() error { return client.FlushAll(t.Context()).Err() },
		func() error { // one of 64 strings is evicted
			names, err := client.Keys(t.Context(), "dedup-filter:{lost:7}:*").Result()
			return errors.Join(err, client.Del(t.Context(), names...).Err())
		},
	}
	for i, lose := range lost {
		if err := f.SeenAfter(t.Context(), lose, key(0)); err != nil {
			t.Fatal(err)
		}
		for _, name := range client.Keys(t.Context(), "*").Val() {
			if client.TTL(t.Context(), name).Val() == -1 {
				t.Errorf("loss %d: %s never expires", i, name)
			}
		}
		turn(t, f)
		if n := unknown(t, f, 0, 300); n != 0 {
			t.Errorf("loss %d: got %d keys of the index that are called new, want none", i, n)
		}
	}
	run(t, f)
	ready(t, f)
	server.Pause()
	defer server.Resume()
	start := time.Now()
	if f.Seen(key(1 << 20)) {
		t.Error("a new key costs a read while Redis is not responding")
	}
	if took := time.Since(start); took > wait.Limit/2 { // The client alone would wait for wait.Limit.
		t.Errorf("Seen took %v with a silent Redis, want about 0.1 s", took)
	}
}

func TestSeenWaitsATenthOfASecondForASilentRedis(t *testing.T) {
	t.Parallel()
	for _, obeysDeadlines := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			conn, silent := net.Pipe()
			client := redis.NewClient(&redis.Options{
				Addr:        "127.0.0.1:0", // The client would look up a host name, which is not possible in a bubble.
				Dialer:      func(context.Context, string, string) (net.Conn, error) { return conn, nil },
				ReadTimeout: time.Minute, ContextTimeoutEnabled: obeysDeadlines,
			})
			defer client.Close()
			defer silent.Close()
			f := member(t, client, "silent", newTable(t))
			f.AssumeFilled()
			start := time.Now()
			if seen := f.Seen(key(1)); seen || time.Since(start) != 100*time.Millisecond {
				t.Errorf("ContextTimeoutEnabled=%t: got %t after %v, want a new key after 100ms",
					obeysDeadlines, seen, time.Since(start))
			}
		})
	}
}

func TestAFullRedisCostsNoReadsOfTheDatabase(t *testing.T) {
	t.Parallel()
	client := redis.NewClient(&redis.Options{
		Addr: testserver.Redis(t).Addr(), ContextTimeoutEnabled: true, ReadTimeout: wait.Limit,
	})
	defer client.Close()
	filled := member(t, client, "filled", newTable(t))
	run(t, filled)
	ready(t, filled)
	if err := client.ConfigSet(t.Context(), "maxmemory", "1").Err(); err != nil {
		t.Fatal(err)
	}
	if got := filled.SeenAll([]store.Key{key(1), key(2)}); got[0] || got[1] {
		t.Errorf("got %v, want both keys to count as new", got)
	}
	x := newTable(t)
	x.scan = func() { t.Error("the database was scanned for a filter that Redis cannot take") }
	if err := member(t, client, "new", x).Turn(t.Context()); err == nil {
		t.Error("got no error from a full Redis")
	}
}

func TestNewListsEveryMistake(t *testing.T) {
	t.Parallel()
	_, err := redisfilter.New(nil, "a b", nil, 1e9, redisfilter.Options{MaxBytes: 1})
	if !errors.Is(err, store.ErrInvalid) {
		t.Fatalf("got %v, want ErrInvalid", err)
	}
	for _, part := range []string{"nil", `"a b"`, "MaxBytes is 1;"} {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("got %v, want %q", err, part)
		}
	}
}
