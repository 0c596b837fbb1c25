package reconcile_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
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
)

// world is what the user's functions look at, and what was asked of them.
type world struct {
	mu       sync.Mutex // guards all below
	verdicts map[string]store.Verdict
	asked    map[string]int
	retried  map[string]int
	verify   store.Verifier                         // instead of the verdicts, if not nil
	retry    func(context.Context, store.Key) error // after counting, if not nil
}

func newWorld() *world {
	return &world{verdicts: map[string]store.Verdict{}, asked: map[string]int{}, retried: map[string]int{}}
}

func (w *world) Verify(ctx context.Context, k store.Key) (store.Verdict, error) {
	w.mu.Lock()
	w.asked[k.ID]++
	verdict := w.verdicts[k.ID]
	verify := w.verify
	w.mu.Unlock()
	if verify != nil {
		return verify(ctx, k)
	}
	return verdict, nil
}

func (w *world) Retry(ctx context.Context, k store.Key) error {
	w.mu.Lock()
	w.retried[k.ID]++
	retry := w.retry
	w.mu.Unlock()
	if retry != nil {
		return retry(ctx, k)
	}
	return nil
}

func (w *world) setVerdict(id string, f store.Verdict) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.verdicts[id] = f
}

// count returns how often a key was asked about, and retried.
func (w *world) count(id string) (asked, retried int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.asked[id], w.retried[id]
}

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

// abandon claims a key and never releases it, like a process that crashes.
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

// reconciler returns a Reconciler that calls w's Verify and Retry. It discards its log unless o.Logger is set.
func reconciler(t *testing.T, s store.Store, w *world, o reconcile.Options) *reconcile.Reconciler {
	t.Helper()
	o.Verifier = w.Verify
	o.Retry = w.Retry
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	r, err := reconcile.New(s, o)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// passed runs a pass and returns its counts, without the times.
func passed(t *testing.T, r *reconcile.Reconciler) reconcile.Stats {
	t.Helper()
	s, err := r.PassWithStats(context.Background())
	if err != nil {
		t.Error(err)
	}
	s.LastPass = time.Time{}
	s.Oldest = 0
	return s
}

func record(t *testing.T, s store.Inspector, id string) store.Record {
	t.Helper()
	r, err := s.Get(context.Background(), keyOf(id))
	if err != nil {
		t.Errorf("%s: %v", id, err)
	}
	return r
}

// The documented defaults of reconcile.Options.
const (
	defaultOverdue   = 10 * time.Minute
	defaultLease     = time.Minute
	defaultRetention = 24 * time.Hour
)
