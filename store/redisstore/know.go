package redisstore

import (
	"context"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// LookUp tells which keys are done, in one round trip (one per server of a cluster). It sends
// two commands for each key, which read and run no script.
func (s *Store) LookUp(ctx context.Context, questions []store.DoneQuery) {
	ask(ctx, s, questions, s.know, func(q *store.DoneQuery, c *call) {
		r, err := sight(c.result())
		q.ExpiresIn, q.Err = 0, err
		if r.Status == store.StatusDone {
			q.ExpiresIn = r.ExpiresIn
		}
	})
}

// know makes c a question. The script answers where the commands do not.
func (s *Store) know(ctx context.Context, c *call, q *store.DoneQuery) error {
	if err := q.Validate(); err != nil {
		return fmt.Errorf("redisstore: know: %w", err)
	}
	c.op, c.script, c.name = "know", lookScript, s.name(q.Key)
	c.asks, c.fast, c.judge = true, newDated(ctx, c.name), judgeKnown
	if s.compat {
		c.judge = judgeKnownToJava
	}
	return nil
}

// dated is a GETEX that is sent right after a PTTL of the same name. A record that is written
// between the two is at the beginning of its life, so the shorter of left and its keep is
// never too long. GETEX without options is a GET that counts as a write: no replica answers it.
type dated struct {
	*textCmd
	left *redis.IntCmd
}

func newDated(ctx context.Context, name string) *dated {
	return &dated{newTextCmd(ctx, "getex", name), redis.NewIntCmd(ctx, "pttl", name)}
}

// Result is that of the GETEX, unless the PTTL has failed.
func (d *dated) Result() (string, error) {
	if err := d.left.Err(); err != nil {
		return "", err
	}
	return d.textCmd.Result()
}

func isDated(cmd redis.Cmder) bool {
	_, ok := cmd.(*dated)
	return ok
}

// withDates returns the commands as they are sent.
func withDates(cmds []redis.Cmder) []redis.Cmder {
	all := make([]redis.Cmder, 0, 2*len(cmds))
	for _, cmd := range cmds {
		if d, ok := cmd.(*dated); ok {
			all = append(all, once{d.left})
		}
		all = append(all, cmd)
	}
	return all
}

// judgeKnown turns the value of a record into an answer of lua/look.lua, as far as LookUp
// reads it.
func judgeKnown(c *call, met string, found bool) []int64 {
	if r, ok := decode(met); found && ok && r.kind == 'D' {
		return doneFor(c.left, r.keep)
	}
	return nothing
}

// judgeKnownToJava does the same for the word of the Java original.
func judgeKnownToJava(c *call, met string, found bool) []int64 {
	const keep = 86_400_000 // what lua/compat.lua gives a done record without an expiry
	if found && met == "CONSUMED" {
		return doneFor(c.left, max(c.left, keep))
	}
	return nothing
}

// doneFor is a done record. left is negative if the record has no expiry, or was not there
// a moment ago.
func doneFor(left, keep int64) []int64 {
	answer := make([]int64, lookFields)
	if left < 0 || left > keep {
		left = keep
	}
	answer[0], answer[lookFields-1] = int64(store.StatusDone), left
	return answer
}
