package redisstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore/internal/conn"
)

// heartbeater writes heartbeats, whose replies show whether Redis has lost data.
type heartbeater struct {
	client *conn.Client
	prefix string
	noInfo bool
}

// Heartbeat returns a reply for the server, or for every master of a cluster that owns 64 consecutive slots. It queries
// all masters concurrently and does not retry. If a proxy routes INFO to varying servers, set Options.NoInfo, or every
// heartbeat will look like a failover. If the server has no run ID, the reply's Run is its address.
func (s *heartbeater) Heartbeat(ctx context.Context, p store.Heartbeat) ([]store.HeartbeatReply, error) {
	if err := p.Validate(); err != nil {
		return nil, fmt.Errorf("redisstore: heartbeat: %w", err)
	}
	if err := ctx.Err(); err != nil {
		return nil, conn.StoreError("heartbeat", neterr.NotSent(err))
	}
	shards, err := s.shards(ctx)
	replies := make([][]store.HeartbeatReply, len(shards))
	errs := make([]error, len(shards))
	var wg sync.WaitGroup
	for i, part := range shards {
		wg.Go(func() { replies[i], errs[i] = s.heartbeat(ctx, part, p) })
	}
	wg.Wait()
	err = errors.Join(append(errs, err)...)
	if err != nil {
		s.client.ReloadSlots(ctx)
	}
	return slices.Concat(replies...), err
}

// shard is a Redis master together with a hash tag that maps to one of its slots. Heartbeat replies identify a
// shard by that tag, which stays the same after a failover.
type shard struct {
	tag    string
	server string
	master *redis.Client // nil unless the server is part of a cluster
}

// slotStride is the distance between the hash slots that are looked up to find the masters of a cluster.
const slotStride = 64

// shards returns the servers that can lose records independently: the only server, or each master of a
// cluster.
func (s *heartbeater) shards(ctx context.Context) ([]shard, error) {
	if !s.client.FindsMasters() {
		return []shard{{tag: "heartbeat", server: s.client.Addr()}}, nil
	}
	var shards []shard
	seen := map[string]bool{}
	for at := 0; at < slotCount; at += slotStride {
		tag := slotNumbers()[at]
		node, err := s.client.MasterFor(ctx, tag)
		if err != nil {
			return shards, conn.StoreError("heartbeat", err)
		}
		if server := node.Options().Addr; !seen[server] {
			seen[server] = true
			shards = append(shards, shard{tag, server, node})
		}
	}
	return shards, nil
}

// heartbeat sends the heartbeat to one shard.
func (s *heartbeater) heartbeat(ctx context.Context, at shard, p store.Heartbeat) ([]store.HeartbeatReply, error) {
	b, err := s.sendHeartbeat(ctx, at, s.newHeartbeatCmds(ctx, at, p))
	if err != nil {
		s.client.CloseIdleConns(at.tag, err)
		return nil, conn.StoreError("heartbeat to "+at.server, err)
	}
	return []store.HeartbeatReply{*b}, nil
}

// sendHeartbeat sends the commands of a heartbeat, normally in one round trip.
func (s *heartbeater) sendHeartbeat(ctx context.Context, at shard, q heartbeatCmds) (*store.HeartbeatReply, error) {
	cmds := q.all()
	for i, cmd := range cmds {
		cmds[i] = conn.Once{Cmder: cmd}
	}
	if err := s.client.SendTo(ctx, at.master, cmds...); err != nil {
		return nil, err
	}
	for _, cmd := range cmds {
		if conn.ErrorCode(cmd.Err()) != "ASK" {
			continue
		}
		if err := s.client.Send(ctx, cmd); err != nil { // The key has moved; the cluster client follows ASK.
			return nil, err
		}
	}
	return q.reply(at)
}

// heartbeatCmds holds the Redis commands of one heartbeat to one shard. INFO is sent twice, because Redis 6.2
// accepts only one section per command. A script reads the clock, because some proxies reject TIME.
type heartbeatCmds struct {
	sequence *redis.StringCmd
	markLoss *redis.StatusCmd // nil unless the heartbeat reports a suspected loss
	lossTTL  *redis.DurationCmd
	clock    *redis.TimeCmd     // may fail: losses can be detected without the clock
	info     []*redis.StringCmd // empty with Options.NoInfo
}

func (s *heartbeater) newHeartbeatCmds(ctx context.Context, at shard, p store.Heartbeat) heartbeatCmds {
	name := s.heartbeatPrefix(at.tag, p.Application)
	lossKey := name + "loss"
	q := heartbeatCmds{
		sequence: redis.NewStringCmd(ctx, "set", name+p.Node.String(), p.Number,
			"px", settings.HeartbeatRetention.Milliseconds(), "get"),
		lossTTL: redis.NewDurationCmd(ctx, time.Millisecond, "pttl", lossKey),
		clock:   redis.NewTimeCmd(ctx, "eval", "return redis.call('TIME')", 1, lossKey),
	}
	if at.master != nil { // The script would be redirected while its slot moves.
		q.clock = redis.NewTimeCmd(ctx, "time")
	}
	if !s.noInfo {
		q.info = []*redis.StringCmd{redis.NewStringCmd(ctx, "info", "server"), redis.NewStringCmd(ctx, "info", "stats")}
	}
	if p.LossSuspected {
		q.markLoss = redis.NewStatusCmd(ctx, "set", lossKey, p.Number, "px", settings.SuspectedLossRetention.Milliseconds())
	}
	return q
}

func (q heartbeatCmds) all() []redis.Cmder {
	all := []redis.Cmder{q.sequence, q.lossTTL, q.clock}
	for _, cmd := range q.info {
		all = append(all, cmd)
	}
	if q.markLoss != nil {
		all = slices.Insert(all, 0, redis.Cmder(q.markLoss))
	}
	return all
}

func (q heartbeatCmds) reply(at shard) (*store.HeartbeatReply, error) {
	before, err := q.sequence.Int64()
	if errors.Is(err, redis.Nil) {
		before = 0
		err = nil
	}
	for _, cmd := range q.all() {
		if cmd != redis.Cmder(q.sequence) && cmd != redis.Cmder(q.clock) {
			err = cmp.Or(err, cmd.Err())
		}
	}
	if err != nil {
		return nil, err
	}
	fields := info{}
	for _, cmd := range q.info {
		maps.Copy(fields, parseInfo(cmd.Val()))
	}
	evicted, _ := strconv.ParseInt(fields["evicted_keys"], 10, 64) // 0 if a managed service hides the field
	b := &store.HeartbeatReply{
		Part: at.tag, Server: at.server, Before: before, Run: cmp.Or(fields["run_id"], at.server),
		Evicted: evicted, Time: q.clock.Val(), SinceLossSuspected: -1,
	}
	if left := q.lossTTL.Val(); left >= 0 {
		b.SinceLossSuspected = max(0, settings.SuspectedLossRetention-left)
	}
	return b, nil
}

// heartbeatPrefix returns the prefix of an application's heartbeat keys in Redis. It cannot collide with the key of
// a record.
func (s *heartbeater) heartbeatPrefix(tag, application string) string {
	escaped := strings.TrimRight(store.Key{Application: application}.String(), ":")
	return s.prefix + "{" + tag + "}" + escaped + ":"
}
