// Package doctor evaluates the consumer data from package ops for "dedupctl doctor". It lives outside cmd/dedupctl
// because the broker test suite also checks its findings.
package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Examine compares the store's latency with the shortest lease, and checks the consumers' reports. records must be the
// store that a uses. Examine changes nothing, and has no timeout other than ctx.
func Examine(
	ctx context.Context, a *ops.Admin, records store.Store, lease time.Duration, w catalog.Wording,
) []diag.Finding {
	all := []diag.Finding{latency(ctx, records, a.Application(), lease)}
	s, err := a.Stats(ctx, localtime.Today())
	if err != nil {
		return append(all, diag.Unchecked("consumers", err))
	}
	all = slices.Concat(all, consumers(s, records.Traits(), w), missingSweeper(records, s),
		resets(ctx, records, a.Application()))
	return append(all, reporting(ctx, a, len(s.Consumers)))
}

// reporting checks how many consumers are reporting to the store. Zero is fine if the group is stopped, because [Lag]
// finds the messages waiting for it.
func reporting(ctx context.Context, a *ops.Admin, n int) diag.Finding {
	found := diag.Found("consumers", "%d reporting to the store", n)
	if n == 0 && a.IsStopped(ctx) {
		return found.If(true, diag.Note, "the group is stopped", "start a consumer, unless that is intended")
	}
	return found.If(n == 0, diag.Warning, "counts, owners and lost records are unknown",
		"check the consumers' logs, or start one if none is running; in Go code use l.Run, or l.Attach with a framework")
}

// missingSweeper returns a warning if the store needs a sweeper and none of the running consumers has one.
func missingSweeper(records store.Store, s ops.Stats) []diag.Finding {
	_, needed := store.As[store.Sweeper](records)
	if _, found := s.Gauges["sweep_lag_seconds"]; found || !needed || len(s.Consumers) == 0 {
		return nil
	}
	return []diag.Finding{diag.Found("sweeper", "no consumer reports one").If(true, diag.Warning,
		"expired records fill the disk, unless another process removes them",
		"set store.sweep.enabled: true; in Go code use l.Run, or add a running sweep.Loop to Options.Gaugers")}
}

// resets returns a warning for each queue whose consumer offset was out of range and got reset in the last day.
func resets(ctx context.Context, records store.Store, application string) (all []diag.Finding) {
	resets, err := status.ReadResets(ctx, records, application)
	if err != nil {
		return []diag.Finding{diag.Unchecked("offsets", err)}
	}
	for _, r := range resets {
		why, fix := r.Advice()
		at := localtime.Format(time.Now().Add(-r.Age))
		all = append(all, diag.Found("offsets", "at %s: %v", at, r).If(true, diag.Warning, why, fix))
	}
	return all
}

func latency(ctx context.Context, records store.Store, application string, lease time.Duration) diag.Finding {
	times := make([]time.Duration, 9)
	for i := range times {
		k := store.Key{Application: cmp.Or(application, "doctor"), Topic: "doctor", ID: store.NewOwner().String()}
		start := time.Now()
		if _, err := records.Get(ctx, k); err != nil && !errors.Is(err, store.ErrNoRecord) {
			return diag.Unchecked("latency", err)
		}
		times[i] = time.Since(start).Round(time.Microsecond)
	}
	slices.Sort(times)
	const calls = 100 // a lease should last at least this many store calls
	usual := times[len(times)/2]
	return diag.Found("latency", "the store responds in %v; the shortest lease is %v", usual, lease).
		If(usual*calls > lease, diag.Warning, "under load, a late renewal can let a second consumer run the key",
			fmt.Sprintf("move the store closer, or set lease: %v", (2*calls*usual).Round(time.Second)))
}

