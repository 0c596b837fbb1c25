package demo

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func TestACrashedConsumerLeavesItsClaimsAsTheyAre(t *testing.T) {
	t.Parallel()
	records, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	var gone atomic.Bool
	s := contract.Single(crashableStore{records, &gone})
	ctx := t.Context()
	held := store.Renewal{Key: store.Key{Application: "demo", Topic: "orders", ID: "A"}, Owner: store.NewOwner()}
	request := func(id string, token store.Owner) store.Claim {
		key := store.Key{Application: "demo", Topic: "orders", ID: id}
		return store.Claim{Key: key, Owner: token, Lease: time.Hour, AttemptRetention: time.Hour}
	}
	if v, err := s.Claim(ctx, request("A", held.Owner)); err != nil || v.State != store.Claimed {
		t.Fatalf("alive: got %v, %v, want the claim", v, err)
	}
	if err := s.Renew(ctx, held.Key, held.Owner); err != nil {
		t.Errorf("alive: renew: %v", err)
	}

	gone.Store(true)
	_, claim := s.Claim(ctx, request("B", store.NewOwner()))
	for op, err := range map[string]error{
		"claim":   claim,
		"renew":   s.Renew(ctx, held.Key, held.Owner),
		"release": s.Release(ctx, held.Key, held.Owner, true),
	} {
		if !errors.Is(err, errCrashed) || store.ErrorClassOf(err) != store.NotRetryable {
			t.Errorf("dead: %s: got %v, want a permanent refusal", op, err)
		}
	}
	for id, want := range map[string]store.State{"A": store.Busy, "B": store.Claimed} {
		if v, err := contract.Single(records).Claim(ctx, request(id, store.NewOwner())); err != nil || v.State != want {
			t.Errorf("the next consumer finds %s: %v, %v, want %v", id, v, err, want)
		}
	}
	if c, err := s.Complete(ctx, held.Key, held.Owner, time.Hour); err != nil || c != store.Completed {
		t.Errorf("dead: complete: got %v, %v, want what was charged to be recorded", c, err)
	}
}
