package redisstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	contract "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/limits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// Heartbeat returns a beat for the server, or for every master of a cluster that has 64
// slots in a row. It asks all masters at the same time and does not retry. Do not use
// a proxy that sends INFO to changing servers: every pulse would look like a failover.
func (s *Store) Heartbeat(ctx context.Context, p store.Heartbeat) ([]store.HeartbeatReply, error) {
	if err := p.Validate(); err != nil {
		return nil, fmt.Errorf("redisstore: pulse: %w", err)
	}
	if err := ctx.Err(); err != nil {
		return nil, storeError("pulse", neterr.NotSent(err))
	}
	parts, err := s.parts(ctx)
	beats, errs := make([]*store.HeartbeatReply, len(parts)), make([]error, len(parts))
	var asked sync.WaitGroup
	for i, part := range parts {
		asked.Go(func() { beats[i], errs[i] = s.beat(ctx, part, p) })
	}
	asked.Wait()
	var answered []store.HeartbeatReply
	for _, b := range beats {
		if b != nil {
			answered = append(answered, *b)
		}
	}
	err = errors.Join(append(errs, err)...)
	if err != nil {
		s.reload(ctx)
	}
	return answered, err
}

// part is a server, and the hash tag of names that it has. A part is called
// after the tag, so that it stays the same when another server takes over.
type part struct {
	tag    string
	server string
	client interface{ Pipeline() redis.Pipeliner }
}

// stride is the distance between the slots that parts looks for a master at.
const stride = 64

// parts are what may lose records by itself.
func (s *Store) parts(ctx context.Context) ([]part, error) {
	cluster, ok := s.client.(masters)
	if !ok {
		return []part{{tag: "pulse", server: s.limits.server, client: s.client}}, nil
	}
	var parts []part
	seen := map[string]bool{}
	for at := 0; at < slots; at += stride {
		tag := slotNumbers()[at]
		node, err := cluster.MasterForKey(ctx, tag)
		if err != nil {
			return parts, storeError("pulse", err)
		}
		if server := node.Options().Addr; !seen[server] {
			seen[server] = true
			parts = append(parts, part{tag, server, node})
		}
	}
	return parts, nil
}

// beat asks one part, in one round trip.
func (s *Store) beat(ctx context.Context, at part, p store.Heartbeat) (*store.HeartbeatReply, error) {
	q := s.question(ctx, at.tag, p)
	pipe := at.client.Pipeline()
	for _, cmd := range q.all() {
		_ = pipe.Process(ctx, once{cmd}) // only queues
	}
	_, _ = pipe.Exec(ctx) // each command has its own error
	for _, cmd := range q.all() {
		if errorCode(cmd.Err()) == "ASK" {
			_ = s.client.Process(ctx, once{cmd}) // the name is where its slot is moving to
		}
	}
	b, err := q.beat(at)
	if err != nil {
		s.reconnect(at.tag, err)
		return nil, storeError("pulse of "+at.server, err)
	}
	return b, nil
}

// question is what one part is asked. INFO is sent twice because Redis 6.2 takes
// one section at a time.
type question struct {
	number          *redis.StringCmd
	doubt           *redis.StatusCmd // nil without one
	left            *redis.DurationCmd
	clock           *redis.TimeCmd
	process, counts *redis.StringCmd
}

func (s *Store) question(ctx context.Context, tag string, p store.Heartbeat) question {
	name := s.pulseName(tag, p.Application)
	doubt := name + "doubt"
	q := question{
		number: redis.NewStringCmd(ctx, "set", name+p.Node.String(), p.Number,
			"px", contract.HeartbeatRetention.Milliseconds(), "get"),
		left:    redis.NewDurationCmd(ctx, time.Millisecond, "pttl", doubt),
		clock:   redis.NewTimeCmd(ctx, "time"),
		process: redis.NewStringCmd(ctx, "info", "server"),
		counts:  redis.NewStringCmd(ctx, "info", "stats"),
	}
	if p.LossSuspected {
		q.doubt = redis.NewStatusCmd(ctx, "set", doubt, p.Number, "px", contract.SuspectedLossRetention.Milliseconds())
	}
	return q
}

func (q question) all() []redis.Cmder {
	all := []redis.Cmder{q.number, q.left, q.clock, q.process, q.counts}
	if q.doubt != nil {
		all = slices.Insert(all, 0, redis.Cmder(q.doubt))
	}
	return all
}

// beat is the answer.
func (q question) beat(at part) (*store.HeartbeatReply, error) {
	before, err := q.number.Int64()
	if err == redis.Nil {
		before, err = 0, nil
	}
	for _, cmd := range q.all() {
		if cmd != redis.Cmder(q.number) {
			err = cmp.Or(err, cmd.Err())
		}
	}
	if err != nil {
		return nil, err
	}
	told := parseInfo(q.process.Val() + q.counts.Val())
	evicted, _ := strconv.ParseInt(told["evicted_keys"], 10, 64) // 0 where a service hides it
	b := &store.HeartbeatReply{
		Part: at.tag, Server: at.server, Before: before, Run: told["run_id"], Evicted: evicted, Time: q.clock.Val(),
		SinceLossSuspected: -1,
	}
	if left := q.left.Val(); left >= 0 {
		b.SinceLossSuspected = max(0, contract.SuspectedLossRetention-left)
	}
	return b, nil
}

// sidePrefix begins the names of pulses and notes. Beside the Java original it differs from
// all names of that.
func (s *Store) sidePrefix() string {
	if s.compat {
		return "dedup-pulse:"
	}
	return s.options.Prefix
}

// pulseName begins the names of an application's pulses. Those of records have
// colons between their braces.
func (s *Store) pulseName(tag, application string) string {
	escaped := strings.TrimRight(store.Key{Application: application}.String(), ":")
	return s.sidePrefix() + "{" + tag + "}" + escaped + ":"
}
