package redisstore_test

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/storetest"
)

// These values of Options.Compact give different layouts.
const (
	fewKeys  = 1000
	manyKeys = 5_000_000
)

// compactFleet creates Stores with their own prefix, so that other tests do not see their marker.
type compactFleet struct {
	t      testing.TB
	client redis.UniversalClient
	prefix string
	ran    sync.Map // the keys that runOnce was granted
}

func newCompactFleet(t testing.TB, client redis.UniversalClient) *compactFleet {
	return &compactFleet{t: t, client: client, prefix: prefix + store.NewOwner().String()[:12] + ":"}
}

func (f *compactFleet) open(compact int) opened {
	f.t.Helper()
	s, err := redisstore.New(f.client, redisstore.Options{Prefix: f.prefix, Compact: compact, MinLease: minLease(f.client)})
	if err != nil {
		f.t.Fatal(err)
	}
	return singleOf(s)
}

func (f *compactFleet) name(k store.Key) string { return f.prefix + "{" + k.String() + "}" }

// pack removes the full record of k if it is done and would expire within 30 seconds.
func (f *compactFleet) pack(k store.Key) {
	const script = `if string.find(redis.call('GET', KEYS[1]) or '', '^D|%x+|30000%f[%D]') then redis.call('DEL', KEYS[1]) end`
	if err := f.client.Eval(context.Background(), script, []string{f.name(k)}).Err(); err != redis.Nil {
		f.t.Errorf("pack: %v", err)
	}
}

// runOnce claims k, and completes it if the claim is granted. That must happen once only.
func (f *compactFleet) runOnce(s opened, k store.Key) {
	ctx := within(f.t, ample)
	owner := store.NewOwner()
	v, err := s.Claim(ctx, request(k, owner))
	if err != nil {
		f.t.Errorf("claim: %v", err)
	}
	if v.State != store.Claimed {
		return
	}
	if _, again := f.ran.Swap(k, true); again {
		f.t.Errorf("%v runs again", k)
	}
	if got, err := s.Complete(ctx, k, owner, time.Hour); got != store.Completed || err != nil {
		f.t.Errorf("complete: got %v, %v, want completed", got, err)
	}
}

// packing is a Store whose done keys have only their digests as soon as Settle returns.
type packing struct {
	*redisstore.Store
	fleet *compactFleet
	calls *sync.RWMutex // No claim or complete is in flight during the 30 seconds that pack skips.
}

func (p packing) Claim(ctx context.Context, claims []store.Claim) {
	p.calls.RLock()
	defer p.calls.RUnlock()
	p.Store.Claim(ctx, claims)
}

func (p packing) Settle(ctx context.Context, settlements []store.Settlement) {
	p.calls.RLock()
	p.Store.Settle(ctx, settlements)
	p.calls.RUnlock()
	p.calls.Lock()
	defer p.calls.Unlock()
	for _, s := range settlements {
		if s.End == store.Complete && s.Err == nil {
			p.fleet.pack(s.Key)
		}
	}
}

