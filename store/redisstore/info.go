package redisstore

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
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

// checkInfo returns the problems that the INFO reply of a server shows.
func (s *Store) checkInfo(server string, i info) []*store.Problem {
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

func (s *Store) checkEviction(i info) *store.Problem {
	policy := i["maxmemory_policy"]
	f := &store.Problem{
		Field:  "maxmemory-policy",
		Text:   fmt.Sprintf("%q removes records when memory is full, and their keys run again", policy),
		Remedy: "set maxmemory-policy noeviction, or Options.AllowEviction to accept this",
	}
	switch {
	case policy == "noeviction" || s.options.AllowEviction:
		return nil
	case policy == "":
		f.Text = "the server does not show whether it removes records when memory is full"
	case i["maxmemory"] == "0":
		f.Text += "; maxmemory is 0 now, so memory is not limited"
		f.Advice = true
	}
	return f
}

func (s *Store) checkClusterMode(i info) *store.Problem {
	if i["cluster_enabled"] != "1" || s.settings.cluster {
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
