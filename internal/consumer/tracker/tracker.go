// Package tracker feeds a consumer's guard events, settings and blocked queues to its [status.Writer], and runs the
// loop that saves them. Start with [New] and [Tracker.Run].
//
// Nothing here decides whether a message runs, and store errors are only logged.
package tracker

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const (
	startTimeout     = 500 * time.Millisecond // how long a start waits for its settings to be saved
	readTimeout      = 3 * time.Second        // the minimum timeout for operator requests and the history
	maxDelay         = 2 * time.Second        // between two rounds of saving while heartbeats fail
	settingsInterval = 10 * time.Second       // how often the settings are compared, and the history is saved
	resolveInterval  = 15 * time.Second       // most calls of Writer.Resolve only read the shared count
	cacheInterval    = 15 * time.Second       // how often the process registers with its cache
	warnInterval     = 10 * time.Second       // the minimum time between identical warnings
)

// Queues are the ordered queues of a consumer.
type Queues interface {
	// SetRequests receives operator requests.
	SetRequests([]status.Request)
	// Completed returns the open requests whose messages have left their queues, with their outcomes.
	Completed() []status.Request
	// Blocking returns the queue heads that are failing or slow, and the number of blocking heads omitted.
	Blocking() (oldest []status.BlockedMessage, more int)
}

// Options describe a consumer to its tracker. Only Application is required.
type Options struct {
	Application string
	Group       string        // the consumer group
	Guard       dedup.Options // The tracker uses Logger, CallTimeout and NoErrorText.
	Queues      Queues

	// Settings returns the current settings, and the longest retention of the topics.
	Settings func() (status.Settings, time.Duration)

	// History returns the current settings for audits, by topic.
	History func() map[string]status.AuditSettings

	// Paused returns the topics that the consumer has paused.
	Paused func() []status.PausedTopic

	// Command returns a dedupctl command line for this consumer, or "" if the tool cannot open its store.
	Command func(verb string, arguments ...string) string
}

// Tracker is the [dedup.Tracker] of a consumer. It is safe for concurrent use.
type Tracker struct {
	Writer *status.Writer

	guard      dedup.ListenerGuard
	store      store.Store
	options    Options
	heartbeats chan heartbeat
	running    atomic.Bool
	starting   atomic.Bool  // Start was called, but Started was not
	responding atomic.Bool  // the latest round of saving has followed a heartbeat
	openDead   atomic.Int64 // the application's open dead letters; -1 until they are counted
	warned     sync.Map     // the time of the latest warning, by its text
}

// heartbeat holds the arguments of TrackHeartbeat.
type heartbeat struct {
	loss    time.Time
	servers map[string]string
}

// New returns a tracker that receives events from g, which must be a new guard on s. It does no I/O.
func New(g dedup.ListenerGuard, s store.Store, o Options) *Tracker {
	o.Guard.Logger = cmp.Or(o.Guard.Logger, slog.Default())
	if o.Command == nil {
		o.Command = func(string, ...string) string { return "" }
	}
	t := &Tracker{
		Writer: status.NewWriter(s, o.Application, g.Node()),
		guard:  g, store: s, options: o, heartbeats: make(chan heartbeat, 1),
	}
	t.Writer.Timeout = max(o.Guard.CallTimeout, settings.CallTimeout)
	t.openDead.Store(-1)
	g.Track(t)
	return t
}

// Start must be called before the first message. It saves the settings and the first report, or leaves that to Run if
// the store is slow. It also reads operator requests, so that those from before a restart apply to the first delivery.
func (t *Tracker) Start(ctx context.Context) {
	t.starting.Store(true)
	t.readRequests(ctx)
	t.updateSettings()
	t.reportStart(ctx)
}

// Started records that startup succeeded. Until then, tools use the settings of earlier processes.
func (t *Tracker) Started() {
	if t.starting.CompareAndSwap(true, false) {
		t.reportStart(context.Background())
	}
}

func (t *Tracker) reportStart(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	_ = t.Writer.SendReport(ctx, t.state(false)) // Run tries again, and logs an error.
}

// Run calls [dedup.Guard.Watch], and saves all changes after each of its heartbeats. When ctx is done, it records that
// the process has stopped.
func (t *Tracker) Run(ctx context.Context) {
	t.running.Store(true)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { _ = t.guard.Watch(ctx, t.Writer.Application()) }) // It fails only without an application.
	tasks.Go(func() { t.countDeadLetters(ctx) })
	if t.store.Traits().Cache.Shared() {
		tasks.Go(func() { t.registerWithCache(ctx) })
	}
	if len(contract.ShardsOf(t.store)) > 0 {
		tasks.Go(func() { t.registerWithShards(ctx) })
	}
	var settingsDue time.Time
	for t.awaitHeartbeat(ctx) {
		if now := time.Now(); !now.Before(settingsDue) {
			settingsDue = now.Add(settingsInterval)
			t.updateSettings()
			t.saveHistory(ctx)
		}
		t.readRequests(ctx)
		t.save(ctx, false)
	}
	t.running.Store(false)
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), t.flushTimeout())
	defer cancel()
	t.save(last, true)
}

// Flush saves all changes now. It saves a new report only while Run is running.
func (t *Tracker) Flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, t.flushTimeout())
	defer cancel()
	if t.running.Load() {
		t.save(ctx, false)
		return
	}
	_ = t.Writer.Send(ctx) // Each dead letter was logged, and so was the failure to list it.
}

