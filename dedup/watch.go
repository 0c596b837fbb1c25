package dedup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/lossdetector"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/report"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Loss says that a part of the store has lost records, or may have. [Guard.Watch] finds it
// and [Guard.Healthy] returns it as an error.
type Loss struct {
	Part   string // of the store, see [store.HeartbeatReply]
	Server string // address of the server that has the part now

	Missing  int64         // lost pulses; Watch writes one each second, ten in an outage
	Replaced bool          // the server was restarted or replaced
	Evicted  int64         // keys that it has dropped since the last pulse, because its memory was full
	Jump     time.Duration // how far its clock was set forward; below zero: back
}

// Certain reports whether records are lost for certain. Otherwise those of the last second
// may be lost, evicted keys may have been records, or a changed clock may have ended some
// records early.
func (l Loss) Certain() bool { return l.Missing > 0 }

// harmless reports whether no record can be lost: a clock that is set back keeps
// records for longer.
func (l Loss) harmless() bool { return l.Missing == 0 && !l.Replaced && l.Evicted == 0 && l.Jump < 0 }

// Error says what happened, and what it means for records.
func (l Loss) Error() string {
	var found []string
	note := func(when bool, format string, args ...any) {
		if when {
			found = append(found, fmt.Sprintf(format, args...))
		}
	}
	note(l.Missing > 0, "the last %d pulses of Watch are gone", l.Missing)
	note(l.Replaced, "the server was restarted or replaced")
	note(l.Evicted > 0, "the server dropped %d keys because its memory was full", l.Evicted)
	note(l.Jump != 0, "the server's clock was changed by %v", l.Jump.Round(time.Millisecond))
	means := "records may be lost"
	switch {
	case l.Certain():
		means = "records are lost"
	case l.harmless():
		means = "records last longer than they should"
	}
	return "dedup: " + means + ": " + strings.Join(found, ", ")
}

// LossObserver is an [Observer] that also gets losses.
type LossObserver interface {
	Observer
	// ObserveLoss is called once for each part of the store that has lost records. The
	// rules of Observe apply.
	ObserveLoss(ctx context.Context, l Loss)
}

// ObserveLoss calls every LossObserver in l.
func (l observers) ObserveLoss(ctx context.Context, loss Loss) {
	for _, o := range l {
		if o, ok := o.(LossObserver); ok {
			o.ObserveLoss(ctx, loss)
		}
	}
}

// unhealthyFor is how long Healthy tells of a loss.
const unhealthyFor = time.Minute

// losses are what a guard knows of them.
type losses struct {
	count  atomic.Int64
	latest atomic.Pointer[seenLoss]
	doubt  atomic.Pointer[time.Duration] // since when records are in doubt; nil: they are not
}

type seenLoss struct {
	Loss
	at time.Duration
}

// Healthy returns the [Loss] that [Guard.Watch] saw within the last minute, or nil. It
// returns nil while the store is down.
func (g *Guard) Healthy() error {
	if l := g.losses.latest.Load(); l != nil && g.now()-l.at < unhealthyFor {
		return l.Loss
	}
	return nil
}

// doubt notes that records which were written before at may be lost.
func (g *Guard) doubt(ctx context.Context, at time.Duration) {
	since := g.losses.doubt.Load()
	if since == nil {
		g.log(ctx, slog.LevelInfo, func() (string, []slog.Attr) {
			return "dedup: records may be lost: the Verifier is now asked before every run",
				[]slog.Attr{slog.Duration("ago", g.now()-at)}
		})
	}
	if since == nil || *since < at {
		g.losses.doubt.Store(&at)
	}
}

// doubted reports whether a first attempt under t may be a later one, because
// the record of the key may be lost: until the latest record of before the loss
// would have ended.
func (g *Guard) doubted(t *protocol.Terms) bool {
	since := g.losses.doubt.Load()
	return since != nil && g.now()-*since < max(t.Retention, t.Lease+t.AttemptRetention)
}

// alarm notes a loss, and tells the observer and the log.
func (g *Guard) alarm(ctx context.Context, l Loss) {
	g.losses.latest.Store(&seenLoss{l, g.now()})
	if o, ok := g.options.Observer.(LossObserver); ok {
		g.tell(ctx, func() { o.ObserveLoss(ctx, l) })
	}
	level := slog.LevelWarn
	if l.Certain() {
		level = slog.LevelError
	}
	if l.Certain() || l.Replaced {
		g.log(ctx, level, l.line)
		return
	}
	g.logSometimes(ctx, level, outage{}, l.line) // evictions may go on and on
}

