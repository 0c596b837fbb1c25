package anylistener_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var (
	blocker    = anylistener.Message{Topic: "orders", Key: "A", ID: "0@7"}
	blockerKey = store.Key{Application: "billing", Topic: "orders", ID: "A"}
	inAnHour   = returns(dedup.RetryAfter(errTry, time.Hour))
)

// ignoresContext returns a handler that returns err after five minutes.
func ignoresContext(err error) func(context.Context) error {
	return func(context.Context) error {
		time.Sleep(5 * time.Minute)
		return err
	}
}

// operator is a fixture with the commands for blocked queues.
type operator struct {
	*fixture
	admin *admin.Admin
}

// blocked lets five seconds pass, and returns the blocked queues.
func (f operator) blocked() admin.Blocked {
	time.Sleep(5 * time.Second)
	b, err := f.admin.Blocked(f.Context(), "", 0)
	f.want(err, nil)
	return b
}

func (f operator) wantBlocked(why string) admin.BlockedQueue {
	f.Helper()
	all := f.blocked().Queues
	if len(all) != 1 || all[0].Why != why || all[0].MessageID != blocker.ID {
		f.Fatalf("got %+v, want that %s blocks because %s", all, blocker.ID, why)
	}
	return all[0]
}

// unblock checks that the status or the error of Unblock contains want.
func (f operator) unblock(q admin.BlockedQueue, want string) {
	f.Helper()
	status, err := f.admin.Unblock(f.Context(), admin.Change{Who: "me", Reason: "it blocks"}, q)
	if got := fmt.Sprintf("[%s] %v", status, err); !strings.Contains(got, want) {
		f.Fatalf("got %s, want %s", got, want)
	}
}

func (f operator) apply(action admin.Action) (failed error) {
	e, err := f.admin.Get(f.Context(), blockerKey)
	f.want(err, nil)
	c := admin.Change{Action: action, Who: "me", Reason: "by hand"}
	f.want(f.admin.Apply(f.Context(), c, []admin.Entry{e}, func(r admin.Result) { failed = r.Err }), nil)
	return failed
}

func (f operator) wantMarkDoneRejected() {
	f.Helper()
	if err := f.apply(admin.MarkDone); err == nil || !strings.Contains(err.Error(), "dead-letter it with Unblock") {
		f.Fatalf("got %v, want an error that mentions dead-letter", err)
	}
}

