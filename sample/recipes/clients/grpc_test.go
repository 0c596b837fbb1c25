package clients_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/sample/recipes/clients"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// view has the methods of the gRPC client's message that the recipe calls.
type view struct {
	id      string
	tag     *string
	attempt int32
}

func (v view) GetMessageId() string           { return v.id }
func (view) GetTopic() string                 { return "orders" }
func (v view) GetTag() *string                { return v.tag }
func (view) GetKeys() []string                { return []string{"A1"} }
func (view) GetBody() []byte                  { return nil }
func (view) GetProperties() map[string]string { return nil }
func (v view) GetDeliveryAttempt() int32      { return v.attempt }

// simpleConsumer receives the name of each call that the recipe makes.
type simpleConsumer chan string

func (c simpleConsumer) Ack(context.Context, view) error {
	c <- "ack"
	return nil
}

func (c simpleConsumer) ChangeInvisibleDuration(_ view, d time.Duration) error {
	c <- d.String()
	return nil
}

func (c simpleConsumer) charge(_ context.Context, v view) error {
	c <- "run"
	switch v.id {
	case "slow":
		time.Sleep(7 * time.Second)
	case "poison":
		return errors.New("declined")
	}
	return nil
}

func (c simpleConsumer) save(_ context.Context, v view, _ error) error {
	c <- "save"
	if v.attempt == 2 {
		return errors.New("not saved")
	}
	return nil
}

func TestTheGRPCRecipeAnswersEachDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		records, err := memstore.New(memstore.Options{})
		if err != nil {
			t.Fatal(err)
		}
		l, err := anylistener.NewTryListener("billing", records, anylistener.Options{
			Key: key.Keys(), Retries: []time.Duration{3 * time.Second},
			Guard: dedup.Options{Logger: slog.New(slog.DiscardHandler)},
		})
		if err != nil {
			t.Fatal(err)
		}
		c := make(simpleConsumer, 10)
		recipe := clients.GRPC[view]{Consumer: c, Listener: l, Charge: c.charge, SaveDeadLetter: c.save}
		deliver := func(v view, want string) {
			if recipe.Handle(t.Context(), v) != nil {
				c <- "error"
			}
			var calls []string
			for len(c) > 0 {
				calls = append(calls, <-c)
			}
			if got := strings.Join(calls, " "); got != want {
				t.Errorf("%+v: got %q, want %q", v, got, want)
			}
		}
		err = l.Run(t.Context(), func(context.Context) error {
			deliver(view{"poison", nil, 1}, "run 3s")
			deliver(view{"poison", nil, 2}, "run save error")
			deliver(view{"poison", nil, 3}, "save ack")
			deliver(view{"1", nil, 1}, "run ack")
			deliver(view{"2", nil, 1}, "ack")
			deliver(view{"slow", new("paid"), 1}, "run 30s ack")
			deliver(view{"3", new("paid"), 1}, "ack")
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}