// consumers checks the gauges of the consumers, such as lost records and a full filter.
func consumers(s ops.Stats, t store.Traits, w catalog.Wording) []diag.Finding {
	all := []diag.Finding{lostRecords(s.Coverage, t)}
	if s.Shadow {
		all = append(all, diag.Found("mode", "consumers last ran in shadow mode").
			If(true, diag.Warning, "duplicates are counted, but they still run",
				"set mode: enforce; see docs/existing-service.md#roll-out"))
	}
	if s.WithJava {
		all = append(all, diag.Found("consumers", "Java consumers do not report").
			If(true, diag.Note, "they are not included in the counts", "use their own monitoring"))
	}
	if _, ok := s.Gauges["filter_fill_ratio"]; ok {
		all = append(all, filterFinding(s.Gauges))
	}
	if lag, ok := s.Gauges["sweep_lag_seconds"]; ok {
		all = append(all, diag.Found("sweeper", "%.0f s behind schedule", lag).
			If(lag > settings.SweepLagAlarm.Seconds(), diag.Warning, "expired records fill the disk",
				"see docs/runbook.md#dedupsweeperbehind"))
	}
	for _, g := range zeroGauges {
		if v, ok := s.Gauges[g.name]; ok {
			all = append(all, diag.Found(g.check, g.what, v).If(v > 0, diag.Warning, g.why, g.fix))
		}
	}
	if age, ok := s.Gauges["reconcile_oldest_seconds"]; ok {
		all = append(all, diag.Found("reconciler", "its oldest open claim is %.0f s old", age).
			If(age > 0, diag.Warning, "that work may be missing", w.Command("stuck")))
	}
	return all
}

// maxLag is how long a message may wait in its topic before that is reported.
const maxLag = 5 * time.Minute

// zeroGauges are the gauges that are zero in a healthy consumer, with the warning for any other value.
var zeroGauges = []struct{ name, check, what, why, fix string }{
	{"waiting_for_store", "consumers", "messages waiting for the store: %.0f", "part of the store is not responding",
		"check the consumers' logs for errors"},
	{"orphaned", "handlers", "still running after cancellation: %.0f", "they can overlap with the next run of their key",
		"restart the consumer, and set a timeout on every call in the handler"},
	{"send_refused_queues", "queues", "%.0f waiting for the broker to accept a retry or dead letter",
		"they are blocked", "search the consumers' log for 'could not be sent'"},
	{"broker_problems", "consumers", "problems with the broker: %.0f", "they cannot receive some or all of their messages",
		"check the consumers' logs for errors"},
	{"sweep_failures", "sweeper", "failures in a row: %.0f", "expired records fill the disk",
		"search the consumers' log for 'sweep:'"},
}

// filterFinding checks the filter of a layered store by its gauges.
func filterFinding(gauges map[string]float64) diag.Finding {
	const why = "the database receives more queries; no message is at risk"
	if gauges["filter_bytes"] == 0 { // A healthy filter in Redis is in this state until it has been filled.
		return diag.Found("filter", "not in use").If(true, diag.Note, why,
			`wait until it is filled, or search the consumers' logs for "redisfilter:"`)
	}
	fill := gauges["filter_fill_ratio"]
	remedy := fmt.Sprintf("wait a few minutes for a larger one, or restart with store.layered.filter_keys: %.0f; "+
		"if a bitmap stays full, set store.layered.filter: bloom", 2*gauges["filter_keys"])
	return diag.Found("filter", "%.0f %% full", 100*fill).If(fill >= settings.FilterAlarm, diag.Warning, why, remedy)
}

// lostRecords checks for lost records. The level is "problem" only if the store was emptied while
// consumers ran, because only that loss is certain.
func lostRecords(c ops.Coverage, t store.Traits) diag.Finding {
	level := diag.Unknown
	if !c.Loss.IsZero() && !c.Since.Before(c.Loss) {
		level = diag.Problem
	}
	fix := "check your own database before you replay an older order; this finding clears after one retention period"
	if c.Since.IsZero() {
		fix = "check the group, and the store's address, prefix or table; or start a consumer"
	}
	why := "an order without a record may have run, and its duplicate would run again"
	if t.HasTransactions && !c.Loss.IsZero() {
		why = "the work of a transaction handler is lost with its record, although its message was acknowledged; " +
			"any other handler would run again for a duplicate"
		fix = "if all of a handler's effects are in its transaction, redeliver the orders as described in " +
			"docs/runbook.md#a-database-failover-has-lost-orders; otherwise " + fix
	}
	check := "lost records"
	if c.IsNew() {
		check = "earlier runs"
		level = diag.Note
	}
	return diag.Found(check, "%s", cmp.Or(c.Warning(), "none seen since "+localtime.Format(c.Since))).
		If(!c.Complete, level, why, fix)
}

