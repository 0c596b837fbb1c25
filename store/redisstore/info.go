package redisstore

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore/internal/conn"
)

// info holds the fields of a Redis INFO reply by name.
type info map[string]string

func parseInfo(text string) info {
	values := info{}
	for line := range strings.Lines(text) {
		if name, value, found := strings.Cut(strings.TrimSpace(line), ":"); found {
			values[name] = value
		}
	}
	return values
}

// serverChecker finds problems in the settings of the servers.
type serverChecker struct {
	client        *conn.Client
	noInfo        bool
	allowEviction bool
}

// inspectServers returns the problems in the settings of every master.
func (s *serverChecker) inspectServers(ctx context.Context) ([]*store.Problem, error) {
	if s.noInfo {
		return []*store.Problem{{
			Field:  "INFO",
			Text:   "it is not used, so eviction and persistence are not checked, and evicted records go unnoticed",
			Remedy: "make sure that the server has maxmemory-policy noeviction and appendonly yes",
			Advice: true,
		}}, nil
	}
	var problems []*store.Problem
	var errInfo error
	if err := s.client.Await(ctx, func() { problems, errInfo = s.inspectInfo(ctx) }); err != nil {
		return nil, conn.StoreError("info", err)
	}
	return problems, errInfo
}

// inspectInfo reads INFO from every master and returns the problems that it shows.
func (s *serverChecker) inspectInfo(ctx context.Context) ([]*store.Problem, error) {
	var mu sync.Mutex // guards all
	var all []*store.Problem
	inspect := func(ctx context.Context, server string, client redis.Cmdable) error {
		text, err := client.Info(ctx).Result()
		var found []*store.Problem
		switch {
		case err == nil:
			found = s.checkInfo(server, parseInfo(text))
		case refusesInfo(err):
			found = []*store.Problem{{
				Server: server,
				Field:  "INFO",
				Text:   fmt.Sprintf("the server refuses this command (%v)", conn.Redacted(err)),
				Remedy: "allow INFO, or set Options.NoInfo and make sure that maxmemory-policy is noeviction",
			}}
		default:
			return conn.StoreError("info of "+server, err)
		}
		mu.Lock()
		defer mu.Unlock()
		all = append(all, found...)
		return nil
	}
	err := s.client.ForEachMaster(ctx, inspect)
	slices.SortStableFunc(all, func(a, b *store.Problem) int { return strings.Compare(a.Server, b.Server) })
	return all, err
}

// refusesInfo reports whether err means that the server rejects the INFO command itself, as opposed to an
// authentication error or a temporary state of the server. The error text differs from proxy to proxy.
func refusesInfo(err error) bool {
	text, ok := conn.ServerError(err)
	class, _ := conn.Classify(err)
	return ok && (class == store.MaybeApplied || strings.Contains(strings.ToLower(text), "info"))
}

// inspectHandshake returns a problem if err comes from a proxy that closes the connection at HELLO.
func (s *serverChecker) inspectHandshake(ctx context.Context, err error) *store.Problem {
	if !s.client.HangsUpAtHello(ctx, err) {
		return nil
	}
	return &store.Problem{
		Server: s.client.Addr(),
		Field:  "HELLO",
		Text:   "the server closes the connection at this command, as twemproxy does, and go-redis v9 always sends it",
		Remedy: "connect to Redis directly, or through a proxy that answers HELLO",
	}
}

// checkInfo returns the problems that the INFO reply of a server shows.
func (s *serverChecker) checkInfo(server string, i info) []*store.Problem {
	all := []*store.Problem{s.checkClusterMode(i), checkRunID(i)}
	if i["kvrocks_version"] == "" { // Kvrocks keeps all keys on disk, and calls itself Redis 4.0.
		all = append(all, s.checkEviction(i), checkVersion(i), checkPersistence(i))
	}
	all = slices.DeleteFunc(all, func(p *store.Problem) bool { return p == nil })
	for _, p := range all {
		p.Server = server
	}
	return all
}

func (s *serverChecker) checkEviction(i info) *store.Problem {
	policy := i["maxmemory_policy"]
	f := &store.Problem{
		Field:  "maxmemory-policy",
		Text:   fmt.Sprintf("%q removes records when memory is full, and their keys run again", policy),
		Remedy: "set maxmemory-policy noeviction, or Options.AllowEviction to accept this",
	}
	switch {
	case policy == "noeviction" || s.allowEviction:
		return nil
	case policy == "":
		f.Text = "the server does not show whether it removes records when memory is full"
	case i["maxmemory"] == "0":
		f.Text += "; maxmemory is 0 now, so memory is not limited"
		f.Advice = true
	}
	return f
}

func (s *serverChecker) checkClusterMode(i info) *store.Problem {
	if i["cluster_enabled"] != "1" || s.client.IsCluster() {
		return nil
	}
	return &store.Problem{
		Field:  "client",
		Text:   "the server is a node of a cluster, but the client is not a cluster client",
		Remedy: "use redis.NewClusterClient",
	}
}

func checkRunID(i info) *store.Problem {
	if i["run_id"] != "" {
		return nil
	}
	return &store.Problem{
		Field:  "run_id",
		Text:   "INFO does not show it, so a restart or failover is noticed only if it loses a heartbeat",
		Remedy: "watch restarts and failovers with the server's own monitoring",
		Advice: true,
	}
}

func checkVersion(i info) *store.Problem {
	version := i["redis_version"]
	major, rest, _ := strings.Cut(version, ".")
	minor, _, _ := strings.Cut(rest, ".")
	a, errA := strconv.Atoi(major)
	b, errB := strconv.Atoi(minor)
	if errA == nil && errB == nil && (a > 6 || (a == 6 && b >= 2)) {
		return nil
	}
	return &store.Problem{
		Field:  "redis_version",
		Text:   fmt.Sprintf("the version is %q, and 6.2 is the oldest that is tested", version),
		Remedy: "use Redis 7.0 or later",
		Advice: true,
	}
}

func checkPersistence(i info) *store.Problem {
	if i["aof_enabled"] == "1" {
		return nil
	}
	return &store.Problem{
		Field:  "appendonly",
		Text:   "it is off, so a crash of the server loses the latest records, and their keys run again",
		Remedy: "set appendonly yes, or accept that",
		Advice: true,
	}
}
