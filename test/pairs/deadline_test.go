package pairs

import (
	"context"
	"database/sql"
	"log/slog"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// testDeadlineInTx checks that a transaction handler which always outlasts its caller's deadline is not retried for
// ever, whether or not it notices that deadline.
func testDeadlineInTx(t *testing.T, b backend) {
	guard, err := dedup.New(b.records, dedup.Options{Logger: slog.New(slog.DiscardHandler), CallTimeout: time.Minute})
	must(t, err)
	for name, result := range map[string]error{"notices": context.DeadlineExceeded, "ignores": nil} {
		k := dedup.Key{Application: store.NewOwner().String(), Topic: payments, ID: "7"}
		// On a slow machine, the deadline can expire before the handler has had half of the time. That uses no attempt.
		wait.Until(t, "the handler that "+name+" the deadline gets no more retries", func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			outcome, _ := guard.DoTx(ctx, k, dedup.Policy{MaxAttempts: 1}, func(context.Context, *sql.Tx) error {
				<-ctx.Done()
				return result
			})
			return outcome == dedup.Dead || outcome.Finished()
		})
	}
}
