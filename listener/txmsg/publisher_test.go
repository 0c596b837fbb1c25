package txmsg_test

import (
	"context"
	"database/sql"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	rmqerrors "github.com/apache/rocketmq-client-go/v2/errors"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestTheBrokerIsToldHowATransactionEnded(t *testing.T) {
	t.Parallel()
	for class, want := range map[store.ErrorClass]state{
		0:                  primitive.CommitMessageState,
		store.NotApplied:   primitive.RollbackMessageState,
		store.MaybeApplied: rmq.TxUnknown,
	} {
		b := newFixture(t)
		if class != 0 {
			b.records.commit = &store.Error{Driver: "test", Op: "transact", Class: class, Err: errBoom}
		}
		p := &fakeProducer{listener: b}
		cb := b.l.Tx(b.Wrap(p, func(context.Context, *sql.Tx, *primitive.MessageExt) ([]*primitive.Message, error) {
			return []*primitive.Message{primitive.NewMessage("next", nil)}, nil
		}))
		consume(t, cb, orderMessage("a"))
		if len(p.ends) != 1 || p.ends[0] != want {
			t.Errorf("%v: got %v, want %v", class, p.ends, want)
		}
	}
}

// A message that a step has not sent is nobody's transaction.
func TestAMessageOfAnotherSenderIsRolledBack(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	if got := b.ExecuteLocalTransaction(primitive.NewMessage("next", nil)); got != primitive.RollbackMessageState {
		t.Errorf("got %v, want rolled back", got)
	}
}

// producerFunc is a producer that passes each half message to a function.
type producerFunc func(*primitive.Message) (*primitive.TransactionSendResult, error)

func (s producerFunc) Shutdown() error { return nil }

func (s producerFunc) Start() error { return nil }

func (s producerFunc) SendMessageInTransaction(
	_ context.Context, m *primitive.Message,
) (*primitive.TransactionSendResult, error) {
	return s(m)
}

func TestAFailedHalfMessageFailsItsHandler(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		send func(*fixture, *primitive.Message) (*primitive.TransactionSendResult, error)
		want any
		log  string
	}{
		"rejected": {func(*fixture, *primitive.Message) (*primitive.TransactionSendResult, error) {
			return nil, errBoom
		}, retry, errBoom.Error()},
		"the last of several rejected": {func(b *fixture, m *primitive.Message) (*primitive.TransactionSendResult, error) {
			if m.GetKeys() == "last" {
				time.Sleep(time.Second) // of the bubble: the other is stored by then
				return nil, errBoom
			}
			b.ExecuteLocalTransaction(m)
			return &primitive.TransactionSendResult{}, nil
		}, retry, errBoom.Error()},
		"not stored safely": {func(*fixture, *primitive.Message) (*primitive.TransactionSendResult, error) {
			return &primitive.TransactionSendResult{State: primitive.RollbackMessageState}, nil
		}, retry, "did not store the message safely"},
		"a panic of the client": {func(*fixture, *primitive.Message) (*primitive.TransactionSendResult, error) {
			panic(errBoom)
		}, retry, "panic"},
		"a panic after the commit": {func(b *fixture, m *primitive.Message) (*primitive.TransactionSendResult, error) {
			b.ExecuteLocalTransaction(m)
			panic(errBoom)
		}, success, "could not report a transaction's outcome"},
		"an error after the commit": {func(b *fixture, m *primitive.Message) (*primitive.TransactionSendResult, error) {
			b.ExecuteLocalTransaction(m)
			return nil, errBoom
		}, success, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := newFixture(t)
				p := producerFunc(func(m *primitive.Message) (*primitive.TransactionSendResult, error) { return c.send(b, m) })
				cb := b.l.Tx(b.Wrap(p, func(context.Context, *sql.Tx, *primitive.MessageExt) ([]*primitive.Message, error) {
					return []*primitive.Message{primitive.NewMessage("next", nil), order("next", "last")}, nil
				}))
				if result := consume(t, cb, orderMessage("a")); result != c.want {
					t.Errorf("got %v, want %v", result, c.want)
				}
				if log := b.log.String(); !strings.Contains(log, c.log) || (c.log == "" && log != "") {
					t.Errorf("got the log %q, want %q", log, c.log)
				}
			})
		})
	}
}

func TestAHandlerOutsideOfATransactionFails(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	var h listener.TxHandler = b.Wrap(&fakeProducer{listener: b},
		func(context.Context, *sql.Tx, *primitive.MessageExt) ([]*primitive.Message, error) {
			return []*primitive.Message{primitive.NewMessage("next", nil)}, nil
		})
	if err := h(t.Context(), nil, orderMessage("a")); err == nil {
		t.Error("got no error")
	}
}

