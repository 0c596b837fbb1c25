package redisstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/redis/go-redis/v9"
)

// clusterClient is implemented by a go-redis cluster client, which can find the master for a key.
type clusterClient interface {
	MasterForKey(context.Context, string) (*redis.Client, error)
}

// maxKeysInSlot is the most keys that a scan accepts in one cluster slot. Listing that many blocks the server
// for about a tenth of a second.
const maxKeysInSlot = 100_000

// scanSlots reads the key names in the next slots of a cluster. Each slot is read atomically from its current
// master, so failovers and slot migrations do not make the scan miss a key.
func (s *Store) scanSlots(ctx context.Context, p *cursor, prefix string) ([]string, error) {
	cluster, ok := s.client.(clusterClient)
	if !ok {
		return nil, scanUnsupported(fmt.Errorf("%w: the client has no method MasterForKey; use a *redis.ClusterClient",
			errors.ErrUnsupported))
	}
	first := int(p.position)
	end := min(int(p.position)+p.step, slotCount)
	reads := make([]*slotRead, 0, end-first)
	for at := first; at < end; at++ {
		tag := s.options.Prefix + "{" + slotNumbers()[at] + "}"
		reads = append(reads, &slotRead{slot: strconv.Itoa(at), routingKey: tag, prefix: prefix})
	}
	if err := s.readSlots(ctx, cluster, slices.Clone(reads)); err != nil {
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

// backoffOffset is added to the try number to lengthen the pauses between tries, because the cluster client
// needs up to 200 ms to learn where a slot has moved.
const backoffOffset = 5

// readSlots reads the slots, and retries failed reads as often as the client's options allow.
func (s *Store) readSlots(ctx context.Context, cluster clusterClient, left []*slotRead) error {
	for try := 0; ; try++ {
		s.trySlots(ctx, cluster, left)
		left = slices.DeleteFunc(left, func(r *slotRead) bool { return r.err == nil })
		if len(left) == 0 {
			return nil
		}
		for _, r := range left {
			if _, retry := classify(r.err); !retry && errorCode(r.err) != "MOVED" {
				return storeError("scan", withCommandName(r.err, slotScript.source))
			}
		}
		s.reloadSlots(ctx)
		if try == s.settings.retries || !s.backoff(ctx, try+backoffOffset) {
			return storeError("scan", left[0].err)
		}
	}
}

// trySlots tries once to read the slots, with one pipeline to each master.
func (s *Store) trySlots(ctx context.Context, cluster clusterClient, reads []*slotRead) {
	byMaster := map[*redis.Client][]*slotRead{}
	for _, r := range reads {
		node, err := s.masterFor(ctx, cluster, r.routingKey)
		r.err = err
		if err == nil {
			byMaster[node] = append(byMaster[node], r)
		}
	}
	for node, reads := range byMaster {
		s.readFrom(ctx, node, reads, "evalsha")
		missing := func(r *slotRead) bool { return errorCode(r.err) == "NOSCRIPT" }
		if i := slices.IndexFunc(reads, missing); i >= 0 { // The master does not have the script.
			s.readFrom(ctx, node, reads[i:], "eval")
		}
		for _, r := range reads {
			if errorCode(r.err) == "ASK" {
				r.names, r.err = s.readMoving(ctx, node, r)
			}
		}
	}
}

// readFrom reads slots from one master without following MOVED or ASK redirections.
func (s *Store) readFrom(ctx context.Context, master *redis.Client, reads []*slotRead, verb string) {
	cmds := make([]redis.Cmder, len(reads))
	for i, r := range reads {
		cmds[i] = noRetry{r.command(ctx, verb, r.routingKey)}
	}
	err := s.send(ctx, master, cmds...)
	for i, r := range reads {
		r.names = nil
		r.err = err
		if err == nil {
			r.names, r.err = cmds[i].(noRetry).Cmder.(*redis.StringSliceCmd).Result()
		}
	}
}

// readMoving reads a migrating slot at its source, then at its target. In this order a key that moves
// meanwhile is seen at least once.
func (s *Store) readMoving(ctx context.Context, from *redis.Client, r *slotRead) ([]string, error) {
	here, err := s.readNames(ctx, from, r.command(ctx, "eval"))
	if err != nil {
		return nil, err
	}
	seen, err := s.readNames(ctx, s.client, r.command(ctx, "eval", r.routingKey)) // The cluster client follows ASK.
	if err != nil {
		return nil, err
	}
	return append(here, seen...), nil
}

func (s *Store) readNames(ctx context.Context, client processor, cmd *redis.StringSliceCmd) ([]string, error) {
	if err := s.send(ctx, client, noRetry{cmd}); err != nil {
		return nil, err
	}
	return cmd.Result()
}

// command returns the script call that lists the keys of one slot. If it is given a key in that slot, a server that
// does not own the whole slot redirects it; otherwise the server lists whichever keys of the slot it has.
func (r *slotRead) command(ctx context.Context, verb string, keys ...any) *redis.StringSliceCmd {
	text := slotScript.sha
	if verb == "eval" {
		text = slotScript.source
	}
	args := append([]any{verb, text, len(keys)}, keys...)
	cmd := redis.NewStringSliceCmd(ctx, append(args, r.slot, r.prefix, maxKeysInSlot)...)
	if len(keys) > 0 {
		cmd.SetFirstKeyPos(3)
	}
	return cmd
}
