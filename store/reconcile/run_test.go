package reconcile_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/reconcile"
)

func TestRunRepeatsPassesUntilCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory(t)
		w := newWorld()
		r := reconciler(t, s, w, reconcile.Options{})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- r.Run(ctx) }()
		synctest.Wait()
		if got := r.Stats(); got.Passes != 1 || !got.LastPass.Equal(time.Now()) {
			t.Errorf("got %+v at the start, want an immediate pass", got)
		}
		if err := r.Run(ctx); err == nil || !strings.Contains(err.Error(), "already running") {
			t.Errorf("a second Run: got %v, want it rejected", err)
		}
		if err := r.Pass(ctx); err == nil || !strings.Contains(err.Error(), "already running") {
			t.Errorf("a Pass meanwhile: got %v, want it rejected", err)
		}
		time.Sleep(1000 * time.Minute)
		if got := r.Stats().Passes; got < 900 || got > 1100 {
			t.Errorf("got %d passes in 1000 minutes, want about as many", got)
		}
		cancel()
		at := time.Now()
		if err := <-ended; err != nil || !time.Now().Equal(at) {
			t.Errorf("Run returned %v %v after its context had ended, want nil immediately", err, time.Since(at))
		}
		if err := r.Run(ctx); err != nil || r.Stats().Err != nil {
			t.Errorf("Run after that: got %v, want nil and nothing done", err)
		}
	})
}

// largeStore needs 100 pages of a second each for a scan.
type largeStore struct{ *memstore.Store }

func (largeStore) Scan(_ context.Context, q store.Query) (store.Page, error) {
	time.Sleep(time.Second)
	if len(q.After) == 99 {
		return store.Page{}, nil
	}
	return store.Page{Next: q.After + "."}, nil
}

func TestALargeStoreIsScannedAFifthOfTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		o := reconcile.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))}
		r := reconciler(t, largeStore{memory(t)}, newWorld(), o)
		ctx, cancel := context.WithTimeout(t.Context(), 100_000*time.Second)
		defer cancel()
		if err := r.Run(ctx); err != nil {
			t.Error(err)
		}
		if n := r.Stats().Passes; n < 170 || n > 230 || strings.Count(log.String(), "by_status") != 1 {
			t.Errorf("got %d passes and the log %s, want about 200 and one warning", n, &log)
		}
	})
}

func TestUnknownKeysAreVerifiedOncePerOverdue(t *testing.T) {
	tier.Require(t, tier.Full)
	synctest.Test(t, func(t *testing.T) {
		s := memory(t)
		w := newWorld()
		r := reconciler(t, s, w, reconcile.Options{Every: time.Second})
		abandon(t, s, "A1")
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Hour)
		defer cancel()
		if err := r.Run(ctx); err != nil {
			t.Error(err)
		}
		if asked, _ := w.count("A1"); asked < 58 || asked > 60 {
			t.Errorf("asked %d times in 10 hours, want about every ten minutes", asked)
		}
		if got := record(t, s, "A1"); got.Status != store.StatusRetrying || got.Attempt != 1 {
			t.Errorf("got %+v, want it remembered beyond its first attempt retention, with one attempt", got)
		}
	})
}

func TestPassStopsAtPerPassAndTheNextResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory(t)
		w := newWorld()
		r := reconciler(t, s, w, reconcile.Options{Overdue: time.Minute}.WithPages(3, 10))
		all := ids(25)
		for _, id := range all {
			abandon(t, s, id)
		}
		for i, want := range []int64{9, 9, 7} { // no page may go beyond 10
			time.Sleep(lease + time.Minute) // all are overdue again
			if got := passed(t, r); got.Found != want {
				t.Errorf("pass %d: got %+v, want %d found", i+1, got, want)
			}
		}
		for _, id := range all {
			if asked, _ := w.count(id); asked != 1 {
				t.Errorf("%s: asked about %d times, want every key before the first again", id, asked)
			}
		}
	})
}

func TestCancellationMidwayReleasesTheClaim(t *testing.T) {
	for name, c := range map[string]struct {
		verdict store.Verdict
		heeds   bool // the Verifier heeds its context
		status  store.Status
	}{
		"of a question":                        {store.VerdictUnknown, true, store.StatusRetrying},
		"of one with the verdict happened":     {store.Happened, false, store.StatusDone},
		"of one with the verdict not happened": {store.NotHappened, false, store.StatusRetrying},
		"of one that comes to nothing":         {store.NotHappened, true, store.StatusRetrying},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := memory(t)
				w := newWorld()
				ctx, cancel := context.WithCancel(t.Context())
				w.verify = func(ctx context.Context, _ store.Key) (store.Verdict, error) {
					cancel()
					if c.heeds {
						<-ctx.Done()
						return c.verdict, ctx.Err()
					}
					return c.verdict, nil
				}
				for _, id := range ids(10) {
					abandon(t, s, id)
				}
				time.Sleep(time.Hour)
				r := reconciler(t, s, w, reconcile.Options{})
				got, err := r.PassWithStats(ctx)
				if !errors.Is(err, context.Canceled) || got.Found != 1 || got.Unknown+got.Failed+got.Retried != 0 ||
					got.Err != nil {
					t.Errorf("got %+v, %v, want the end after one record, and no failure", got, err)
				}
				if len(w.asked) != 1 || len(w.retried) != 0 {
					t.Errorf("asked about %v and retried %v, want one and none", w.asked, w.retried)
				}
				for id := range w.asked {
					if got := record(t, s, id); got.Status != c.status {
						t.Errorf("got %+v, want %v", got, c.status)
					}
				}
			})
		})
	}
}

func TestAnotherReconcilerRecoversFromACrashBetweenReleaseAndRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory(t)
		w := newWorld()
		w.setVerdict("A1", store.NotHappened)
		first := reconciler(t, s, w, reconcile.Options{})
		ctx, cancel := context.WithCancel(t.Context())
		w.retry = func(context.Context, store.Key) error {
			cancel() // and nothing is published
			return context.Canceled
		}
		abandon(t, s, "A1")
		time.Sleep(time.Hour)
		if err := first.Pass(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want the end", err)
		}
		w.retry = nil
		second := reconciler(t, s, w, reconcile.Options{})
		if got := passed(t, second); got.Found != 0 {
			t.Errorf("got %+v immediately, want nothing overdue", got)
		}
		time.Sleep(defaultOverdue)
		if got := passed(t, second); got.Retried != 1 {
			t.Errorf("got %+v, want the retry", got)
		}
	})
}

func TestAnotherReconcilerRecoversFromACrashDuringAClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory(t)
		w := newWorld()
		w.setVerdict("A1", store.Happened)
		abandon(t, s, "A1")
		time.Sleep(time.Hour)
		abandon(t, s, "A1") // as a reconciler that dies then
		time.Sleep(lease + defaultOverdue)
		if got := passed(t, reconciler(t, s, w, reconcile.Options{})); got.Completed != 1 {
			t.Errorf("got %+v, want the key's end", got)
		}
	})
}
