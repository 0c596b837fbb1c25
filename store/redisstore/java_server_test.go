package redisstore_test

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore/internal/conn"
)

func TestNewJavaCompatibleReportsEverythingThatIsWrong(t *testing.T) {
	t.Parallel()
	s, err := redisstore.NewJavaCompatible(nil, redisstore.Options{Prefix: "mine:", MinLease: -1})
	if s != nil || err == nil {
		t.Fatalf("got %v, %v, want no Store and an error", s, err)
	}
	for _, want := range []string{"client is nil", "MinLease", `Options.Prefix is "mine:": must not be set`} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("got %q, want it to contain %q", err, want)
		}
	}
}

func TestALostReplyOverSharedRecordsIsRecognizedByItsOwnerID(t *testing.T) {
	t.Parallel()
	p := testserver.NewProxy(t, private(t).Options().Addr)
	s := openCompat(t, connect(t, p.Addr(), func(o *redis.Options) {
		shortReadTimeout(o)
		o.PoolSize = 1
	}))
	ctx := within(t, ample)
	k := newKey()
	a := store.NewOwner()
	b := store.NewOwner()
	claims(t, s, request(newKey(), a), 1)

	p.SwallowReplies(1)
	claims(t, s, request(k, a), 1)
	p.CutReplies(1)
	if err := s.Release(ctx, k, a, false); err != nil {
		t.Errorf("release: %v", err)
	}
	p.CutReplies(1)
	claims(t, s, request(k, b), 1)
	p.SwallowReplies(1)
	if errs := renewAll(ctx, s, []store.Renewal{{Key: k, Owner: b}, {Key: k, Owner: a}}); errs[0] != nil ||
		!errors.Is(errs[1], store.ErrNotOwner) {
		t.Errorf("renew: got %v, want renewed and not owner", errs)
	}
	p.CutReplies(1)
	completes(t, s, k, b, store.Completed)
}

func TestFullServerRejectsSharedClaimsAndAcceptsCompletes(t *testing.T) {
	t.Parallel()
	client := private(t)
	s := openCompat(t, client)
	ctx := within(t, ample)
	a := store.NewOwner()
	ran := newKey()
	failed := newKey()
	poison := newKey()
	deleted := newKey()
	for _, k := range []store.Key{ran, failed, poison, deleted} {
		claims(t, s, request(k, a), 1)
	}
	if err := newOriginal(client).failed(ctx, compatName(deleted)); err != nil {
		t.Fatal(err)
	}
	if err := client.ConfigSet(ctx, "maxmemory", "1").Err(); err != nil {
		t.Fatal(err)
	}
	k := newKey()
	_, err := s.Claim(ctx, request(k, store.NewOwner()))
	wantFailure(t, err, store.NotApplied, "OOM")
	wantPair(t, client, k, record{}, record{})
	renewals := []store.Renewal{{Key: ran, Owner: a}, {Key: deleted, Owner: a}}
	if err := errors.Join(renewAll(ctx, s, renewals)...); err != nil {
		t.Errorf("renew: %v", err)
	}
	completes(t, s, ran, a, store.Completed)
	if err := errors.Join(s.Release(ctx, failed, a, true), s.DeadLetter(ctx, poison, a, time.Hour)); err != nil {
		t.Errorf("release, dead letter: %v", err)
	}
	wantState(t, s, ran, store.Done)
	wantState(t, s, poison, store.DeadLettered)
	wantMain(t, client, compatName(failed), "", 0)
	wantMain(t, client, compatName(deleted), "CONSUMING", time.Minute)
}

// Redis before 7.2 reads its clock for every PTTL of a script. This test makes any version do so: each of the first
// reads of a TTL comes after a stall of 50 ms.
func TestAServerThatStallsInsideAScriptStillKnowsTheOwner(t *testing.T) {
	t.Parallel()
	const stalling = `
		local server, reads = redis, 0
		local redis = {pcall = server.pcall, error_reply = server.error_reply}
		function redis.call(command, ...)
		  local reply = server.call(command, ...)
		  if command ~= 'PTTL' then return reply end
		  reads = reads + 1
		  return reply - 50 * math.min(reads, tonumber(ARGV[2]))
		end
	`
	client := private(t)
	s := openCompat(t, client)
	for stalls := range 8 {
		// A main key whose expiry is shifted belongs to a Java consumer.
		for shift, want := range map[int64]int64{0: 1, 50: 0, -50: 0} {
			k := newKey()
			a := store.NewOwner()
			claims(t, s, request(k, a), 1)
			names := []string{compatName(k), companionName(k)}
			leaseEnd := time.Now().Add(time.Hour)
			client.PExpireAt(t.Context(), names[0], time.UnixMilli(leaseEnd.UnixMilli()+shift))
			client.PExpireAt(t.Context(), names[1], leaseEnd.Add(request(k, a).AttemptRetention))
			got, err := client.Eval(t.Context(), stalling+redisstore.JavaRenewLua, names, a.String(), stalls).Int64Slice()
			if err != nil || got[0] != want {
				t.Errorf("renewal with %d stalls and a shift of %d ms: got %v, %v, want %d", stalls, shift, got, err, want)
			}
		}
	}
}

