package consumer_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// opaque is a wrapper without Unwrap.
type opaque struct{ store.Store }

// withTraits is a store without Unwrap that has the given traits.
type withTraits struct {
	store.Store
	traits store.Traits
}

func (s withTraits) Traits() store.Traits { return s.traits }

func TestAWrapperThatHidesAnOptionalInterfaceIsRejected(t *testing.T) {
	t.Parallel()
	memory, _ := memstore.New(memstore.Options{})
	for traits, hidden := range map[store.Traits]string{
		{NeedsSweeping: true}:                        "Sweeper",
		{HasTransactions: true}:                      "Transactor",
		{HasGauges: true}:                            "Gauger",
		{HasFilter: true}:                            "layers",
		{Cache: store.Cache{Retention: time.Minute}}: "layers",
	} {
		s := remote{opaque{withTraits{memory, traits}}}
		_, errGuard := dedup.New(s, dedup.Options{})
		_, errAdmin := admin.New(s, admin.Options{})
		want := "opaque hides the " + hidden + " of the store that it wraps: add an Unwrap"
		for _, err := range []error{errGuard, errAdmin, consumer.Options{Group: "billing"}.Validate("test", s)} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%+v: got %v, want %q", traits, err, want)
			}
		}
	}
}

func TestAWrapperWithoutUnwrapKeepsAllProtection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		memory, _ := memstore.New(memstore.Options{})
		s := opaque{withTraits{memory, store.Traits{LockTimeout: time.Minute, SharesWithJava: true}}}
		c := consumerOn(t, s, key.Keys())
		if o := c.Rules.Options; o.Guard.CallTimeout <= time.Minute || o.Application != "billing" {
			t.Errorf("got %v and %q, want more than the lock timeout, and Java's application", o.Guard.CallTimeout, o.Application)
		}
		c.process(message{id: "m1", topic: "orders", keys: "A1"})
		if err := consumerOn(t, s, key.JSON("no")).Keys.Check(t.Context(), "orders"); err == nil {
			t.Error("a changed key setting was not rejected")
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := c.Guard.Watch(ctx, "billing"); err != nil {
			t.Errorf("got %v, want the loss detector to run", err)
		}
	})
}

// hangingStore inherits every method of a memstore, and then blocks.
type hangingStore struct{ *memstore.Store }

func (hangingStore) Claim(ctx context.Context, claims []store.Claim) {
	<-ctx.Done()
	claims[0].Err = &store.Error{Class: store.NotApplied, Err: ctx.Err()}
}

func TestWrapperAroundInstantStoreGetsDeadlines(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		memory, _ := memstore.New(memstore.Options{})
		c := consumerOn(t, hangingStore{memory}, key.Keys())
		c.Guard.StopWaiting()
		if got := c.process(message{id: "m1", topic: "orders", keys: "A1"}); !errors.Is(got.Err, context.DeadlineExceeded) {
			t.Errorf("got %+v, want a missed deadline", got)
		}
	})
}

func consumerOn(t *testing.T, s store.Store, k *key.Extractor) *fixture {
	t.Helper()
	b := broker
	b.DefaultKey = key.Func(func(m *key.Message) (string, error) { return m.ID, nil }) // Unlike an expression, it differs from k.
	silent := dedup.Options{Logger: slog.New(slog.DiscardHandler)}
	c, err := consumer.New(b, s, consumer.Options{Group: "billing", Namespace: "shop", Key: k, Guard: silent})
	if err != nil {
		t.Fatal(err)
	}
	c.Handlers.Set("orders", &consumer.Handler[message]{One: func(context.Context, message) error { return nil }})
	return &fixture{Consumer: c}
}
