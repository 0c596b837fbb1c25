package dedup

import (
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Stats is a snapshot of a guard's activity.
type Stats struct {
	Running         int // handlers and Verifiers that hold a claim or run unprotected
	Orphaned        int // running handlers and Verifiers that have ignored cancellation for a full lease
	WaitingForStore int // messages waiting for the store; see WaitForStore
	PendingWrites   int // successes that are not recorded yet
	Waiting         int // messages waiting for a busy key; see Policy.BusyWait

	// Duplicates counts the duplicates prevented since the guard was created; see [Event].Prevented.
	Duplicates int64
}

// Stats returns the guard's current statistics.
func (g *Guard) Stats() Stats {
	s := g.scheduler.stats()
	s.WaitingForStore = g.breaker.Waiting()
	s.PendingWrites = g.writeBack.Len()
	s.Waiting = g.waiters.Len()
	s.Duplicates = g.reporter.duplicates.Load()
	return s
}

// Gauges returns the values from [Guard.Stats], plus the gauges of the store and of [Options].Gaugers, for use in
// metrics and tools. If two gauges have the same name and topic, the first one wins.
func (g *Guard) Gauges() []store.Gauge {
	s := g.Stats()
	longest := time.Duration(0)
	for _, d := range g.scheduler.longest(1) {
		longest = d
	}
	all := []store.Gauge{
		{Name: "running", Help: "Number of running handlers.", Value: float64(s.Running)},
		{Name: "longest_run_seconds", Help: "How long the oldest handler has been running.", Value: longest.Seconds()},
		{Name: "orphaned", Help: "Handlers that are ignoring cancellation.", Value: float64(s.Orphaned)},
		{Name: "waiting_for_store", Help: "Messages waiting for the store.", Value: float64(s.WaitingForStore)},
		{Name: "waiting", Help: "Messages waiting for a busy key.", Value: float64(s.Waiting)},
		{Name: "pending_writes", Help: "Successes that are not recorded yet.", Value: float64(s.PendingWrites)},
		{Name: "losses_total", Help: "Times the store may have lost records.", Value: float64(g.losses.Count())},
	}
	all = append(all, g.reporter.tracker.Gauges()...)
	for _, part := range g.options.Gaugers {
		for _, gauge := range part.Gauges() {
			isSame := func(other store.Gauge) bool { return other.Name == gauge.Name && other.Topic == gauge.Topic }
			if !slices.ContainsFunc(all, isSame) {
				all = append(all, gauge)
			}
		}
	}
	return all
}
