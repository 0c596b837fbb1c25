package consumer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/pause"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/tracker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sweep"
)

// Lifecycle starts, runs, drains and closes a consumer. It is safe for concurrent use.
type Lifecycle struct {
	name    string // the listener's package name
	log     *slog.Logger
	guard   dedup.ListenerGuard
	tracker *tracker.Tracker
	pauses  *pause.Topics
	sweeper *sweep.Loop // may be nil
	check   func(ctx context.Context, topics []string) error
	drained func() // called at the end of Drain

	handlerContext context.Context
	cancelHandlers context.CancelCauseFunc

	running   atomic.Bool
	consuming atomic.Bool    // Run has passed its checks, and has not been told to stop
	started   atomic.Bool    // a call of Start is in progress, or its listener is running
	runs      sync.WaitGroup // the work that Close waits for

	mu      sync.Mutex // guards the fields below
	closed  bool
	cancels map[context.Context]context.CancelFunc // the contexts that Close ends
	onStop  []func()
	err     error // the result of the run launched by Start
}

func (c *Consumer[M]) newLifecycle() *Lifecycle {
	l := &Lifecycle{
		name: c.Rules.broker.Name, log: c.Log.With("consumerGroup", c.Rules.Options.Group),
		guard: c.Guard, tracker: c.tracker, pauses: c.Pauses, sweeper: c.sweeper, drained: c.reportUnstored,
		check: func(ctx context.Context, topics []string) error { return checkStart(ctx, c, topics) },
	}
	l.handlerContext, l.cancelHandlers = context.WithCancelCause(context.Background())
	return l
}

// Run checks the store and the key settings of the topics, reads the group's pauses, saves the consumer's settings, and
// then calls consume. That function must receive messages until ctx is done, and then drain. The background tasks run
// until it returns. Run returns nil if ctx is canceled during the checks.
func (l *Lifecycle) Run(ctx context.Context, topics []string, consume func() error) error {
	if !l.running.CompareAndSwap(false, true) {
		return fmt.Errorf("%s: run: already running", l.name)
	}
	defer l.running.Store(false)
	err := l.check(ctx, topics)
	if ctx.Err() != nil {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s: run: %w", l.name, err)
	}
	l.pauses.Load(ctx)
	l.tracker.Start(ctx)
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer stop()
	tasks.Go(func() { l.tracker.Run(background) })
	tasks.Go(func() { l.pauses.Follow(background) })
	if l.sweeper != nil {
		tasks.Go(func() { _ = l.sweeper.Run(background) }) // It fails only if it is running already.
	}
	l.consuming.Store(true)
	defer l.consuming.Store(false)
	unregister := context.AfterFunc(ctx, func() { l.consuming.Store(false) })
	defer unregister()
	return consume()
}

// HandlerContext returns the parent context for handlers. It is canceled when Drain times out.
func (l *Lifecycle) HandlerContext() context.Context { return l.handlerContext }

// Drain interrupts all waits for the store and for paused topics, then blocks until every idle channel is closed. If
// ctx is done first, it cancels the handlers' contexts with [dedup.ErrDraining]; running reports how many are affected.
func (l *Lifecycle) Drain(ctx context.Context, running func() int, idle ...<-chan struct{}) error {
	l.consuming.Store(false)
	l.guard.StopWaiting()
	l.pauses.Stop()
	defer l.drained()
	defer l.callOnStop()
	for _, done := range idle {
		select {
		case <-done:
		case <-ctx.Done():
			defer l.cancelHandlers(dedup.ErrDraining)
			return fmt.Errorf("%s: drain timed out: handlers are still running (%d left): %w: %w",
				l.name, running(), dedup.ErrDraining, ctx.Err())
		}
	}
	return nil
}

// Flush writes all pending data to the store: first the successes, then the status for operators. Call it after
// Drain. It returns the error from [dedup.Guard.Flush].
func (l *Lifecycle) Flush(ctx context.Context) error {
	if err := l.guard.Flush(ctx); err != nil {
		return err
	}
	l.tracker.Flush(ctx)
	return nil
}

// UntilClosed returns a context that is also canceled when Close is called. Close then waits until finished is called.
// Each listener's Run calls it first.
func (l *Lifecycle) UntilClosed(ctx context.Context) (_ context.Context, finished func()) {
	ctx, cancel := context.WithCancel(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		cancel()
		return ctx, cancel
	}
	if l.cancels == nil {
		l.cancels = map[context.Context]context.CancelFunc{}
	}
	l.cancels[ctx] = cancel
	l.runs.Add(1)
	return ctx, func() {
		cancel()
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.cancels, ctx)
		l.runs.Done()
	}
}

// Start calls the listener's run in the background, and returns nil when ready is closed. From then on ctx has no
// effect. If run returns or ctx is done first, Start waits for run and returns an error.
func (l *Lifecycle) Start(ctx context.Context, ready <-chan struct{}, run func(context.Context) error) error {
	if isClosed(ready) || !l.started.CompareAndSwap(false, true) {
		return fmt.Errorf("%s: start: the listener was already started", l.name)
	}
	background, abort := context.WithCancel(context.WithoutCancel(ctx))
	background, finished := l.UntilClosed(background)
	ended := make(chan error, 1)
	go func() {
		defer abort()
		defer finished()
		err := run(background)
		if isClosed(ready) {
			l.reportEnd(background, err)
		}
		l.started.Store(false)
		ended <- err
	}()
	select {
	case <-ready:
		return nil
	case <-ctx.Done():
		abort()
		return fmt.Errorf("%s: start: the listener did not become ready: %w", l.name, errors.Join(ctx.Err(), <-ended))
	case err := <-ended:
		if err == nil && !isClosed(ready) {
			return fmt.Errorf("%s: start: the listener was closed", l.name)
		}
		return err
	}
}

// reportEnd saves the result of a background run for Close. If the run failed or stopped unexpectedly, reportEnd also
// logs that, because the service may call Close much later or ignore its error.
func (l *Lifecycle) reportEnd(ctx context.Context, err error) {
	if err != nil || ctx.Err() == nil {
		l.log.Error("dedup: the listener has stopped and will not process messages until the service is restarted",
			"error", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.err = err
}

// hasStopped reports whether the listener was closed or has started to drain. It takes no new messages after either.
func (l *Lifecycle) hasStopped() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closed || l.pauses.IsStopped()
}

// Close stops the listener and waits for Run to return. Later calls to Run return immediately. If Run was launched by
// Start, Close returns its error.
func (l *Lifecycle) Close() error {
	l.mu.Lock()
	l.closed = true
	for _, cancel := range l.cancels {
		cancel()
	}
	l.mu.Unlock()
	l.runs.Wait()
	l.callOnStop()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

// OnStop registers a function that each call of Drain or Close runs before it returns.
func (l *Lifecycle) OnStop(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.onStop = append(l.onStop, f)
}

func (l *Lifecycle) callOnStop() {
	l.mu.Lock()
	functions := l.onStop
	l.mu.Unlock()
	for _, f := range functions {
		f()
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
