package redisstore

import (
	"context"
	"fmt"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Renew restarts the stored leases, all in one round trip (one per server of a
// cluster). It works even when the server's memory is full.
func (s *Store) Renew(ctx context.Context, renewals []store.Renewal) {
	doEach(ctx, s, renewals, s.prepareRenew, func(r *store.Renewal, c *call) { r.Err = ownerError(c.result()) })
}

func (s *Store) prepareRenew(_ context.Context, c *call, r *store.Renewal) error {
	if err := r.Validate(); err != nil {
		return fmt.Errorf("redisstore: renew: %w", err)
	}
	c.op = "renew"
	c.script = renewScript
	c.name = s.name(r.Key)
	c.owner = r.Owner.String()
	return nil
}

// FencingToken returns a number that is higher than every earlier one for k. It uses the clock of the server
// that stores the record.
func (s *Store) FencingToken(ctx context.Context, k store.Key, t store.Owner) (int64, error) {
	if err := k.ValidateOwned(t); err != nil {
		return 0, fmt.Errorf("redisstore: fencing token: %w", err)
	}
	answer, err := s.run(ctx, &call{op: "fencing token", script: fencingTokenScript, name: s.name(k), owner: t.String()})
	if err := ownerError(answer, err); err != nil {
		return 0, err
	}
	return answer[0], nil
}
