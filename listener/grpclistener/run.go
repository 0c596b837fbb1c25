package grpclistener

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
)

// flushTimeout is how long Run waits on shutdown for successes that the store has not recorded yet.
const flushTimeout = 10 * time.Second

// Run consumes the subscribed topics until ctx is canceled. It also writes heartbeats, detects lost
// records, saves statistics for dedupctl, and deletes expired records.
//
// Run fails at startup if the proxy or the store is unusable, the group or a topic does not exist, permission is
// denied, or the group is ordered. After such a failure you can call Run again, but a failed first poll requires a new
// listener. Once [Listener.Ready] is closed, Run logs any failures and keeps running.
//
// When ctx is canceled, Run returns waiting messages to the broker. It waits up to Options.DrainTimeout for running
// handlers, and then cancels their contexts with dedup.ErrDraining. Waiting for outstanding polls takes up to five
// seconds. Run returns nil after a clean shutdown, or an error with the number of remaining handlers or unrecorded
// successes. A stopped listener cannot be restarted.
func (l *Listener) Run(ctx context.Context, server Server) error {
	ctx, finished := l.consumer.Lifecycle.UntilClosed(ctx)
	defer finished()
	if err := l.consumer.CheckPaused(l.consumer.Handlers.Topics()); err != nil {
		return err
	}
	if err := l.setRunning(); err != nil {
		return fmt.Errorf("%s: run: %w", name, err)
	}
	r, err := l.connect(ctx, server)
	if err != nil {
		l.resetRunning()
		if ctx.Err() != nil {
			return nil
		}
		return fmt.Errorf("%s: run: %w", name, err)
	}
	defer r.access.release()
	polled := false
	err = l.consumer.Lifecycle.Run(ctx, l.consumer.Handlers.Topics(), func() error {
		polled = true
		return r.consume(ctx)
	})
	if !polled {
		l.resetRunning()
	}
	return err
}

func (l *Listener) setRunning() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.running:
		return errors.New("the listener is already running or has stopped: create a new one")
	case len(l.subscriptions) == 0:
		return errors.New("there are no subscriptions: call Subscribe first")
	}
	l.running = true
	return nil
}

func (l *Listener) resetRunning() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running = false
}

// run is the state of one call to Run.
type run struct {
	*Listener
	access   *session // with the proxy of Server.Endpoint
	settings groupSettings
	tries    *consumer.OneTry[*delivery]
	topics   []*topic

	stopping context.Context // ends when the listener accepts no more messages
	drained  context.Context // ends when no handler may start any more
	closing  context.Context // ends when requests to the proxies are abandoned

	tasks   sync.WaitGroup // the pollers until their messages are settled, and the drain
	polling sync.WaitGroup // those that may still receive messages, or start a poller

	problemsMu sync.Mutex
	problems   map[any]diag.Finding // by the topic or the poller that has it
}

// connect registers with the proxy, fits the consumer to the group's settings, and finds the brokers of the topics.
func (l *Listener) connect(ctx context.Context, server Server) (*run, error) {
	accessPoint, err := server.validate()
	if err != nil {
		return nil, err
	}
	access, err := newClient(l, server, accessPoint).open(accessPoint)
	if err != nil {
		return nil, err
	}
	r := &run{Listener: l, access: access, problems: map[any]diag.Finding{}}
	if err := r.prepare(ctx); err != nil {
		access.release()
		return nil, err
	}
	return r, nil
}

func (r *run) prepare(ctx context.Context) error {
	response, err := r.access.awaitRegistration(ctx)
	if err != nil {
		return fmt.Errorf("register the group %s at %s: %w", r.group, r.access.addresses, err)
	}
	if r.settings, err = readGroupSettings(response); err != nil {
		return err
	}
	shared := r.options.shared(r.group)
	if err := r.settings.validate(shared, r.options.Invisible); err != nil {
		return err
	}
	selectors := map[string]status.Selector{}
	for _, s := range r.subscriptions {
		t := &topic{run: r, subscription: s, workers: r.newWorkers(s.topic), pollers: map[string]*poller{}}
		if t.route, err = t.findRoute(ctx); err != nil {
			return fmt.Errorf("topic %s: %w", s.topic, err)
		}
		r.topics = append(r.topics, t)
		selectors[s.topic] = s.selector()
	}
	r.consumer.Reconfigure(r.broker(r.settings), shared)
	r.consumer.SetSelectors(func() map[string]status.Selector { return selectors })
	r.tries = consumer.NewOneTry(r.consumer, r.settings.delays)
	return nil
}