// Gauges returns the number of open dead letters.
func (t *Tracker) Gauges() []store.Gauge {
	return []store.Gauge{{
		Name: "open_dead_letters", Value: float64(t.openDead.Load()),
		Help: "Dead letters of the whole application that are neither resolved nor dismissed; -1 until they are counted.",
	}}
}

// flushTimeout limits the saving at the end, so that a store that hangs does not hold up a shutdown for long.
func (t *Tracker) flushTimeout() time.Duration { return 2 * t.Writer.Timeout }

// awaitHeartbeat waits for the next heartbeat and saves the coverage. It waits at most maxDelay, because the store may
// accept metadata while one of its servers is down. It returns false if ctx has ended.
func (t *Tracker) awaitHeartbeat(ctx context.Context) bool {
	select {
	case <-ctx.Done():
	case <-time.After(maxDelay):
		t.responding.Store(false)
	case h := <-t.heartbeats:
		t.responding.Store(true)
		call, cancel := context.WithTimeout(ctx, t.Writer.Timeout)
		defer cancel()
		_ = t.Writer.SaveCoverage(call, h.loss, h.servers) // The next round tries again, and save logs a failing store.
	}
	return ctx.Err() == nil
}

func (t *Tracker) updateSettings() {
	if t.options.Settings != nil {
		t.Writer.SetSettings(t.options.Settings())
	}
}

func (t *Tracker) saveHistory(ctx context.Context) {
	if t.options.History == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, max(t.Writer.Timeout, readTimeout))
	defer cancel()
	_ = status.SaveHistory(ctx, t.store, t.Writer.Application(), t.options.History()) // save logs a failing store.
}

func (t *Tracker) readRequests(ctx context.Context) {
	if t.options.Queues == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, max(t.Writer.Timeout, readTimeout))
	defer cancel()
	requests, err := status.ReadRequests(ctx, t.store, t.Writer.Application())
	if err == nil { // Otherwise the next round tries again, and Watch logs a store that is down.
		t.options.Queues.SetRequests(requests)
	}
}

// save saves the blocked queues, the report and all else that is queued. A process that has ended blocks no queue.
func (t *Tracker) save(ctx context.Context, ended bool) {
	if q := t.options.Queues; q != nil {
		completed := q.Completed() // They are taken first, so that none of their messages is in the list.
		var oldest []status.BlockedMessage
		var more int
		if !ended {
			oldest, more = q.Blocking()
		}
		t.Writer.SetBlocked(oldest, more, completed)
	}
	err := t.Writer.SendReport(ctx, t.state(ended))
	if err != nil && ctx.Err() == nil && t.responding.Load() { // Watch logs a store that is down.
		t.warn("could not save the consumer status; messages are not affected", err)
	}
}

func (t *Tracker) state(ended bool) status.ProcessState {
	s := status.ProcessState{
		Gauges: map[string]float64{}, Longest: t.guard.Longest(status.MaxLongest), Ended: ended,
		Cache: t.store.Traits().Cache, Starting: t.starting.Load(),
	}
	for _, gauge := range t.guard.Gauges() {
		if gauge.Topic == "" {
			s.Gauges[gauge.Name] = gauge.Value
		}
	}
	if t.options.Paused != nil && !ended {
		s.Paused = t.countRunning(t.options.Paused())
	}
	return s
}

// countRunning sets the number of running handlers of each paused topic.
func (t *Tracker) countRunning(paused []status.PausedTopic) []status.PausedTopic {
	if len(paused) == 0 {
		return nil
	}
	running := map[string]int{}
	for name := range t.guard.Longest(t.guard.Stats().Running) {
		if k, err := store.ParseKey(name); err == nil {
			running[k.Topic]++
		}
	}
	for i := range paused {
		paused[i].Running = running[paused[i].Topic]
	}
	return paused
}

// countDeadLetters keeps openDead up to date until ctx ends. It has its own goroutine, as it may read a long list.
func (t *Tracker) countDeadLetters(ctx context.Context) {
	for sleep.For(ctx, resolveInterval) {
		open, err := t.Writer.Resolve(ctx)
		if err == nil {
			t.openDead.Store(int64(open))
		} else if ctx.Err() == nil && t.responding.Load() {
			t.warn("could not count the open dead letters; messages are not affected", err)
		}
	}
}

// registerWithCache lets tools recognize the consumer's cache until ctx ends. It has its own goroutine, so that a cache
// which hangs delays nothing else.
func (t *Tracker) registerWithCache(ctx context.Context) {
	for {
		_ = t.Writer.RegisterWithCache(ctx) // Consumers work without their cache, and the store counts its failures.
		if !sleep.For(ctx, cacheInterval) {
			return
		}
	}
}

// registerWithShards lets tools recognize the consumer's shards until ctx ends.
func (t *Tracker) registerWithShards(ctx context.Context) {
	for {
		delay := time.Second
		if t.Writer.RegisterWithShards(ctx) {
			delay = status.ShardInterval
		}
		if !sleep.For(ctx, delay) {
			return
		}
	}
}

// warn logs an error of the store, unless it has logged the same text within warnInterval.
func (t *Tracker) warn(text string, err error) {
	defer func() { _ = recover() }() // A panic of the log handler cannot be logged.
	if at, logged := t.warned.Load(text); logged && time.Since(at.(time.Time)) < warnInterval {
		return
	}
	t.warned.Store(text, time.Now())
	t.options.Guard.Logger.Warn("dedup: "+text, "error", err)
}
