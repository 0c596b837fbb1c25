package dedup_test

import (
	"context"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// traffic delivers copies of keys until each is acknowledged, as a broker does, and
// returns how many handlers succeeded. Some fail at first.
func traffic(t *testing.T, b *fixture, mode dedup.Mode, deliver deliverAll) (effects int) {
	t.Helper()
	var succeeded atomic.Int32
	var mu sync.Mutex
	failed := map[string]bool{}
	run := func(ids string) error {
		time.Sleep(100 * time.Millisecond)
		mu.Lock()
		defer mu.Unlock()
		if id := ids[:1]; len(ids) == 1 && id < "3" && !failed[id] {
			failed[id] = true
			return errBoom
		}
		succeeded.Add(int32(len(ids)))
		return nil
	}
	random := rand.New(rand.NewPCG(1, 2))
	var copies sync.WaitGroup
	for range 4 {
		ds := limited(9, 0)
		for i := range ds {
			ds[i].Policy.Mode = mode
		}
		after := time.Duration(random.IntN(300)) * time.Millisecond
		copies.Go(func() {
			time.Sleep(after)
			for len(ds) > 0 {
				var open []dedup.Delivery
				for i, r := range deliver(t.Context(), b.Guard, ds, run) {
					if !r.Outcome.Finished() {
						open = append(open, ds[i])
					}
				}
				ds = open
				time.Sleep(time.Second)
			}
		})
	}
	copies.Wait()
	return int(succeeded.Load())
}

func TestShadowModeCountsWhatEnforceStops(t *testing.T) {
	for name, deliver := range ways {
		t.Run(name, func(t *testing.T) {
			count := map[dedup.Mode]int64{}
			for mode, effects := range map[dedup.Mode]int{dedup.Enforce: 9, dedup.Shadow: 36} {
				synctest.Test(t, func(t *testing.T) {
					b := newFixture(t, nil)
					if got := traffic(t, b, mode, deliver); got != effects {
						t.Errorf("%v: got %d effects of 4 copies of 9 keys, want %d", mode, got, effects)
					}
					count[mode] = b.Stats().Duplicates
				})
			}
			if count[dedup.Shadow] != 27 || count[dedup.Enforce] != 27 {
				t.Errorf("got %v duplicates, want 27 in both modes", count)
			}
		})
	}
}

// broken is a store whose calls fail.
type broken struct{ store.Store }

func (broken) Claim(_ context.Context, claims []store.Claim) {
	setResults(claims, store.ClaimResult{}, &store.Error{Class: store.NotApplied, Err: errBoom})
}

func (b broken) Settle(ctx context.Context, settlements []store.Settlement) {
	settleBut(ctx, b.Store, settlements, store.Complete, &store.Error{Class: store.NotApplied, Err: errBoom})
}

func TestShadowModeIsHarmless(t *testing.T) {
	shadow := func() dedup.Delivery {
		p := short()
		p.Mode = dedup.Shadow
		p.MaxAttempts = 1
		p.BusyWait = time.Minute
		p.Verifier = func(context.Context, store.Key) (dedup.Verdict, error) { return dedup.Unknown, errBoom }
		return dedup.Delivery{Key: key("1"), Policy: p}
	}
	t.Run("a dead key, and one that failed too often", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b := newFixture(t, nil)
			d := shadow()
			for range 3 {
				want(t, b.Deliver(t.Context(), d, fail), dedup.Failed, errBoom)
			}
			want(t, b.Deliver(t.Context(), d, func(context.Context) error { return dedup.Permanent(errBoom) }), dedup.Dead, errBoom)
			want(t, b.Deliver(t.Context(), d, succeed), dedup.Ran, nil)
		})
	})
	t.Run("a handler over its limits", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b := newFixture(t, nil)
			want(t, b.Deliver(t.Context(), shadow(), func(ctx context.Context) error {
				time.Sleep(time.Hour)
				return ctx.Err()
			}), dedup.Ran, nil)
		})
	})
	t.Run("a store that is away", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b := newFixture(t, func(s store.Store) store.Store { return broken{s} })
			start := time.Now()
			r := b.Deliver(t.Context(), shadow(), succeed)
			if r.Outcome != dedup.Ran || !r.Unrecorded || time.Since(start) > time.Second {
				t.Errorf("got %+v after %v, want it to run immediately", r, time.Since(start))
			}
			if b.Deliver(t.Context(), shadow(), succeed); b.Stats().Duplicates != 1 {
				t.Errorf("got %d duplicates, want 1: the write-back queue has the first success", b.Stats().Duplicates)
			}
			b.endUnrecorded(t, 1)
		})
	})
}

func TestShadowModeDoesNotWaitForAStoreThatIsDown(t *testing.T) {
	for way, deliver := range ways {
		for name, result := range map[string]error{"successes": nil, "failures": errBoom} {
			t.Run(way+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b, l := newLossy(t, losses["black hole"])
					send := func(id string, run func(string) error) {
						d := dedup.Delivery{Key: key(id), Policy: dedup.Policy{Mode: dedup.Shadow}}
						deliver(t.Context(), b.Guard, []dedup.Delivery{d}, run)
					}
					start := time.Now()
					send("running", func(string) error { l.set(true); return result })
					for i := range 100 {
						send(strconv.Itoa(i), func(string) error { return result })
					}
					if took := time.Since(start); took > settings.CallTimeout+100*time.Millisecond {
						t.Errorf("took %v, want one call's timeout for all", took)
					}
					l.set(false)
					for range 2 {
						send("later", func(string) error { return nil })
						time.Sleep(2 * time.Second)
					}
					if got := b.Stats(); got.PendingWrites != 0 || got.Duplicates != 1 {
						t.Errorf("after the outage: got %+v, want all recorded and one duplicate counted", got)
					}
				})
			})
		}
	}
}
