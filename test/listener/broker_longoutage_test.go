package listener

import (
	"errors"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// Messages come in all the time while the store is away for several times as long
// as one of them may be held. No other test runs beside it: it measures time, at the pace of
// the real broker. The times are only figures: TestAnOutageOfTheStoreCostsNoRetry and
// TestADrainSendsWaitingMessagesToTheGateImmediately check them under fake time.
func TestALongOutageLosesNothingAndCostsFewRetries(t *testing.T) {
	tier.Require(t, tier.Full)
	d := soakTime(20*time.Second, 5*time.Minute)
	for kind := range breakables {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			surviveOutage(t, d, kind)
		})
	}
}

// surviveOutage is an outage of d of a store of one of breakables.
func surviveOutage(t *testing.T, d time.Duration, kind string) {
	s := newFaultEnv(t, realBroker, 4)
	server := breakables[kind].start(t)
	breakables[kind].keep(s, server.Addr())
	o := listener.Options{
		BatchSize: 8, Policy: dedup.Policy{OnStoreDown: dedup.WaitForStore, StoreWait: min(settings.StoreWait, d/3)},
	}
	a := s.join(o, taking(5*time.Millisecond))
	b := s.join(o, taking(5*time.Millisecond))
	o.DrainTimeout = min(5*time.Second, d/10) // less than what is held has still to wait
	leaver := s.join(o, taking(5*time.Millisecond))
	f := s.startFlow("order", 10*time.Millisecond)
	s.work(a, b, leaver)

	server.Kill()
	down := time.Now()
	wait.Until(t, "messages are held", func() bool { return min(a.held(), b.held(), leaver.held()) > 0 })
	time.Sleep(d/2 - time.Since(down)) // what is tested is an outage of that length
	drained := s.drains(leaver)
	time.Sleep(d - time.Since(down))
	held := s.inside(leaver.name)
	server.Restart()
	back := time.Now()
	wait.Until(t, "all that were held have their outcome", func() bool { return s.settled(held) })
	resume := time.Since(back)

	f.more(100)
	keys := f.stop()
	s.catchUp(keys, 4)
	lost, extra := s.tally(keys)
	retries := s.retries(keys)
	dead := s.dead()
	t.Logf("figure: outage store=%s seconds=%.0f messages=%d held=%d resume_ms=%d drain_ms=%d deferred=%d "+
		"max_retries=%d lost=%d dead=%d reruns=%d", kind, d.Seconds(), len(keys), len(held), resume.Milliseconds(),
		drained.Milliseconds(), s.count(outcome(dedup.Deferred)), retries, lost, dead, extra)
	if lost > 0 || dead > 0 || retries > 3 {
		t.Error("want nothing lost, nothing dead and at most 3 retries")
	}
	if len(held) == 0 {
		t.Error("no message was held when the store came back")
	}
}

// drains wants m to leave although the store is away, with nothing
// left that runs or is held. What ended when the store went may be unrecorded.
func (s *testEnv) drains(m *member) (took time.Duration) {
	s.t.Helper()
	start := time.Now()
	err := awaitDrain(s.t, m.drain)
	took = time.Since(start)
	if errors.Is(err, dedup.ErrDraining) {
		s.t.Errorf("got %v after %v, want nothing running", err, took)
	}
	return took
}

// awaitDrain returns the result of drain, and fails the test if it hangs.
func awaitDrain(t *testing.T, drain func() error) error {
	t.Helper()
	result := make(chan error, 1)
	go func() { result <- drain() }()
	wait.Until(t, "the drain ends", func() bool { return len(result) > 0 })
	return <-result
}

func (m *member) held() int { return m.Stats().WaitingForStore }

// inside returns the bodies, with delivery counts, that were delivered to members other than left and still have a
// delivery without an outcome.
func (l *recorder) inside(left string) map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	inside := map[string]int{}
	for body, all := range l.seen {
		for _, one := range all {
			if one.by == left {
				inside[body] = -len(all) // it may wait at the gate forever
			}
			inside[body]++
		}
	}
	for _, e := range l.events {
		inside[e.Key.ID]--
	}
	for body, open := range inside {
		if inside[body] = len(l.seen[body]); open <= 0 {
			delete(inside, body)
		}
	}
	return inside
}

// settled reports whether each body has that many outcomes.
func (l *recorder) settled(deliveries map[string]int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	outcomes := map[string]int{}
	for _, e := range l.events {
		outcomes[e.Key.ID]++
	}
	for body, n := range deliveries {
		if outcomes[body] < n {
			return false
		}
	}
	return true
}

// retries is the largest number of retries that one of bodies has cost.
func (l *recorder) retries(bodies []string) (most int32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, body := range bodies {
		for _, one := range l.seen[body] {
			most = max(most, one.reconsumed)
		}
	}
	return most
}
