// Package broker_test runs the inbox on PostgreSQL with a real RocketMQ broker, and with consumers in other processes.
package broker_test

import (
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
)

// handlerTime is the longest time for which a handler waits after its write.
const handlerTime = 4 * time.Millisecond

// plan says how many faults each driver meets.
type plan struct {
	kills, lostCommits int
	outages            []time.Duration // each applies to one shutdown and one crash
	standbyAway        time.Duration   // how long commits wait for the standby before the primary crashes
}

func TestEveryOrderHasOneRowAfterFaults(t *testing.T) {
	tier.Require(t, tier.Full)
	p := plan{kills: 4, lostCommits: 10, outages: []time.Duration{time.Second}, standbyAway: time.Second}
	if tier.Current() == tier.Long {
		p = plan{kills: 200, lostCommits: 200, outages: []time.Duration{time.Second, 30 * time.Second}, standbyAway: 45 * time.Second}
	}
	var all sync.WaitGroup // The subtests mostly wait, so they run concurrently regardless of -parallel.
	for name, driver := range map[string]string{"pgx": "pgx", "pq": "postgres", "pgxstore": "pgxstore"} {
		all.Go(func() { t.Run(name, func(t *testing.T) { p.run(newShop(t, driver)) }) })
	}
	all.Wait()
}

func (p plan) run(s *shop) {
	for kills := 0; kills < p.kills; {
		if s.killConsumer(kills % len(s.consumers)) {
			kills++
		}
	}
	s.awaitCommits()

	for range p.lostCommits {
		s.proxy.CutRepliesWith("COMMIT\x00", 1)
		s.await("a reply to COMMIT", func() bool { return s.proxy.CutsLeft() == 0 })
	}
	s.awaitCommits()

	for _, outage := range p.outages {
		for name, stop := range map[string]func(){"shutdown": s.server.Stop, "crash": s.server.Kill} {
			s.awaitTransaction(s.consumers[0])
			stop()
			time.Sleep(outage)
			s.server.Restart()
			s.awaitRecovery(name + " for " + outage.String())
		}
	}

	// The standby misses the last commits of the primary, so their messages must not be acknowledged.
	standby := s.server.SynchronousStandby()
	s.awaitCommits()
	standby.Kill()
	time.Sleep(p.standbyAway)
	s.server.Kill()
	standby.Restart()
	s.proxy.Redirect(standby.Addr())
	time.Sleep(time.Second) // Meanwhile the consumers connect to a read-only server.
	standby.Promote()
	s.awaitRecovery("promotion")

	s.stopOrders()
	s.sendAllAgain()
	rows := s.checkRows()
	s.t.Logf("figure: %d kills in a transaction, %d lost replies to COMMIT, %d orders, %d rows", p.kills, p.lostCommits, s.sent, rows)
}

// killConsumer replaces a consumer with a new process, and reports whether the old one died in a transaction.
func (s *shop) killConsumer(i int) bool {
	old := s.consumers[i]
	s.awaitTransaction(old)
	time.Sleep(rand.N(2 * handlerTime))
	old.kill()
	s.consumers[i] = s.startConsumer(old.settings)
	return old.counts[inserted] > old.counts[ended]
}

func (s *shop) awaitTransaction(c *process) {
	s.await("an open transaction", func() bool { return c.counts[inserted] > c.counts[ended] })
}

// awaitCommits waits until every consumer has committed another order.
func (s *shop) awaitCommits() {
	start := time.Now()
	for _, c := range s.consumers {
		s.await("a commit", func() bool { return c.last[committed].After(start) })
	}
}

// awaitRecovery times the first new row of each consumer. Its commit is reported only after the whole batch, which
// can take long with a backlog. TestWaitingMessageRunsSoonAfterStoreRecovers checks the time under fake time.
func (s *shop) awaitRecovery(fault string) {
	start := time.Now()
	for _, c := range s.consumers {
		s.await("a row", func() bool { return c.last[inserted].After(start) })
	}
	took := time.Since(start)
	s.awaitCommits()
	s.t.Logf("figure: %s: both consumers write %.1f s after the server is back", fault, took.Seconds())
}
