package redisstore

import (
	"context"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore/internal/conn"
)

// claimer acquires, renews and settles claims.
type claimer struct {
	exec   *executor
	format format
}

// claimStates maps the first number in the reply of lua/claim.lua to a state. The number 0 means "not owner".
var claimStates = [...]store.State{
	1: store.Claimed, 2: store.Busy, 3: store.Done, 4: store.DeadLettered, 5: store.Corrupt,
}

// Claim claims the keys in a single round trip (one per server in a cluster). Claims for the same key are processed in
// order. If a record's Redis key holds a value of a different type, the result is Corrupt.
func (s *claimer) Claim(ctx context.Context, claims []store.Claim) {
	doEach(ctx, s.exec, s.format, claims, s.prepareClaim, func(r *store.Claim, c *call) {
		r.Result, r.Err = parseClaimResult(c.result())
	})
}

func (s *claimer) prepareClaim(ctx context.Context, c *call, r *store.Claim, text []byte) error {
	if err := r.Validate(); err != nil {
		return fmt.Errorf("redisstore: claim: %w", err)
	}
	lease := r.Lease.Milliseconds()
	attemptRetention := r.AttemptRetention.Milliseconds()
	name := s.format.appendName(text, r.Key)
	value := c.setTarget(name, appendClaim(name, r.Owner, lease, attemptRetention))
	c.op = "claim"
	c.script = claimScript
	c.args = [3]int64{lease, attemptRetention}
	if r.NoTakeOver {
		c.args[2] = 1
	}
	if r.SameMessageOnly {
		c.args[2] += 2
	}
	c.fast = fastClaim(ctx, c.name, value, lease, attemptRetention)
	c.interpret = interpretClaim
	return nil
}

func parseClaimResult(reply []int64, err error) (store.ClaimResult, error) {
	switch {
	case err != nil && conn.ErrorCode(err) == "WRONGTYPE":
		return store.ClaimResult{State: store.Corrupt}, nil
	case err != nil:
		return store.ClaimResult{}, err
	case reply[0] == 0:
		return store.ClaimResult{}, store.ErrNotOwner
	case reply[0] == 6:
		return store.ClaimResult{State: store.Busy, OtherMessage: true}, nil
	}
	v := store.ClaimResult{State: elementOrZero(claimStates[:], reply[0]), ExpiryRestored: reply[2] == 1}
	switch v.State {
	case store.Claimed:
		v.Attempt = int(reply[1])
		v.Runs = int(reply[2])
		v.ExpiryRestored = false
	case store.Busy:
		v.LeaseLeft = time.Duration(reply[1]) * time.Millisecond
		if clock := reply[claimScript.replyLen:]; len(clock) > 0 {
			v.Time = time.Unix(clock[0], 0).Add(time.Duration(clock[1]) * time.Microsecond)
		}
	case store.Done:
		v.Fingerprint = fingerprintOf(reply[claimScript.replyLen:])
	}
	return v, nil
}

// completeResults maps the reply of lua/complete.lua to a CompleteResult.
var completeResults = [...]store.CompleteResult{
	1: store.Completed, 2: store.CompletedByOther, 3: store.Late, 4: store.Recreated, 5: store.Repaired,
}

// Settle applies the settlements in a single round trip (one per server in a cluster). On Redis 7.0 and later, it works
// even when the server is out of memory. A Complete overwrites a string that is not a valid record. A value of any
// other Redis type is left unchanged, and Err is NotRetryable.
func (s *claimer) Settle(ctx context.Context, settlements []store.Settlement) {
	doEach(ctx, s.exec, s.format, settlements, s.prepareSettle, func(t *store.Settlement, c *call) {
		reply, err := c.result()
		t.Result = 0
		t.Err = err
		if t.End != store.Complete {
			t.Err = ownerError(reply, err)
		} else if err == nil {
			t.Result = elementOrZero(completeResults[:], reply[0])
		}
	})
}

func (s *claimer) prepareSettle(ctx context.Context, c *call, t *store.Settlement, text []byte) error {
	c.op = t.End.String()
	if err := t.Validate(); err != nil {
		return fmt.Errorf("redisstore: %s: %w", c.op, err)
	}
	switch t.End {
	case store.Complete:
		c.fingerprint = t.Fingerprint
		life := s.format.recordLife(t.Retention)
		if life < t.Retention {
			c.retention = t.Retention.Milliseconds()
		}
		ms := life.Milliseconds()
		name := s.format.appendName(text, t.Key)
		value := c.setTarget(name, appendDone(name, t.Owner, ms, c.fingerprint))
		c.script = completeScript
		c.args[0] = ms
		c.fast = fastComplete(ctx, c.name, value, ms)
		c.interpret = interpretComplete
		return nil
	case store.DeadLetter:
		c.script = deadLetterScript
		c.args[0] = t.Retention.Milliseconds()
	case store.Release:
		c.script = releaseScript
		if t.Ran {
			c.args[0] = 1
		}
	}
	c.name = string(s.format.appendName(text, t.Key))
	c.owner = t.Owner.String()
	return nil
}

// Renew restarts the leases in a single round trip (one per server in a cluster), even if the server is out of memory.
func (s *claimer) Renew(ctx context.Context, renewals []store.Renewal) {
	doEach(ctx, s.exec, s.format, renewals, s.prepareRenew, func(r *store.Renewal, c *call) {
		r.Err = ownerError(c.result())
	})
}

func (s *claimer) prepareRenew(_ context.Context, c *call, r *store.Renewal, text []byte) error {
	if err := r.Validate(); err != nil {
		return fmt.Errorf("redisstore: renew: %w", err)
	}
	c.op = "renew"
	c.script = renewScript
	c.name = string(s.format.appendName(text, r.Key))
	c.owner = r.Owner.String()
	return nil
}

// FencingToken returns a number greater than any previously returned for k. It uses the clock of the server
// that stores the record.
func (s *claimer) FencingToken(ctx context.Context, k store.Key, t store.Owner) (int64, error) {
	if err := k.ValidateOwned(t); err != nil {
		return 0, fmt.Errorf("redisstore: fencing token: %w", err)
	}
	c := &call{op: "fencing token", script: fencingTokenScript, name: nameOf(s.format, k), owner: t.String()}
	reply, err := s.exec.run(ctx, c)
	if err := ownerError(reply, err); err != nil {
		return 0, err
	}
	return reply[0], nil
}
