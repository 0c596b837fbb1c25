//go:build !race

// The client's Shutdown races with its own rebalance.

package demo_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/sample/quickstart/internal/demo"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func TestMain(m *testing.M) {
	listener.LogTo(slog.New(slog.DiscardHandler))
	os.Exit(m.Run())
}

// forgetful grants every claim.
type forgetful struct{ store.Store }

func (forgetful) Claim(_ context.Context, claims []store.Claim) {
	for i := range claims {
		claims[i].Result = store.ClaimResult{State: store.Claimed, Attempt: 1}
		claims[i].Err = nil
	}
}

// boastful reports every key as done.
type boastful struct{ store.Store }

func (boastful) Claim(_ context.Context, claims []store.Claim) {
	for i := range claims {
		claims[i].Result = store.ClaimResult{State: store.Done}
		claims[i].Err = nil
	}
}

// slow takes its time to record a result, so that a consumer is busy whenever it is stopped.
type slow struct{ store.Store }

func (s slow) Settle(ctx context.Context, settlements []store.Settlement) {
	time.Sleep(200 * time.Millisecond)
	s.Store.Settle(ctx, settlements)
}

func TestFaultyStoreIsDetected(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	records, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		name, want string
		records    store.Store
	}{
		{"one that forgets charges orders twice", "with dedup and Verifier, ", forgetful{records}},
		{"one that has done everything loses orders", "100 orders were lost", boastful{records}},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			var out bytes.Buffer
			s := demo.Settings{Messages: 100, Resend: 50}
			err := demo.Run(t.Context(), s, row.records, &out, io.Discard)
			if !errors.Is(err, demo.ErrWrong) || !strings.Contains(err.Error(), row.want) {
				t.Errorf("got error %v, want ErrWrong with %s", err, row.want)
			}
			if !strings.Contains(out.String(), "with dedup") {
				t.Errorf("got %q, want the table anyway", out.String())
			}
		})
	}
}

func TestARunEndsWithItsContext(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	records, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	withDedup := false
	progress := writerFunc(func(line []byte) {
		withDedup = withDedup || bytes.HasPrefix(line, []byte("with dedup"))
		if withDedup && bytes.Contains(line, []byte("is stopped")) {
			cancel()
		}
	})
	s := demo.Settings{Messages: 1000, Resend: 50}
	err = demo.Run(ctx, s, slow{records}, io.Discard, progress)
	if !errors.Is(err, context.Canceled) || errors.Is(err, dedup.ErrDraining) {
		t.Errorf("got %v, want context.Canceled and consumers that were stopped in order", err)
	}
}

type writerFunc func([]byte)

func (f writerFunc) Write(b []byte) (int, error) {
	f(b)
	return len(b), nil
}
