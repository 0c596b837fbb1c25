package brokertest

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// outageScenarios check that the consumer saves its records and statistics, and how it behaves in a store outage.
func outageScenarios() []scenario {
	return []scenario{
		{name: "duplicates are counted for dedupctl", run: duplicatesAreCounted},
		{name: "no message is acknowledged before its record", run: recordComesFirst},
		{name: "a finished key does not run again after an outage", run: ownerRecordsAfterOutage},
		{name: "shadow mode does not wait for a silent store", run: shadowSkipsSilentStore},
		{name: "shadow mode runs every step", run: shadowRunsSteps},
		{name: "a finished step survives outage, retry and replay", short: true, run: stepRunsOnce},
	}
}

// duplicatesAreCounted checks that a skipped duplicate shows up in dedupctl stats without any extra setup.
func duplicatesAreCounted(f *Fixture) {
	f.Create(Orders, 1)
	f.Consume()
	f.AwaitRuns(1, f.SendOrders("order", 1)...)
	f.SendOrders("order", 1)
	f.Await("a prevented duplicate in the reports", func() bool {
		reports, err := status.ReadReports(f.Context(), f.Store, "", time.Time{})
		f.Must(err)
		return len(reports) == 1 && reports[0].Topics[f.Name(Orders)].Prevented == 1
	})
}

// recordComesFirst checks that a message is not acknowledged before its record is written. It stops a consumer while
// the write is pending. The next consumer has an empty store, so a second run proves that the broker still had the
// message.
func recordComesFirst(f *Fixture) {
	records := &faultyStore{Store: f.Store}
	f.Store = records
	f.Handle = func(context.Context, Message, int) error {
		records.down.Store(true)
		return nil
	}
	f.Create(Orders, 1)
	c := f.Consume()
	ids := f.SendOrders("unrecorded", 1)
	f.AwaitGauge(c, "pending_writes", 1)
	var stopping sync.WaitGroup
	stopping.Go(func() { _ = c.Stop() }) // the fixture checks the error
	f.AwaitLog("unrecorded=true")
	records.down.Store(false)
	stopping.Wait()
	if !strings.Contains(f.Logged(), "outcome=deferred") {
		f.Fatal("the message was acknowledged without its record")
	}
	f.ExpireRecords()
	f.Handle = nil
	f.Consume()
	f.AwaitRuns(2, ids...)
}

// ownerRecordsAfterOutage simulates another consumer whose handler has succeeded but whose lease expires during a
// store outage. That consumer writes its record only after the duplicate has reached the store, and the duplicate
// must still not run.
func ownerRecordsAfterOutage(f *Fixture) {
	inner := contract.Single(f.Store)
	owner := store.NewOwner()
	records := &faultyStore{Store: f.Store}
	var claimed sync.Once
	records.beforeClaim = func(ctx context.Context, c store.Claim) {
		claimed.Do(func() {
			c.Owner = owner
			c.Lease = time.Second
			if _, err := inner.Claim(ctx, c); err != nil {
				f.Error(err)
			}
			records.down.Store(true)
			time.AfterFunc(2*c.Lease, func() { records.down.Store(false) })
		})
	}
	records.afterClaim = func(ctx context.Context, c store.Claim) {
		if _, err := inner.Complete(context.WithoutCancel(ctx), c.Key, owner, time.Hour); err != nil {
			f.Error(err)
		}
	}
	var ended atomic.Bool
	f.Store = records
	f.Options.Guard.Observer = dedup.ObserverFunc(func(_ context.Context, e dedup.Event) {
		ended.Store(e.Outcome.Finished())
	})
	f.Create(Orders, 1)
	f.Consume()
	ids := f.SendOrders("finished", 1)
	f.Await("the end of the duplicate", ended.Load)
	f.AwaitRuns(0, ids...)
}

func shadowSkipsSilentStore(f *Fixture) {
	records := &faultyStore{Store: f.Store}
	var claims atomic.Int64
	records.beforeClaim = func(context.Context, store.Claim) { claims.Add(1) }
	records.down.Store(true)
	defer records.down.Store(false)
	f.Store = noHeartbeats{records}
	f.Options.Policy.Mode = dedup.Shadow
	f.Create(Orders, 1)
	f.Consume()
	f.AwaitRuns(1, f.SendOrders("first", 1)...)
	f.AwaitRuns(1, f.SendOrders("later", 20)...)
	if got := claims.Load(); got != 1 {
		f.Errorf("%d messages waited for the store, want only the first", got)
	}
}

// noHeartbeats is a store that does not detect losses. A successful heartbeat would signal that an outage is over.
type noHeartbeats struct{ *faultyStore }

