package reconcile_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/steps"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/reconcile"
)

func TestSeveralReconcilersActOnceOnEachRecord(t *testing.T) {
	for name, verifying := range map[string]time.Duration{"with instant Verifiers": 0, "with slow Verifiers": 50 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := memory(t)
				w := newWorld()
				w.verify = func(_ context.Context, k store.Key) (store.Verdict, error) {
					time.Sleep(verifying)
					if k.ID[len(k.ID)-1]%2 == 0 {
						return store.Happened, nil
					}
					return store.NotHappened, nil
				}
				all := ids(500)
				for _, id := range all {
					abandon(t, s, id)
				}
				time.Sleep(lease + defaultOverdue)
				var fleet sync.WaitGroup
				for range 6 {
					r := reconciler(t, s, w, reconcile.Options{}.WithPages(500, 0))
					fleet.Go(func() {
						if err := r.Pass(t.Context()); err != nil {
							t.Error(err)
						}
					})
				}
				fleet.Wait()
				for _, id := range all {
					happened := id[len(id)-1]%2 == 0
					asked, retried := w.count(id)
					if asked != 1 || retried == 1 == happened {
						t.Errorf("%s: asked about %d times and retried %d times, want one end", id, asked, retried)
					}
					if got := record(t, s, id).Status; got == store.StatusDone != happened {
						t.Errorf("%s is %v", id, got)
					}
				}
			})
		})
	}
}

// hasty lets something happen between a scan and the processing of its results.
type hasty struct {
	*memstore.Store
	scanned func()
}

func (h *hasty) Scan(ctx context.Context, q store.Query) (store.Page, error) {
	page, err := h.Store.Scan(ctx, q)
	h.scanned()
	return page, err
}

func TestRecordChangedSinceTheScanIsSkipped(t *testing.T) {
	ctx := context.Background()
	token := store.NewOwner()
	for name, meanwhile := range map[string]func(t *testing.T, s *memstore.Store){
		"a consumer that runs": func(t *testing.T, s *memstore.Store) { take(t, s, "A1", token) },
		"a consumer that failed": func(t *testing.T, s *memstore.Store) {
			take(t, s, "A1", token)
			if err := contract.Single(s).Release(ctx, keyOf("A1"), token, true); err != nil {
				t.Error(err)
			}
		},
		"a consumer that succeeded": func(t *testing.T, s *memstore.Store) {
			take(t, s, "A1", token)
			if _, err := contract.Single(s).Complete(ctx, keyOf("A1"), token, time.Hour); err != nil {
				t.Error(err)
			}
		},
		"a consumer that dead-lettered it": func(t *testing.T, s *memstore.Store) {
			take(t, s, "A1", token)
			if err := contract.Single(s).DeadLetter(ctx, keyOf("A1"), token, time.Hour); err != nil {
				t.Error(err)
			}
		},
		"its expiry":  func(*testing.T, *memstore.Store) { time.Sleep(attemptRetention) },
		"an operator": func(t *testing.T, s *memstore.Store) { _ = s.Forget(ctx, keyOf("A1")) },
		"a reconciler": func(t *testing.T, s *memstore.Store) {
			first := newWorld()
			first.setVerdict("A1", store.NotHappened)
			passed(t, reconciler(t, s, first, reconcile.Options{}))
			if _, retried := first.count("A1"); retried != 1 {
				t.Errorf("the first reconciler retried %d times, want once", retried)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := memory(t)
				w := newWorld()
				w.setVerdict("A1", store.NotHappened)
				once := sync.OnceFunc(func() { meanwhile(t, s) })
				r := reconciler(t, &hasty{s, once}, w, reconcile.Options{})
				abandon(t, s, "A1")
				time.Sleep(lease + time.Hour)
				want := reconcile.Stats{Passes: 1, Found: 1, Skipped: 1}
				if got := passed(t, r); got != want {
					t.Errorf("got %+v, want %+v", got, want)
				}
				if asked, retried := w.count("A1"); asked != 0 || retried != 0 {
					t.Errorf("asked about %d times and retried %d times, want it left alone", asked, retried)
				}
				if got := record(t, s, "A1"); got.Status == store.StatusRunning && got.Owner != token {
					t.Errorf("got %+v, want the reconciler's claim given back", got)
				}
			})
		})
	}
}

