package redisstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore/internal/conn"
)

// slotLister reads the key names of a cluster slot by slot.
type slotLister struct {
	client *conn.Client
	prefix string // prefix of the keys that route a script to a slot
}

// maxKeysInSlot is the maximum number of keys that a scan accepts in one cluster slot. Listing that many blocks the
// server for about a tenth of a second.
const maxKeysInSlot = 100_000

// next reads the key names in the next slots of a cluster. Each slot is read atomically from its current
// master, so failovers and slot migrations do not make the scan miss a key.
func (l *slotLister) next(ctx context.Context, p *cursor, prefix string) ([]string, error) {
	if !l.client.FindsMasters() {
		return nil, scanUnsupported(fmt.Errorf("%w: the client has no MasterForKey method; use a *redis.ClusterClient",
			errors.ErrUnsupported))
	}
	first := int(p.position)
	end := min(int(p.position)+p.step, slotCount)
	reads := make([]*slotRead, 0, end-first)
	for at := first; at < end; at++ {
		tag := l.prefix + "{" + slotNumbers()[at] + "}"
		reads = append(reads, &slotRead{slot: strconv.Itoa(at), routingKey: tag, prefix: prefix})
	}
	if err := l.readSlots(ctx, slices.Clone(reads)); err != nil {
		return nil, err
	}
	p.position = uint64(end)
	p.end = end == slotCount
	var names []string
	for _, r := range reads {
		names = append(names, r.names...)
	}
	return names, nil
}

// slotRead is the request to list the key names in one cluster slot, together with its result.
type slotRead struct {
	slot       string
	routingKey string // an unused key name in the slot, which routes the script to the slot's master
	prefix     string
	names      []string
	err        error
}

// backoffOffset is added to the try number to lengthen the delays between tries, because the cluster client
// needs up to 200 ms to learn where a slot has moved.
const backoffOffset = 5

// readSlots reads the slots, and retries failed reads as often as the client's options allow.
func (l *slotLister) readSlots(ctx context.Context, left []*slotRead) error {
	for try := 0; ; try++ {
		l.trySlots(ctx, left)
		left = slices.DeleteFunc(left, func(r *slotRead) bool { return r.err == nil })
		if len(left) == 0 {
			return nil
		}
		for _, r := range left {
			if _, retry := conn.Classify(r.err); !retry && conn.ErrorCode(r.err) != "MOVED" {
				return conn.StoreError("scan", withCommandName(r.err, slotScript.source))
			}
		}
		l.client.ReloadSlots(ctx)
		if try == l.client.Retries() || !l.client.Backoff(ctx, try+backoffOffset) {
			return conn.StoreError("scan", left[0].err)
		}
	}
}

// trySlots tries once to read the slots, with one pipeline to each master.
func (l *slotLister) trySlots(ctx context.Context, reads []*slotRead) {
	byMaster := map[*redis.Client][]*slotRead{}
	for _, r := range reads {
		node, err := l.client.MasterFor(ctx, r.routingKey)
		r.err = err
		if err == nil {
			byMaster[node] = append(byMaster[node], r)
		}
	}
	for node, reads := range byMaster {
		l.readFrom(ctx, node, reads, "evalsha")
		missing := func(r *slotRead) bool { return conn.ErrorCode(r.err) == "NOSCRIPT" }
		if i := slices.IndexFunc(reads, missing); i >= 0 { // The master does not have the script.
			l.readFrom(ctx, node, reads[i:], "eval")
		}
		for _, r := range reads {
			if conn.ErrorCode(r.err) == "ASK" {
				r.names, r.err = l.readMoving(ctx, node, r)
			}
		}
	}
}

// readFrom reads slots from one master without following MOVED or ASK redirections.
func (l *slotLister) readFrom(ctx context.Context, master *redis.Client, reads []*slotRead, verb string) {
	cmds := make([]redis.Cmder, len(reads))
	for i, r := range reads {
		cmds[i] = conn.Once{Cmder: r.command(ctx, verb, r.routingKey)}
	}
	err := l.client.SendTo(ctx, master, cmds...)
	for i, r := range reads {
		r.names = nil
		r.err = err
		if err == nil {
			r.names, r.err = cmds[i].(conn.Once).Cmder.(*redis.StringSliceCmd).Result()
		}
	}
}

// readMoving reads a migrating slot at its source, then at its target. In this order a key that moves
// meanwhile is seen at least once.
func (l *slotLister) readMoving(ctx context.Context, from *redis.Client, r *slotRead) ([]string, error) {
	source := r.command(ctx, "eval")
	if err := l.client.SendTo(ctx, from, conn.Once{Cmder: source}); err != nil {
		return nil, err
	}
	if err := source.Err(); err != nil {
		return nil, err
	}
	target := r.command(ctx, "eval", r.routingKey)
	if err := l.client.Send(ctx, conn.Once{Cmder: target}); err != nil { // The cluster client follows ASK.
		return nil, err
	}
	return append(source.Val(), target.Val()...), target.Err()
}

// command returns the script call that lists the keys of one slot. If it is given a key in that slot, a server that
// does not own the whole slot redirects it; otherwise the server lists whichever keys of the slot it has.
func (r *slotRead) command(ctx context.Context, verb string, keys ...any) *redis.StringSliceCmd {
	args := append([]any{verb, slotScript.text(verb), len(keys)}, keys...)
	cmd := redis.NewStringSliceCmd(ctx, append(args, r.slot, r.prefix, maxKeysInSlot)...)
	if len(keys) > 0 {
		cmd.SetFirstKeyPos(3)
	}
	return cmd
}
