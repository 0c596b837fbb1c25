package postgres

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/reconcile"
)

func TestTheReconcilerResolvesAbandonedClaims(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	Each(t, []Route{PGX, PQPooled}, func(t *testing.T, r Route) {
		o := newOrderTable(t, r.Open(t), Schema(t))
		o.fill(500, "false")
		claims := make([]store.Claim, 121) // more than one page of the reconciler's scan
		for i := range claims {
			claims[i] = store.Claim{
				Key: numberedOrder(1000 + i), Owner: store.NewOwner(), Lease: time.Minute, AttemptRetention: 24 * time.Hour,
			}
		}
		o.Claim(t.Context(), claims)
		Exec(t, o.db, "UPDATE "+o.name+" SET expire_time = expire_time - 3600000 WHERE lease_ms > 0 AND id <> '1120'")
		reconciler, err := reconcile.New(o.Store, reconcile.Options{
			Application: "billing",
			Verifier: func(_ context.Context, k store.Key) (store.Verdict, error) {
				if k.ID < "1100" {
					return store.Happened, nil
				}
				return store.NotHappened, nil
			},
			Retry:  func(context.Context, store.Key) error { return nil },
			Logger: slog.New(slog.DiscardHandler),
		})
		must(t, err)
		must(t, reconciler.Pass(t.Context()))
		for status, want := range map[string]int{"CONSUMED": 600, "RELEASED": 20, "CONSUMING": 1} {
			if got := o.count(" WHERE status = '" + status + "'"); got != want {
				t.Errorf("got %d rows that are %s, want %d", got, status, want)
			}
		}
	})
}

// runService runs a service until the test ends.
func runService(t *testing.T, run func(context.Context) error) {
	ended := make(chan error, 1)
	go func() { ended <- run(t.Context()) }()
	t.Cleanup(func() { must(t, <-ended) })
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
