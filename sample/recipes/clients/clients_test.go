package clients_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
)

func TestEachRecipePassesTheScenarios(t *testing.T) {
	testserver.Shared(t, "DEDUP_TEST_KAFKA")
	for client := range recipes {
		t.Run(client, func(t *testing.T) {
			t.Parallel()
			brokertest.Run(t, brokertest.Broker{
				New: func(t *testing.T, _ bool) brokertest.Driver {
					d := newDriver(t, client)
					d.transactional = *transactional && client == "Sarama"
					return d
				},
				UsersClient: true, EmptyBodies: true, MaxBody: 1_000_000, MaxHeaders: 100_000,
				WaitsPastTheEnd: client == "Reader", Short: client == "Reader" && tier.Current() < tier.Long,
			})
			scenarios := map[string]func(*brokertest.Fixture, *driver){
				"one poison record among 1,000":                              poisonRecord,
				"a stop between two tries commits no later record":           stopBetweenTries,
				"a member joins while a handler runs and loses nothing":      joinDuringRun,
				"only a Reader lowers the offset of a partition it has lost": moveDuringPause,
				"a dead letter has its topic, position and cause":            deadLetterHeaders,
				"a dead letter has the record's key, value and headers":      deadLettersMatch,
				"a handler's changes do not reach the dead letter":           changedDeadLettersMatch,
			}
			if client != "Reader" { // See TestAReaderRunsAbortedOrdersAndIsStoppedAtTheMarker.
				scenarios["no aborted order runs"] = abortThenCommit
				scenarios["no order runs before its transaction has ended"] = openTransaction
				scenarios["a marker is skipped, and a record like it runs"] = markerAndSimilarRecord
			}
			for name, scenario := range scenarios {
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					d := newDriver(t, client)
					scenario(brokertest.NewFixture(t, d), d)
				})
			}
		})
	}
}

func TestPauses(t *testing.T) {
	testserver.Shared(t, "DEDUP_TEST_KAFKA")
	for client := range recipes {
		t.Run(client, func(t *testing.T) {
			t.Parallel()
			brokertest.RunPauses(t, brokertest.Broker{
				New:         func(t *testing.T, _ bool) brokertest.Driver { return newDriver(t, client) },
				UsersClient: true, Ordered: true,
			})
		})
	}
}

func poisonRecord(f *brokertest.Fixture, d *driver) {
	f.Handle = brokertest.FailByKey
	f.Options.Retries = 3
	f.Create(brokertest.Orders, 2)
	ids := f.SendOrders("before", 500, 0, 1)
	f.Send(brokertest.Orders, brokertest.Order("dead"))
	ids = append(ids, f.SendOrders("behind", 499, 0, 1)...)
	f.SendOrders("before", 200, 1, 0) // duplicates, in the other partition
	f.Consume()
	f.Await("all offsets to be committed", func() bool { return d.committed() == 1200 })
	f.AwaitRuns(1, ids...)
	f.AwaitRuns(4, "dead")
	if dead := f.Read(brokertest.DeadLetters); len(dead) != 1 || string(dead[0].Body) != "dead" {
		f.Errorf("got the dead letters %v, want the poison record once", dead)
	}
}

func stopBetweenTries(f *brokertest.Fixture, d *driver) {
	var fixed atomic.Bool
	var charged atomic.Int64
	f.Options.Retries = 1000
	f.Handle = func(_ context.Context, m brokertest.Message, _ int) error {
		if string(m.Body) == "failing" && !fixed.Load() {
			return brokertest.ErrHandler
		}
		charged.Add(1)
		return nil
	}
	f.Create(brokertest.Orders, 1)
	f.SendOrders("before", 3)
	f.Send(brokertest.Orders, brokertest.Order("failing"))
	f.SendOrders("behind", 20)
	c := f.Consume()
	f.Await("some tries", func() bool { return f.Runs()["failing"] >= 4 })
	f.Must(c.Stop())
	if got := d.committed(); got != 3 {
		f.Errorf("got the offset %d, want 3, which is that of the failing record", got)
	}
	fixed.Store(true)
	f.Consume()
	f.Await("all offsets to be committed", func() bool { return d.committed() == 24 })
	if got := charged.Load(); got != 24 {
		f.Errorf("got %d charges, want 24", got)
	}
}

// In joinDuringRun, the handler of the first member is still running when a second member asks for a rebalance.
func joinDuringRun(f *brokertest.Fixture, d *driver) {
	finish := make(chan struct{})
	f.Handle = func(ctx context.Context, m brokertest.Message, _ int) error {
		if string(m.Body) == "slow" {
			select {
			case <-finish:
			case <-ctx.Done():
			}
		}
		return ctx.Err()
	}
	f.Create(brokertest.Orders, 2)
	f.Send(brokertest.Orders, brokertest.Order("slow"))
	ids := f.SendOrders("order", 40, 0, 1)
	f.Consume()
	f.AwaitRuns(1, "slow")
	f.Consume()
	f.Await("the second member to join", func() bool { return d.members() == 2 })
	close(finish)
	f.AwaitRuns(1, ids...)
	f.AwaitRuns(1, append(f.SendOrders("later", 10, 0, 1), "slow")...)
}
