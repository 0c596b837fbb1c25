package brokers_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

const (
	attempts = 9
	patience = 3 * time.Minute
	tooLong  = brokerTimeout + 2*time.Second
)

var errDeclined = errors.New("declined")

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "16") // The tests mostly wait. The command line can override this.
	os.Exit(m.Run())
}

func TestAFailingOrderIsOneDeadLetterAndRunsWhenMovedBack(t *testing.T) {
	test := func(t *testing.T, d driver) {
		var fixed atomic.Bool
		events := start(t, d, 3, func(_ context.Context, order string) error {
			if order == "poison" && !fixed.Load() {
				return errDeclined
			}
			return nil
		})
		d.send("poison")
		awaitDeadLetters(t, d, 1)
		events.want("run poison", attempts)
		d.send("next")
		events.await("done next", 1)

		d.moveBack() // The handler still fails, so the order uses all attempts and becomes a dead letter again.
		events.await("run poison", 2*attempts)
		awaitDeadLetters(t, d, 1)

		fixed.Store(true)
		d.moveBack()
		events.await("done poison", 1)
		events.want("run poison", 2*attempts+1)
		awaitDeadLetters(t, d, 0)
	}
	onBothBrokers(t, test)
	t.Run("RabbitMQ without message IDs", func(t *testing.T) {
		t.Parallel()
		r := newRabbitMQ(t)
		r.noIDs = true
		test(t, r)
	})
}

func TestARetryWaitsOnTheBrokerBeyondItsTimeout(t *testing.T) {
	onBothBrokers(t, func(t *testing.T, d driver) {
		events := start(t, d, 1, func(_ context.Context, order string) error {
			if order == "later" {
				return dedup.RetryAfter(errDeclined, time.Hour)
			}
			return nil
		})
		d.send("later")
		events.await("run later", 1)
		time.Sleep(tooLong)
		d.send("next")
		events.await("done next", 1)
		events.want("run later", 1)
	})
}

func TestASlowHandlerRunsOnceAndItsWorkerPrefetchesNothing(t *testing.T) {
	onBothBrokers(t, func(t *testing.T, d driver) {
		held, release := context.WithCancel(t.Context())
		defer release()
		d.send("slow")
		d.send("next")
		await(t, "two messages", func() bool { return d.undelivered() == 2 })
		events := start(t, d, 1, func(context.Context, string) error {
			<-held.Done()
			return nil
		})
		events.await("run slow", 1)
		time.Sleep(time.Second) // A client that prefetches gets time to do so.
		if d.undelivered() == 0 {
			t.Error("the second message has left the broker, although no worker is free")
		}
		time.Sleep(tooLong)
		deliveries := 1
		if _, ok := d.(*rabbitMQ); ok {
			await(t, "consumer_timeout to close the channel", func() bool { return d.undelivered() == 2 })
			deliveries = 2
		}
		release()
		events.await("done next", 1)
		events.await("done slow", deliveries)
		events.want("run slow", 1)
	})
}

func TestJetStreamDoesNotRedeliverWhileTheHandlerRuns(t *testing.T) {
	t.Parallel()
	j := newJetStream(t)
	j.send("slow")
	start(t, j, 2, func(context.Context, string) error {
		time.Sleep(tooLong)
		return nil
	})
	await(t, "the acknowledgement", func() bool { return j.info().AckFloor.Stream == 1 })
	if got := j.info().Delivered.Consumer; got != 1 {
		t.Errorf("got %d deliveries, want 1", got)
	}
}

func TestADeadLetterWaitsForAMissingQueue(t *testing.T) {
	onBothBrokers(t, func(t *testing.T, d driver) {
		d.deleteDeadLetterQueue()
		events := start(t, d, 3, func(_ context.Context, order string) error {
			if order == "next" {
				return nil
			}
			return dedup.Permanent(errDeclined)
		})
		for _, order := range []string{"A1", "A2", "next"} {
			d.send(order)
		}
		events.await("done next", 1)
		d.declare()
		awaitDeadLetters(t, d, 2)
		events.want("run A1", 1)
		d.moveBack()
		events.await("run A1", 2)
		events.await("run A2", 2)
	})
}

func TestRabbitMQKeepsAMessageThatTheRetryQueueDoesNotTake(t *testing.T) {
	t.Parallel()
	r := newRabbitMQ(t)
	events := start(t, r, 1, func(_ context.Context, order string) error {
		return map[string]error{"A1": dedup.RetryAfter(errDeclined, time.Hour)}[order]
	})
	r.send("first")
	events.await("done first", 1)
	r.delete(".retry")
	r.send("A1")
	events.await("run A1", 1)
	time.Sleep(time.Second) // The worker gets time to publish in vain.
	r.declare()
	await(t, "the retry", func() bool { return r.length(".retry") > 0 })
}

