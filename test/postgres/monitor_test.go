package postgres

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestAFailoverToAStandbyThatIsBehindIsReportedAsALoss(t *testing.T) {
	t.Parallel()
	primary := testserver.Postgres(t)
	o := newOrderTable(t, PGX.OpenAt(t, primary.Addr()), "public")
	standby := primary.Standby()

	stale := storeOnTable(t, PQ.OpenAt(t, standby.Addr()), o.name)
	_, errScan := stale.Scan(t.Context(), store.Query{Limit: 1})
	_, errMetadata := stale.GetMetadata(t.Context(), []string{"g"})
	if errScan == nil || errMetadata == nil {
		t.Errorf("got %v and %v from a standby, want two errors", errScan, errMetadata)
	}

	standby.Promote() // It misses all that follows.
	proxy := testserver.NewProxy(t, primary.Addr())
	var guards []*dedup.Guard
	for _, r := range Direct {
		s := storeOnTable(t, r.OpenAt(t, proxy.Addr()), o.name)
		guard, err := dedup.New(s, dedup.Options{Logger: slog.New(slog.DiscardHandler)})
		must(t, err)
		runService(t, func(ctx context.Context) error { return guard.Watch(ctx, r.String()) })
		guards = append(guards, guard)
	}
	wait.Until(t, "three heartbeats of each guard", func() bool {
		return o.count("_metadata WHERE group_hash = sha256('') AND text NOT IN ('1', '2')") >= len(guards)
	})
	for _, guard := range guards {
		must(t, guard.Healthy())
	}
	proxy.Redirect(standby.Addr())
	primary.Kill()
	for _, guard := range guards {
		var loss dedup.Loss
		wait.Until(t, "a loss", func() bool { return errors.As(guard.Healthy(), &loss) })
		if !loss.Certain() || !loss.Replaced || loss.Server != standby.Addr() {
			t.Errorf("got %#v, want missing heartbeats on the new server %s", loss, standby.Addr())
		}
	}
}

func TestMetadataMayRepeatAnEntryAndHaveALongGroup(t *testing.T) {
	t.Parallel()
	Each(t, Routes, func(t *testing.T, r Route) {
		o := newOrderTable(t, r.Open(t), Schema(t))
		group := make([]byte, 10_000) // too long for an index, even after compression
		rand.Read(group)
		var entries []store.Metadata
		for _, text := range []string{"1", "3", "2"} {
			entries = append(entries, store.Metadata{Group: string(group), Name: "n", Text: text, Retention: time.Hour})
		}
		must(t, o.PutMetadata(t.Context(), entries))
		got, err := o.GetMetadata(t.Context(), []string{string(group)})
		if err != nil || len(got) != 1 || got[0].Text != "2" {
			t.Errorf("got %.20q, %v, want only the last entry", got, err)
		}
	})
}