func (noHeartbeats) Heartbeat(context.Context, store.Heartbeat) ([]store.HeartbeatReply, error) {
	return nil, nil
}

// shadowRunsSteps has a second step that never starts. Each retry repeats the first, so the retries must be limited.
func shadowRunsSteps(f *Fixture) {
	f.Options.Policy.Mode = dedup.Shadow
	f.Options.Retries = 1
	f.Handle = func(ctx context.Context, _ Message, _ int) error {
		_, err := dedup.StepOnce(ctx, "lock", func(context.Context) (int, error) { return f.count("lock"), nil })
		if err == nil {
			_, err = dedup.StepOnce(ctx, "pay", func(context.Context) (int, error) { return 0, dedup.NotStarted(ErrHandler) })
		}
		return err
	}
	f.Create(Orders, 1)
	f.Consume()
	f.Send(Orders, Order("steps"))
	f.AwaitDeadLetter("steps")
	f.AwaitRuns(1+f.Options.Retries, "lock")
}

// stepRunsOnce starts an outage in a step and keeps it up beyond the lease. The next step always fails, so its runs
// show the retries that are left. There is only one, because on RocketMQ a lost lease uses any retry but the last.
func stepRunsOnce(f *Fixture) {
	records := &faultyStore{Store: f.Store}
	f.Store = records
	f.Options.Retries = 1
	f.Options.Policy.Lease = 3 * time.Second
	f.Handle = func(ctx context.Context, _ Message, _ int) error {
		_, err := dedup.Step(ctx, "lock", func(ctx context.Context) (int, error) {
			records.down.Store(true)
			<-ctx.Done()
			time.AfterFunc(2*time.Second, func() { records.down.Store(false) })
			return f.count("lock"), nil
		})
		if err == nil {
			_, err = dedup.Step(ctx, "insert", func(context.Context) (int, error) { return f.count("insert"), ErrHandler })
		}
		return err
	}
	f.Create(Orders, 1)
	f.Consume()
	f.Send(Orders, Order("steps"))
	f.AwaitDeadLetter("steps")
	f.AwaitRuns(1+f.Options.Retries, "insert")
	f.Replay("steps")
	f.Await("the replay", func() bool { return f.Runs()["insert"] > 1+f.Options.Retries })
	f.AwaitRuns(1, "lock")
}

// faultyStore wraps a store so that a test can simulate outages and run hooks before and after each claim of a
// business key. An outage does not affect heartbeats, metadata and inspection.
type faultyStore struct {
	store.Store
	down         atomic.Bool // claims, settlements and steps get no response, and renewals fail
	failRenewals atomic.Bool

	beforeClaim, afterClaim func(context.Context, store.Claim) // optional; afterClaim is skipped during an outage
}

func (s *faultyStore) Unwrap() store.Store { return s.Store }

func (s *faultyStore) Claim(ctx context.Context, claims []store.Claim) {
	for i := range claims {
		c := &claims[i]
		hooked := !c.Key.CountsRuns()
		if s.beforeClaim != nil && hooked {
			s.beforeClaim(ctx, *c)
		}
		c.Err = s.wait(ctx)
		if c.Err != nil {
			continue
		}
		s.Store.Claim(ctx, claims[i:i+1])
		if s.afterClaim != nil && hooked {
			s.afterClaim(ctx, *c)
		}
	}
}

func (s *faultyStore) Settle(ctx context.Context, settlements []store.Settlement) {
	err := s.wait(ctx)
	if err == nil {
		s.Store.Settle(ctx, settlements)
		return
	}
	for i := range settlements {
		settlements[i].Err = err
	}
}

func (s *faultyStore) Renew(ctx context.Context, renewals []store.Renewal) {
	if !s.failRenewals.Load() && !s.down.Load() {
		s.Store.Renew(ctx, renewals)
		return
	}
	for i := range renewals {
		renewals[i].Err = errors.New("the store is unreachable")
	}
}

func (s *faultyStore) SaveSteps(ctx context.Context, k store.Key, o store.Owner, steps store.Steps) error {
	if err := s.wait(ctx); err != nil {
		return err
	}
	return s.Store.SaveSteps(ctx, k, o, steps)
}

func (s *faultyStore) LoadSteps(ctx context.Context, k store.Key, o store.Owner) (store.Steps, error) {
	if err := s.wait(ctx); err != nil {
		return "", err
	}
	return s.Store.LoadSteps(ctx, k, o)
}

// wait simulates a store that is not responding: during an outage it blocks until the context ends and returns an
// error.
func (s *faultyStore) wait(ctx context.Context) error {
	if !s.down.Load() {
		return nil
	}
	<-ctx.Done()
	return &store.Error{Driver: "brokertest", Op: "call", Class: store.NotApplied, Err: ctx.Err()}
}
