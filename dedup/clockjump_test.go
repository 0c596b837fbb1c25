package dedup_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// jumpingStore has one key, whose lease ends when the store's clock jumps.
type jumpingStore struct {
	*servers
	noTime    bool          // claims do not return the time, as in the SQL stores
	skew      time.Duration // how far the clock of claims is ahead of that of heartbeats
	slowReply time.Duration // of granted claims and of renewals
	renewErr  error

	// servers.mu guards the fields below.
	owner     store.Owner
	lease     time.Duration
	leaseEnds time.Time
	claims    int
	renewals  int
}

func newJumpingStore(t *testing.T) *jumpingStore {
	t.Helper()
	mem, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return &jumpingStore{servers: &servers{Store: mem, parts: one()}}
}

func (s *jumpingStore) jump(by time.Duration) { s.on("", func(at *server) { at.clock += by }) }

func (s *jumpingStore) Claim(_ context.Context, claims []store.Claim) {
	c := &claims[0]
	c.Err = nil
	s.on("", func(at *server) {
		s.claims++
		now := time.Now().Add(at.clock)
		c.Result = store.ClaimResult{State: store.Busy, LeaseLeft: max(0, s.leaseEnds.Sub(now))}
		switch {
		case s.owner.IsZero(), c.Result.LeaseLeft == 0 && !c.NoTakeOver:
			s.owner = c.Owner
			s.lease = c.Lease
			s.leaseEnds = now.Add(c.Lease)
			c.Result = store.ClaimResult{State: store.Claimed, Attempt: 1}
		case c.Result.LeaseLeft == 0 && !s.noTime:
			c.Result.Time = now.Add(s.skew)
		}
	})
	if c.Result.State == store.Claimed {
		time.Sleep(s.slowReply)
	}
}

func (s *jumpingStore) Renew(_ context.Context, renewals []store.Renewal) {
	s.on("", func(at *server) {
		s.renewals++
		renewals[0].Err = store.ErrNotOwner
		if renewals[0].Owner == s.owner {
			renewals[0].Err = s.renewErr
			s.leaseEnds = time.Now().Add(at.clock + s.lease)
		}
	})
	time.Sleep(s.slowReply)
}

// watchingGuard returns a guard whose first grace period is over.
func (s *jumpingStore) watchingGuard(t *testing.T) *dedup.Guard {
	t.Helper()
	g := watchedBy(t, s, nil, new(lines))
	watch(t, g)
	time.Sleep(6300 * time.Millisecond) // The heartbeats of two guards come at different times.
	return g
}

func TestAClockJumpRepeatsNoRunningHandler(t *testing.T) {
	const slow = 900 * time.Millisecond
	for name, c := range map[string]struct {
		policy       dedup.Policy
		noTime       bool
		slowReply    time.Duration
		jumpAt, wait time.Duration // after the claim; from the jump to the duplicate
	}{
		"the duplicate comes before any heartbeat": {jumpAt: time.Second},
		"the duplicate comes after the heartbeats": {jumpAt: time.Second, wait: 1100 * time.Millisecond, noTime: true},
		"the duplicate comes after the grace":      {jumpAt: time.Second, wait: 7 * time.Second, noTime: true},
		"the claim's reply is on its way":          {jumpAt: time.Millisecond, slowReply: slow},
		"a renewal's reply is on its way":          {jumpAt: 10*time.Second + time.Millisecond, slowReply: slow},
		"the lease needs no renewals": {
			jumpAt: time.Second, policy: dedup.Policy{MaxConsumeTime: 25 * time.Second},
		},
	} {
		for _, same := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, same process %t", name, same), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newJumpingStore(t)
					s.noTime = c.noTime
					s.slowReply = c.slowReply
					other := s.watchingGuard(t)
					owner := s.watchingGuard(t)
					if same {
						other = owner
					}
					var running sync.WaitGroup
					running.Go(func() {
						r := owner.Deliver(t.Context(), dedup.Delivery{Key: key("1"), Policy: c.policy},
							func(ctx context.Context) error { time.Sleep(18 * time.Second); return ctx.Err() })
						if r.Outcome != dedup.Ran {
							t.Errorf("the original: got %v, %v, want that it ran", r.Outcome, r.Err)
						}
					})
					time.Sleep(c.jumpAt)
					s.jump(time.Minute)
					time.Sleep(c.wait)
					if _, err := other.Do(t.Context(), key("1"), c.policy, mustNotRun(t)); !errors.Is(err, dedup.ErrBusy) {
						t.Errorf("the duplicate: got %v, want ErrBusy", err)
					}
					running.Wait()
					if s.renewals > 3 {
						t.Errorf("got %d renewals, want at most 3", s.renewals)
					}
				})
			})
		}
	}
}

func TestAFailedRenewalKeepsItsDelayAfterAClockJump(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJumpingStore(t)
		s.renewErr = errBoom
		r := s.watchingGuard(t).Deliver(t.Context(), dedup.Delivery{Key: key("1")}, func(context.Context) error {
			s.jump(time.Minute)
			time.Sleep(5 * time.Second)
			return nil
		})
		if r.Outcome != dedup.Ran || s.renewals != 5 {
			t.Errorf("got %v after %d renewals, want that it ran after 5", r.Outcome, s.renewals)
		}
	})
}

func TestOnlyARecentForwardJumpDelaysATakeover(t *testing.T) {
	for name, c := range map[string]struct{ jump, ago, delay time.Duration }{
		"no jump":            {},
		"a small correction": {jump: 900 * time.Millisecond},
		"a jump back":        {jump: -time.Minute},
		"an earlier jump":    {jump: time.Minute, ago: 7 * time.Second},
		"a jump just now":    {jump: time.Minute, delay: 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newJumpingStore(t)
				s.owner = store.NewOwner() // It has crashed long ago.
				g := s.watchingGuard(t)
				s.jump(c.jump)
				time.Sleep(c.ago)
				start := time.Now()
				want(t, g.Deliver(t.Context(), dedup.Delivery{Key: key("1")}, succeed), dedup.Ran, nil)
				if took := time.Since(start); took != c.delay || (took == 0 && s.claims != 2) {
					t.Errorf("took %v and %d claims, want %v, and 2 claims if that is 0", took, s.claims, c.delay)
				}
			})
		})
	}
}

// A proxy can send the heartbeats to one server, and a key to another.
func TestAClockThatStaysAheadDelaysOnlyOneTakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJumpingStore(t)
		s.skew = 3 * time.Second
		g := s.watchingGuard(t)
		for _, delay := range []time.Duration{5 * time.Second, 0, 0} {
			time.Sleep(time.Minute)
			s.on("", func(*server) { s.owner = store.NewOwner() }) // It has crashed.
			start := time.Now()
			want(t, g.Deliver(t.Context(), dedup.Delivery{Key: key("1")}, succeed), dedup.Ran, nil)
			if took := time.Since(start); took != delay {
				t.Errorf("took %v, want %v", took, delay)
			}
		}
	})
}
