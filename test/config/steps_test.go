package config_test

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"slices"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

type storeCase struct {
	config.Config
	wantTxErr error
}

func everyStore(t *testing.T) map[string]storeCase {
	redis := testserver.Shared(t, "DEDUP_TEST_REDIS")
	inMemory := configured()
	behindMemory := inLayers(t, "")
	inMemory.Store.Type = "memory"
	behindMemory.Store.Layered.Recent = "memory"
	database := atMySQL(t, testserver.Shared(t, "DEDUP_TEST_MARIADB"))
	tables(t, database)
	behindRedis := database
	behindRedis.Store.Type = "layered"
	behindRedis.Store.Redis.Addrs = []string{redis}
	return map[string]storeCase{
		"memory":               {inMemory, dedup.ErrTxUnsupported},
		"Redis":                {at(redis), dedup.ErrTxUnsupported},
		"SQLite":               {atFile(t), nil},
		"SQLite behind memory": {behindMemory, nil},
		"SQLite behind Redis":  {inLayers(t, redis), nil},
		"MariaDB":              {database, nil},
		"MariaDB behind Redis": {behindRedis, nil},
	}
}

func TestAnOrderedDeadLetterOutlastsItsDuplicateInEveryStore(t *testing.T) {
	t.Parallel()
	for name, row := range everyStore(t) {
		t.Run(name, func(t *testing.T) {
			s, closeStore, err := open.Store(t.Context(), row.Config)
			must(t, err)
			defer func() { must(t, closeStore()) }()
			g, err := dedup.New(s, dedup.Options{Logger: slog.New(slog.DiscardHandler)})
			must(t, err)
			for _, tx := range slices.Compact([]bool{false, row.wantTxErr == nil}) {
				runs := 0
				k := store.Key{Application: "billing", Topic: "orders", ID: store.NewOwner().String()}
				fail := func(context.Context) error { runs++; return errors.New("no stock") }
				for _, message := range []uint64{1, 2, 1, 2} {
					d := dedup.Delivery{Key: k, Message: message, Ordered: true}
					if tx {
						d.Tx = func(ctx context.Context, _ *sql.Tx) error { return fail(ctx) }
					}
					r := g.Deliver(t.Context(), d, fail)
					if r.Outcome != dedup.Failed && r.Outcome != dedup.Dead {
						t.Errorf("transaction %t: got %v, %v, want a failure or a dead letter", tx, r.Outcome, r.Err)
					}
					must(t, dedup.ListenerGuard{Guard: g}.RecordDead(t.Context(), d, r))
				}
				if runs != 2 {
					t.Errorf("transaction %t: got %d runs, want one for each message", tx, runs)
				}
			}
		})
	}
}

func TestStepsWorkThroughEveryStoreAndListenerWrapper(t *testing.T) {
	t.Parallel()
	for name, row := range everyStore(t) {
		t.Run(name, func(t *testing.T) {
			var runs, steps, transactions int
			deliver := listen(t, row.Config, func(ctx context.Context, _ *primitive.MessageExt) error {
				runs++
				got, err := dedup.Step(ctx, "plain", func(context.Context) (int, error) {
					steps++
					return steps, nil
				})
				if got != 1 || err != nil {
					t.Errorf("Step: got %d, %v, want the result of its first run", got, err)
				}
				_, err = dedup.StepTx(ctx, "sql", func(ctx context.Context, tx *sql.Tx) (n int, err error) {
					transactions++
					err = tx.QueryRowContext(ctx, "SELECT 1").Scan(&n)
					return n, err
				})
				if !errors.Is(err, row.wantTxErr) {
					t.Errorf("StepTx: got %v, want %v", err, row.wantTxErr)
				}
				if runs == 1 {
					return errors.New("no stock")
				}
				return nil
			})
			for range 3 { // a failure, a success and a duplicate
				deliver()
			}
			wantTransactions := map[bool]int{true: 1}[row.wantTxErr == nil]
			if runs != 2 || steps != 1 || transactions != wantTransactions {
				t.Errorf("got %d runs, %d steps and %d transactions, want 2, 1 and %d",
					runs, steps, transactions, wantTransactions)
			}
		})
	}
}

// listen opens the store and the listener of c, and returns a function that delivers one and the same order to h.
func listen(t *testing.T, c config.Config, h func(context.Context, *primitive.MessageExt) error) (deliver func()) {
	t.Helper()
	s, closeStore, err := open.Store(t.Context(), c)
	must(t, err)
	l, err := open.Listener(c, s, open.Options{})
	must(t, err)
	t.Cleanup(func() { must(t, closeStore()) })
	callbacks := subscriptions{}
	order := store.NewOwner().String()
	must(t, callbacks.Subscribe("orders", consumer.MessageSelector{}, l.Each(h)))
	return func() {
		m := &primitive.MessageExt{OffsetMsgId: store.NewOwner().String()}
		m.Topic = "orders"
		m.WithKeys([]string{order})
		_, err := callbacks["orders"](t.Context(), m)
		must(t, err)
	}
}
