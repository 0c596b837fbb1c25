package docs_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/listenertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// They are compiled and never run.
var _ = []any{subscribeBilling, logAsJSON}

var errBankBusy = errors.New("too many requests")

type bankFunc func(ctx context.Context, order string) error

func (f bankFunc) Charge(ctx context.Context, order string) error { return f(ctx, order) }

type Bank interface {
	Charge(ctx context.Context, order string) error
}

type Billing struct{ Bank Bank } // your dependencies

func (b *Billing) Handle(ctx context.Context, m *primitive.MessageExt) error {
	var body struct{ Order struct{ No string } }
	if err := json.Unmarshal(m.Body, &body); err != nil {
		return err // not Permanent: a bad deploy can cause this
	}
	return b.Bank.Charge(ctx, body.Order.No) // on error, the message is retried
}

func subscribeBilling(l listener.Listener, c rocketmq.PushConsumer, bank Bank) {
	billing := &Billing{Bank: bank}
	check(c.Subscribe("orders", consumer.MessageSelector{}, l.Each(billing.Handle)))
}

func logAsJSON() listener.Options {
	logger := slog.New(slog.NewJSONHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	listener.LogTo(logger) // the RocketMQ client's own log; call this before creating a consumer
	options := listener.Options{Key: key.JSON("order.no"), Logger: logger}
	return options
}

// subscribed returns a consumer without a broker, whose topics orders and refunds have the handler h.
func subscribed(o listener.Options, h listener.Handler) *listenertest.Consumer {
	records, err := memstore.New(memstore.Options{})
	check(err)
	o.Logger = slog.New(slog.DiscardHandler)
	l, err := listener.NewDedupConcurrentListener("billing", records, o)
	check(err)
	c := new(listenertest.Consumer)
	check(c.Subscribe("orders", consumer.MessageSelector{}, l.Each(h)))
	check(c.Subscribe("refunds", consumer.MessageSelector{}, l.Each(h)))
	return c
}

func orderA1(c *listenertest.Consumer) *primitive.MessageExt {
	return c.Message(primitive.NewMessage("orders", []byte(`{"order":{"no":"A1"}}`)))
}

// deliverWithRetries delivers the order A1 until it gets no more retries, and prints each result.
func deliverWithRetries(c *listenertest.Consumer) {
	for m := orderA1(c); ; m = c.Retry(m, 0) {
		result := c.Deliver(m)
		fmt.Println(result.Disposition)
		if result.Disposition != listenertest.SentBack {
			return
		}
	}
}

func TestADuplicateIsNotCharged(t *testing.T) {
	charges := 0
	billing := &Billing{Bank: bankFunc(func(context.Context, string) error {
		charges++
		return nil
	})}
	records, err := memstore.New(memstore.Options{})
	check(err)
	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{Key: key.JSON("order.no")})
	check(err)
	var c listenertest.Consumer
	check(c.Subscribe("orders", consumer.MessageSelector{}, l.Each(billing.Handle)))

	for range 2 {
		c.Deliver(c.Message(primitive.NewMessage("orders", []byte(`{"order":{"no":"A1"}}`))))
	}
	if charges != 1 {
		t.Errorf("got %d charges, want 1", charges)
	}
}

func Example_handlerResults() {
	err := errors.New("no")
	for _, result := range []error{nil, err, dedup.Permanent(err), dedup.AlreadyDone(err), dedup.NotStarted(err)} {
		c := subscribed(listener.Options{Key: key.JSON("order.no")},
			func(context.Context, *primitive.MessageExt) error { return result })
		fmt.Println(c.Deliver(orderA1(c)).Disposition)
	}
	// Output:
	// acknowledged
	// sent back
	// dead
	// acknowledged
	// sent back
}

func Example_maxAttemptsAndDeadLetter() {
	options := listener.Options{
		Key:    key.JSON("order.no"),
		Policy: dedup.Policy{MaxAttempts: 3}, // the first run and two retries
	}
	options.Guard.Observer = dedup.ObserverFunc(func(ctx context.Context, e dedup.Event) {
		switch {
		case e.Outcome == dedup.Dead:
			fmt.Println("gave up on", e.Key.ID)
		case e.Duplicate():
			fmt.Println("skipped a duplicate of", e.Key.ID)
		}
	})
	c := subscribed(options, func(ctx context.Context, _ *primitive.MessageExt) error {
		run, _ := dedup.FromContext(ctx)
		fmt.Println("order", run.Key.ID, "attempt", run.Attempt) // the first attempt is 1
		if run.Attempt > 3 {
			return nil
		}
		return errors.New("no")
	})
	deliverWithRetries(c)
	deliverWithRetries(c) // A new message runs. The delivery that was dead-lettered used number 4.
	deliverWithRetries(c)
	// Output:
	// order A1 attempt 1
	// sent back
	// order A1 attempt 2
	// sent back
	// order A1 attempt 3
	// sent back
	// gave up on A1
	// dead
	// order A1 attempt 5
	// acknowledged
	// skipped a duplicate of A1
	// acknowledged
}

func Example_retryAfter() {
	bank := bankFunc(func(context.Context, string) error { return errBankBusy })
	const order = "A1"
	options := listener.Options{Key: key.JSON("order.no")}
	c := subscribed(options, func(ctx context.Context, _ *primitive.MessageExt) error {
		err := bank.Charge(ctx, order)
		if errors.Is(err, errBankBusy) {
			return dedup.RetryAfter(err, 90*time.Second)
		}
		return err
	})
	fmt.Println(listener.DefaultDelayLevels()[c.Deliver(orderA1(c)).DelayLevel-1])
	// Output: 2m0s
}

// A body that does not decode is retried, so it succeeds after a rollback. MaxAttempts ends the retries.
func Example_decodingError() {
	billing := &Billing{Bank: bankFunc(func(context.Context, string) error { return nil })}
	c := subscribed(listener.Options{Key: key.JSON("order.no"), Policy: dedup.Policy{MaxAttempts: 2}}, billing.Handle)
	m := c.Message(primitive.NewMessage("orders", []byte(`{"order":{"no":7}}`)))
	for range 3 {
		fmt.Println(c.Deliver(m).Disposition)
		m = c.Retry(m, 0)
	}
	// Output:
	// sent back
	// sent back
	// dead
}

func Example_pause() {
	records, err := memstore.New(memstore.Options{})
	check(err)
	options := listener.Options{Key: key.JSON("order.no"), PauseAfter: 10} // pause_after: 10
	options.Logger = slog.New(slog.DiscardHandler)
	l, err := listener.NewDedupConcurrentListener("billing", records, options)
	check(err)
	c := new(listenertest.Consumer)
	check(c.Subscribe("orders", consumer.MessageSelector{}, l.Each(func(context.Context, *primitive.MessageExt) error {
		fmt.Println("charged")
		return nil
	})))
	check(l.Pause("orders"))
	c.Deliver(orderA1(c))
	fmt.Println("resuming")
	check(l.Resume("orders"))
	c.Deliver(orderA1(c))
	// Output:
	// resuming
	// charged
}

func withTimeout(next listener.Handler) listener.Handler {
	return func(ctx context.Context, m *primitive.MessageExt) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		return next(ctx, m)
	}
}

func Example_middleware() {
	deliverWithRetries(subscribed(listener.Options{Key: key.JSON("order.no")},
		withTimeout(func(ctx context.Context, _ *primitive.MessageExt) error {
			run, _ := dedup.FromContext(ctx)
			fmt.Println(run.Key)
			return nil
		})))
	// Output:
	// billing:orders::A1
	// acknowledged
}
