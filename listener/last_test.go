package listener_test

import (
	"context"
	"database/sql"
	"errors"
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

func permanent(context.Context, *primitive.MessageExt) error { return dedup.Permanent(errBoom) }

func TestRepublishedMessagesGoToTheTopicsOfTheNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &producer{}
		r := newFixture(t, listener.Options{Namespace: "NS", MaxReconsumeTimes: 3, BatchSize: 8}).sendingTo(p)
		claimKey(t, r.store, store.Key{Application: "NS%billing", Topic: "orders", ID: "busy"}, 2*time.Minute)
		want(t, r.Each(permanent), success, 0, delivered("NS%orders", "busy", 2), delivered("NS%orders", "dead", 0))
		if len(p.sent) != 2 || p.sent[0].Topic != "%RETRY%NS%billing" || p.sent[1].Topic != "%DLQ%NS%billing" {
			t.Fatalf("sent: got %v, want one to each topic that the consumer of this namespace has", p.sent)
		}
		if got := p.sent[0].GetProperty(primitive.PropertyRetryTopic); got != "NS%orders" {
			t.Errorf("retry topic: got %q, want the topic with its namespace", got)
		}
	})
}

func TestARetryKeepsTheTopicThatTheClientDidNotRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &producer{}
		r := newFixture(t, listener.Options{MaxReconsumeTimes: 3}).sendingTo(p)
		claim(t, r.store, "1")
		m := delivered("%RETRY%billing", "1", 2)
		m.Flag = 42
		m.WithProperty(primitive.PropertyRetryTopic, "orders")
		want(t, r.Each(r.handler()), success, 0, m)
		if got := p.sent[0].GetProperty(primitive.PropertyRetryTopic); got != "orders" || p.sent[0].Flag != 42 {
			t.Errorf("got %q, %d; want orders, or the copy would have another key, and its flag", got, p.sent[0].Flag)
		}
	})
}

func TestAMessageThatCannotBePublishedWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, listener.Options{MaxReconsumeTimes: 3, Policy: dedup.Policy{Lease: 123 * time.Second}}).sendingTo(&producer{err: errBoom})
		claimFor(t, r.store, "1", 123*time.Second)
		start := time.Now()
		want(t, r.Each(r.handler()), success, 0, delivered("orders", "1", 2))
		if took := time.Since(start); took < 123*time.Second || took > 124*time.Second {
			t.Errorf("ran after %v, want it to run as soon as 123s have passed", took)
		}
	})
}

func TestAWaitingMessageRunsAlthoughItsSiblingStaysBusy(t *testing.T) {
	for name, wrap := range map[string]bool{"each": false, "wrapped": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newFixture(t, listener.Options{MaxReconsumeTimes: 3, ConsumeTimeout: 2 * time.Minute, BatchSize: 8})
				cb := r.Each(r.handler())
				if wrap {
					cb = r.Wrap(r.callback())
				}
				claim(t, r.store, "stays") // longer than the last wait
				claimFor(t, r.store, "ends", 10*time.Second)
				want(t, cb, retry, 6, delivered("orders", "stays", 2), delivered("orders", "ends", 2))
				r.wantRan(t, "ends")
				want(t, cb, success, 0, delivered("orders", "ends", 2))
			})
		})
	}
}

func TestAWaitingMessageRarelyCallsTheVerifier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := 0
		r := newFixture(t, listener.Options{MaxReconsumeTimes: 3, Policy: dedup.Policy{
			Verifier: func(context.Context, store.Key) (dedup.Verdict, error) { asked++; return dedup.Unknown, nil },
		}})
		cb := r.Each(r.handler("1"))
		want(t, cb, retry, 0, delivered("orders", "1", 0))
		want(t, cb, retry, 5, delivered("orders", "1", 2))
		if asked < 10 || asked > 30 {
			t.Errorf("asked %d times in 100 s, want about every five seconds", asked)
		}
	})
}

// failingDatabase has transactions that protect nothing, and cannot be read while down is true.
type failingDatabase struct {
	*memstore.Store
	down bool
}

func (s *failingDatabase) GetMetadata(ctx context.Context, boards []string) ([]store.Metadata, error) {
	if s.down {
		return nil, errBoom
	}
	return s.Store.GetMetadata(ctx, boards)
}