func TestRabbitMQReportsALostConnectionAndKeepsTheMessage(t *testing.T) {
	t.Parallel()
	r := newRabbitMQ(t)
	r.send("A1")
	events := newJournal(t)
	records := newMemory(t)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for _, result := range []error{errDeclined, nil} {
		lost := connectRabbitMQ(t, r.location)
		err := events.consume(ctx, lost, records, 1, func(context.Context, string) error {
			_ = lost.conn.CloseDeadline(time.Now())
			_ = lost.receiving.CloseDeadline(time.Now()) // This closes the socket without the closing handshake.
			return result
		})
		if err == nil || ctx.Err() != nil {
			t.Fatalf("got %v, want the connection's error", err)
		}
		await(t, "the message to return to its queue", func() bool { return r.length("") == 1 })
	}
	events.want("run A1", 2)
}

func TestRabbitMQHasNoDeliveryLimit(t *testing.T) {
	t.Parallel()
	r := newRabbitMQ(t)
	r.send("A1")
	for range 25 { // The default limit of RabbitMQ 4 is 20.
		ch, err := r.conn.Channel()
		check(t, err)
		await(t, "a delivery", func() bool {
			_, ok, err := ch.Get(r.Queue, false)
			check(t, err)
			return ok
		})
		check(t, ch.Close())
	}
}

// start consumes in this process until the test ends.
func start(t *testing.T, d driver, workers int, h handler) journal {
	events := newJournal(t)
	events.start(d, workers, h)
	return events
}

// journal is a file to which all processes of a test append lines. "run A1" means that a handler has begun, and
// "done A1" that a delivery has found or made the record of the order.
type journal struct {
	t    *testing.T
	file *os.File
	key  key.Func
}

func newJournal(t *testing.T) journal { return openJournal(t, filepath.Join(t.TempDir(), "journal")) }

func openJournal(t *testing.T, path string) journal {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	check(t, err)
	t.Cleanup(func() { _ = file.Close() })
	return journal{t, file, func(m *key.Message) (string, error) { return string(m.Body), nil }}
}

// start consumes in this process until stop is called or the test ends.
func (j journal) start(d driver, workers int, h handler) (stop func()) {
	records := newMemory(j.t)
	ctx, cancel := context.WithCancel(j.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := j.consume(ctx, d, records, workers, h); err != nil {
			j.t.Errorf("the consumer has stopped: %v", err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	j.t.Cleanup(stop)
	return stop
}

// consume runs a listener and its workers, and notes what they do.
func (j journal) consume(ctx context.Context, d driver, records store.Store, workers int, h handler) error {
	lease := time.Minute // A stalled process must not lose the key of a slow handler.
	if os.Getenv(shortLeaseVariable) == "true" {
		lease = brokerTimeout
	}
	l, err := anylistener.NewTryListener("billing", records, anylistener.Options{
		Key:     j.key,
		Retries: slices.Repeat([]time.Duration{50 * time.Millisecond}, attempts-1),
		Policy:  dedup.Policy{Lease: lease, StoreWait: time.Second},
		Guard: dedup.Options{
			Observer: j, Logger: slog.New(slog.DiscardHandler),
			CallTimeout: 7 * time.Second, // A claim whose reply is late may use up an attempt.
		},
	})
	if err != nil {
		return err
	}
	return l.Run(ctx, func(ctx context.Context) error {
		ctx, stop := context.WithCancelCause(ctx)
		defer stop(nil)
		var running sync.WaitGroup
		for range workers {
			running.Go(func() {
				stop(d.consume(ctx, l, func(ctx context.Context, order string) error {
					j.add("run " + order)
					return h(ctx, order)
				}))
			})
		}
		running.Wait()
		return context.Cause(ctx)
	})
}

func (j journal) Observe(_ context.Context, e dedup.Event) {
	switch e.Outcome {
	case dedup.Ran, dedup.Skipped:
		if !e.Unrecorded {
			j.add("done " + e.Key.ID)
		}
	case dedup.Deferred:
		j.add("deferred " + e.Key.ID)
	}
}

func (j journal) add(line string) {
	if _, err := fmt.Fprintln(j.file, line); err != nil {
		j.t.Error(err)
	}
}

func (j journal) lines() []string {
	text, err := os.ReadFile(j.file.Name())
	check(j.t, err)
	return strings.Split(string(text), "\n")
}

func (j journal) count(line string) int {
	return len(slices.DeleteFunc(j.lines(), func(other string) bool { return other != line }))
}

func (j journal) await(line string, n int) {
	j.t.Helper()
	await(j.t, fmt.Sprintf("%d times %q", n, line), func() bool { return j.count(line) >= n })
}

func (j journal) want(line string, n int) {
	j.t.Helper()
	if got := j.count(line); got != n {
		j.t.Errorf("got %q %d times, want %d", line, got, n)
	}
}

func newMemory(t *testing.T) store.Store {
	records, err := memstore.New(memstore.Options{})
	check(t, err)
	return records
}

func awaitDeadLetters(t *testing.T, d driver, n int) {
	t.Helper()
	await(t, fmt.Sprint(n, " dead letters"), func() bool { return d.deadLetters() == n })
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !done(); time.Sleep(100 * time.Millisecond) {
		if t.Failed() || time.Now().After(deadline) {
			t.Fatal("gave up waiting for ", what)
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
