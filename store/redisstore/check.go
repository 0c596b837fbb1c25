package redisstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Problem is something wrong with a server or its client. It is an error, so that
// problems can be joined.
type Problem struct {
	Server string // host:port, "" when it is about the client or the cluster
	Field  string // the setting, as its own documentation calls it
	Text   string // what is wrong with it
	Remedy string

	// Advice marks a problem that costs records only if something else fails, too,
	// such as the server. Check leaves it out.
	Advice bool
}

// Error names field, server, problem and remedy.
func (f *Problem) Error() string {
	at := ""
	if f.Server != "" {
		at = " on " + f.Server
	}
	return fmt.Sprintf("redisstore: %s%s: %s; %s", f.Field, at, f.Text, f.Remedy)
}

// Check runs every script and command on test records, and reads the settings of
// every master. It returns nil, or all problems joined: each [*Problem] that is not
// Advice, and errors that stopped the check. It does not touch the application's
// records.
func (s *Store) Check(ctx context.Context) error {
	problems, err := s.Inspect(ctx)
	errs := []error{err}
	for _, f := range problems {
		if !f.Advice {
			errs = append(errs, f)
		}
	}
	return errors.Join(errs...)
}

// Inspect is Check with the advice. It returns all problems, and the errors that
// stopped the check.
func (s *Store) Inspect(ctx context.Context) ([]*Problem, error) {
	problems, errServers := s.inspectServers(ctx)
	scripts, errScripts := s.tryScripts(ctx)
	fast, errFast := s.judgeFastPath(ctx)
	return slices.Concat(problems, scripts, fast), errors.Join(errServers, errScripts, errFast)
}

// inspectServers reads INFO of every master.
func (s *Store) inspectServers(ctx context.Context) ([]*Problem, error) {
	var mu sync.Mutex // guards all
	var all []*Problem
	// look adds the problems about one server.
	look := func(ctx context.Context, server string, client redis.Cmdable) error {
		text, err := client.Info(ctx).Result()
		if err != nil {
			return storeError("info of "+server, err)
		}
		found := s.judge(server, parseInfo(text))
		mu.Lock()
		defer mu.Unlock()
		all = append(all, found...)
		return nil
	}
	cluster, ok := s.client.(interface {
		ForEachMaster(context.Context, func(context.Context, *redis.Client) error) error
	})
	if !ok {
		err := look(ctx, s.limits.server, s.client)
		return all, err
	}
	err := cluster.ForEachMaster(ctx, func(ctx context.Context, node *redis.Client) error {
		return look(ctx, node.Options().Addr, node)
	})
	slices.SortStableFunc(all, func(a, b *Problem) int { return strings.Compare(a.Server, b.Server) })
	return all, err
}

// scratch is the name of a record to try things with. It has one colon between
// the braces, that of a record has three.
func (s *Store) scratch() string {
	return s.options.Prefix + "{check:" + store.NewOwner().String() + "}"
}

// tryScripts takes a scratch record through its life.
func (s *Store) tryScripts(ctx context.Context) ([]*Problem, error) {
	name, a, b := s.scratch(), store.NewOwner().String(), store.NewOwner().String()
	const lease, horizon, keep = 60_000, 60_000, 1_000 // ms; the record is gone after keep
	var kept time.Time                                 // since when that counts
	const positive = -1                                // wanted: any number above 0
	for _, step := range []struct {
		op     string
		script *script
		token  string
		args   []int64
		want   int64
	}{
		{"claim", claimScript, a, []int64{lease, horizon, 0, 0}, 1},
		{"claim of another", claimScript, b, []int64{lease, horizon, 0, 0}, 2},
		{"renew", renewScript, a, nil, 1},
		{"fence", fenceScript, a, nil, positive},
		{"release", releaseScript, a, []int64{1}, 1},
		{"claim of a released key", claimScript, b, []int64{lease, horizon, 0, 0}, 1},
		{"park", parkScript, b, []int64{keep}, 1},
		{"complete", completeScript, b, []int64{keep}, 3},
		{"longer keep", prolongScript, b, []int64{keep}, 1},
		{"claim of a done key", claimScript, a, []int64{lease, horizon, 0, 0}, 3},
		{"look", lookScript, "", nil, int64(store.StatusDone)},
	} {
		if step.op == "park" {
			kept = time.Now()
		}
		answer, err := s.run(ctx, "check: "+step.op, step.script, name, step.token, step.args...)
		if err != nil {
			return nil, err
		}
		if !kept.IsZero() && time.Since(kept) > keep*time.Millisecond { // the server was busy
			return s.tryScripts(ctx)
		}
		if answer[0] != step.want && (step.want != positive || answer[0] <= 0) {
			return []*Problem{{
				Field:  "scripts",
				Text:   fmt.Sprintf("%s answered %d for a test record, want %d", step.op, answer[0], step.want),
				Remedy: "use Redis 6.2 or later, or a server that runs its Lua scripts the same way",
			}}, nil
		}
	}
	if !s.noFlags.Load() {
		return nil, nil
	}
	return []*Problem{{
		Field:  "redis_version",
		Text:   "the server is older than 7.0, so finished keys cannot be recorded when its memory is full",
		Remedy: "use Redis 7.0 or later, or keep memory free",
		Advice: true,
	}}, nil
}