func (s *failingDatabase) Transact(
	ctx context.Context, _ store.TxRequest, do func(context.Context, *sql.Tx, int) error,
) (store.ClaimResult, error) {
	return store.ClaimResult{State: store.Claimed, Attempt: 1}, do(ctx, nil, 1)
}

func (*failingDatabase) TransactBatch(context.Context, []store.TxRequest, func(context.Context, *sql.Tx, []int) error) ([]store.ClaimResult, error) {
	return nil, errors.ErrUnsupported
}

func (*failingDatabase) TransactStep(context.Context, store.Key, store.Owner, func(context.Context, *sql.Tx) (store.Steps, error)) error {
	return errors.ErrUnsupported
}

func TestOutageOnLastTryDoesNotDeadLetterTransaction(t *testing.T) {
	p := &producer{}
	db := &failingDatabase{}
	r := newFixtureOn(t, listener.Options{MaxReconsumeTimes: 3}, func(s *memstore.Store) store.Store {
		db.Store = s
		return db
	}).sendingTo(p)
	cb := r.Tx(func(context.Context, *sql.Tx, *primitive.MessageExt) error { return errBoom })
	want(t, cb, retry, 0, delivered("orders", "1", 3))
	db.down = true
	want(t, cb, success, 0, delivered("orders", "2", 3))
	if len(p.sent) != 1 || p.sent[0].Topic != "%RETRY%billing" {
		t.Errorf("sent: got %v, want the second message in the retry topic", p.sent)
	}
}

func TestOnlyTheLastDeliveryWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, listener.Options{MaxReconsumeTimes: 3})
		claim(t, r.store, "1")
		start := time.Now()
		want(t, r.Each(r.handler()), retry, 7, delivered("orders", "1", 1))
		if took := time.Since(start); took != 0 {
			t.Errorf("waited %v, want no wait: there is a delivery left", took)
		}
	})
}

func TestAnUnusableMessageDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &producer{}
		bad := key.Func(func(*key.Message) (string, error) { return "", errBoom })
		r := newFixture(t, listener.Options{MaxReconsumeTimes: 1, Key: bad}).sendingTo(p)
		start := time.Now()
		want(t, r.Each(r.handler()), retry, 3, orders("1")...)
		if took := time.Since(start); took != 0 || len(p.sent) != 0 {
			t.Errorf("waited %v and sent %d copies, want neither", took, len(p.sent))
		}
	})
}

func TestADeadMessageLeavesItsBatchImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &producer{}
		r := newFixture(t, listener.Options{BatchSize: 8}).sendingTo(p)
		mixed := func(err error) listener.Callback {
			return r.Each(func(_ context.Context, m *primitive.MessageExt) error {
				if m.GetKeys() == "dead" {
					return dedup.Permanent(errBoom)
				}
				return err
			})
		}
		want(t, mixed(errBoom), success, 0, orders("1", "dead")...)
		if len(p.sent) != 2 || p.sent[0].Topic != "%DLQ%billing" || p.sent[1].Topic != "%RETRY%billing" {
			t.Errorf("sent: got %v, want the dead letter, and then the retry of its sibling", p.sent)
		}
		p.sent = nil
		want(t, mixed(nil), success, 0, orders("1", "dead", "dead")...)
		if len(p.sent) != 2 {
			t.Errorf("sent: got %d copies of two dead messages, want 2", len(p.sent))
		}
	})
}

func TestABareMessageIsDeadLetteredToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &producer{}
		r := newFixture(t, listener.Options{BatchSize: 8, MissingKey: key.MissingRun}).sendingTo(p)
		bare := func(id string) *primitive.MessageExt {
			return &primitive.MessageExt{Topic: "orders", OffsetMsgId: id}
		}
		want(t, r.Each(permanent), success, 0, bare("a"), bare("b"))
		want(t, r.Each(permanent), success, 0, bare("c"))
		if len(p.sent) != 3 || p.sent[0].GetProperty(primitive.PropertyRetryTopic) != "orders" {
			t.Errorf("sent: got %v", p.sent)
		}
	})
}

// callback is a handler that succeeds as a callback for a whole batch.
func (r *fixture) callback() listener.Callback {
	h := r.handler()
	return func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		var errs []error
		for _, m := range msgs {
			errs = append(errs, h(ctx, m))
		}
		return consumer.ConsumeSuccess, errors.Join(errs...)
	}
}
