package redisstore_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// quiet drops what go-redis prints about servers that tests have broken.
type quiet struct{}

func (quiet) Printf(context.Context, string, ...any) {}

func TestMain(m *testing.M) {
	redis.SetLogger(quiet{})
	code := m.Run()
	if err := clean(); err != nil {
		fmt.Fprintln(os.Stderr, "clean up:", err)
		code = 1
	}
	os.Exit(code)
}

var processStalls = wait.WatchStalls(context.Background())

// plusStalls widens the tolerance for a record's remaining time, because records age while the machine stalls.
func plusStalls(tolerance time.Duration) time.Duration {
	return tolerance + processStalls.Total()
}

// shortestLeft returns the least time that may be left of d when a test reads a record that it has just written.
func shortestLeft(d time.Duration) time.Duration { return max(0, d-plusStalls(10*time.Second)) }

// clean removes what these tests have left on the shared servers.
func clean() error {
	ctx, cancel := context.WithTimeout(context.Background(), ample)
	defer cancel()
	var errs []error
	for _, client := range sharedServers() {
		if cluster, ok := client.(*redis.ClusterClient); ok {
			errs = append(errs, cluster.ForEachMaster(ctx, cleanServer))
		} else {
			errs = append(errs, cleanServer(ctx, client.(*redis.Client)))
		}
		errs = append(errs, client.Close())
	}
	return errors.Join(errs...)
}

// sharedServers are clients of those that there are.
func sharedServers() (all []redis.UniversalClient) {
	for env, o := range map[string]*redis.UniversalOptions{
		"DEDUP_TEST_REDIS":          {},
		"DEDUP_TEST_REDIS_CLUSTER":  {},
		"DEDUP_TEST_REDIS_SENTINEL": {MasterName: os.Getenv("DEDUP_TEST_REDIS_MASTER")},
	} {
		if addrs := os.Getenv(env); addrs != "" {
			o.Addrs = strings.Split(addrs, ",")
			o.ReadTimeout = ample
			all = append(all, redis.NewUniversalClient(o))
		}
	}
	return all
}

func cleanServer(ctx context.Context, client *redis.Client) error {
	names := client.Scan(ctx, 0, prefix+"*", 1000).Iterator()
	for name := range names.Vals(ctx) {
		if err := client.Del(ctx, name).Err(); err != nil {
			return err
		}
	}
	return names.Err()
}

// prefix keeps what one run of these tests writes apart from everything else.
var prefix = "redisstore-test-" + store.NewOwner().String() + ":"

// connect returns a client that ends calls at their deadline, changed by
// change if that is not nil.
func connect(t testing.TB, addr string, change func(*redis.Options)) *redis.Client {
	t.Helper()
	o := &redis.Options{Addr: addr, ContextTimeoutEnabled: true, ReadTimeout: ample, DialTimeout: ample}
	if change != nil {
		change(o)
	}
	client := redis.NewClient(o)
	t.Cleanup(func() { client.Close() })
	return client
}

// defaults, as the argument of connect, leaves every option but the address to go-redis.
func defaults(o *redis.Options) { *o = redis.Options{Addr: o.Addr} }

// shortReadTimeout, as the argument of connect, makes a client give up quickly on a lost reply. A stall of the machine
// costs a try as well, so the client has many.
func shortReadTimeout(o *redis.Options) {
	o.ReadTimeout = 300 * time.Millisecond
	o.MaxRetries = 20
}

// dialOnce, as the argument of connect, makes go-redis report a refused connection immediately.
func dialOnce(o *redis.Options) { o.DialerRetries = 1 }

// shared returns a client of the test server.
func shared(t testing.TB) *redis.Client {
	t.Helper()
	return connect(t, testserver.Shared(t, "DEDUP_TEST_REDIS"), nil)
}

// opened is a Store whose own methods take one key each. Those of its Store take many.
type opened struct {
	contract.SingleCaller
	records
}

type records struct{ *redisstore.Store }

func singleOf(s *redisstore.Store) opened { return opened{contract.Single(s), records{s}} }

// open returns a Store over client with the prefix of these tests.
func open(t testing.TB, client redis.UniversalClient) opened {
	t.Helper()
	s, err := redisstore.New(client, redisstore.Options{Prefix: prefix, MinLease: minLease(client)})
	if err != nil {
		t.Fatalf("New: %v", err)
	}
	return singleOf(s)
}

// minLease returns Options.MinLease for a client. With the default, a Store would cut an ample read timeout to
// two seconds. A client with a timeout of its own gets the default.
func minLease(client redis.UniversalClient) time.Duration {
	if c, ok := client.(*redis.Client); ok && c.Options().ReadTimeout == ample {
		return 30 * ample
	}
	return 0
}

// within is a context for calls that must not hang.
func within(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

// ample is a deadline that a call which works never needs.
const ample = wait.Limit

// newKey is a key that no other test uses.
func newKey() store.Key {
	return store.Key{Application: "app", Topic: "orders", Tag: "paid", ID: store.NewOwner().String()}
}

// recordName is the documented name of the record of k.
func recordName(k store.Key) string { return prefix + "{" + k.String() + "}" }

// request is a claim that does not expire during a test.
func request(k store.Key, t store.Owner) store.Claim {
	return store.Claim{Key: k, Owner: t, Lease: time.Minute, AttemptRetention: time.Hour}
}

// claims wants a claim to be granted as the given attempt.
func claims(t *testing.T, s opened, r store.Claim, attempt int) {
	t.Helper()
	v, err := s.Claim(within(t, ample), r)
	if err != nil || v.State != store.Claimed || v.Attempt != attempt {
		t.Fatalf("claim: got %+v, %v, want claimed attempt %d", v, err, attempt)
	}
}

// wantState checks that a claim returns the given state other than Claimed.
func wantState(t *testing.T, s opened, k store.Key, want store.State) store.ClaimResult {
	t.Helper()
	v, err := s.Claim(within(t, ample), request(k, store.NewOwner()))
	if err != nil || v.State != want {
		t.Fatalf("claim: got %+v, %v, want %v", v, err, want)
	}
	return v
}

// completes checks that completing the key returns want.
func completes(t *testing.T, s opened, k store.Key, token store.Owner, want store.CompleteResult) {
	t.Helper()
	got, err := s.Complete(within(t, ample), k, token, time.Hour)
	if err != nil || got != want {
		t.Fatalf("complete: got %v, %v, want %v", got, err, want)
	}
}

// renewAll renews in one call, and returns what became of each renewal.
func renewAll(ctx context.Context, s opened, renewals []store.Renewal) []error {
	s.Store.Renew(ctx, renewals)
	errs := make([]error, len(renewals))
	for i, r := range renewals {
		errs[i] = r.Err
	}
	return errs
}

func newKeys(n int) []store.Key {
	var keys []store.Key
	for range n {
		keys = append(keys, newKey())
	}
	return keys
}