func TestContractWithCompactRecords(t *testing.T) {
	contractVariant(t, tier.Quick)
	t.Parallel()
	for name, join := range map[string]func(*testing.T) redis.UniversalClient{
		"a server": func(t *testing.T) redis.UniversalClient { return shared(t) },
		"a cluster": func(t *testing.T) redis.UniversalClient {
			tier.Require(t, tier.Full)
			return connectCluster(t, testserver.Shared(t, "DEDUP_TEST_REDIS_CLUSTER"), nil)
		},
		"sentinels": func(t *testing.T) redis.UniversalClient {
			tier.Require(t, tier.Full)
			addrs := testserver.Shared(t, "DEDUP_TEST_REDIS_SENTINEL")
			return connectSentinels(t, addrs, testserver.Shared(t, "DEDUP_TEST_REDIS_MASTER"))
		},
		"scripts alone and a default client": func(t *testing.T) redis.UniversalClient {
			tier.Require(t, tier.Full)
			client := connect(t, testserver.Shared(t, "DEDUP_TEST_REDIS"), defaults)
			beforeSeven(client)
			return client
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newCompactFleet(t, join(t))
			s := f.open(fewKeys).Store
			if err := s.Check(within(t, ample)); err != nil {
				t.Error(err)
			}
			storetest.Run(t, storetest.Harness{
				New: func(testing.TB) store.Store { return packing{s, f, new(sync.RWMutex)} }, Compact: true,
				Corrupt: func(ctx context.Context, _ store.Store, k store.Key) error {
					return f.client.Set(ctx, f.name(k), "CONSUMED", time.Hour).Err()
				},
				Persist: func(ctx context.Context, _ store.Store, k store.Key) error {
					return f.client.Persist(ctx, f.name(k)).Err()
				},
				HasExpiry: func(ctx context.Context, _ store.Store, k store.Key) (bool, error) {
					left, err := f.client.PTTL(ctx, f.name(k)).Result()
					if left == -2 {
						left, err = f.client.PTTL(ctx, s.BucketOf(k)).Result()
					}
					return left >= 0, err
				},
			})
		})
	}
}

// Stores with and without the option come and go while keys are delivered again and again, and Redis rejects some
// commands on buckets.
func TestAMixedFleetRepeatsNothing(t *testing.T) {
	t.Parallel()
	client := shared(t)
	client.AddHook(replyHook{intercept: func(cmd redis.Cmder) (error, bool) {
		return replyError("OOM command not allowed"), strings.HasPrefix(cmd.Name(), "h") && rand.IntN(5) == 0
	}})
	f := newCompactFleet(t, client)
	perRound := tier.Pick(10, 50, 50)
	keys := newKeys(8 * perRound)
	stores := []opened{f.open(0), f.open(0), f.open(0)}
	for round, compact := range []int{0, fewKeys, fewKeys, manyKeys, 0, manyKeys, 0, 0} {
		stores[round%len(stores)] = f.open(compact)
		known := keys[:perRound*(round+1)]
		var all sync.WaitGroup
		for _, s := range append(stores, stores...) {
			all.Go(func() {
				for _, i := range rand.Perm(len(known)) {
					f.runOnce(s, known[i])
				}
			})
		}
		all.Wait()
		for _, k := range known {
			f.pack(k)
		}
		for _, s := range stores {
			s.AgeMarkers()
		}
	}
	packed := 0
	tool := f.open(0)
	for _, k := range keys {
		if r, err := tool.Get(within(t, ample), k); r.Status != store.StatusDone || r.ExpiresIn < 50*time.Minute {
			t.Errorf("get: got %+v, %v, want done for an hour", r, err)
		}
		packed += 1 - int(client.Exists(t.Context(), f.name(k)).Val())
		if err := tool.Forget(within(t, ample), k); err != nil {
			t.Errorf("forget: %v", err)
		}
		claims(t, stores[0], request(k, store.NewOwner()), 1)
	}
	if page, err := tool.Scan(within(t, ample), store.Query{Limit: 1}); packed == 0 || !page.OmitsDone {
		t.Errorf("got %d packed keys and OmitsDone %v, %v, want some and true", packed, page.OmitsDone, err)
	}
}

func TestAClaimThatWasPausedFindsALayoutThatIsNew(t *testing.T) {
	t.Parallel()
	f := newCompactFleet(t, shared(t))
	k := newKey()
	paused := &compactFleet{t: t, client: shared(t), prefix: f.prefix}
	s := paused.open(0)
	claims(t, s, request(newKey(), store.NewOwner()), 1)
	paused.client.AddHook(replyHook{intercept: func(cmd redis.Cmder) (error, bool) {
		if isFastClaim(cmd) {
			f.runOnce(f.open(fewKeys), k)
			f.pack(k)
			s.AgeMarkers()
		}
		return nil, false
	}})
	wantState(t, s, k, store.Done)
}