// A message that a handler returns stays as it is: what the client writes into it
// would tie the next one to the same transaction.
func TestHandlerMessagesAreNotModified(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	p := &fakeProducer{listener: b}
	kept := primitive.NewMessage("next", []byte("body")).WithKeys([]string{"A-1"}).WithTag("paid")
	kept.Flag = 7
	kept.Queue = &primitive.MessageQueue{QueueId: 3}
	cb := b.l.Tx(b.Wrap(p, func(context.Context, *sql.Tx, *primitive.MessageExt) ([]*primitive.Message, error) {
		return []*primitive.Message{kept}, nil
	}))
	for _, key := range []string{"a", "b"} {
		if result := consume(t, cb, orderMessage(key)); result != success {
			t.Fatalf("got %v, want success", result)
		}
	}
	if got := len(kept.GetProperties()); got != 2 {
		t.Errorf("got %d properties, want the two that it had: %v", got, kept)
	}
	for _, half := range p.halves {
		if half.Topic != "next" || string(half.Body) != "body" || half.GetKeys() != "A-1" || half.GetTags() != "paid" ||
			half.Flag != 7 || half.Queue.QueueId != 3 {
			t.Errorf("got %v, want a copy of %v", half, kept)
		}
	}
	if p.halves[0].GetProperty("DEDUP_TX") == p.halves[1].GetProperty("DEDUP_TX") {
		t.Error("two transactions have the same mark")
	}
}

func TestTheMessagesOfAHandlerDoNotShareAnID(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	p := &fakeProducer{listener: b}
	cb := b.l.Tx(b.Wrap(p, func(context.Context, *sql.Tx, *primitive.MessageExt) (out []*primitive.Message, _ error) {
		for _, id := range []string{"copied", "own", "copied", "copied"} {
			m := order("next", "a")
			m.WithProperty(primitive.PropertyUniqueClientMessageIdKeyIndex, id)
			out = append(out, m)
		}
		return out, nil
	}))
	consume(t, cb, orderMessage("a"))
	var ids []string
	for _, half := range p.halves {
		ids = append(ids, half.GetProperty(primitive.PropertyUniqueClientMessageIdKeyIndex))
	}
	slices.Sort(ids)
	if want := []string{"", "", "copied", "own"}; !slices.Equal(ids, want) {
		t.Errorf("got the IDs %q, want %q", ids, want)
	}
}

func TestTheCountOfCheckBacksIsLeftOutOnlyIfTheBrokerRejectsIt(t *testing.T) {
	t.Parallel()
	timeout := rmqerrors.ErrRequestTimeout
	refused := &net.OpError{Op: "dial", Err: errBoom}
	for name, c := range map[string]struct {
		responses []error // to the first sends
		want      string  // the count in each send: two probes, and a handler's message unless Start fails
		err       error
		warns     bool
	}{
		"accepted":            {want: "-3000,-3000,-3000"},
		"rejected":            {responses: []error{errBoom, nil, errBoom}, want: "-3000,,-3000,,", warns: true},
		"a brief failure":     {responses: []error{errBoom}, want: "-3000,,-3000,-3000,-3000"},
		"everything rejected": {responses: []error{errBoom, errBoom}, want: "-3000,", err: errBoom},
		"a timeout":           {responses: []error{timeout}, want: "-3000", err: timeout},
		"a late outage":       {responses: []error{errBoom, nil, refused}, want: "-3000,,-3000", err: refused},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t)
			var counts []string
			p := producerFunc(func(m *primitive.Message) (*primitive.TransactionSendResult, error) {
				counts = append(counts, m.GetProperty("TRANSACTION_CHECK_TIMES"))
				if i := len(counts) - 1; i < len(c.responses) && c.responses[i] != nil {
					return nil, c.responses[i]
				}
				b.ExecuteLocalTransaction(m)
				return &primitive.TransactionSendResult{}, nil
			})
			err := b.Start(t.Context(), p, "orders", "other")
			if err == nil {
				h := func(ctx context.Context, tx *sql.Tx, _ *primitive.MessageExt) ([]*primitive.Message, error) {
					return placeOrder(ctx, tx)
				}
				consume(t, b.l.Tx(b.Wrap(p, h)), orderMessage("a"))
			}
			warned := strings.Contains(b.log.String(), "7 minutes")
			if got := strings.Join(counts, ","); got != c.want || !errors.Is(err, c.err) || warned != c.warns {
				t.Errorf("got %q, %v and the log %q; want %q, %v, warning %t", got, err, &b.log, c.want, c.err, c.warns)
			}
		})
	}
}
