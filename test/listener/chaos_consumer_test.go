package listener

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// chaosWorkerEnv is the environment variable that turns the test binary into one of a fleet's consumers. It holds a
// chaosWorkerTask as JSON.
const chaosWorkerEnv = "LISTENER_TEST_CHAOS_WORKER"

// readyDescriptor is the file descriptor that the consumer closes when it has started.
const readyDescriptor = 3

type chaosWorkerTask struct {
	Deployment deployment
	Diary      string // path
	Number     int
}

// chaosWorker is that consumer.
type chaosWorker struct {
	chaosWorkerTask
	leaving  context.Context // ends with the standard input
	diary    eventLog
	runs     atomic.Int64
	bookings atomic.Int64
}

// runChaosWorker consumes until its standard input ends, and then drains and leaves.
func runChaosWorker(task string) {
	s := &chaosWorker{}
	err := json.Unmarshal([]byte(task), &s.chaosWorkerTask)
	if err == nil {
		err = s.serve()
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "process %d: %v\n", s.Number, err)
		os.Exit(1)
	}
	os.Exit(0)
}

func (s *chaosWorker) serve() (err error) {
	if s.diary, err = openEventLog(s.Diary); err != nil {
		return err
	}
	leaving, stop := context.WithCancel(context.Background())
	s.leaving = leaving
	go func() {
		defer stop()
		_, _ = io.Copy(io.Discard, os.Stdin) // its end is all that matters
	}()
	join := s.join
	if s.Deployment.Next != "" {
		join = s.joinChain
	}
	leave, err := join()
	if err != nil {
		return err
	}
	if err := os.NewFile(readyDescriptor, "ready").Close(); err != nil {
		return err
	}
	<-leaving.Done()
	return leave()
}

// join joins the group and returns how to leave it.
func (s *chaosWorker) join() (leave func() error, err error) {
	records, err := s.Deployment.openRecords()
	if err != nil {
		return nil, err
	}
	everything := consumer.MessageSelector{}
	if s.Deployment.Transact { // a claim is no more than a part of the transaction
		return s.register(s.Deployment, records, s, func(m *member) error {
			return m.client.Subscribe(s.Deployment.Topic, everything, m.Tx(s.book))
		})
	}
	return s.register(s.Deployment, loggingStore{records, s}, s, func(m *member) error {
		return m.client.Subscribe(s.Deployment.Topic, everything, m.Each(s.handle))
	})
}

// register adds the process to the group at p.
func (s *chaosWorker) register(
	p deployment, records store.Store, o dedup.Observer, subscribe func(*member) error,
) (leave func() error, err error) {
	var drain func() error
	prepare := func(m *member) error {
		err := subscribe(m)
		drain = sync.OnceValue(m.drain)
		context.AfterFunc(s.leaving, func() { _ = drain() }) // It also ends a start. The caller gets the error.
		return err
	}
	m, err := startMember(p, fmt.Sprintf("process%d", s.Number), records,
		listener.Options{BatchSize: 32, DrainTimeout: drainLimit, Guard: dedup.Options{Observer: o}}, prepare,
		consumer.WithConsumeGoroutineNums(8))
	if m == nil {
		return nil, err
	}
	if err != nil { // The store may be down. The process keeps trying, as it would if a supervisor restarted it.
		go func() {
			for m.client.Start() != nil {
				time.Sleep(100 * time.Millisecond)
			}
		}()
	}
	return drain, nil
}

func (s *chaosWorker) note(kind byte, run int, key string) {
	s.diary.write(logEntry{kind: kind, process: s.Number, run: run, key: key})
}

// handle behaves randomly and honors its context.
func (s *chaosWorker) handle(ctx context.Context, m *primitive.MessageExt) error {
	return s.run(m, func() error { return taking(usual())(ctx, m) })
}

// run notes a run, and fails some of them at their end.
func (s *chaosWorker) run(m *primitive.MessageExt, work func() error) error {
	run := int(s.runs.Add(1))
	key := string(m.Body)
	s.note(runStarted, run, key)
	err := work()
	if err == nil && rand.IntN(500) == 0 {
		err = errBoom
	}
	if err != nil {
		s.note(runFailed, run, key)
		return err
	}
	s.note(runEnded, run, key)
	return nil
}

// usual is how long a callback takes. Few need many renewals of their lease.
func usual() time.Duration {
	switch n := rand.IntN(1000); {
	case n < 3:
		return lease + rand.N(lease)
	case n < 30:
		return 20*time.Millisecond + rand.N(200*time.Millisecond)
	}
	return rand.N(2 * time.Millisecond)
}

// Observe notes what became of a delivery.
func (s *chaosWorker) Observe(_ context.Context, e dedup.Event) {
	kind := byte(deferred)
	switch {
	case e.Outcome == dedup.Ran && e.Unrecorded:
		kind = unrecorded
	case e.Outcome == dedup.Ran && s.Deployment.Transact:
		kind = recorded
	case e.Outcome == dedup.Ran:
		return // loggingStore logs when it is recorded
	case e.Outcome == dedup.Skipped:
		kind = skipped
	case e.HandlerFailed:
		return // the run has already logged it
	}
	s.note(kind, 0, e.Key.ID)
}

// loggingStore is a store that notes the claims it grants, and which keys it has recorded as done.
type loggingStore struct {
	store.Store
	worker *chaosWorker
}

func (w loggingStore) Unwrap() store.Store { return w.Store }

func (w loggingStore) Claim(ctx context.Context, claims []store.Claim) {
	at := time.Now()
	w.Store.Claim(ctx, claims)
	for _, c := range claims {
		if c.Err == nil && c.Result.State == store.Claimed {
			w.worker.diary.write(logEntry{kind: granted, process: w.worker.Number, key: c.Key.ID, at: at})
		}
	}
}

func (w loggingStore) Settle(ctx context.Context, settlements []store.Settlement) {
	w.Store.Settle(ctx, settlements)
	for _, s := range settlements {
		if s.End == store.Complete && s.Err == nil {
			w.worker.note(recorded, 0, s.Key.ID)
		}
	}
}
