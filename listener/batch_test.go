package listener_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func TestEachMessageOfABatchHasItsOwnOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, listener.Options{BatchSize: 8})
		batch := orders("1", "2", "3", "4", "5", "6", "7", "8")
		want(t, r.Each(r.handler("5")), retry, 0, batch...)
		r.wantRan(t, "1", "2", "3", "4", "5", "6", "7", "8")
		want(t, r.Each(r.handler()), success, 0, batch...)
		r.wantRan(t, "1", "2", "3", "4", "5", "6", "7", "8", "5")
	})
}

func TestDuplicatesInABatchShareOneRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, listener.Options{BatchSize: 8})
		cb := r.Each(r.handler())
		want(t, cb, success, 0, orders("1", "2", "1", "1")...)
		r.wantRan(t, "1", "2")
		if len(r.events) != 4 {
			t.Errorf("events: got %d, want one for each message", len(r.events))
		}
	})
}

// A corrected message may arrive in the same batch as the failing one, until that one is dead-lettered.
func TestMessageRunsAfterPredecessorWithSameKeyFails(t *testing.T) {
	for name, failure := range map[string]error{"for now": errBoom, "for good": dedup.Permanent(errBoom)} {
		t.Run(name, func(t *testing.T) {
			r := newFixture(t, listener.Options{BatchSize: 8})
			var ran []string
			cb := r.Each(func(_ context.Context, m *primitive.MessageExt) error {
				ran = append(ran, string(m.Body))
				if string(m.Body) == "wrong" {
					return failure
				}
				return nil
			})
			batch := orders("1", "1", "1")
			for i, body := range []string{"wrong", "fixed", "a copy"} {
				batch[i].Body = []byte(body)
				batch[i].BornTimestamp = int64(i + 1)
			}
			consume(t, cb, batch...)
			if got := fmt.Sprint(ran); got != "[wrong fixed]" {
				t.Errorf("ran %s, want [wrong fixed]", got)
			}
		})
	}
}

// At the last delivery the broker buries what is not finished. A message that waits for
// its key must survive that, and so must the one behind it, which has a body of its own.
func TestEveryMessageThatWaitsForOneKeyIsPublishedAgain(t *testing.T) {
	p := &producer{}
	r := newFixture(t, listener.Options{BatchSize: 8}).sendingTo(p)
	running := make(chan struct{})
	release := make(chan struct{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		consume(t, r.Each(func(context.Context, *primitive.MessageExt) error {
			close(running)
			<-release
			return errBoom
		}), orders("1")...)
	}()
	<-running
	batch := []*primitive.MessageExt{delivered("orders", "1", 15), delivered("orders", "1", 15)}
	batch[1].Body = []byte("another body")
	want(t, r.Each(r.handler()), success, 0, batch...)
	close(release)
	<-done
	if len(p.sent) != 2 || string(p.sent[1].Body) != "another body" {
		t.Errorf("published again: got %v, want both messages", p.sent)
	}
}

func TestWrapRunsTheAcquiredMessagesTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, listener.Options{BatchSize: 8})
		var calls [][]string
		returning := func(result consumer.ConsumeResult, err error) listener.Callback {
			return r.Wrap(func(_ context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
				var ids []string
				for _, m := range msgs {
					ids = append(ids, m.GetKeys())
				}
				calls = append(calls, ids)
				return result, err
			})
		}
		want(t, returning(success, nil), success, 0, orders("2")...)
		want(t, returning(retry, nil), retry, 0, orders("1", "2", "3")...)
		want(t, returning(success, errBoom), retry, 0, orders("1", "2", "3")...)
		want(t, returning(success, nil), success, 0, orders("1", "2", "3")...)
		want(t, returning(success, nil), success, 0, orders("1", "2", "3")...)
		want(t, returning(success, nil), success, 0, orders("4", "5")...)
		if got := fmt.Sprint(calls); got != "[[2] [1 3] [1 3] [1 3] [4 5]]" {
			t.Errorf("calls: got %v", got)
		}
	})
}

// The mark of one error says nothing about the other messages of the call.
func TestAMarkedErrorIsAPlainFailureForABatch(t *testing.T) {
	for name, mark := range map[string]func(error) error{
		"already done": dedup.AlreadyDone, "permanent": dedup.Permanent, "not started": dedup.NotStarted,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newFixture(t, listener.Options{BatchSize: 8})
				cb := r.Wrap(func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
					for _, m := range msgs {
						if m.GetKeys() == "2" {
							return retry, fmt.Errorf("order 2: %w", mark(errBoom))
						}
					}
					return r.callback()(ctx, msgs...)
				})
				want(t, cb, retry, 0, orders("1", "2", "3", "4")...)
				for _, e := range r.events {
					if e.Outcome != dedup.Failed || !errors.Is(e.Err, errBoom) {
						t.Errorf("%s: got %v, %v, want a plain failure", e.Key.ID, e.Outcome, e.Err)
					}
				}
				consume(t, cb, again(orders("1", "2", "3", "4")...)...)
				r.wantRan(t, "1", "3", "4")
			})
		})
	}
}

func TestKeysOfABatchThatShareAnIDAreKeptApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, listener.Options{BatchSize: 8})
		paid := delivered("orders", "1", 0)
		sent := delivered("orders", "1", 0)
		sent.WithTag("sent")
		var ran atomic.Int32
		cb := r.Each(func(context.Context, *primitive.MessageExt) error { ran.Add(1); return nil })
		want(t, cb, success, 0, paid, sent, delivered("orders", "1", 0), delivered("refunds", "1", 0))
		if got := ran.Load(); got != 3 {
			t.Errorf("ran %d of 3 keys", got)
		}
	})
}

// crashing is a store that takes a second to record the first success, and panics at the next.
type crashing struct {
	store.Store
	calls atomic.Int32
}

func (c *crashing) Settle(ctx context.Context, settlements []store.Settlement) {
	if c.calls.Add(1) > 1 {
		panic("broken")
	}
	time.Sleep(time.Second)
	c.Store.Settle(ctx, settlements)
}

// The client recovers panics, and the next batch gets the memory of this one.
func TestNothingOfABatchOutlivesAPanicOfTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, err := memstore.New(memstore.Options{})
		if err != nil {
			t.Fatal(err)
		}
		o := listener.Options{Key: key.Keys(), Logger: quiet()}
		o.Guard.CallTimeout = 2 * time.Second
		l, err := listener.NewDedupConcurrentListener("billing", &crashing{Store: mem}, o)
		if err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		slow := delivered("orders", "slow", 0)
		defer func() {
			if v, took := recover(), time.Since(start); v == nil || took < time.Second {
				t.Errorf("got %v after %v, want the panic after the first call has ended", v, took)
			}
		}()
		l.Each(func(_ context.Context, m *primitive.MessageExt) error {
			if m.GetKeys() == "slow" {
				time.Sleep(time.Second / 10)
			}
			return nil
		})(t.Context(), delivered("orders", "quick", 0), slow)
	})
}
