package redisstore

import (
	"context"
	"fmt"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Renew restarts the stored leases, all in one round trip (one per server of a
// cluster). It works even when the server's memory is full.
func (s *Store) Renew(ctx context.Context, renewals []store.Renewal) {
	ask(ctx, s, renewals, s.renew, func(r *store.Renewal, c *call) { r.Err = owned(c.result()) })
}

// renew makes c the renewal r.
func (s *Store) renew(_ context.Context, c *call, r *store.Renewal) error {
	if err := r.Validate(); err != nil {
		return fmt.Errorf("redisstore: renew: %w", err)
	}
	c.op, c.script, c.name, c.token = "renew", renewScript, s.name(r.Key), r.Owner.String()
	return nil
}

// FencingToken returns a higher number than every one before for k. It uses the clock of
// the server that has the record.
func (s *Store) FencingToken(ctx context.Context, k store.Key, t store.Owner) (int64, error) {
	if err := k.ValidateOwned(t); err != nil {
		return 0, fmt.Errorf("redisstore: fence: %w", err)
	}
	answer, err := s.run(ctx, "fence", fenceScript, s.name(k), t.String())
	if err := owned(answer, err); err != nil {
		return 0, err
	}
	return answer[0], nil
}