func TestCheckOfJavaCompatible(t *testing.T) {
	t.Parallel()
	client := private(t, "--appendonly", "yes")
	s := openCompat(t, client)
	start := time.Now()
	if findings, err := s.Inspect(within(t, ample)); err != nil || len(findings) != 0 {
		t.Errorf("inspect: got %v, %v, want nothing", findings, err)
	}
	mains, companions := dump(t, client)
	// After a second, the scratch record may have expired, and the check may have started again with another one.
	slow := time.Since(start) >= time.Second
	if !slow && (len(mains) != 1 || len(companions) != 1) {
		t.Errorf("check left %v, %v, want its scratch record only", mains, companions)
	}
	for name, r := range mains {
		if r.left > time.Second || strings.Count(name, ":") > 2 {
			t.Errorf("%q lives for %v and could be the name of a record", name, r.left)
		}
	}

	o := &redis6Hook{afterHook: afterHook{func(error) {}}}
	client.AddHook(o)
	if err := client.ScriptFlush(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	findings, err := openCompat(t, client).Inspect(within(t, ample))
	if err != nil || !hasFinding(findings, "redis_version", true) || o.flagged == 0 {
		t.Errorf("inspect without script flags: got %v, %v, want advice about the version", findings, err)
	}
	client.AddHook(evictingHook{afterHook{func(error) {}}})
	if findings, err := openCompat(t, client).Inspect(within(t, ample)); !hasFinding(findings, "scripts", false) {
		t.Errorf("inspect of a server that forgets: got %v, %v, want one about the scripts", findings, err)
	}
}

// compatACL is the ACL from the package comment.
const compatACL = "on >password ~MSGDEDUP:* ~{*}:o ~{*}:o:MSGDEDUP:* ~dedup-monitor:* resetchannels" +
	" -@all +select +eval +evalsha +get +set +del +pttl +pexpire +pexpireat +time +info +hset +hgetall +hrandfield +hdel"

func TestThePermissionsForSharedRecordsAreEnough(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	flat := strings.ReplaceAll(string(text), " \\\n//\t", " ")
	if !strings.Contains(flat, "ACL SETUSER dedup "+compatACL+"\n") {
		t.Errorf("the package comment does not say %q", compatACL)
	}
	admin := private(t)
	if err := admin.Do(t.Context(), setUser(compatACL)...).Err(); err != nil {
		t.Fatal(err)
	}
	client := connect(t, admin.Options().Addr, func(o *redis.Options) {
		o.Username = "dedup"
		o.Password = "password"
		o.DB = 1
	})
	s := openCompat(t, client)
	needsNoMorePermissions(t, s)
	if err := s.Check(within(t, ample)); err != nil { // runs every script
		t.Errorf("check: %v", err)
	}
	sendLossHeartbeat(t, s)
	admin = connect(t, admin.Options().Addr, func(o *redis.Options) { o.DB = 1 })
	for _, id := range []string{"1", "{", "{1}", "}", "{}", "}{1}"} {
		k := store.Key{Application: "app", Topic: "orders", ID: id}
		a := store.NewOwner()
		claims(t, s, request(k, a), 1)
		if err := newOriginal(admin).failed(t.Context(), compatName(k)); err != nil {
			t.Fatal(err)
		}
		if err := s.Renew(within(t, ample), k, a); err != nil {
			t.Errorf("renew: %v", err)
		}
	}
	for name, err := range map[string]error{
		"another key": client.Get(context.Background(), "other").Err(),
		"KEYS":        client.Keys(context.Background(), "*").Err(),
		"FLUSHALL":    client.FlushAll(context.Background()).Err(),
	} {
		if class, _ := conn.Classify(err); err == nil || class != store.NotRetryable {
			t.Errorf("%s: got %v, want it rejected", name, err)
		}
	}
}
