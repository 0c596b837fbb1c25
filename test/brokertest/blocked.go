package brokertest

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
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

// FailAlone is the scenario in which a message keeps failing while nothing waits for it. It blocks its queue only from
// the arrival of the next message on. The listener must keep the order of the queue, and know what waits in it.
func FailAlone(f *Fixture) {
	f.Handle = func(context.Context, Message, int) error { return dedup.RetryAfter(ErrHandler, time.Hour) }
	f.Create(Orders, 1)
	c := f.Consume()
	f.Send(Orders, Order("alone"))
	f.AwaitRuns(1, "alone")
	time.Sleep(4 * status.BlockedInterval)
	a := f.admin()
	if b, err := a.Blocked(f.Context(), "", 0); err != nil || len(b.Queues) > 0 {
		f.Fatalf("got %+v, %v; want no blocked queue", b, err)
	}
	f.AwaitGauge(c, "queue_blocked_seconds", 0)
	failing := f.awaitAlone("alone").Since

	f.Send(Orders, Order("behind"))
	if q := f.awaitBlocked("alone", status.WhyFails); !q.Since.After(failing) {
		f.Errorf("got a block since %v, want one that started after the first failure at %v", q.Since, failing)
	}
	move := func(q admin.BlockedQueue) {
		c := admin.Change{Who: "test", Reason: "it fails", Wait: waitTimeout}
		if status, err := a.Unblock(f.Context(), c, q); status != admin.Dead {
			f.Fatalf("%s: got %q, %v; want a dead letter", q.Key, status, err)
		}
	}
	move(f.awaitBlocked("alone", status.WhyFails))
	move(f.awaitAlone("behind"))
	f.AwaitDeadLetter("behind")
}

// awaitAlone waits until the message with this key is retrying with a next try, and no queue is blocked.
func (f *Fixture) awaitAlone(id string) admin.BlockedQueue {
	f.Helper()
	a := f.admin()
	var b admin.Blocked
	f.Await(id+" to be retrying", func() bool {
		survey, err := (*ops.Admin)(a).Survey(f.Context(), "", 0)
		f.Must(err)
		b, err = a.Blocked(f.Context(), "", 0)
		f.Must(err)
		retrying := survey.Retrying.Oldest
		return len(retrying) == 1 && retrying[0].Key.ID == id && !retrying[0].NextTry.IsZero() && len(b.Queues) == 0
	})
	return b.Alone[0]
}
