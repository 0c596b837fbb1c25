package redisstore_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestScriptsAreSentAgainAfterAFlush(t *testing.T) {
	t.Parallel()
	client := connect(t, testserver.Redis(t).Addr(), nil)
	s := open(t, client)
	ctx := within(t, ample)
	flush := func() {
		t.Helper()
		if err := client.ScriptFlush(ctx).Err(); err != nil {
			t.Fatal(err)
		}
	}
	a := store.NewOwner()
	b := store.NewOwner()
	keys := []store.Key{newKey(), newKey(), newKey(), newKey()}
	var renewals []store.Renewal
	for _, k := range keys {
		flush()
		claims(t, s, request(k, a), 1)
		renewals = append(renewals, store.Renewal{Key: k, Owner: a})
	}
	renewals[2].Owner = b
	flush()
	for i, err := range renewAll(ctx, s, renewals) {
		if (i == 2 && !errors.Is(err, store.ErrNotOwner)) || (i != 2 && err != nil) {
			t.Errorf("renewal %d: got %v", i, err)
		}
	}
	flush()
	if n, err := s.FencingToken(ctx, keys[0], a); n <= 0 || err != nil {
		t.Errorf("fence: got %d, %v", n, err)
	}
	flush()
	completes(t, s, keys[0], a, store.Completed)
	flush()
	if err := s.Release(ctx, keys[1], a, true); err != nil {
		t.Errorf("release: %v", err)
	}
	flush()
	if err := s.DeadLetter(ctx, keys[2], a, ample); err != nil {
		t.Errorf("dead letter: %v", err)
	}
	wantState(t, s, keys[0], store.Done)
	claims(t, s, request(keys[1], b), 2)
	wantState(t, s, keys[2], store.DeadLettered)
}

// flusher empties the script cache between the commands of a pipeline.
type flusher struct{ afterHook }

func (flusher) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		if len(cmds) > 1 && cmds[0].Name() == "evalsha" {
			flush := redis.NewStatusCmd(ctx, "script", "flush")
			cmds = append([]redis.Cmder{cmds[0], flush}, cmds[1:]...)
		}
		return next(ctx, cmds)
	}
}

func TestAFlushWithinAPipelineLosesNothing(t *testing.T) {
	t.Parallel()
	client := connect(t, testserver.Redis(t).Addr(), nil)
	s := open(t, client)
	a := store.NewOwner()
	var renewals []store.Renewal
	for range 5 {
		k := newKey()
		claims(t, s, request(k, a), 1)
		renewals = append(renewals, store.Renewal{Key: k, Owner: a})
	}
	if err := errors.Join(renewAll(within(t, ample), s, renewals)...); err != nil { // the server has the script now
		t.Fatal(err)
	}
	client.AddHook(flusher{afterHook{func(error) {}}})
	if err := errors.Join(renewAll(within(t, ample), s, renewals)...); err != nil {
		t.Errorf("renew: %v", err)
	}
}

// redis6Hook rejects scripts that start with flags, like Redis 6.2, and counts the
// others by kind.
type redis6Hook struct {
	afterHook
	mu      sync.Mutex
	flagged int // guarded by mu
}

func (o *redis6Hook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if len(cmd.Args()) > 1 {
			if source, _ := cmd.Args()[1].(string); cmd.Name() == "eval" && strings.HasPrefix(source, "#!") {
				o.mu.Lock()
				o.flagged++
				o.mu.Unlock()
				return replyError("ERR Error compiling script (new function): user_script:1: unexpected symbol near '#'")
			}
		}
		return next(ctx, cmd)
	}
}

func TestAServerWithoutScriptFlagsGetsPlainScripts(t *testing.T) {
	t.Parallel()
	client := connect(t, testserver.Redis(t).Addr(), nil)
	o := &redis6Hook{afterHook: afterHook{func(error) {}}}
	client.AddHook(o)
	s := open(t, client)
	a := store.NewOwner()

	keys := make([]store.Key, 20)
	var all sync.WaitGroup
	for i := range keys {
		keys[i] = newKey()
		claims(t, s, request(keys[i], a), 1)
	}
	for _, k := range keys { // concurrently: each may be the one to find out
		all.Go(func() {
			if err := s.Release(within(t, ample), k, a, true); err != nil {
				t.Errorf("release: %v", err)
			}
		})
	}
	all.Wait()
	before := o.flagged
	k := newKey()
	claims(t, s, request(k, a), 1)
	if err := s.Release(within(t, ample), k, a, true); err != nil {
		t.Errorf("release: %v", err)
	}
	if o.flagged != before {
		t.Errorf("%d scripts with flags after the server had rejected them", o.flagged-before)
	}
	findings, err := s.Inspect(within(t, ample))
	if err != nil || !hasFinding(findings, "redis_version", true) {
		t.Errorf("inspect: got %v, %v, want advice about the version", findings, err)
	}
}
