package rocketmq

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/killtest"
)

// processEnv is the environment variable that turns the test binary into a consumer. It holds a process as JSON.
const processEnv = "ROCKETMQTEST_PROCESS"

// process is an ordered consumer that runs until its standard input closes. It prints an event for each start and
// end of its handler.
type process struct {
	Name, Instance  string // Name is the topic and the group
	Endpoint, Redis string
	Hold            string // handlers do not end while this file exists
	Credentials     primitive.Credentials
	Lease, Work     time.Duration // Work is how long the handler takes
	Killtest        bool          // it prints the lines of package killtest instead of events
	Plain           bool          // it is a consumer of the plain client, without a listener
}

func runProcess(settings string) error {
	var p process
	if err := json.Unmarshal([]byte(settings), &p); err != nil {
		return err
	}
	if p.Plain {
		return p.runPlain()
	}
	client := redis.NewClient(&redis.Options{Addr: p.Redis})
	defer client.Close()
	records, err := redisstore.New(client, redisstore.Options{})
	if err != nil {
		return err
	}
	o := listener.Options{
		Key: key.Keys(), BatchSize: 4, Policy: dedup.Policy{Lease: p.Lease, MaxAttempts: 3},
		Guard: dedup.Options{Logger: slog.New(slog.NewTextHandler(os.Stderr, nil)).With("instance", p.Instance)},
	}
	handle := p.handle
	patient := killtest.Patient{Store: records}
	var s store.Store = &reportingStore{Patient: patient, instance: p.Instance}
	if p.Killtest {
		s = patient
		o.Guard = dedup.Options{Logger: slog.New(slog.DiscardHandler), Observer: dedup.ObserverFunc(killtest.Observe)}
		handle = func(_ context.Context, m *primitive.MessageExt) error {
			return killtest.Handle(m.Body, m.Queue.QueueId, m.QueueOffset)
		}
	}
	l, err := listener.NewDedupOrderlyListener(p.Name, s, o)
	if err != nil {
		return err
	}
	c, err := l.NewPushConsumer(p.options()...)
	if err != nil {
		return err
	}
	if err := c.Subscribe(p.Name, listener.Tags(), l.Each(handle)); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		defer stop()
		_, _ = io.Copy(io.Discard, os.Stdin) // An error ends the process, too.
	}()
	go func() {
		<-l.Ready()
		if !p.Killtest {
			event{what: ready, instance: p.Instance}.print(os.Stdout)
		}
	}()
	return l.Run(ctx)
}

func (p *process) options() []consumer.Option {
	return []consumer.Option{
		consumer.WithNameServer([]string{p.Endpoint}), consumer.WithCredentials(p.Credentials),
		consumer.WithGroupName(p.Name), consumer.WithInstance(p.Instance), consumer.WithConsumerOrder(true),
		consumer.WithStrategy(p.share), consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
	}
}

func (p *process) runPlain() error {
	c, err := rocketmq.NewPushConsumer(p.options()...)
	if err != nil {
		return err
	}
	callback := func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		return consumer.ConsumeSuccess, p.handle(ctx, msgs[0])
	}
	if err := c.Subscribe(p.Name, listener.Tags(), callback); err != nil {
		return err
	}
	if err := c.Start(); err != nil {
		return err
	}
	event{what: ready, instance: p.Instance}.print(os.Stdout)
	_, _ = io.Copy(io.Discard, os.Stdin) // An error ends the process, too.
	return c.Shutdown()
}

// reportingStore prints one event for each claim that got no response, or whose release got none before its handler
// started. An outage causes such claims, and so does a timeout on a busy machine.
type reportingStore struct {
	killtest.Patient
	instance string
	reported sync.Map // by owner ID, because a call is retried with the same one
}

func (s *reportingStore) Claim(ctx context.Context, claims []store.Claim) {
	s.Patient.Claim(ctx, claims)
	for _, c := range claims {
		if c.Err != nil && store.ErrorClassOf(c.Err) == store.MaybeApplied {
			s.report(c.Key, c.Owner)
		}
	}
}

func (s *reportingStore) Settle(ctx context.Context, settlements []store.Settlement) {
	s.Patient.Settle(ctx, settlements)
	for _, e := range settlements {
		// A canceled or invalid release is the caller's fault, so it excuses nothing.
		lost := e.Err != nil && store.ErrorClassOf(e.Err) != store.NotRetryable &&
			!errors.Is(e.Err, context.Canceled) && !errors.Is(e.Err, store.ErrNotOwner)
		if lost && e.End == store.Release && !e.Ran {
			s.report(e.Key, e.Owner)
		}
	}
}

func (s *reportingStore) report(k store.Key, owner store.Owner) {
	if _, again := s.reported.LoadOrStore(owner, true); !again && !k.CountsRuns() {
		event{what: unanswered, id: k.ID, instance: s.instance}.print(os.Stdout)
	}
}

// tombstone returns the name of a file that exists from the kill of an instance until its next start.
func (p *process) tombstone(instance string) string { return p.Hold + "-killed-" + instance }

// share divides the queues among the living. A broker that handles a heartbeat after a kill lists the dead
// process for two more minutes, also beside a new one with the same name.
func (p *process) share(group, id string, all []*primitive.MessageQueue, ids []string) []*primitive.MessageQueue {
	living := slices.DeleteFunc(slices.Compact(slices.Clone(ids)), func(member string) bool {
		_, instance, _ := strings.Cut(member, "@")
		_, err := os.Stat(p.tombstone(instance))
		return err == nil
	})
	return consumer.AllocateByAveragely(group, id, all, living)
}

// handle fails the first attempt of a message whose body asks for it.
func (p *process) handle(ctx context.Context, m *primitive.MessageExt) error {
	running, _ := dedup.FromContext(ctx)
	e := event{what: started, id: m.GetKeys(), attempt: running.Attempt, instance: p.Instance}
	e.print(os.Stdout)
	for held := true; held; {
		time.Sleep(p.Work)
		_, err := os.Stat(p.Hold)
		held = err == nil
	}
	if string(m.Body) == failsOnce && running.Attempt == 1 {
		e.what = failed
		e.print(os.Stdout)
		return errors.New("the first attempt fails on purpose")
	}
	e.what = succeeded
	e.print(os.Stdout)
	return nil
}

const failsOnce = "fails once"

// event is a line of the file to which the test and all its consumers append, so the file has their true order.
type event struct {
	what     string
	id       string // the business key
	attempt  int
	instance string
	at       int64 // Unix time in milliseconds
}

const (
	// These are the events of a handler.
	started   = "started"
	succeeded = "succeeded"
	failed    = "failed"

	// These are the events of a process.
	ready  = "ready"
	killed = "killed"

	unanswered = "unanswered" // A claim or its release got no response.
)

func (e event) print(w io.Writer) {
	fmt.Fprintf(w, "%s %q %d %s %d\n", e.what, e.id, e.attempt, e.instance, time.Now().UnixMilli())
}

func parseEvent(line string) (e event, err error) {
	_, err = fmt.Sscanf(line, "%s %q %d %s %d\n", &e.what, &e.id, &e.attempt, &e.instance, &e.at)
	return e, err
}