func TestADigestLivesForItsRetentionAndThenLeavesItsBucket(t *testing.T) {
	t.Parallel()
	f := newCompactFleet(t, shared(t))
	ctx := within(t, ample)
	s := f.open(fewKeys)
	keys := keysInOneBucket(f, 3)
	s.SetRecentLife(time.Millisecond)
	const short = 500 * time.Millisecond
	start := time.Now()
	for i, retention := range []time.Duration{time.Hour, short} {
		for _, d := range []time.Duration{retention, 2 * time.Millisecond} { // The second must not shorten the first.
			if _, err := s.Complete(ctx, keys[i], store.NewOwner(), d); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, err := s.Get(ctx, keys[1]); !errors.Is(err, store.ErrNoRecord); _, err = s.Get(ctx, keys[1]) {
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Millisecond)
	}
	if lived := time.Since(start); lived < short {
		t.Errorf("the digest lived for %v, want %v", lived, short)
	}
	claims(t, s, request(keys[1], store.NewOwner()), 1)
	if _, err := s.Complete(ctx, keys[2], store.NewOwner(), short); err != nil {
		t.Fatal(err)
	}
	bucket := s.BucketOf(keys[0])
	if n, left := f.client.HLen(ctx, bucket).Val(), f.client.PTTL(ctx, bucket).Val(); n != 3 || left < time.Hour {
		t.Errorf("the bucket has %d fields and lives for %v, want a header, two digests and an hour", n, left)
	}
	wantState(t, s, keys[0], store.Done)
}

func TestABucketOutlivesADigestWithALongerRetention(t *testing.T) {
	t.Parallel()
	f := newCompactFleet(t, shared(t))
	ctx := within(t, ample)
	s := f.open(fewKeys)
	keys := keysInOneBucket(f, 2)
	f.runOnce(s, keys[0]) // Its retention is an hour.
	owner := store.NewOwner()
	claims(t, s, request(keys[1], owner), 1)
	if _, err := s.Complete(ctx, keys[1], owner, 24*time.Hour); err != nil {
		t.Fatal(err)
	}
	if left := f.client.PTTL(ctx, s.BucketOf(keys[1])).Val(); left < 24*time.Hour {
		t.Errorf("the bucket lives for %v, want a day", left)
	}
}

func keysInOneBucket(f *compactFleet, n int) (keys []store.Key) {
	s := f.open(fewKeys)
	k := newKey()
	byBucket := map[string][]store.Key{}
	for i := 0; len(keys) < n; i++ {
		k.ID = strconv.Itoa(i)
		keys = append(byBucket[s.BucketOf(k)], k)
		byBucket[s.BucketOf(k)] = keys
	}
	return keys
}

func TestCompactRecordsOnAServerThatFails(t *testing.T) {
	t.Parallel()
	client := private(t)
	ctx := within(t, 2*ample)
	f := newCompactFleet(t, client)
	r := &recorder{}
	reject := new(atomic.Bool)
	s := f.open(fewKeys)
	keys := keysInOneBucket(f, 5)
	owner := store.NewOwner()
	must := func(cmd redis.Cmder) {
		t.Helper()
		if err := cmd.Err(); err != nil {
			t.Fatal(err)
		}
	}
	client.AddHook(r.hook())
	client.AddHook(replyHook{intercept: func(cmd redis.Cmder) (error, bool) {
		return replyError("NOPERM no"), reject.Load() && len(cmd.Args()) > 3 &&
			(cmd.Name() == "hsetnx" || cmd.Args()[3] == s.BucketOf(keys[0]))
	}})
	f.runOnce(s, keys[0])
	_ = s.Wait(within(t, ample)) // The first complete copies the marker in the background.
	r.took()
	f.runOnce(s, keys[1])
	wantCommands(t, r, "a new key in a bucket that exists, beside HMGET and HSETNX", "set set")

	t.Log("A bucket that is lost between claim and complete gets an expiry.")
	claims(t, s, request(keys[2], owner), 1)
	must(client.FlushAll(ctx))
	completes(t, s, keys[2], owner, store.Recreated)
	if left := client.PTTL(ctx, s.BucketOf(keys[2])).Val(); left < time.Hour {
		t.Errorf("the bucket lives for %v, want an hour", left)
	}

	t.Log("A complete whose digest is rejected writes a full record.")
	claims(t, s, request(keys[3], owner), 1)
	reject.Store(true)
	completes(t, s, keys[3], owner, store.Completed)
	reject.Store(false)
	if left := client.PTTL(ctx, f.name(keys[3])).Val(); left < 50*time.Minute {
		t.Errorf("the full record lives for %v, want an hour", left)
	}

	t.Log("A full server takes completes, reports packed keys as done, and gets its lost marker back.")
	claims(t, s, request(keys[4], owner), 1)
	must(client.ConfigSet(ctx, "maxmemory", "1"))
	s.AgeMarkers()
	completes(t, s, keys[4], owner, store.Completed)
	f.pack(keys[4])
	if client.Exists(ctx, f.name(keys[4])).Val() != 0 {
		t.Error("the key has a full record, want a digest")
	}
	wantState(t, f.open(0), keys[4], store.Done)
	_, err := s.Claim(ctx, request(newKey(), owner))
	wantFailure(t, err, store.NotApplied, "OOM")
}

// The server has lost a bucket, and the next HMGET fails, as during a restart.
func TestAHeaderFromBeforeALossLeavesNoBucketWithoutExpiry(t *testing.T) {
	t.Parallel()
	f := newCompactFleet(t, shared(t))
	ctx := within(t, ample)
	down := new(atomic.Bool)
	s := f.open(fewKeys)
	keys := keysInOneBucket(f, 3)
	f.client.AddHook(replyHook{intercept: func(cmd redis.Cmder) (error, bool) {
		return io.EOF, down.Load() && cmd.Name() == "hmget"
	}})
	f.runOnce(s, keys[0])
	f.runOnce(s, keys[1])
	f.client.Del(ctx, s.BucketOf(keys[0]))
	down.Store(true)
	f.runOnce(s, keys[2])
	if left := f.client.PTTL(ctx, s.BucketOf(keys[2])).Val(); left < time.Hour {
		t.Errorf("the bucket lives for %v, want an hour", left)
	}
}

// The claim would outlive the digest, and then look like that of a consumer that has crashed.
func TestADuplicateThatIsCanceledLeavesNoClaim(t *testing.T) {
	t.Parallel()
	f := newCompactFleet(t, shared(t))
	k := newKey()
	s := f.open(fewKeys)
	f.runOnce(s, k)
	f.pack(k)
	_ = s.Wait(within(t, ample)) // The first complete copies the marker in the background.
	ctx, cancel := context.WithCancel(within(t, ample))
	f.client.AddHook(afterHook{func(error) { cancel() }})
	if v, err := s.Claim(ctx, request(k, store.NewOwner())); v.State != store.Done {
		t.Errorf("claim: got %+v, %v, want done", v, err)
	}
	if err := s.Wait(within(t, ample)); err != nil {
		t.Fatal(err)
	}
	if left := f.client.Get(t.Context(), f.name(k)).Val(); left != "" {
		t.Errorf("got the record %q, want none", left)
	}
}

func TestAServerThatRejectsWritesReportsPackedKeysAsDone(t *testing.T) {
	t.Parallel()
	client := private(t)
	k := newKey()
	f := newCompactFleet(t, client)
	f.runOnce(f.open(fewKeys), k)
	f.pack(k)
	if err := client.ConfigSet(t.Context(), "min-replicas-to-write", "1").Err(); err != nil {
		t.Fatal(err)
	}
	for _, s := range []opened{f.open(fewKeys), f.open(0)} {
		if r, err := s.Get(within(t, ample), k); r.Status != store.StatusDone {
			t.Errorf("get: got %+v, %v, want done", r, err)
		}
		wantState(t, s, k, store.Done)
	}
}

func TestPermissionsForCompactRecordsAreCheckedAndSufficient(t *testing.T) {
	t.Parallel()
	root := private(t)
	grant := func(permissions string) {
		if err := root.Do(t.Context(), setUser(permissions)...).Err(); err != nil {
			t.Fatal(err)
		}
	}
	grant(recommendedACL)
	user := connect(t, root.Options().Addr, func(o *redis.Options) {
		o.Username = "dedup"
		o.Password = "password"
	})
	f := &compactFleet{t: t, client: user, prefix: "dedup:"}
	k := newKey()
	s := f.open(fewKeys)
	if err := s.Check(within(t, ample)); err == nil || !strings.Contains(strings.ToUpper(err.Error()), "HMGET") {
		t.Errorf("check: got %v, want an error that names HMGET", err)
	}
	grant("+hmget +hsetnx")
	if err := s.Check(within(t, ample)); err != nil {
		t.Errorf("check: %v", err)
	}
	f.runOnce(s, k)
	root.Del(t.Context(), f.name(k))
	wantState(t, s, k, store.Done)
	if root.Exists(t.Context(), f.name(k)).Val() != 0 {
		t.Error("the claim of a duplicate has stayed")
	}
}

func TestWrongValuesOfCompactAreRejected(t *testing.T) {
	t.Parallel()
	client := shared(t)
	_, errNegative := redisstore.New(client, redisstore.Options{Compact: -1})
	_, errJava := redisstore.NewJavaCompatible(client, redisstore.Options{Compact: 1})
	for _, err := range []error{errNegative, errJava} {
		if err == nil || !strings.Contains(err.Error(), "Options.Compact") {
			t.Errorf("got %v, want an error about Options.Compact", err)
		}
	}
}

func TestCompactRecordsSurviveCopyToAnotherKindOfServer(t *testing.T) {
	t.Parallel()
	server := shared(t)
	cluster := connectCluster(t, testserver.Shared(t, "DEDUP_TEST_REDIS_CLUSTER"), nil)
	for name, c := range map[string]struct{ from, to redis.UniversalClient }{
		"into a cluster": {server, cluster}, "out of a cluster": {cluster, server},
	} {
		t.Run(name, func(t *testing.T) {
			f := newCompactFleet(t, c.from)
			keys := newKeys(30)
			s := f.open(fewKeys)
			for _, k := range keys {
				f.runOnce(s, k)
				f.pack(k)
			}
			if err := errors.Join(s.Wait(within(t, ample)), f.moveTo(c.to)); err != nil {
				t.Fatal(err)
			}
			for _, compact := range []int{manyKeys, 0, fewKeys} {
				s := f.open(compact)
				for _, k := range keys {
					wantState(t, s, k, store.Done)
				}
			}
		})
	}
}

// moveTo copies the fleet's Redis keys to another server, on which later Stores are opened.
func (f *compactFleet) moveTo(to redis.UniversalClient) error {
	from := f.client
	f.client = to
	copyKeys := func(ctx context.Context, node *redis.Client) error {
		names, err := node.Keys(ctx, f.prefix+"*").Result()
		for _, name := range names { // DUMP and RESTORE would need servers of the same version.
			if fields := node.HGetAll(ctx, name).Val(); len(fields) > 0 {
				err = errors.Join(err, to.HSet(ctx, name, fields).Err())
			} else {
				err = errors.Join(err, to.Set(ctx, name, node.Get(ctx, name).Val(), time.Hour).Err())
			}
		}
		return err
	}
	if cluster, ok := from.(*redis.ClusterClient); ok {
		return cluster.ForEachMaster(within(f.t, ample), copyKeys)
	}
	return copyKeys(within(f.t, ample), from.(*redis.Client))
}
