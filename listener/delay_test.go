package listener_test

import (
	"context"
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestTheDelayCoversTheLeaseInAnyTable(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		table      []time.Duration
		left       time.Duration
		reconsumed int32
		level      int
	}{
		"the smallest that covers":            {nil, 50 * s, 0, 5},
		"with a margin for a late store":      {nil, 60 * s, 0, 6},
		"just covered":                        {nil, 60*s - 100*time.Millisecond, 0, 5},
		"the broker's own when that is later": {nil, 50 * s, 6, 9},
		"the longest when none covers":        {nil, 10 * time.Hour, 0, 18},
		"the broker's own at the end":         {nil, 50 * s, 100, 18},
		"a lease without end":                 {nil, math.MaxInt64, 0, 18},
		"an unsorted table":                   {[]time.Duration{90 * s, s, 2 * s, 3 * s}, 50 * s, 1, 1},
		"an unsorted table that is too short": {[]time.Duration{90 * s, s, 2 * s, 3 * s}, 500 * s, 1, 1},
		"a single level":                      {[]time.Duration{s}, 50 * s, 9, 1},
		"a count that makes no sense":         {nil, 0, -7, 3},
		"a count out of the number range":     {nil, 0, math.MaxInt32 - 1, 18},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, err := listener.NewDedupConcurrentListener("g", busy{left: c.left}, listener.Options{
					DelayLevels: c.table, MaxReconsumeTimes: math.MaxInt32, Logger: quiet(), ConsumeTimeout: time.Second,
				})
				if err != nil {
					t.Fatal(err)
				}
				want(t, l.Each(nothing), retry, c.level, delivered("orders", "1", c.reconsumed))
			})
		})
	}
}

func TestABatchTakesTheLongestOfItsDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, listener.Options{
			BatchSize: 8, DelayLevels: []time.Duration{time.Hour, time.Second, 2 * time.Minute, 3 * time.Second},
		})
		claimFor(t, r.store, "long", 10*time.Minute)
		claimFor(t, r.store, "short", time.Second)
		cb := r.Each(r.handler("fails"))
		want(t, cb, retry, 1, orders("long", "short", "fails")...)
		want(t, cb, retry, 1, orders("short", "fails", "long")...)
	})
}

func TestABusyMessageDoesNotHurryAFailingSibling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, listener.Options{BatchSize: 8})
		claimFor(t, r.store, "busy", time.Second)
		cb := r.Each(r.handler("fails"))
		want(t, cb, retry, 9, delivered("orders", "fails", 6), delivered("orders", "busy", 0))
		want(t, cb, retry, 0, delivered("orders", "fails", 6), delivered("orders", "fine", 0)) // the broker's choice
	})
}

func TestARetryBudgetDoesNotOverflow(t *testing.T) {
	forever := listener.Options{
		Key:               listener.DefaultKey(),
		MaxReconsumeTimes: math.MaxInt32,
		Policy:            dedup.Policy{Retention: store.MaxDuration},
	}
	start := time.Now()
	for range 1000 { // If the retries were added up one by one, each round would take seconds.
		if got := forever.Warnings(); len(got) > 0 {
			t.Fatalf("a message retried forever whose record never expires: got %q", got)
		}
		if time.Since(start) > wait.Limit {
			t.Fatal("the time to check the options grows with the number of retries")
		}
	}
	_, err := listener.NewDedupConcurrentListener("g", busy{}, listener.Options{
		MaxReconsumeTimes: math.MaxInt32, DelayLevels: []time.Duration{time.Millisecond},
		Policy: dedup.Policy{Lease: 600 * time.Hour},
	})
	got := fmt.Sprint(err)
	if !strings.Contains(got, "outlast all retries (596h38m53.646s)") { // 7m30s of them on its last delivery
		t.Errorf("2^31-1 retries of a millisecond: got %q", got)
	}
}

func TestADelayBeyondAllRecordsIsRejected(t *testing.T) {
	o := listener.Options{DelayLevels: []time.Duration{time.Second, store.MaxDuration + 1}}
	if _, err := listener.NewDedupConcurrentListener("g", busy{}, o); err == nil ||
		!strings.Contains(err.Error(), "DelayLevels[1]") {
		t.Errorf("got %v, want it to name the level", err)
	}
	o.DelayLevels[1] -= time.Minute
	o.Logger = quiet()
	o.Policy.Retention = store.MaxDuration
	if _, err := listener.NewDedupConcurrentListener("g", busy{}, o); err != nil {
		t.Errorf("got %v, want the longest of all delays accepted", err)
	}
	for _, none := range [][]time.Duration{{}, {time.Second, 0}} {
		if got := (listener.Options{DelayLevels: none, Key: listener.DefaultKey()}).Warnings(); len(got) != 0 {
			t.Errorf("levels %v, which do not work at all: got %v", none, got)
		}
	}
}

func nothing(context.Context, *primitive.MessageExt) error { return nil }

// busy is a store in which every key is claimed for so long.
type busy struct {
	store.Store
	left time.Duration
}

func (busy) Traits() store.Traits                                            { return store.Traits{} }
func (busy) PutMetadata(context.Context, []store.Metadata) error             { return nil }
func (busy) GetMetadata(context.Context, []string) ([]store.Metadata, error) { return nil, nil }

func (b busy) Claim(_ context.Context, claims []store.Claim) {
	for i := range claims {
		claims[i].Result = store.ClaimResult{State: store.Busy, LeaseLeft: b.left}
		claims[i].Err = nil
	}
}
