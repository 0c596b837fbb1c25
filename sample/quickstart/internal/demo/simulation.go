package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// queues is the number of queues in the topic.
const queues = 8

// These are the consumers' drain timeouts. The one that crashes must not wait for its handlers, which never return.
const (
	defaultDrain = 0
	noDrain      = time.Millisecond
)

// simulation is one run of the demo.
type simulation struct {
	broker   *broker
	name     string         // the name of the topic and of the consumer group
	records  store.Store    // nil without deduplication
	verifier dedup.Verifier // may be nil
	plan     []string
	ledger   *ledger

	progress    io.Writer
	started     time.Time
	lastPrinted time.Time

	members  []*member      // the consumers that were not asked to stop, oldest first
	stopping sync.WaitGroup // the consumer that is stopping
	errStop  error          // the result of stopOldest; read it after stopping.Wait
}

func newSimulation(s Settings, b *broker, name string, progress io.Writer) *simulation {
	plan := s.plan()
	return &simulation{broker: b, name: name, plan: plan, ledger: newLedger(plan), progress: progress}
}

// run sends and consumes all messages, stops the consumers, and returns the counts.
func (s *simulation) run(ctx context.Context) (Result, error) {
	s.started = time.Now()
	if err := s.broker.createTopic(ctx, s.name, queues); err != nil {
		return Result{}, err
	}
	p, err := s.startProducer()
	if err != nil {
		return Result{}, err
	}
	defer func() { _ = p.Shutdown() }() // The client always returns nil.
	err = s.sendAll(ctx, p)
	if err == nil {
		err = s.awaitEnd(ctx)
	}
	took := time.Since(s.started)
	err = errors.Join(err, s.stopAll())
	r := s.ledger.result() // A consumer can still charge an order while it stops, so read this last.
	r.Seconds = float64(took.Milliseconds()) / 1000
	return r, err
}

// sendAll sends the messages in four equal parts, and starts, stops or crashes consumers before each part.
func (s *simulation) sendAll(ctx context.Context, p rocketmq.Producer) error {
	events := []struct {
		text string
		do   func() error
	}{
		{"two consumers start", s.startTwo},
		{"a consumer joins", s.addOne},
		{"a consumer is stopped", s.stopOldest},
		{"a consumer crashes right after its next charge", s.crashOldest},
	}
	for i, event := range events {
		s.printProgress("%s", event.text)
		if err := event.do(); err != nil {
			return err
		}
		part := s.plan[i*len(s.plan)/len(events) : (i+1)*len(s.plan)/len(events)]
		if err := s.send(ctx, p, part); err != nil {
			return err
		}
	}
	return nil
}

// startTwo starts the consumer that will be stopped, and the one that will crash.
func (s *simulation) startTwo() error {
	if err := s.join(defaultDrain); err != nil {
		return err
	}
	return s.join(noDrain)
}

func (s *simulation) addOne() error { return s.join(defaultDrain) }

// stopOldest stops a consumer in the background, so that messages keep arriving meanwhile.
func (s *simulation) stopOldest() error {
	m := s.members[0]
	s.members = s.members[1:]
	s.stopping.Go(func() { s.errStop = m.stop() })
	return nil
}

func (s *simulation) crashOldest() error {
	s.members[0].crashAfterNextCharge()
	return nil
}

// stopAll shuts down the remaining consumers.
func (s *simulation) stopAll() error {
	s.stopping.Wait()
	errs := []error{s.errStop}
	for _, m := range s.members {
		errs = append(errs, m.stop())
	}
	return errors.Join(errs...)
}

// settleTime is how long the consumers must be idle after the last message. A rebalance can still redeliver finished
// messages in that time.
const settleTime = 300 * time.Millisecond

// awaitEnd waits until all messages are finished, or the consumers have been idle for too long.
func (s *simulation) awaitEnd(ctx context.Context) error {
	poll := time.NewTicker(5 * time.Millisecond)
	defer poll.Stop()
	for {
		finished, idle := s.ledger.progress()
		switch {
		case finished >= len(s.plan) && idle > settleTime:
			s.printProgress("done")
			return nil
		case idle > s.broker.idleTimeout:
			s.printProgress("giving up: no progress for %v", s.broker.idleTimeout)
			return nil
		}
		s.printBacklog()
		select {
		case <-poll.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// printBacklog prints how many messages are left, unless a line was printed within the last second.
func (s *simulation) printBacklog() {
	if time.Since(s.lastPrinted) > time.Second {
		finished, _ := s.ledger.progress()
		s.printProgress("%d messages are left", len(s.plan)-finished)
	}
}

// printProgress writes a progress line with the elapsed time and the charges so far.
func (s *simulation) printProgress(format string, args ...any) {
	r := s.ledger.result()
	line := fmt.Sprintf("%6.1f s %7d charged %6d extra   ", time.Since(s.started).Seconds(), r.Charges, r.Extra)
	fmt.Fprintln(s.progress, line+fmt.Sprintf(format, args...))
	s.lastPrinted = time.Now()
}
