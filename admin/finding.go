package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/records/report"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Examine checks the latency of the store against the shortest lease, and what consumers report. It
// changes nothing.
func (a *Admin) Examine(ctx context.Context, lease time.Duration) []diag.Finding {
	s, err := a.Stats(ctx, report.Today())
	if err != nil {
		return []diag.Finding{a.latency(ctx, lease), diag.Unchecked("consumers", err)}
	}
	return slices.Concat([]diag.Finding{a.latency(ctx, lease)}, s.Findings(), a.missingSweeper(s), a.resets(ctx))
}

// missingSweeper returns a warning if the store needs a sweeper and none of the running consumers has one.
func (a *Admin) missingSweeper(s Stats) []diag.Finding {
	_, needed := store.As[store.Sweeper](a.store)
	if _, found := s.Gauges["sweep_lag_seconds"]; found || !needed || len(s.Consumers) == 0 {
		return nil
	}
	return []diag.Finding{diag.Found("sweeper", "no consumer reports one").If(true, diag.Warning,
		"expired records fill the disk, unless another process removes them",
		"set store.sweep.enabled: true; in Go code use l.Run, or add a running sweep.Loop to Options.Gaugers")}
}

// resets returns a warning for each queue whose consumer offset was out of range and got reset in the last day.
func (a *Admin) resets(ctx context.Context) (all []diag.Finding) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	resets, err := report.Resets(ctx, a.monitor)
	if err != nil {
		return []diag.Finding{diag.Unchecked("offsets", err)}
	}
	for _, r := range resets {
		if a.reader.covers(r.Application) {
			why, fix := r.Advice()
			at := report.FormatTime(time.Now().Add(-r.Age))
			all = append(all, diag.Found("offsets", "at %s: %v", at, r).If(true, diag.Warning, why, fix))
		}
	}
	return all
}

func (a *Admin) latency(ctx context.Context, lease time.Duration) diag.Finding {
	times := make([]time.Duration, 9)
	for i := range times {
		k := store.Key{Application: cmp.Or(a.Application(), "doctor"), Topic: "doctor", ID: store.NewOwner().String()}
		began := time.Now()
		if _, err := a.reader.record(ctx, k); err != nil {
			return diag.Unchecked("latency", err)
		}
		times[i] = time.Since(began).Round(time.Microsecond)
	}
	slices.Sort(times)
	const calls = 100 // a lease should last at least this many store calls
	usual := times[len(times)/2]
	return diag.Found("latency", "the store answers in %v; the shortest lease is %v", usual, lease).
		If(usual*calls > lease, diag.Warning, "under load a renewal can come too late, and a second consumer runs the key",
			fmt.Sprintf("move the store closer, or set lease: %v", (2*calls*usual).Round(time.Second)))
}

// Findings checks the gauges of the consumers, such as lost records and a full filter.
func (s *Stats) Findings() []diag.Finding {
	all := []diag.Finding{diag.Found("consumers", "%d reporting to the store", len(s.Consumers)).
		If(len(s.Consumers) == 0, diag.Warning, "counts, owners and lost records stay unknown",
			"start a consumer; in Go code use l.Run, or l.Attach with a framework"), s.Coverage.finding()}
	if s.Shadow {
		all = append(all, diag.Found("mode", "consumers last ran in shadow mode").
			If(true, diag.Warning, "duplicates are counted, but they run", "set mode: enforce; see docs/rollout.md"))
	}
	if s.WithJava {
		all = append(all, diag.Found("consumers", "those in Java report nothing").
			If(true, diag.Warning, "counts and the memory forecast leave them out", "use their own monitoring"))
	}
	if _, ok := s.Gauges["filter_fill_ratio"]; ok {
		all = append(all, filterFinding(s.Gauges))
	}
	if blocked, ok := s.Gauges["queue_blocked_seconds"]; ok {
		all = append(all, diag.Found("order", "the slowest queue has been at one message for %.0f s", blocked).
			If(blocked > maxBlockedSeconds, diag.Warning, "the messages behind it wait", "dedupctl stuck"))
	}
	if lag, ok := s.Gauges["sweep_lag_seconds"]; ok {
		all = append(all, diag.Found("sweeper", "%.0f s behind its plan", lag).
			If(lag > settings.SweepLagAlarm.Seconds(), diag.Warning, "expired records fill the disk",
				"see DedupSweeperBehind in docs/monitoring.md"))
	}
	for _, g := range zeroGauges {
		if v, ok := s.Gauges[g.name]; ok {
			all = append(all, diag.Found(g.check, g.what, v).If(v > 0, diag.Warning, g.why, g.fix))
		}
	}
	return all
}

// maxBlockedSeconds is how long an ordered queue may be blocked before that is reported. The alert
// DedupOrderedQueueStalled has the same threshold.
const maxBlockedSeconds = 300

// zeroGauges are the gauges that are zero in a healthy consumer, with the warning for any other value.
var zeroGauges = []struct{ name, check, what, why, fix string }{
	{"waiting_for_store", "consumers", "%.0f messages wait for the store", "a part of the store does not answer them",
		"read the errors in the consumers' log"},
	{"orphaned", "handlers", "%.0f ignore their cancelled context", "they can overlap with the next run of their key",
		"restart the consumer, and give each call of the handler a timeout"},
	{"send_refused_queues", "queues", "%.0f wait for the broker to accept a retry or a dead letter", "they are blocked",
		"search the consumers' log for 'could not be sent'"},
	{"broker_problems", "consumers", "%.0f problems with the broker", "they cannot get some or all of their messages",
		"read the errors in the consumers' log"},
	{"sweep_failures", "sweeper", "%.0f failures in a row", "expired records fill the disk",
		"search the consumers' log for 'sweep:'"},
	{"reconcile_oldest_seconds", "reconciler", "its oldest open claim is %.0f s old", "that work may be missing",
		"dedupctl stuck"},
}

// filterFinding checks the filter of a layered store by its gauges.
func filterFinding(gauges map[string]float64) diag.Finding {
	const why = "the database gets more statements; no message is at risk"
	if gauges["filter_bytes"] == 0 {
		return diag.Found("filter", "not in use").If(true, diag.Warning, why,
			`wait until it is filled, or search the consumers' logs for "redisfilter:"`)
	}
	fill := gauges["filter_fill_ratio"]
	remedy := fmt.Sprintf("wait a few minutes for a larger one, or restart with store.layered.filter_keys: %.0f; "+
		"if a bitmap stays full, set store.layered.filter: bloom", 2*gauges["filter_keys"])
	return diag.Found("filter", "%.0f %% full", 100*fill).If(fill >= settings.FilterAlarm, diag.Warning, why, remedy)
}
