package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// turns divides the time among consumers that run concurrently. The speed of a machine drifts from second to second,
// and short turns let that affect all consumers alike. The processes agree through the wall clock. With the zero value,
// all the time belongs to one consumer.
type turns struct {
	Length       time.Duration
	Count, Index int // the number of consumers, and the position of this one
}

// own returns how much time has belonged to this consumer from the Unix epoch to t.
func (s turns) own(t time.Time) time.Duration {
	round := s.Length * time.Duration(s.Count)
	all := time.Duration(t.UnixNano()) - s.Length*time.Duration(s.Index)
	return all/round*s.Length + min(all%round, s.Length)
}

// between returns how much of the time from one moment to a later one belongs to this consumer.
func (s turns) between(from, to time.Time) time.Duration {
	if s.Length == 0 {
		return to.Sub(from)
	}
	return s.own(to) - s.own(from)
}

// after returns the moment at which this consumer has had the time d since from.
func (s turns) after(from time.Time, d time.Duration) time.Time {
	if s.Length == 0 {
		return from.Add(d)
	}
	own := s.own(from) + d
	turn := int64(own/s.Length)*int64(s.Count) + int64(s.Index)
	return time.Unix(0, turn*int64(s.Length)).Add(own % s.Length)
}

// takeTurns runs all consumers concurrently in each round, and lets them take turns.
func (b *bench) takeTurns(ctx context.Context) error {
	count := len(b.Candidates)
	for rep := range b.Reps {
		errs := make([]error, count)
		var runs sync.WaitGroup
		for i, c := range b.Candidates {
			own := *b
			own.Turns.Count = count
			own.Turns.Index = (rep + i) % count
			runs.Go(func() {
				f, _, err := own.runOnce(ctx, c)
				if err != nil {
					errs[i] = fmt.Errorf("%s is invalid: %w", c.Name, err)
				}
				f[redisCPU] = 0 // The servers work for all consumers during a run.
				f[databaseCPU] = 0
				c.Runs = append(c.Runs, f)
			})
		}
		runs.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
		fmt.Fprintf(b.log, "dedupbench: round %d of %d is over\n", rep+1, b.Reps)
	}
	return nil
}
