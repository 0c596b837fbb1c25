package redisstore_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// pipelines notes the names of the commands of each pipeline.
type pipelines struct {
	afterHook
	sent []string
}

func (p *pipelines) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (p *pipelines) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		names := make([]string, len(cmds))
		for i, cmd := range cmds {
			names[i] = cmd.Name()
		}
		p.sent = append(p.sent, strings.Join(names, " "))
		return next(ctx, cmds)
	}
}

func TestLookUpsTakeOneRoundTripAndRunNoScript(t *testing.T) {
	t.Parallel()
	client := shared(t)
	s, err := redisstore.New(client, redisstore.Options{Prefix: prefix, MinLease: minLease(client)})
	if err != nil {
		t.Fatal(err)
	}
	done := newKey()
	completes(t, singleOf(s), done, store.NewOwner(), store.Recreated)
	seen := new(pipelines)
	client.AddHook(seen)
	for _, c := range []struct {
		keys     []store.Key
		commands string
	}{
		{[]store.Key{done}, "pttl getex"},
		{[]store.Key{done, newKey(), done}, "pttl getex pttl getex pttl getex"},
	} {
		questions := make([]store.DoneQuery, len(c.keys))
		for i, k := range c.keys {
			questions[i].Key = k
		}
		seen.sent = nil
		s.LookUp(within(t, ample), questions)
		for i, q := range questions {
			if known := q.ExpiresIn > 59*time.Minute && q.ExpiresIn <= time.Hour; q.Err != nil || known != (c.keys[i] == done) {
				t.Errorf("question %d of %d: got %v, %v", i+1, len(questions), q.ExpiresIn, q.Err)
			}
		}
		if !slices.Equal(seen.sent, []string{c.commands}) {
			t.Errorf("know of %d keys: got the round trips %q, want %q alone", len(questions), seen.sent, c.commands)
		}
	}
}

func TestADoneJavaRecordIsLookedUpAndHasNoFingerprint(t *testing.T) {
	t.Parallel()
	s := openCompat(t, shared(t))
	ctx := within(t, ample)
	k := newKey()
	s.Settle(ctx, []store.Settlement{
		{Key: k, Owner: store.NewOwner(), End: store.Complete, Retention: time.Minute, Fingerprint: 7},
	})
	queries := []store.DoneQuery{{Key: k}}
	s.Store.LookUp(ctx, queries)
	if q := queries[0]; q.ExpiresIn <= 0 || q.Err != nil {
		t.Errorf("look up: got %+v, want done", q)
	}
	if r, err := s.Get(ctx, k); r.Status != store.StatusDone || r.Fingerprint != 0 {
		t.Errorf("get: got %+v, %v, want done without a fingerprint", r, err)
	}
	if err := s.Forget(ctx, k); err != nil {
		t.Errorf("forget: %v", err)
	}
}