func TestTheReconcilerKeepsStepsAndTheirAttempt(t *testing.T) {
	for name, becomesDead := range map[string]bool{"an overdue key": false, "a key that becomes dead after the scan": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := memory(t)
				w := newWorld()
				ctx := t.Context()
				owner := store.NewOwner()
				w.setVerdict("A1", store.NotHappened)
				saved := steps.List{{State: steps.Done, Name: "lock", Result: "1"}}.Encode(steps.Header{Version: 1})
				life := attemptRetention
				take(t, s, "A1", owner)
				if err := s.SaveSteps(ctx, keyOf("A1"), owner, saved); err != nil {
					t.Fatal(err)
				}
				time.Sleep(lease + time.Hour)
				meanwhile := sync.OnceFunc(func() {
					if becomesDead {
						owner = store.NewOwner().For(7)
						life = defaultRetention
						take(t, s, "A1", owner)
						_ = contract.Single(s).DeadLetter(ctx, keyOf("A1"), owner, life) // A failure shows in the expiry.
					}
				})
				passed(t, reconciler(t, &hasty{s, meanwhile}, w, reconcile.Options{}))
				if got := record(t, s, "A1"); got.Steps != saved || got.Attempt < 1 || got.ExpiresIn < life {
					t.Errorf("got %+v, want its steps and an attempt for %v", got, life)
				}
			})
		})
	}
}

func TestTheReconcilerCompletesAKeyWithTheFingerprintOfItsSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory(t)
		w := newWorld()
		owner := store.NewOwner()
		w.setVerdict("A1", store.Happened)
		take(t, s, "A1", owner)
		saved := steps.List{{State: steps.Done, Name: "lock", Result: "1"}}.Encode(steps.Header{Version: 1, Fingerprint: 7})
		if err := s.SaveSteps(t.Context(), keyOf("A1"), owner, saved); err != nil {
			t.Fatal(err)
		}
		time.Sleep(lease + time.Hour)
		passed(t, reconciler(t, s, w, reconcile.Options{}))
		if got := record(t, s, "A1"); got.Status != store.StatusDone || got.Fingerprint != 7 {
			t.Errorf("got %+v, want it done with the fingerprint 7", got)
		}
	})
}

func TestVerifierOutlivingItsLeaseLeavesKeyToNewOwner(t *testing.T) {
	for name, c := range map[string]struct {
		verdict store.Verdict
		want    reconcile.Stats
		status  store.Status
	}{
		"happened":     {store.Happened, reconcile.Stats{Completed: 1}, store.StatusDone},
		"not happened": {store.NotHappened, reconcile.Stats{Skipped: 1}, store.StatusRunning},
		"unknown":      {store.VerdictUnknown, reconcile.Stats{Unknown: 1}, store.StatusRunning},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := memory(t)
				w := newWorld()
				w.verify = func(context.Context, store.Key) (store.Verdict, error) {
					time.Sleep(defaultLease)
					take(t, s, "A1", store.NewOwner())
					return c.verdict, nil
				}
				r := reconciler(t, s, w, reconcile.Options{})
				abandon(t, s, "A1")
				time.Sleep(time.Hour)
				c.want.Passes = 1
				c.want.Found = 1
				if got := passed(t, r); got != c.want {
					t.Errorf("got %+v, want %+v", got, c.want)
				}
				if got := record(t, s, "A1"); got.Status != c.status || len(w.retried) != 0 {
					t.Errorf("got %+v and %d retries, want %v and none", got, len(w.retried), c.status)
				}
			})
		})
	}
}
