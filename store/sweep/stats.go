package sweep

import (
	"context"
	"log/slog"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// firstRetryDelay is the delay after the first failed step. It doubles with each further failure.
const firstRetryDelay = time.Second

// recordStep updates the stats with the outcome of a step, logs changes of the error, and returns the delay before
// the next step.
func (l *Loop) recordStep(ctx context.Context, n int, err error) time.Duration {
	l.mu.Lock()
	was := l.stats
	delay := l.updateStats(ctx, n, err)
	now := l.stats
	l.mu.Unlock()
	l.logErrorChange(ctx, was, now)
	return delay
}

// updateStats counts a step and returns the delay before the next one. The caller holds mu.
func (l *Loop) updateStats(ctx context.Context, n int, err error) time.Duration {
	s := &l.stats
	s.Removed += int64(n)
	switch {
	case err != nil && ctx.Err() != nil:
		return 0 // the loop is stopping, so the error is not the store's fault
	case err != nil:
		s.Err = err
		s.Failures++
		return sleep.Jitter(min(l.options.Every, firstRetryDelay<<min(s.Failures-1, 20)))
	}
	s.Err, s.Failures = nil, 0
	if l.after != "" {
		return 0
	}
	s.Passes++
	s.LastPass = time.Now()
	return sleep.Jitter(l.options.Every)
}

// logErrorChange logs when sweeping fails with a new error, and when it works again.
func (l *Loop) logErrorChange(ctx context.Context, was, now Stats) {
	switch {
	case now.Err == nil && was.Err != nil:
		l.options.Logger.LogAttrs(ctx, slog.LevelInfo, "sweep: expired records are removed again",
			slog.Int("failures", was.Failures))
	case now.Err != nil && (was.Err == nil || was.Err.Error() != now.Err.Error()):
		level, class := slog.LevelWarn, store.ErrorClassOf(now.Err)
		if class == store.NotRetryable {
			level = slog.LevelError
		}
		l.options.Logger.LogAttrs(ctx, level, "sweep: expired records are not removed and take up disk space",
			slog.Any("error", now.Err), slog.String("class", class.String()))
	}
}

// Gauges returns the numbers of Stats for metrics and tools.
func (l *Loop) Gauges() []store.Gauge {
	s := l.Stats()
	return []store.Gauge{
		{Name: "sweep_removed_total", Help: "Expired records that were removed.", Value: float64(s.Removed)},
		{Name: "sweep_failures", Help: "Failed steps of the sweeper since its last success.", Value: float64(s.Failures)},
	}
}
