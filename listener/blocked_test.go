package listener_test

import (
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Unwrap lets Watch and package ops find the metadata of the store.
func (s *orderedStore) Unwrap() store.Store { return s.Store }

// failsAtB makes the message "b" wait for an hour after its first run.
func failsAtB(id string, run int) error {
	if id == "b" && run == 1 {
		return dedup.RetryAfter(errBoom, time.Hour)
	}
	return nil
}

// firstBlocked lets five seconds pass, and returns the only blocked queue.
func (q *orderedQueue) firstBlocked() (*admin.Admin, admin.BlockedQueue) {
	a, err := admin.New(q.store, admin.Options{ChangeLog: slog.New(slog.DiscardHandler)})
	if err != nil {
		q.Fatal(err)
	}
	time.Sleep(5 * time.Second)
	b, err := a.Blocked(q.Context(), "", 0)
	if len(b.Queues) != 1 {
		q.Fatalf("got %+v, %v; want one blocked queue", b, err)
	}
	return a, b.Queues[0]
}

func TestAnOperatorMovesOneMessageOfAnOrderedBatch(t *testing.T) {
	for name, c := range map[string]struct {
		ids, want string
		tx        bool
	}{
		"a handler":            {"a b c", "a b dead:b c", false},
		"a transaction":        {"a b c", "a b dead:b c", true},
		"an unreadable body":   {"a lz4 c", "a dead:lz4 c", false},
		"a duplicate, it runs": {"a b b", "a b dead:b b", false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := newOrderedQueue(t)
				q.tx = c.tx
				q.handle = failsAtB
				l, cb := q.member()
				attach(t, l) // Without it, no queue is listed.
				var consuming sync.WaitGroup
				consuming.Go(func() { q.consume(cb, c.ids) })
				a, first := q.firstBlocked()
				if status, err := a.Unblock(t.Context(), admin.Change{Who: "me", Reason: "r"}, first); status != admin.Dead {
					t.Errorf("got %q, %v; want a dead letter", status, err)
				}
				consuming.Wait()
				q.want(c.want)
			})
		})
	}
}

func TestOpenRequestIgnoresSameMessageInRetryTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newOrderedQueue(t)
		q.handle = failsAtB
		l, cb := q.member()
		attach(t, l) // Without it, no queue is listed.
		msgs := pulled("b")
		q.once(cb, msgs) // The client then loses the queue.
		a, first := q.firstBlocked()
		if status, err := a.Unblock(t.Context(), admin.Change{Who: "me", Reason: "r"}, first); err == nil {
			t.Errorf("got %q, want that the request stays open", status)
		}
		msgs[0].Queue = &primitive.MessageQueue{Topic: "%RETRY%billing"}
		if !q.once(cb, msgs) {
			t.Error("the retry is not committed")
		}
		q.want("b b")
	})
}
