package listener_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

func TestAPermanentFailureGoesStraightToTheDeadLetterQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, listener.Options{})
		cb := r.Each(func(context.Context, *primitive.MessageExt) error { return dedup.Permanent(errBoom) })
		want(t, cb, retry, -1, orders("1")...)
		want(t, cb, retry, -1, orders("1")...) // a copy of a dead message
	})
}

func TestBatchOfPermanentFailuresIsDeadLetteredDirectly(t *testing.T) {
	for name, p := range map[string]*producer{"the listener cannot send": nil, "its sends fail": {err: errBoom}} {
		t.Run(name, func(t *testing.T) {
			r := newFixture(t, listener.Options{BatchSize: 8}).sendingTo(p)
			want(t, r.Each(r.handler()), success, 0, orders("done")...)
			want(t, r.Each(permanent), retry, -1, orders("1", "2")...)
			want(t, r.Each(permanent), retry, -1, orders("1", "2", "3")...) // two of them are dead
			want(t, r.Each(permanent), retry, 3, orders("1", "2", "done")...)
		})
	}
}

func TestAPermanentFailureInABatchDeadLettersOnlyItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &producer{}
		r := newFixture(t, listener.Options{BatchSize: 8}).sendingTo(p)
		h := func(ctx context.Context, m *primitive.MessageExt) error {
			if m.GetKeys() == "2" {
				return dedup.Permanent(errBoom)
			}
			return r.handler()(ctx, m)
		}
		want(t, r.Each(h), success, 0, orders("1", "2", "3")...)
		r.wantRan(t, "1", "3")
		if len(p.sent) != 1 || p.sent[0].Topic != "%DLQ%billing" || string(p.sent[0].Body) != "body of 2" {
			t.Fatalf("sent: got %v", p.sent)
		}
		p.err = errBoom
		want(t, r.Each(h), retry, 3, orders("4", "2")...) // cannot be dead-lettered: deferred, until it comes alone
	})
}

func TestADeadLetterIsListedWhenItLeavesItsBatch(t *testing.T) {
	r := newFixture(t, listener.Options{BatchSize: 8, MaxReconsumeTimes: 2})
	undecodable := delivered("orders", "compressed", 2)
	undecodable.SysFlag = primitive.FlagCompressed | 1<<8
	wantClasses := func(want string) {
		t.Helper()
		list, err := status.ReadInventory(t.Context(), r.store, "")
		got := ""
		for _, e := range list.Entries {
			got += e.Key.ID + ":" + e.Error + ";"
		}
		if err != nil || got != want {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
	cb := r.Each(func(ctx context.Context, m *primitive.MessageExt) error {
		if m.GetKeys() == "retried" {
			return errBoom
		}
		return permanent(ctx, m)
	})
	want(t, cb, retry, 0, orders("retried", "waits")...)
	wantClasses("")
	want(t, cb, retry, -1, undecodable)
	wantClasses(":cannot be decoded;")
	r.wantOutcomes(t, "failed failed dead")
}

func TestADeadLetterThatCannotLeaveItsBatchIsNotReportedYet(t *testing.T) {
	p := &producer{}
	r := newFixture(t, listener.Options{BatchSize: 8}).sendingTo(p)
	want(t, r.Each(r.handler()), success, 0, orders("done")...)
	for listed, sendErr := range []error{errBoom, nil} {
		p.err = sendErr
		consume(t, r.Each(permanent), orders("done", "1")...)
		if list, err := status.ReadInventory(t.Context(), r.store, ""); err != nil || len(list.Entries) != listed {
			t.Errorf("got %+v, %v, want %d dead letters", list, err, listed)
		}
	}
	r.wantOutcomes(t, "ran skipped failed skipped dead")
}

func (r *fixture) wantOutcomes(t *testing.T, want string) {
	t.Helper()
	var outcomes []string
	for _, e := range r.events {
		outcomes = append(outcomes, e.Outcome.String())
	}
	if got := strings.Join(outcomes, " "); got != want {
		t.Errorf("got the outcomes %q, want %q", got, want)
	}
}

func TestADeadLetterThatADashboardResendsIsListedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, listener.Options{})
		attach(t, r)
		synctest.Wait()
		m := delivered("orders", "1", 0)
		m.Queue = &primitive.MessageQueue{}
		want(t, r.Each(permanent), retry, -1, m)
		time.Sleep(5 * time.Second)
		if list, err := status.ReadInventory(t.Context(), r.store, ""); err != nil || len(list.Entries) != 1 {
			t.Errorf("got %d entries, %v, want one", len(list.Entries), err)
		}
	})
}

func TestOnlyUnretriedBatchMessagesAreShownAsDeadLetters(t *testing.T) {
	r := newFixture(t, listener.Options{BatchSize: 8, MaxReconsumeTimes: 2})
	cb := r.Wrap(func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		switch msgs[0].GetKeys() {
		case "succeeds":
			return success, nil
		case "given-up":
			c, _ := primitive.GetConcurrentlyCtx(ctx)
			c.DelayLevelWhenNextConsume = -1
		}
		return retry, nil
	})
	want(t, cb, retry, 0, delivered("orders", "last", 2), delivered("orders", "one-left", 1),
		delivered("orders", "succeeds", 2), delivered("orders", "new", 0))
	want(t, cb, retry, -1, orders("given-up")...)
	resent := delivered("orders", "from-a-dashboard", 0)
	resent.Queue = &primitive.MessageQueue{}
	want(t, cb, retry, 0, resent)
	r.wantOutcomes(t, "ran dead failed failed dead dead")

	a, _ := admin.New(r.store, admin.Options{})
	dead, _, err := a.Select(t.Context(), admin.Selection{Status: admin.Dead})
	var ids []string
	for _, e := range dead {
		ids = append(ids, e.Key.ID)
	}
	if got, want := strings.Join(ids, " "), "from-a-dashboard given-up last"; err != nil || got != want {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
	want(t, cb, retry, 0, delivered("orders", "last", 2)) // as if the broker allowed more retries
	if got := r.events[len(r.events)-1]; !got.HandlerFailed {
		t.Errorf("got %v, want the marked message to run again", got.Outcome)
	}
}
