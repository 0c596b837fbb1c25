package txmsg_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// hangingProducer is a producer whose broker never responds.
type hangingProducer struct{}

func (hangingProducer) Shutdown() error { return nil }

func (hangingProducer) Start() error { return nil }

func (hangingProducer) SendMessageInTransaction(
	ctx context.Context, _ *primitive.Message,
) (*primitive.TransactionSendResult, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// A bubble wants every goroutine to have ended.
func TestFailingHandlersLeakNoGoroutines(t *testing.T) {
	t.Parallel()
	next := func(n int) []*primitive.Message {
		all := make([]*primitive.Message, n)
		for i := range all {
			all[i] = primitive.NewMessage("next", []byte("body"))
		}
		return all
	}
	for name, c := range map[string]struct {
		send   producerFunc
		next   []*primitive.Message
		result error
	}{
		"the broker rejects it": {func(*primitive.Message) (*primitive.TransactionSendResult, error) { return nil, errBoom }, next(3), nil},
		"the client panics":     {func(*primitive.Message) (*primitive.TransactionSendResult, error) { panic(errBoom) }, next(3), nil},
		"a message is nil":      {nil, []*primitive.Message{next(1)[0], nil}, nil},
		"the step fails":        {nil, next(3), errBoom},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := newFixture(t)
				cb := b.l.Tx(b.Wrap(c.send, func(context.Context, *sql.Tx, *primitive.MessageExt) ([]*primitive.Message, error) {
					return c.next, c.result
				}))
				for range 200 {
					if result := consume(t, cb, orderMessage("a")); result != retry {
						t.Fatalf("got %v, want the message back", result)
					}
				}
			})
		})
	}
}

func TestUndeliverableMessageFailsHandlerBeforeCommit(t *testing.T) {
	t.Parallel()
	for name, value := range map[string]string{
		"DELAY": "3", "TIMER_DELIVER_MS": "1900000000000", "TIMER_DELAY_SEC": "60", "TIMER_DELAY_MS": "60000",
		"__STARTDELIVERTIME": "1900000000000", "separator": "a\x02b", "large": strings.Repeat("x", 32<<10-100),
	} {
		b := newFixture(t)
		p := &fakeProducer{listener: b}
		cb := b.l.Tx(b.Wrap(p, func(context.Context, *sql.Tx, *primitive.MessageExt) ([]*primitive.Message, error) {
			m := primitive.NewMessage("next", []byte("cancel if unpaid"))
			m.WithProperty(name, value)
			return []*primitive.Message{primitive.NewMessage("next", []byte("fine")), m}, nil
		}))
		if result := consume(t, cb, orderMessage("a")); result != retry || len(p.halves) > 0 {
			t.Errorf("%s: got %v and %d halves, want the message back and none", name, result, len(p.halves))
		}
	}
}

// What a handler returns beside an error is not sent, whatever the error means.
func TestMessagesReturnedWithAnErrorAreNotSent(t *testing.T) {
	t.Parallel()
	for _, failure := range []error{errBoom, dedup.AlreadyDone(errBoom), dedup.Permanent(errBoom)} {
		b := newFixture(t)
		p := &fakeProducer{listener: b}
		cb := b.l.Tx(b.Wrap(p, func(context.Context, *sql.Tx, *primitive.MessageExt) ([]*primitive.Message, error) {
			return []*primitive.Message{primitive.NewMessage("next", nil)}, failure
		}))
		if consume(t, cb, orderMessage("a")); len(p.halves) > 0 {
			t.Errorf("%v: got %d halves, want none", failure, len(p.halves))
		}
	}
}

// A step around steps may do better or worse than they.
func TestAHandlerMaySendSeveralTimesAndFailAfterwards(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		failure error
		want    state
	}{
		"success":         {nil, primitive.CommitMessageState},
		"a failure":       {errBoom, primitive.RollbackMessageState},
		"nothing to do":   {dedup.AlreadyDone(errBoom), primitive.RollbackMessageState},
		"nothing to save": {dedup.Permanent(errBoom), primitive.RollbackMessageState},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t)
			p := &fakeProducer{listener: b}
			step := b.Wrap(p, func(context.Context, *sql.Tx, *primitive.MessageExt) ([]*primitive.Message, error) {
				return []*primitive.Message{primitive.NewMessage("next", nil)}, nil
			})
			consume(t, b.l.Tx(func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) error {
				return errors.Join(step(ctx, tx, m), step(ctx, tx, m), c.failure)
			}), orderMessage("a"))
			if len(p.ends) != 2 || p.ends[0] != c.want || p.ends[1] != c.want {
				t.Errorf("got %v, want %v twice", p.ends, c.want)
			}
			for _, half := range p.halves {
				m := &primitive.MessageExt{}
				m.WithProperties(half.GetProperties())
				b.records.get = b.records.Store.Get
				if got := b.CheckLocalTransaction(m); got != c.want && got != rmq.TxUnknown {
					t.Errorf("got %v when asked, want %v or unknown", got, c.want)
				}
			}
		})
	}
}

func TestAHandlerThatWaitsForTheBrokerEndsWithItsDelivery(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t)
		cb := b.l.Tx(b.Wrap(hangingProducer{}, func(context.Context, *sql.Tx, *primitive.MessageExt) ([]*primitive.Message, error) {
			return []*primitive.Message{primitive.NewMessage("next", nil)}, nil
		}))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if result, err := cb(ctx, orderMessage("a")); result != retry || err != nil {
			t.Errorf("got %v, %v, want the message back", result, err)
		}
		if b.records.token.IsZero() || ctx.Err() == nil {
			t.Error("it ended before its delivery did")
		}
	})
}