// consume polls the brokers until ctx ends, and then stops.
func (r *run) consume(ctx context.Context) error {
	var stop, endDrain, giveUp context.CancelFunc
	r.stopping, stop = context.WithCancel(ctx)
	r.drained, endDrain = context.WithCancel(context.Background())
	r.closing, giveUp = context.WithCancel(context.Background())
	err := r.start()
	if err == nil && ctx.Err() == nil {
		r.consumer.LogStart(r.consumer.Handlers.Topics())
		close(r.ready)
		<-ctx.Done()
	}
	stop()
	errDrain := r.drain()
	endDrain()
	r.awaitTasks()
	giveUp()
	flushing, cancel := context.WithTimeout(context.Background(), flushTimeout)
	defer cancel()
	return errors.Join(err, errDrain, r.consumer.Lifecycle.Flush(flushing))
}

// start starts the pollers, and waits for their first responses. Only those show that the group exists and may read.
func (r *run) start() error {
	first := map[*topic][]*poller{}
	for _, t := range r.topics {
		t.warnAboutOrder()
		t.updatePollers()
		first[t] = slices.Collect(maps.Values(t.pollers))
		r.polling.Go(t.followRoute)
	}
	for _, t := range r.topics {
		if err := awaitFirstResponses(r.stopping, first[t]); err != nil && r.stopping.Err() == nil {
			return fmt.Errorf("%s: run: receive from topic %s as group %s: %w", name, t.topic, r.group, err)
		}
	}
	return nil
}

// drain waits for the open polls, whose last deliveries must still run, and then for the handlers. A poll is not
// canceled, because the broker would still give it the next message, which would lose a delivery.
func (r *run) drain() error {
	ctx, cancel := context.WithTimeout(context.Background(), r.consumer.Rules.Options.DrainTimeout)
	defer cancel()
	idle := make(chan struct{})
	r.tasks.Go(func() {
		r.polling.Wait()
		for _, t := range r.topics {
			for range r.options.Parallel { // When it has all the workers, no handler is running.
				if !acquire(r.drained, t.workers.slots) {
					return
				}
			}
		}
		close(idle)
	})
	running := 0
	err := r.consumer.Lifecycle.Drain(ctx, func() int {
		running = r.Stats().Running
		return running
	}, idle)
	if running == 0 { // Only a poll has outlasted a short DrainTimeout.
		return nil
	}
	return err
}

// awaitTasks waits for messages to be settled, and for polls that have outlasted the drain. The wait has a limit,
// because a handler may ignore its context and a proxy may be down.
func (r *run) awaitTasks() {
	ended := make(chan struct{})
	go func() {
		r.tasks.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(pollTime + callTimeout):
	}
}

// setProblem records why a topic or a poller gets no messages, or with a nil error that it works again.
func (r *run) setProblem(owner any, what string, err error) {
	r.problemsMu.Lock()
	defer r.problemsMu.Unlock()
	_, known := r.problems[owner]
	switch {
	case known == (err != nil): // Only the start and end of a problem are logged, even if its text changes.
		return
	case err == nil:
		delete(r.problems, owner)
	default:
		r.problems[owner] = diag.Found("broker", "%s", what).If(true, diag.Problem, "messages are delayed", err.Error())
	}
	r.consumer.Health.SetProblems(slices.Collect(maps.Values(r.problems)))
}

// acquire takes a slot in a semaphore. It returns false if ctx ends first.
func acquire(ctx context.Context, semaphore chan<- struct{}) bool {
	if ctx.Err() != nil {
		return false
	}
	select {
	case semaphore <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}
