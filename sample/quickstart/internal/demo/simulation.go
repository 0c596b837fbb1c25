package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/backport"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// firstConsumers is how many consumers there are at the start. Two leave during the demo.
const firstConsumers = 2

// simulation is one run of the demo, with or without deduplication.
type simulation struct {
	settings Settings
	broker   *broker
	name     string      // the name of the topic and of the consumer group
	records  store.Store // nil without dedup
	plan     []string
	ledger   *ledger

	progress    io.Writer
	began       time.Time
	lastPrinted time.Time

	alive []*member     // the running consumers, oldest first
	ended chan struct{} // closed when the simulation is over
}

func newSimulation(s Settings, b *broker, name string, records store.Store, progress io.Writer) *simulation {
	plan := s.plan()
	return &simulation{
		settings: s, broker: b, name: name, records: records,
		plan: plan, ledger: newLedger(plan), progress: progress, ended: make(chan struct{}),
	}
}

// run sends and consumes all messages, stops the consumers, and returns the counts.
func (s *simulation) run(ctx context.Context) (Result, error) {
	s.began = time.Now()
	if err := s.broker.createTopic(ctx, s.name, 2*(firstConsumers+2)); err != nil {
		return Result{}, err
	}
	running, cancel := context.WithCancelCause(ctx)
	var producer backport.WaitGroup
	producer.Go(func() {
		if err := s.produce(running); err != nil {
			cancel(err)
		}
	})
	err := s.runEvents(running)
	took := time.Since(s.began)
	cancel(nil)
	producer.Wait()
	err = errors.Join(err, s.stopConsumers())
	r := s.ledger.result() // read last, because a consumer can still charge an order while it stops
	r.Seconds = float64(took.Milliseconds()) / 1000
	return r, err
}

// runEvents starts the consumers. As the messages are acknowledged, it adds one consumer, stops one and crashes
// one.
func (s *simulation) runEvents(ctx context.Context) error {
	for range firstConsumers {
		if err := s.join(); err != nil {
			return err
		}
	}
	s.printProgress("%d consumers, %d messages to come", len(s.alive), len(s.plan))
	for _, event := range []struct {
		percent int
		text    string
		do      func() error
	}{
		{25, "a consumer joins", s.join},
		{50, "a consumer is stopped", func() error { return s.removeOldest().leave() }},
		{75, "a consumer is cut off", s.crashOldest},
		{100, "done", func() error { return nil }},
	} {
		reached, err := s.await(ctx, event.percent)
		if !reached {
			return err
		}
		s.printProgress("%s", event.text)
		if err := event.do(); err != nil {
			return err
		}
	}
	return nil
}

func (s *simulation) removeOldest() *member {
	m := s.alive[0]
	s.alive = s.alive[1:]
	return m
}

// crashOldest simulates the death of a consumer's process: its connections are cut and its work no longer counts.
func (s *simulation) crashOldest() error {
	m := s.removeOldest()
	m.crashed.Store(true)
	if s.broker.local != nil { // the connections to a real broker end when the client stops
		s.broker.local.CutConnections(m.instance)
	}
	// The listener stops its client at once, and then tries in vain to reach the store. Nobody waits for a dead process.
	go func() { _ = m.leave() }()
	return nil
}

// stopConsumers shuts down the remaining consumers.
func (s *simulation) stopConsumers() error {
	var errs []error
	for _, m := range s.alive {
		errs = append(errs, m.leave())
	}
	close(s.ended)
	return errors.Join(errs...)
}

// settleTime is how long the consumers must be idle after the last acknowledgement. A rebalance can still
// redeliver finished messages in that time.
const settleTime = 300 * time.Millisecond

// await waits until the given percentage of the messages is acknowledged, and prints the progress every second.
// It returns false if the consumers stay idle for too long or ctx ends.
func (s *simulation) await(ctx context.Context, percent int) (bool, error) {
	poll := time.NewTicker(5 * time.Millisecond)
	defer poll.Stop()
	for {
		acknowledged, idle := s.ledger.progress()
		switch {
		case 100*acknowledged >= percent*len(s.plan) && (percent < 100 || idle > settleTime):
			return true, nil
		case idle > s.broker.idleTimeout:
			s.printProgress("given up: nothing has happened for %v", s.broker.idleTimeout)
			return false, nil
		case time.Since(s.lastPrinted) > time.Second:
			s.printProgress("%d messages are not done", len(s.plan)-acknowledged)
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
	}
}

// printProgress writes a progress line with the elapsed time and the charges so far.
func (s *simulation) printProgress(format string, args ...any) {
	r := s.ledger.result()
	line := fmt.Sprintf("%6.1f s %7d charged %6d extra   ", time.Since(s.began).Seconds(), r.Ran, r.Extra)
	fmt.Fprintln(s.progress, line+fmt.Sprintf(format, args...))
	s.lastPrinted = time.Now()
}
