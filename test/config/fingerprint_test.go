package config_test

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/tracker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// A second instance of each store simulates another process, whose cache is empty.
func TestAChangedAmountIsNoticedInEveryStore(t *testing.T) {
	t.Parallel()
	rows := everyStore(t)
	compact := rows["Redis"]
	cluster := rows["Redis"]
	compact.Store.Redis.Prefix = "open-" + store.NewOwner().String() + ":"
	compact.Store.Redis.Compact = 1000
	cluster.Store.Redis.Addrs = strings.Split(testserver.Shared(t, "DEDUP_TEST_REDIS_CLUSTER"), ",")
	cluster.Store.Redis.Cluster = true
	mysql := atMySQL(t, testserver.SharedSQL(t))
	tables(t, mysql)
	rows["compact Redis"] = compact
	rows["Redis Cluster"] = cluster
	rows["MySQL"] = storeCase{mysql, nil}
	for name, row := range rows {
		t.Run(name, func(t *testing.T) {
			row.Topics = []config.Topic{{Name: "orders", Key: "json:no", Fingerprint: "json:amount"}}
			records := recordsOf(t, row.Config)
			first := guardOf(t, records)
			other := guardOf(t, recordsOf(t, row.Config))
			if row.Store.Type == "memory" {
				other = first
			}
			for _, tx := range slices.Compact([]bool{false, row.wantTxErr == nil}) {
				order := paymentsOf(t, row.Config, tx)
				wantResult(t, first.Deliver(t.Context(), order("10"), succeed), dedup.Ran, nil)
				if row.Store.Redis.Compact > 0 {
					leaveOnlyDigest(t, row.Store.Redis, order("10").Key)
				}
				for _, g := range []*dedup.Guard{first, other, other} {
					wantResult(t, g.Deliver(t.Context(), order("99"), succeed), dedup.Dead, dedup.ErrConflict)
					wantResult(t, g.Deliver(t.Context(), order("10"), succeed), dedup.Skipped, nil)
				}
				a := paymentsOf(t, row.Config, tx)
				b := paymentsOf(t, row.Config, tx)
				results := first.DeliverBatch(t.Context(), []dedup.Delivery{a("10"), b("20"), a("20"), b("20"), order("99")},
					dedup.BatchOptions{Handler: func(context.Context, int) error { return nil }})
				wantResult(t, results[2], dedup.Dead, dedup.ErrConflict)
				wantResult(t, results[3], dedup.Skipped, nil)
				wantResult(t, results[4], dedup.Dead, dedup.ErrConflict)

				marked := paymentsOf(t, row.Config, tx)
				failAndMarkDone(t, records, marked("10"))
				if row.Store.Redis.Compact > 0 {
					leaveOnlyDigest(t, row.Store.Redis, marked("10").Key)
				}
				wantResult(t, other.Deliver(t.Context(), marked("99"), succeed), dedup.Dead, dedup.ErrConflict)
				wantResult(t, other.Deliver(t.Context(), marked("10"), succeed), dedup.Skipped, nil)
			}
			order := paymentsOf(t, row.Config, false)
			first.Deliver(t.Context(), order("10"), func(ctx context.Context) error {
				_, err := dedup.Step(ctx, "charge", func(context.Context) (int, error) { return 1, nil })
				return errors.Join(err, errors.New("no stock"))
			})
			wantResult(t, other.Deliver(t.Context(), order("99"), succeed), dedup.Dead, dedup.ErrConflict)
			wantResult(t, other.Deliver(t.Context(), order("10"), succeed), dedup.Ran, nil)
			wantResult(t, first.Deliver(t.Context(), order("99"), succeed), dedup.Dead, dedup.ErrConflict)
		})
	}
}

// leaveOnlyDigest deletes the full record that a compact store keeps for a short time after a key is done.
func leaveOnlyDigest(t *testing.T, c config.Redis, k store.Key) {
	client := redis.NewClient(&redis.Options{Addr: c.Addrs[0]})
	defer client.Close()
	if n, err := client.Del(t.Context(), c.Prefix+"{"+string(k.AppendName(nil))+"}").Result(); n != 1 {
		t.Fatalf("deleted %d full records: %v; want 1", n, err)
	}
}

func succeed(context.Context) error { return nil }

// failAndMarkDone lets a delivery fail in a consumer that lists it, and marks its key as done.
func failAndMarkDone(t *testing.T, records store.Store, d dedup.Delivery) {
	g := dedup.ListenerGuard{Guard: guardOf(t, records)}
	listing := tracker.New(g, records, tracker.Options{Application: d.Key.Application})
	declined := errors.New("declined")
	if d.Tx != nil {
		d.Tx = func(context.Context, *sql.Tx) error { return declined }
	}
	wantResult(t, g.Deliver(t.Context(), d, func(context.Context) error { return declined }), dedup.Failed, declined)
	must(t, listing.Writer.Send(t.Context()))
	a, err := admin.New(records, admin.Options{Application: d.Key.Application, ChangeLog: slog.New(slog.DiscardHandler)})
	must(t, err)
	e, err := a.Get(t.Context(), d.Key)
	must(t, err)
	c := admin.Change{Action: admin.MarkDone, Who: "ann", Reason: "paid in cash", Force: true}
	must(t, a.Apply(t.Context(), c, []admin.Entry{e}, func(r admin.Result) { must(t, r.Err) }))
}

func recordsOf(t *testing.T, c config.Config) store.Store {
	s, closeStore, err := open.Store(t.Context(), c)
	must(t, err)
	t.Cleanup(func() { must(t, closeStore()) })
	return s
}

func guardOf(t *testing.T, s store.Store) *dedup.Guard {
	g, err := dedup.New(s, dedup.Options{Logger: slog.New(slog.DiscardHandler)})
	must(t, err)
	return g
}

// paymentsOf returns a function that creates the messages for one new order, as a consumer of c sees them.
func paymentsOf(t *testing.T, c config.Config, tx bool) func(amount string) dedup.Delivery {
	records, err := memstore.New(memstore.Options{})
	must(t, err)
	l, err := open.Listener(c, records, open.Options{})
	must(t, err)
	no := store.NewOwner().String()
	return func(amount string) dedup.Delivery {
		m := &primitive.MessageExt{OffsetMsgId: store.NewOwner().String()}
		m.Topic = "orders"
		m.Body = []byte(`{"no":"` + no + `","amount":` + amount + `}`)
		d, err := core.DeliveryOf(l, m)
		must(t, err)
		if tx {
			d.Tx = func(context.Context, *sql.Tx) error { return nil }
		}
		return d
	}
}

func wantResult(t *testing.T, r dedup.Result, outcome dedup.Outcome, err error) {
	t.Helper()
	if r.Outcome != outcome || !errors.Is(r.Err, err) {
		t.Errorf("got %v, %v; want %v, %v", r.Outcome, r.Err, outcome, err)
	}
}
