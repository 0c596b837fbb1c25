package doctor

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

type slow struct{ *memstore.Store }

func (s slow) Get(ctx context.Context, k store.Key) (store.Record, error) {
	defer time.Sleep(100 * time.Millisecond)
	return s.Store.Get(ctx, k)
}

func TestMissingOrSlowSweeperIsReported(t *testing.T) {
	warns := func(f diag.Finding) bool { return f.Check == "sweeper" && f.Level == diag.Warning }
	if got := missingSweeper(newStore(t), ops.Stats{Consumers: []ops.Consumer{{}}}); !slices.ContainsFunc(got, warns) {
		t.Errorf("got %+v for a consumer without a sweeper, want a warning", got)
	}
	for lag, want := range map[float64]bool{60: false, 1000: true} {
		s := ops.Stats{Gauges: map[string]float64{"sweep_lag_seconds": lag}}
		if got := consumers(s, store.Traits{}, catalog.Tool); slices.ContainsFunc(got, warns) != want {
			t.Errorf("got %+v for a lag of %v s, want a warning: %v", got, lag, want)
		}
	}
}

func TestAFilterThatIsFullOrNotInUseIsReported(t *testing.T) {
	for _, c := range []struct {
		bytes, fill float64
		want        string
	}{{100, 0.5, diag.Fine}, {100, 1, diag.Warning}, {0, 0, diag.Note}} {
		s := ops.Stats{Gauges: map[string]float64{"filter_bytes": c.bytes, "filter_fill_ratio": c.fill}}
		if got := consumers(s, store.Traits{}, catalog.Tool); got[len(got)-1].Level != c.want {
			t.Errorf("got %+v, want %+v", got, c)
		}
	}
}

func TestLatencyIsJudgedByTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for lease, want := range map[time.Duration]string{time.Second: diag.Warning, time.Minute: diag.Fine} {
			if got := latency(t.Context(), slow{newStore(t)}, "", lease); got.Level != want {
				t.Errorf("lease %v: got %+v, want %s", lease, got, want)
			}
		}
	})
}

func newStore(t *testing.T) *memstore.Store {
	t.Helper()
	records, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return records
}
