package dedup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/lossdetector"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// A Loss reports that part of the store has lost records, or may have. [Guard.Watch] detects it and [Guard.Healthy]
// returns it as an error.
type Loss struct {
	Part   string // the part of the store, such as one master of a cluster; see [store.HeartbeatReply]
	Server string // address of the server that currently holds the part

	Missing  int64         // lost heartbeats; Watch writes one per second, or ten during an outage
	Replaced bool          // the server was restarted or replaced
	Evicted  int64         // keys evicted since the last heartbeat because the server ran out of memory
	Jump     time.Duration // how far the server's clock was set forward; negative if it was set back
}

// Certain reports whether records were definitely lost. If not, the loss is only suspected: the last second of writes
// may be gone, evicted keys may have been records, or a clock change may have expired some records early.
func (l Loss) Certain() bool { return l.Missing > 0 }

// Error describes what happened and what it means for records.
func (l Loss) Error() string {
	var found []string
	note := func(when bool, format string, args ...any) {
		if when {
			found = append(found, fmt.Sprintf(format, args...))
		}
	}
	note(l.Missing > 0, "the latest heartbeats are gone (%d missing)", l.Missing)
	note(l.Replaced, "the server was restarted or replaced")
	note(l.Evicted > 0, "the server ran out of memory and evicted keys (%d in total)", l.Evicted)
	note(l.Jump != 0, "the server's clock was changed by %v", l.Jump.Round(time.Millisecond))
	means := "records may be lost"
	switch {
	case l.Certain():
		means = "records are lost"
	case lossdetector.Loss(l).Harmless():
		means = "records will expire later than they should"
	}
	return "dedup: " + means + ": " + strings.Join(found, ", ")
}

// LossObserver is an [Observer] that is also notified of losses.
type LossObserver interface {
	Observer
	// ObserveLoss is called once for each part of the store that has lost records. The same rules apply as for Observe.
	ObserveLoss(ctx context.Context, l Loss)
}

// ObserveLoss passes the loss to each observer in the list that is a LossObserver.
func (l observers) ObserveLoss(ctx context.Context, loss Loss) {
	for _, o := range l {
		if o, ok := o.(LossObserver); ok {
			o.ObserveLoss(ctx, loss)
		}
	}
}

const (
	unhealthyFor  = time.Minute            // how long Healthy returns a loss
	watchInterval = time.Second            // the interval between two heartbeats
	watchRetry    = 100 * time.Millisecond // the interval in an outage: a loss should be known before waiting messages run
)

// Healthy returns the [Loss] that [Guard.Watch] detected within the last minute, or nil. It
// returns nil while the store is down.
func (g *Guard) Healthy() error {
	if l, ok := g.losses.Latest(unhealthyFor); ok {
		return Loss(l)
	}
	return nil
}

// Watch checks every second whether the store has lost records. Call it once, concurrently with deliveries, passing
// your keys' Application. It returns nil when ctx is done, or an error immediately if application is empty.
//
// Records can be lost through a failover to a lagging replica, a restart, an eviction or a flush, and they expire early
// if the server's clock is set forward. A [Loss] is logged and passed to any [LossObserver], and [Guard.Healthy]
// returns the Loss for one minute. The [Policy]'s Verifier is then called before every run, until the lost records
// would have expired. This applies to all processes watching the store for this application, including those started
// later.
//
// After a forward jump of the clock, the guard renews its leases immediately, and waits as after an outage before it
// takes over an expired claim.
//
// Detecting a loss takes a second, or a tenth of a second after an outage. Messages that arrive before then are
// processed as usual. A loss that happens while no process is watching goes undetected.
func (g *Guard) Watch(ctx context.Context, application string) error {
	if application == "" {
		return fmt.Errorf("dedup: watch: %w: application must not be empty", store.ErrInvalid)
	}
	probe := g.losses.NewProbe(g.store, application)
	for ctx.Err() == nil {
		wait := watchInterval
		if err := g.checkForLoss(ctx, probe); err == nil {
			g.reporter.tracker.TrackHeartbeat(g.latestLoss(), probe.Servers())
		} else if ctx.Err() == nil {
			class := store.ErrorClassOf(err)
			g.logger.logLimited(ctx, slog.LevelWarn, lineKind{watchProblem, class},
				"dedup: could not check the store for lost records",
				slog.Any("error", err), slog.String("class", class.String()))
			wait = watchRetry
		}
		sleep.For(ctx, wait)
	}
	return nil
}

// checkForLoss writes a heartbeat to the store, and reports data loss if the store has forgotten an earlier one.
func (g *Guard) checkForLoss(ctx context.Context, probe *lossdetector.Probe) error {
	call, done := g.deadlines.Limit(ctx)
	defer done()
	_, suspectedBefore := g.losses.SinceSuspected()
	losses, err := probe.Check(call)
	if errors.Is(err, lossdetector.ErrNoHeartbeats) {
		return nil
	}
	if ctx.Err() == nil {
		g.reachability.Observe(g.now(), settings.Lease, err)
	}
	jumped := slices.ContainsFunc(losses, func(l lossdetector.Loss) bool { return l.Jump > 0 })
	g.reachability.ObserveClock(g.now(), probe.LatestTime(), jumped)
	if jumped {
		g.scheduler.renewAll()
	}
	for _, l := range losses {
		g.reporter.reportLoss(ctx, Loss(l), g.store.Traits().HasTransactions)
	}
	if ago, suspected := g.losses.SinceSuspected(); suspected && !suspectedBefore {
		g.logger.log(ctx, slog.LevelInfo, "dedup: records may be lost: the Verifier will now be called before every run",
			slog.Duration("ago", ago))
	}
	return err
}

// latestLoss returns when any process of the application last found a loss, or zero.
func (g *Guard) latestLoss() time.Time {
	if ago, suspected := g.losses.SinceSuspected(); suspected {
		return time.Now().Add(-ago)
	}
	return time.Time{}
}

func (rp *reporter) reportLoss(ctx context.Context, l Loss, hasTransactions bool) {
	if o, ok := rp.observer.(LossObserver); ok {
		rp.callObserver(ctx, func() { o.ObserveLoss(ctx, l) })
	}
	attrs := []slog.Attr{slog.String("server", l.Server)}
	if l.Part != "" {
		attrs = append(attrs, slog.String("part", l.Part))
	}
	if hasTransactions && (l.Certain() || l.Replaced) {
		attrs = append(attrs, slog.String("fix", "if records were lost, so were the changes that transaction handlers "+
			"committed with them: see docs/runbook.md#a-database-failover-has-lost-orders"))
	}
	switch {
	case l.Certain():
		rp.logger.log(ctx, slog.LevelError, l.Error(), attrs...)
	case l.Replaced:
		rp.logger.log(ctx, slog.LevelWarn, l.Error(), attrs...)
	default: // a server that is full may evict keys every second
		rp.logger.logLimited(ctx, slog.LevelWarn, lineKind{subject: watchProblem}, l.Error(), attrs...)
	}
}

// mayHaveLost reports whether the store may have lost a record that would still exist under the given retentions.
// A key that looks new may then have run before.
func (g *Guard) mayHaveLost(c *protocol.Config) bool {
	since, suspected := g.losses.SinceSuspected()
	return suspected && since < max(c.Retention, c.Lease+c.AttemptRetention)
}