func TestABlockedQueue(t *testing.T) {
	for name, test := range map[string]func(operator){
		"a delay of an hour ends, a rewind runs nothing, and a resend keeps the steps": func(f operator) {
			f.start()
			paid := 0
			pay := func(ctx context.Context) error {
				_, err := dedup.StepOnce(ctx, "pay", func(context.Context) (int, error) { paid++; return 0, nil })
				return err
			}
			start := time.Now()
			f.handle(f.Context(), blocker, func(ctx context.Context) error { return errors.Join(pay(ctx), inAnHour(ctx)) })
			q := f.wantBlocked(status.WhyFails)
			if !q.Since.Equal(start) || !q.NextTry.Equal(start.Add(time.Hour)) || q.Key != blockerKey.String() {
				f.Errorf("got %+v, want the key, and a delay of an hour from %v", q, start)
			}
			f.unblock(q, "[dead]")
			f.wantCounts(1, 1)
			f.wantLog("action=dead-letter")
			f.want(<-f.handle(f.Context(), blocker, pay), nil)
			f.wantCounts(1, 2)
			f.want(<-f.handle(f.Context(), order("A"), pay), nil)
			f.wantCounts(2, 2)
			if b := f.blocked(); paid != 1 || len(b.Queues) > 0 {
				f.Errorf("got %d payments and %+v, want 1 and no blocked queue", paid, b)
			}
		},
		"a message without a key is moved, and mark-done is rejected": func(f operator) {
			f.options.MissingKey = key.MissingRetry
			f.start()
			f.handle(f.Context(), anylistener.Message{Topic: "orders", ID: blocker.ID}, returns(nil))
			q := f.wantBlocked(status.WhyNoKey)
			f.wantMarkDoneRejected()
			f.unblock(q, "[dead]")
			f.wantCounts(0, 1)
		},
		"mark-done ends a delay that has just started": func(f operator) {
			f.start()
			f.blocked()
			synctest.Wait()
			ended := f.handle(f.Context(), blocker, inAnHour)
			synctest.Wait()
			f.want(f.apply(admin.MarkDone), nil)
			synctest.Wait()
			if len(ended) == 0 {
				f.Error("mark-done has succeeded, and the message still waits")
			}
			f.wantCounts(1, 0)
		},
		"a message blocks only while its client has a later one": func(f operator) {
			f.start()
			var later atomic.Bool
			m := blocker
			m.HasBacklog = later.Load
			f.handle(f.Context(), m, inAnHour)
			time.Sleep(10 * time.Minute)
			e, err := f.admin.Get(f.Context(), blockerKey)
			if b := f.blocked(); len(b.Queues) > 0 || len(b.Alone) != 1 || e.NextTry.IsZero() {
				f.Errorf("got %+v and %+v, %v; want a message that is retrying alone", b, e, err)
			}
			arrival := time.Now()
			later.Store(true)
			if q := f.wantBlocked(status.WhyFails); q.Since.Sub(arrival).Abs() > status.BlockedInterval {
				f.Errorf("got a block since %v, want %v", q.Since, arrival)
			}
		},
		"a hanging handler is canceled": func(f operator) {
			f.start()
			f.handle(f.Context(), blocker, takes(time.Hour))
			q := f.wantBlocked(status.WhyRunning)
			f.wantMarkDoneRejected()
			f.unblock(q, "[dead]")
			f.wantCounts(1, 1)
		},
		"a handler that ignores its context is not overtaken": func(f operator) {
			f.start()
			ended := f.handle(f.Context(), blocker, ignoresContext(errTry))
			f.unblock(f.wantBlocked(status.WhyRunning), "restart process")
			f.wantCounts(1, 0)
			f.want(<-ended, nil)
			f.wantCounts(1, 1)
		},
		"a handler that succeeds after its cancellation wins": func(f operator) {
			f.start()
			f.handle(f.Context(), blocker, func(ctx context.Context) error { <-ctx.Done(); return nil })
			f.unblock(f.wantBlocked(status.WhyRunning), "[done]")
			f.wantCounts(1, 0)
		},
		"a handler that succeeds before the request wins": func(f operator) {
			f.start()
			ended := f.handle(f.Context(), blocker, takes(time.Minute))
			q := f.wantBlocked(status.WhyRunning)
			f.want(<-ended, nil)
			f.unblock(q, "[done]")
		},
		"the holder of a busy key is not overtaken": func(f operator) {
			f.start()
			other, err := dedup.New(f.store, f.options.Guard)
			f.want(err, nil)
			go other.Deliver(f.Context(), dedup.Delivery{Key: blockerKey}, ignoresContext(errTry))
			synctest.Wait()
			ended := f.handle(f.Context(), blocker, returns(nil))
			f.unblock(f.wantBlocked(status.WhyBusy), status.WhyBusy)
			f.wantCounts(0, 0)
			f.want(<-ended, nil)
			f.wantCounts(0, 1)
		},
		"a Verifier that cannot decide does not block the message": func(f operator) {
			f.options.Retries[0] = 0
			f.options.Policy.Verifier = func(context.Context, store.Key) (dedup.Verdict, error) { return 0, errTry }
			f.start()
			f.handle(f.Context(), blocker, returns(errTry))
			f.unblock(f.wantBlocked(status.WhyDeferred), "[dead]")
		},
		"a rejected dead letter is not a success": func(f operator) {
			var accepts atomic.Bool
			f.deadLetter = func(context.Context, anylistener.Message, error) error {
				if accepts.Load() {
					return nil
				}
				return errTry
			}
			f.start()
			f.handle(f.Context(), blocker, inAnHour)
			q := f.wantBlocked(status.WhyFails)
			f.unblock(q, status.WhyPublishing)
			accepts.Store(true)
			f.unblock(q, "[dead]")
		},
		"a request outlives a restart, and ends with its outcome": func(f operator) {
			stop := f.start()
			f.handle(f.Context(), blocker, inAnHour)
			q := f.wantBlocked(status.WhyFails)
			f.want(stop(), nil)
			f.unblock(q, "no running consumer")
			f.start()
			f.want(<-f.handle(f.Context(), blocker, returns(nil)), nil)
			f.wantCounts(1, 1)
			f.blocked()
			f.want(f.apply(admin.Forget), nil)
			f.want(<-f.handle(f.Context(), blocker, returns(nil)), nil)
			f.wantCounts(2, 1)
		},
		"the next owner of the queue does not reset the time of the block": func(f operator) {
			stop := f.start()
			f.blocked()
			f.handle(f.Context(), blocker, inAnHour)
			first := f.wantBlocked(status.WhyFails)
			f.want(stop(), nil)
			f.start()
			f.handle(f.Context(), blocker, inAnHour)
			if q := f.wantBlocked(status.WhyFails); !q.Since.Equal(first.Since) {
				f.Errorf("got %v, want %v", q.Since, first.Since)
			}
		},
		"after a rebalance the old handler is canceled, and the new owner moves the message": func(f operator) {
			f.start()
			assigned, revoke := context.WithCancel(f.Context())
			ended := f.handle(assigned, blocker, takes(time.Hour))
			q := f.wantBlocked(status.WhyRunning)
			revoke()
			synctest.Wait()
			f.start()
			f.handle(f.Context(), blocker, takes(time.Hour))
			f.unblock(q, "[dead]")
			f.want(<-ended, context.Canceled)
		},
		"a long list with hostile texts is cut, and vanishes with its consumer": func(f operator) {
			stop := f.start()
			for i := range 300 {
				id := fmt.Sprint(i, "\x1b", strings.Repeat("<", 20_000))
				f.handle(f.Context(), anylistener.Message{Topic: "orders", Key: id[:250], ID: id}, inAnHour)
			}
			if b := f.blocked(); len(b.Queues) != 256 || b.More != 44 || strings.Contains(b.Queues[0].MessageID, "\x1b") {
				f.Errorf("got %d queues and %d more, want 256 printable ones and 44", len(b.Queues), b.More)
			}
			f.want(stop(), nil)
			if b := f.blocked(); len(b.Queues)+b.More > 0 {
				f.Errorf("got %d queues and %d more after the stop, want none", len(b.Queues), b.More)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				f.options.Retries = []time.Duration{10 * time.Minute, 10 * time.Minute}
				a, err := admin.New(f.store, admin.Options{ChangeLog: f.options.Logger})
				f.want(err, nil)
				test(operator{f, a})
			})
		})
	}
}
