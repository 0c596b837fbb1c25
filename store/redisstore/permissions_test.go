package redisstore_test

import (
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

// recommendedACL is the ACL from the package comment.
const recommendedACL = "on >password ~dedup:* resetchannels" +
	" -@all +select +eval +evalsha +get +set +del +pttl +pexpire +time +info +hset +hgetall +hrandfield +hdel"

// The permissions that only some calls need.
const (
	rightsToScan        = "+scan"
	rightsToScanCluster = "+cluster|getkeysinslot"
)

// needsNoMorePermissions makes the calls of a listener that Check does not make.
func needsNoMorePermissions(t *testing.T, s opened) {
	t.Helper()
	k := newKey()
	ctx := within(t, ample)
	finish(t, s, []store.Key{k})
	lookUp := []store.DoneQuery{{Key: k}}
	s.Store.LookUp(ctx, lookUp)
	errPut := s.Store.PutMetadata(ctx, []store.Metadata{{Group: "group", Name: "a", Text: "b", Retention: time.Minute}})
	_, errGet := s.Store.GetMetadata(ctx, []string{"group"})
	if err := errors.Join(lookUp[0].Err, errPut, errGet, s.Forget(ctx, k)); err != nil {
		t.Error(err)
	}
}

// needsPermissions checks that a listener's calls work, and that Scan works once grant has added its permission.
func needsPermissions(t *testing.T, s opened, grant func() error) {
	t.Helper()
	needsNoMorePermissions(t, s)
	k := newKey()
	ctx := within(t, ample)
	finish(t, s, []store.Key{k})
	if r, err := s.Get(ctx, k); err != nil || r.Status != store.StatusDone {
		t.Errorf("get: got %+v, %v, want it done", r, err)
	}
	scan := func() (int, error) {
		w := newWalk(store.MaxScan)
		for {
			if page, err := s.Scan(ctx, w.query); err != nil || !w.took(page) {
				return len(w.shown), err
			}
		}
	}
	if _, err := scan(); store.ErrorClassOf(err) != store.NotRetryable {
		t.Errorf("scan without the permission: got %v, want a permanent error", err)
	}
	if err := grant(); err != nil {
		t.Fatal(err)
	}
	if n, err := scan(); n != 1 || err != nil {
		t.Errorf("scan: got %d records, %v, want one", n, err)
	}
}

func setUser(permissions string) []any {
	command := []any{"acl", "setuser", "dedup"}
	for rule := range strings.FieldsSeq(permissions) {
		command = append(command, rule)
	}
	return command
}

func TestTheManualRecommendsTheSamePermissions(t *testing.T) {
	t.Parallel()
	for _, page := range []string{"../../docs/stores.md", "../../docs/zh/stores.md"} {
		if text, err := os.ReadFile(page); !strings.Contains(string(text), "ACL SETUSER dedup "+recommendedACL+"\n") {
			t.Errorf("%s does not recommend %q: %v", page, recommendedACL, err)
		}
	}
}

func TestTheRecommendedPermissionsAreDocumented(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"ACL SETUSER dedup " + recommendedACL + "\n",
		"Scan needs " + rightsToScan + " or, in a cluster, " + rightsToScanCluster,
	} {
		if !strings.Contains(string(text), want) {
			t.Errorf("the package comment does not say %q", want)
		}
	}
}

// The user of the package comment can do everything, and nothing else.
func TestTheRecommendedPermissionsAreEnough(t *testing.T) {
	t.Parallel()
	server := testserver.Redis(t)
	if err := connect(t, server.Addr(), nil).Do(t.Context(), setUser(recommendedACL)...).Err(); err != nil {
		t.Fatal(err)
	}
	client := connect(t, server.Addr(), func(o *redis.Options) {
		o.Username = "dedup"
		o.Password = "password"
		o.DB = 1
	})
	s, err := redisstore.New(client, redisstore.Options{MinLease: minLease(client)})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Check(within(t, ample)); err != nil { // runs every script
		t.Errorf("check: %v", err)
	}
	sendLossHeartbeat(t, singleOf(s))
	needsPermissions(t, singleOf(s), func() error {
		return connect(t, server.Addr(), nil).Do(t.Context(), setUser(rightsToScan)...).Err()
	})
	for name, err := range map[string]error{
		"another key":             client.Get(t.Context(), "other").Err(),
		"another key in a script": client.Eval(t.Context(), "return redis.call('GET', 'other')", []string{"dedup:a"}).Err(),
		"KEYS":                    client.Keys(t.Context(), "*").Err(),
		"FLUSHALL":                client.FlushAll(t.Context()).Err(),
		"CONFIG":                  client.ConfigGet(t.Context(), "*").Err(),
	} {
		if class, _ := conn.Classify(err); err == nil || class != store.NotRetryable {
			t.Errorf("%s: got %v, want it rejected", name, err)
		}
	}
}
