package brokertest

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// FreeBlockedQueue is the scenario in which an operator frees a queue three times: from a long pause and from a hanging
// handler with a dead letter, and from another pause with mark-done. The listener must keep the order of the queue.
func FreeBlockedQueue(f *Fixture) {
	f.Handle = func(ctx context.Context, m Message, run int) error {
		id := m.Headers[IDHeader]
		_, err := dedup.StepOnce(ctx, "pay", func(context.Context) (int, error) { return f.count("pay " + id), nil })
		switch {
		case err != nil, run > 1, id == "behind":
			return err
		case id == "hangs":
			<-ctx.Done()
			return ctx.Err()
		}
		return dedup.RetryAfter(ErrHandler, time.Hour)
	}
	f.Create(Orders, 1)
	f.Consume()
	for _, id := range []string{"pauses", "hangs", "manual", "behind"} {
		f.Send(Orders, Order(id))
	}
	a := f.admin()
	c := admin.Change{Action: admin.MarkDone, Who: "test", Reason: "it blocks", Wait: waitTimeout}
	move := func(id, why string) admin.BlockedQueue {
		q := f.awaitBlocked(id, why)
		if status, err := a.Unblock(f.Context(), c, q); status != admin.Dead {
			f.Fatalf("%s: got %q, %v; want a dead letter", id, status, err)
		}
		f.AwaitDeadLetter(id)
		return q
	}
	first := move("pauses", status.WhyFails)
	move("hangs", status.WhyRunning)

	k, err := store.ParseKey(f.awaitBlocked("manual", status.WhyFails).Key)
	f.Must(err)
	f.AwaitRuns(0, "behind")
	e, err := a.Get(f.Context(), k)
	f.Must(err)
	var failed error
	f.Must(a.Apply(f.Context(), c, []admin.Entry{e}, func(r admin.Result) { failed = r.Err }))
	f.Must(failed)
	f.AwaitRuns(1, "pauses", "hangs", "manual", "behind")

	c.Wait = -1
	if _, err := a.Unblock(f.Context(), c, first); !errors.Is(err, admin.ErrStillBlocked) {
		f.Fatalf("a stale request without a wait: got %v, want %v", err, admin.ErrStillBlocked)
	}
	f.Replay("pauses")
	f.Replay("hangs")
	f.AwaitRuns(2, "pauses", "hangs")
	f.AwaitRuns(1, "pay pauses", "pay hangs")
	f.Await("two deliveries with the outcome dead", func() bool { return f.counts().Dead == 2 })
}

// awaitBlocked waits until the only blocked queue has the message with this key, for this reason.
func (f *Fixture) awaitBlocked(id, why string) admin.BlockedQueue {
	f.Helper()
	a := f.admin()
	var queues []admin.BlockedQueue
	f.Await(id+" to block its queue", func() bool {
		b, err := a.Blocked(f.Context(), "", 0)
		f.Must(err)
		queues = b.Queues
		return len(queues) == 1 && strings.HasSuffix(queues[0].Key, ":"+id) && queues[0].Why == why
	})
	return queues[0]
}
