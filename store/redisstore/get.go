package redisstore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Get reads the record of k, in one round trip. A record that has lost its expiry is shown with its full
// duration left. Claims of the Java original have no owner ID and no attempts, and its done records may have
// no owner ID. A compact record has no Retention, and after 30 seconds no owner ID.
func (s *Store) Get(ctx context.Context, k store.Key) (store.Record, error) {
	if err := k.Validate(); err != nil {
		return store.Record{}, fmt.Errorf("redisstore: get: %w", err)
	}
	r, err := s.get(ctx, "get", k)
	switch {
	case err != nil:
		return store.Record{}, err
	case r.Status == 0:
		return store.Record{}, store.ErrNoRecord
	}
	r.Key, r.Hashed = k.Bounded().Unbounded()
	return r, nil
}

// get reads the record of k with its steps, from the master. The result is as for parseRecord.
func (s *Store) get(ctx context.Context, op string, k store.Key) (store.Record, error) {
	c := &call{op: op, script: getScript, name: s.name(k), wantsSteps: true}
	s.doWithDigests(ctx, []*call{c})
	r, err := parseRecord(c.result())
	r.Steps = c.steps
	return r, err
}

// Forget removes the record of k, even if it is corrupt or of another type. A claim
// of the Java original counts as in flight until it expires. The Redis user needs the
// right to DEL.
func (s *Store) Forget(ctx context.Context, k store.Key) error {
	if err := k.Validate(); err != nil {
		return fmt.Errorf("redisstore: forget: %w", err)
	}
	c := &call{op: "forget", script: forgetScript, name: s.name(k)}
	answer, err := s.run(ctx, c)
	switch {
	case err != nil:
		return err
	case answer[0] == 2:
		return store.ErrInFlight
	}
	hadDigest, err := s.forgetDigests(ctx, c)
	switch {
	case err != nil:
		return err
	case answer[0] == 0 && !hadDigest && !c.maybeApplied: // An earlier try may have removed it.
		return store.ErrNoRecord
	}
	return nil
}

// The length of the reply of lua/get.lua, and the positions of two of its numbers.
const (
	getReplyLen  = 12
	getRetention = 7
	getExpiresIn = 11
)

// parseRecord turns the reply of lua/get.lua into a Record without its key. If there is no record, the result
// is the zero Record.
func parseRecord(answer []int64, err error) (store.Record, error) {
	switch {
	case errorCode(err) == "WRONGTYPE":
		return store.Record{Status: store.StatusCorrupt}, nil
	case err != nil:
		return store.Record{}, err
	case answer[0] < 0 || answer[0] > int64(store.StatusCorrupt):
		return store.Record{}, errors.New("redisstore: get: the script answered an unknown status")
	}
	r := store.Record{
		Status: store.Status(answer[0]), Attempt: int(answer[5]), Runs: int(answer[6]), FencingToken: answer[9],
		Lease: ms(answer[7]), AttemptRetention: ms(answer[8]), LeaseLeft: ms(answer[10]), ExpiresIn: ms(answer[11]),
		Fingerprint: fingerprintOf(answer[getReplyLen:]),
	}
	for i, n := range answer[1:5] {
		binary.BigEndian.PutUint32(r.Owner[4*i:], uint32(n))
	}
	if r.Status != store.StatusRunning && r.Status != store.StatusRetrying {
		r.Retention = r.Lease
		r.Lease = 0
		r.AttemptRetention = 0
	}
	return r, nil
}

func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }
