package reconcile_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/reconcile"
)

const (
	lease            = 30 * time.Second
	attemptRetention = 3 * time.Hour
	defaultOverdue   = 10 * time.Minute // of reconcile.Options
	defaultLease     = time.Minute      // of a reconciler's claim
)

func keyOf(id string) store.Key { return store.Key{Application: "billing", Topic: "orders", ID: id} }

func ids(n int) []string {
	var ids []string
	for i := range n {
		ids = append(ids, fmt.Sprintf("A%03d", i))
	}
	return ids
}

func memory(t *testing.T) *memstore.Store {
	t.Helper()
	s, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// abandon claims a key as a process does that dies then.
func abandon(t *testing.T, s store.Store, id string) {
	t.Helper()
	if v := take(t, s, id, store.NewOwner()); v.State != store.Claimed {
		t.Fatalf("%s: got %+v, want it claimed", id, v)
	}
}

func take(t *testing.T, s store.Store, id string, token store.Owner) store.ClaimResult {
	t.Helper()
	v, err := contract.Single(s).Claim(context.Background(), store.Claim{
		Key: keyOf(id), Owner: token, Lease: lease, AttemptRetention: attemptRetention,
	})
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func newReconciler(t *testing.T, s store.Store, o reconcile.Options) *reconcile.Reconciler {
	t.Helper()
	o.Logger = slog.New(slog.DiscardHandler)
	r, err := reconcile.New(s, o)
	if err != nil {
		t.Fatal(err)
	}
	return r
}