func (l Loss) line() (string, []slog.Attr) {
	attrs := []slog.Attr{slog.String("server", l.Server)}
	if l.Part != "" {
		attrs = append(attrs, slog.String("part", l.Part))
	}
	return l.Error(), attrs
}

// ill is the line about a pulse that was not answered.
func ill(err error) func() (string, []slog.Attr) {
	return func() (string, []slog.Attr) {
		return "dedup: cannot check now whether the store has lost records", []slog.Attr{
			slog.Any("error", err), slog.String("class", store.ErrorClassOf(err).String()),
		}
	}
}

// How often the store is asked: sooner again when it did not answer, because
// everybody who waits for it claims as soon as it does.
const (
	watchEvery = time.Second
	watchAgain = 100 * time.Millisecond
)

// Watch checks every second whether the store has lost records, and leaves the counts of this
// process and the classes of its errors there, for dedupctl and the live page. Run it once, beside
// the deliveries, with the Application of your keys. It returns nil when ctx ends, and an error
// at once if application is empty or the store is not a [store.Monitor]
// ([errors.ErrUnsupported]). [Guard.Flush] saves what is counted after that.
//
// Records get lost in a failover to a replica that lagged, a restart, an eviction or a
// flush, and expire early when the server's clock is set forward. A [Loss] goes to the log
// and to a [LossObserver]; [Guard.Healthy] returns it for a minute. The Verifier of a
// [Policy] is then asked before every run, until the lost records would have expired. This
// holds for all processes that watch the store for this application, also for later ones.
//
// A loss is found after a second, or a tenth of a second after an outage. Messages that come
// before that run. A loss while no process watches is not found.
func (g *Guard) Watch(ctx context.Context, application string) error {
	monitor, ok := store.As[store.Monitor](g.store)
	switch {
	case !ok:
		return fmt.Errorf("dedup: watch: this store cannot be watched: %w", errors.ErrUnsupported)
	case application == "":
		return fmt.Errorf("dedup: watch: %w: the application is empty", store.ErrInvalid)
	}
	g.reports.CompareAndSwap(nil, report.NewWriter(monitor, application, g.node))
	g.watching.Store(true)
	w := watch{g: g, pulser: monitor, pulse: store.Heartbeat{Application: application, Node: store.NewOwner()}}
	for ctx.Err() == nil {
		wait := watchEvery
		if err := w.look(ctx); err == nil {
			g.sendReport(ctx)
		} else if ctx.Err() == nil {
			g.logSometimes(ctx, slog.LevelWarn, outage{class: store.ErrorClassOf(err)}, ill(err))
			wait = watchAgain
		}
		pause(ctx, wait)
	}
	g.watching.Store(false)
	g.sendReport(context.WithoutCancel(ctx))
	return nil
}

type watch struct {
	g      *Guard
	pulser store.Monitor
	pulse  store.Heartbeat
	known  lossdetector.Vitals
}

// look sends one pulse and raises the alarm about every loss that it reveals.
func (w *watch) look(ctx context.Context) error {
	call, done := w.g.deadline(ctx)
	defer done()
	w.pulse.Number++
	sent := w.g.now()
	beats, err := w.pulser.Heartbeat(call, w.pulse)
	if err == nil && len(beats) == 0 {
		return nil // the store has no heartbeats, so the call proves neither a loss nor that the store is up
	}
	now := w.g.now()
	if ctx.Err() == nil {
		w.g.reach.note(now, settings.Lease, err)
	}
	if err == nil {
		w.pulse.LossSuspected = false // all parts know
	}
	for _, b := range beats {
		if b.SinceLossSuspected >= 0 {
			w.g.doubt(ctx, now-b.SinceLossSuspected)
		}
	}
	for _, l := range w.known.Judge(lossdetector.Checkup{
		Number: w.pulse.Number, Beats: beats, Complete: err == nil, Sent: sent, Answered: now,
	}) {
		w.g.alarm(ctx, Loss(l))
		if !Loss(l).harmless() {
			w.g.losses.count.Add(1)
			w.g.doubt(ctx, now)
			w.pulse.LossSuspected = true
		}
	}
	return err
}
