package redisstore

import (
	"cmp"
	"context"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// SaveSteps replaces the steps in the record of k, in one round trip that concurrent calls share. On Redis 7.0 and
// later it works even when the server's memory is full.
func (s *Store) SaveSteps(ctx context.Context, k store.Key, t store.Owner, steps store.Steps) error {
	if err := cmp.Or(k.ValidateOwned(t), steps.Validate()); err != nil {
		return fmt.Errorf("redisstore: save steps: %w", err)
	}
	c := &call{op: "save steps", script: saveStepsScript, name: s.name(k), owner: t.String(), steps: steps}
	return ownerError(s.run(ctx, c))
}

// LoadSteps reads the steps of k from the master, in one round trip that concurrent calls share.
func (s *Store) LoadSteps(ctx context.Context, k store.Key, t store.Owner) (store.Steps, error) {
	if err := k.ValidateOwned(t); err != nil {
		return "", fmt.Errorf("redisstore: load steps: %w", err)
	}
	r, err := s.get(ctx, "load steps", k)
	if err != nil {
		return "", err
	}
	if r.Owner != t || r.Lease == 0 { // Lease is 0 unless the key is claimed. An expired claim keeps its Lease.
		return "", store.ErrNotOwner
	}
	return r.Steps, nil
}

// numbersAndSteps splits a reply of lua/get.lua into its numbers and the steps that may follow them.
func numbersAndSteps(cmd *redis.SliceCmd) (numbers []int64, steps store.Steps, err error) {
	for _, value := range cmd.Val() {
		switch value := value.(type) {
		case int64:
			numbers = append(numbers, value)
		case string:
			steps = store.Steps(value)
		}
	}
	return numbers, steps, cmd.Err()
}