const stalledFix = "see docs/runbook.md#messages-pile-up"

// Silent returns a problem finding for the processes reported by ops.Admin.Silent.
func Silent(processes []string) diag.Finding {
	const shown = 8
	latest := strings.Join(processes[:min(len(processes), shown)], ", ")
	return diag.Found("consumers", "%d have stopped reporting without shutting down: %s", len(processes), latest).
		If(true, diag.Problem, "they are frozen, down or unable to reach the store", stalledFix)
}

// Pause returns a note about a paused topic, or a problem if failures have paused it or the pause has passed its safe
// limit. resume is the command that ends an operator's pause.
func Pause(p ops.Pause, w catalog.Wording, resume string) diag.Finding {
	level := diag.Note
	fix := "call Resume in the program when the cause is fixed"
	if p.IsAutomatic() {
		level = diag.Problem
		fix = "fix what makes the handler fail (stuck shows the error); if only bad orders fail, see " + resume +
			" --force --dry-run"
	}
	if p.ByOperator() {
		fix = "when the cause is fixed: " + resume
	}
	if p.Overdue {
		level = diag.Problem
	}
	return diag.Found("pause", "%s", w.Text(p.Text())).
		If(true, level, cmp.Or(w.Text(p.Danger()), "its messages and retries wait"), fix)
}

// Lag returns a problem if messages are stalled or have no consumer, and a warning if the lag exceeds five minutes.
func Lag(l ops.Lag) diag.Finding {
	const check = "lag"
	topic := l.Topic
	if topic == inspect.RetryTopic {
		topic = "the retry topic"
	}
	if l.OnlyNew {
		topic += " (excluding those that are running or waiting for a retry)"
	}
	if l.Messages == 0 && l.Stalled != nil {
		return diag.Found(check, "messages in %s are stalled", l.Topic).If(true, diag.Problem, l.Stalled.Error(), stalledFix)
	}
	if l.Messages == 0 {
		return diag.Passed(check, "no messages are waiting in %s", topic)
	}
	details := fmt.Sprint("the oldest for ", l.Age())
	if l.Oldest.IsZero() {
		details = "of unknown age"
	}
	if l.Oldest.IsZero() && l.Stalled == nil {
		details += " (see docs/dedupctl.md#accounts-and-permissions)"
	}
	if l.NoOffset {
		details += ", counting whole queues in which the group has no offset"
	}
	if l.Stalled != nil {
		details += "; " + describeStalled(l.StalledQueues)
	}
	found := diag.Found(check, "%d waiting in %s, %s", l.Messages, topic, details)
	if l.Stalled != nil {
		return found.If(true, diag.Problem, l.Stalled.Error(), stalledFix)
	}
	if l.Paused && !l.NoConsumer {
		return found.If(true, diag.Note, "consumption is paused", "resume it before the broker deletes old messages")
	}
	if l.NoConsumer {
		return found.If(true, diag.Problem, "no consumer is reading them, and the broker deletes old messages",
			"start a consumer for this topic")
	}
	return found.If(l.Slow && l.Age() > maxLag, diag.Warning, "the consumers are behind",
		"add consumers, or run more handlers concurrently")
}

// describeStalled describes which of a topic's queues are stalled.
func describeStalled(queues []string) string {
	const shown = 8
	switch {
	case len(queues) == 0:
		return "they are stalled"
	case len(queues) > shown:
		return fmt.Sprintf("%d queues are stalled", len(queues))
	}
	return "stalled queues: " + strings.Join(queues, ", ")
}
