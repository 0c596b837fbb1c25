package redisstore

import (
	"context"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// LookUp reports which keys are done, in one round trip (one per server of a cluster). It sends two read
// commands for each key and runs no script.
func (s *Store) LookUp(ctx context.Context, queries []store.DoneQuery) {
	doEach(ctx, s, queries, s.prepareLookUp, func(q *store.DoneQuery, c *call) {
		r, err := parseRecord(c.result())
		q.ExpiresIn = 0
		q.Fingerprint = r.Fingerprint
		q.Err = err
		if r.Status == store.StatusDone {
			q.ExpiresIn = r.ExpiresIn
		}
	})
}

// prepareLookUp builds the call that asks whether a key is done: PTTL and GETEX, or a script if Redis refuses those.
func (s *Store) prepareLookUp(ctx context.Context, c *call, q *store.DoneQuery) error {
	if err := q.Validate(); err != nil {
		return fmt.Errorf("redisstore: look up: %w", err)
	}
	c.op = "look up"
	c.script = getScript
	c.name = s.name(q.Key)
	c.lookUp = true
	c.fast = newGetWithTTL(ctx, c.name)
	c.interpret = interpretLookUp
	if s.compat {
		c.interpret = interpretJavaLookUp
	}
	return nil
}

// getWithTTL reads a key's value and TTL, with PTTL followed by GETEX. GETEX without options reads like GET but
// counts as a write, so a stale replica never answers it. The two commands are not atomic, so callers cap the TTL at
// the retention stored in the value.
type getWithTTL struct {
	*textCmd
	ttl *redis.IntCmd
}

func newGetWithTTL(ctx context.Context, name string) *getWithTTL {
	return &getWithTTL{newTextCmd(ctx, "getex", name), redis.NewIntCmd(ctx, "pttl", name)}
}

// Result returns the result of the GETEX, or the error of the PTTL if that has failed.
func (d *getWithTTL) Result() (string, error) {
	if err := d.ttl.Err(); err != nil {
		return "", err
	}
	return d.textCmd.Result()
}

// interpretLookUp turns a record's value into the reply of lua/get.lua, with only the fields that LookUp
// reads. A record that is not done is reported as absent.
func interpretLookUp(c *call, previous string, found bool) []int64 {
	if r, ok := decode(previous); found && ok && r.kind == 'D' {
		return withFingerprint(replyDoneFor(c.ttl, r.retention), r.fingerprint)
	}
	return replyNoRecord
}

// interpretJavaLookUp reports a key as done, in the format of lua/get.lua, if it has Java consumers' value CONSUMED.
func interpretJavaLookUp(c *call, previous string, found bool) []int64 {
	const retention = 86_400_000 // one day, which lua/compat.lua also gives a done record without an expiry
	if found && previous == "CONSUMED" {
		return replyDoneFor(c.ttl, max(c.ttl, retention))
	}
	return replyNoRecord
}

// replyDoneFor returns the reply of lua/get.lua for a done record with left milliseconds to live. If left is
// negative, because PTTL found no expiry or no record, the full retention is reported.
func replyDoneFor(left, retention int64) []int64 {
	answer := make([]int64, getReplyLen)
	if left < 0 || left > retention {
		left = retention
	}
	answer[0] = int64(store.StatusDone)
	answer[getExpiresIn] = left
	return answer
}
