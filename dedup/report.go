package dedup

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/report"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Gauges returns the numbers of [Guard.Stats] for metrics and tools, with those of the store and of
// [Options].Gaugers. Of two with one name the first counts.
func (g *Guard) Gauges() []store.Gauge {
	s, longest := g.Stats(), time.Duration(0)
	for _, d := range g.schedule.longest(1) {
		longest = d
	}
	all := []store.Gauge{
		{Name: "running", Help: "Handlers that are running.", Value: float64(s.Running)},
		{Name: "longest_run_seconds", Help: "How long the oldest handler has been running.", Value: longest.Seconds()},
		{Name: "orphaned", Help: "Handlers that ignore their cancelled context.", Value: float64(s.Orphaned)},
		{Name: "waiting_for_store", Help: "Messages that wait for the store.", Value: float64(s.WaitingForStore)},
		{Name: "waiting", Help: "Messages that wait for their key.", Value: float64(s.Waiting)},
		{Name: "pending_writes", Help: "Successes that are not recorded yet.", Value: float64(s.PendingWrites)},
		{Name: "losses_total", Help: "Times the store may have lost records.", Value: float64(g.losses.count.Load())},
	}
	for _, part := range g.options.Gaugers {
		for _, gauge := range part.Gauges() {
			if !slices.ContainsFunc(all, func(other store.Gauge) bool { return other.Name == gauge.Name }) {
				all = append(all, gauge)
			}
		}
	}
	return all
}

// tally adds a delivery to the next report. A note about its error lasts for keep.
func tally(w *report.Writer, e *Event, keep time.Duration) {
	var c report.Counts
	switch e.Outcome {
	case Ran:
		c.Ran = 1
	case Skipped:
		c.Skipped = 1
	case Failed:
		c.Failed = 1
	default:
		c.Deferred = 1
	}
	if e.Prevented {
		c.Prevented = 1
	}
	w.Count(e.Key, c)
	switch {
	case keep == 0 || e.Err == nil:
	case e.Outcome == Failed:
		w.AddMetadata(e.Key, report.MetaError, ClassOf(e.Err), keep)
	case e.Attempt > 0 && errors.Is(e.Err, ErrDeadLettered):
		w.AddMetadata(e.Key, report.MetaDead, "crashed too often", keep)
	}
}

// longRuns is how many running keys a report names.
const longRuns = 10

// sendReport leaves the counts in the store, if Watch was called.
func (g *Guard) sendReport(ctx context.Context) {
	w := g.reports.Load()
	if w == nil {
		return
	}
	s := report.State{Gauges: map[string]float64{}, Longest: g.schedule.longest(longRuns), Ended: !g.watching.Load()}
	for _, gauge := range g.Gauges() {
		s.Gauges[gauge.Name] = gauge.Value
	}
	if layers, ok := store.As[report.Cacher](g.store); ok {
		s.Cache = layers.Cache()
	}
	call, done := g.deadline(ctx)
	defer done()
	if err := w.Send(call, s); err != nil && ctx.Err() == nil {
		g.logSometimes(ctx, slog.LevelWarn, outage{class: store.ErrorClassOf(err)}, func() (string, []slog.Attr) {
			return "dedup: the counts for dedupctl could not be saved; messages are not affected",
				[]slog.Attr{slog.Any("error", err)}
		})
	}
}
