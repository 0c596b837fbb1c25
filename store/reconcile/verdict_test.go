package reconcile_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/reconcile"
)

func TestEachFindingResolvesItsKey(t *testing.T) {
	for name, c := range map[string]struct {
		verify  store.Verifier
		want    reconcile.Stats
		status  store.Status
		retried int
	}{
		"happened": {finds(store.Happened, nil),
			reconcile.Stats{Completed: 1}, store.StatusDone, 0},
		"not happened": {finds(store.NotHappened, nil),
			reconcile.Stats{Retried: 1}, store.StatusRetrying, 1},
		"unknown": {finds(store.VerdictUnknown, nil),
			reconcile.Stats{Unknown: 1}, store.StatusRetrying, 0},
		"a verdict without a name": {finds(7, nil),
			reconcile.Stats{Unknown: 1}, store.StatusRetrying, 0},
		"happened, and an error": {finds(store.Happened, errors.New("partial result")),
			reconcile.Stats{Unknown: 1}, store.StatusRetrying, 0},
		"not happened, and an error": {finds(store.NotHappened, errors.New("partial result")),
			reconcile.Stats{Unknown: 1}, store.StatusRetrying, 0},
		"a panic": {func(context.Context, store.Key) (store.Verdict, error) { panic("no such table") },
			reconcile.Stats{Unknown: 1}, store.StatusRetrying, 0},
		"an error that holds a nil pointer": {finds(store.Happened, (*store.Error)(nil)),
			reconcile.Stats{Unknown: 1}, store.StatusRetrying, 0},
		"no verdict in time": {func(ctx context.Context, _ store.Key) (store.Verdict, error) {
			<-ctx.Done()
			return store.Happened, ctx.Err()
		}, reconcile.Stats{Unknown: 1}, store.StatusRetrying, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := memory(t)
				w := newWorld()
				w.verify = c.verify
				r := reconciler(t, s, w, reconcile.Options{})
				abandon(t, s, "A1")
				time.Sleep(lease + defaultOverdue)
				c.want.Passes = 1
				c.want.Found = 1
				if got := passed(t, r); got != c.want {
					t.Errorf("got %+v, want %+v", got, c.want)
				}
				if got := record(t, s, "A1"); got.Status != c.status || (c.status == store.StatusRetrying && got.Attempt != 1) {
					t.Errorf("got %+v, want %v, an expired lease with 1 attempt", got, c.status)
				}
				if _, got := w.count("A1"); got != c.retried {
					t.Errorf("got %d retries, want %d", got, c.retried)
				}
			})
		})
	}
}

func finds(f store.Verdict, err error) store.Verifier {
	return func(context.Context, store.Key) (store.Verdict, error) { return f, err }
}

// One function serves consumers and reconcilers only as long as the types are one.
func TestConsumersAndReconcilersHaveOneVerifier(t *testing.T) {
	t.Parallel()
	type pair [2]reflect.Type
	for _, types := range []pair{
		{reflect.TypeFor[dedup.Verifier](), reflect.TypeFor[store.Verifier]()},
		{reflect.TypeFor[dedup.Verdict](), reflect.TypeFor[store.Verdict]()},
		{reflect.TypeOf(dedup.Unknown), reflect.TypeOf(store.VerdictUnknown)},
	} {
		if types[0] != types[1] {
			t.Errorf("%v and %v are two types, want one", types[0], types[1])
		}
	}
	for in, here := range map[store.Verdict]store.Verdict{
		dedup.Unknown: store.VerdictUnknown, dedup.Happened: store.Happened, dedup.NotHappened: store.NotHappened,
	} {
		if in != here {
			t.Errorf("package dedup says %d, package reconcile %d, want the same result", in, here)
		}
	}
}

func TestARetriedKeyIsFreeWhenRetryIsCalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory(t)
		w := newWorld()
		w.setVerdict("A1", store.NotHappened)
		consumer := store.NewOwner()
		w.retry = func(context.Context, store.Key) error {
			if v := take(t, s, "A1", consumer); v.State != store.Claimed || v.Attempt != 2 {
				t.Errorf("the consumer got %+v, want attempt 2", v)
			}
			return nil
		}
		r := reconciler(t, s, w, reconcile.Options{})
		abandon(t, s, "A1")
		time.Sleep(time.Hour)
		passed(t, r)
		if got := record(t, s, "A1"); got.Owner != consumer || got.Status != store.StatusRunning {
			t.Errorf("got %+v, want the consumer's claim untouched", got)
		}
	})
}

func TestOnlyOverdueKeysAreVerified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory(t)
		w := newWorld()
		r := reconciler(t, s, w, reconcile.Options{Application: "billing", Overdue: time.Minute})
		other := store.Key{Application: "shipping", Topic: "orders", ID: "other"}
		token := store.NewOwner()
		request := store.Claim{Key: other, Owner: token, Lease: lease, AttemptRetention: attemptRetention}
		if _, err := contract.Single(s).Claim(t.Context(), request); err != nil {
			t.Fatal(err)
		}
		abandon(t, s, "overdue")
		unran := store.NewOwner()
		take(t, s, "never started", unran)
		if err := contract.Single(s).Release(t.Context(), keyOf("never started"), unran, false); err != nil {
			t.Fatal(err)
		}
		done := store.NewOwner()
		take(t, s, "done", done)
		if _, err := contract.Single(s).Complete(t.Context(), keyOf("done"), done, time.Hour); err != nil {
			t.Fatal(err)
		}
		time.Sleep(lease + time.Millisecond)
		abandon(t, s, "running")
		time.Sleep(lease)
		abandon(t, s, "running too")
		time.Sleep(time.Minute - lease - time.Millisecond - time.Nanosecond)
		want := reconcile.Stats{Passes: 1, Found: 1, Skipped: 1} // what was never started
		if got := passed(t, r); got != want {
			t.Errorf("a moment too early: got %+v, want %+v", got, want)
		}
		time.Sleep(time.Nanosecond)
		want = reconcile.Stats{Passes: 1, Found: 2, Skipped: 1, Unknown: 1}
		if got := passed(t, r); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
		for id, want := range map[string]int{
			"overdue": 1, "running": 0, "running too": 0, "done": 0, "never started": 0, "other": 0,
		} {
			if asked, _ := w.count(id); asked != want {
				t.Errorf("%s: asked about %d times, want %d", id, asked, want)
			}
		}
	})
}

func TestUndecidedKeyIsReportedWithFullAgeAndWarnsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory(t)
		w := newWorld()
		var log bytes.Buffer
		r := reconciler(t, s, w, reconcile.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		abandon(t, s, "A1")
		time.Sleep(lease + time.Hour)
		for i := range 5 {
			got, err := r.PassWithStats(t.Context())
			if want := time.Duration(i+1) * time.Hour; err != nil || got.Oldest != want {
				t.Errorf("pass %d: got %v, %v, want %v", i+1, got.Oldest, err, want)
			}
			time.Sleep(time.Hour)
		}
		lines := strings.Split(strings.TrimSpace(log.String()), "\n")
		if len(lines) != 6 || !strings.Contains(lines[0], "key=billing:orders::A1 age=1h0m0s attempts=1") ||
			!strings.Contains(lines[5], "level=WARN") || !strings.Contains(lines[5], "unknown=1") {
			t.Errorf("got the log\n%swant a warning of the key, and one of each pass", log.String())
		}
	})
}

func TestTheErrorsOfTheVerifierAndOfRetryAreLoggedWithoutSecrets(t *testing.T) {
	failure := errors.New(`Post "https://chat/SECRET": EOF`)
	for name, verifier := range map[string]store.Verifier{
		"Verifier": finds(store.VerdictUnknown, failure),
		"Retry":    finds(store.NotHappened, nil),
	} {
		synctest.Test(t, func(t *testing.T) {
			s := memory(t)
			var log bytes.Buffer
			r, err := reconcile.New(s, reconcile.Options{
				Verifier: verifier,
				Retry:    func(context.Context, store.Key) error { return failure },
				Logger:   slog.New(slog.NewTextHandler(&log, nil)),
			})
			if err != nil {
				t.Fatal(err)
			}
			abandon(t, s, "A1")
			time.Sleep(lease + time.Hour)
			_ = r.Pass(t.Context()) // Only the log matters here.
			if got := log.String(); !strings.Contains(got, "https://chat") || strings.Contains(got, "SECRET") {
				t.Errorf("%s: got the log\n%swant the URL without its path", name, got)
			}
		})
	}
}

func TestAKeyThatIsKnownByItsDigestIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory(t)
		w := newWorld()
		r := reconciler(t, s, w, reconcile.Options{})
		abandon(t, s, strings.Repeat("x", settings.MaxPart+1))
		time.Sleep(lease + time.Hour)
		got, err := r.PassWithStats(t.Context())
		if err != nil || got.Found != 1 || got.Unknown != 1 || got.Oldest != time.Hour || len(w.asked) != 0 {
			t.Errorf("got %+v, %v, want one unknown for an hour that nobody is asked about", got, err)
		}
		if s.Len() != 1 {
			t.Errorf("got %d records, want no other", s.Len())
		}
	})
}

func TestRetryIsNotCalledForOneKeyForever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory(t)
		w := newWorld()
		w.setVerdict("A1", store.NotHappened)
		r := reconciler(t, s, w, reconcile.Options{})
		abandon(t, s, "A1")
		time.Sleep(time.Hour)
		for range 5 {
			passed(t, r)
			time.Sleep(time.Hour)
		}
		total := r.Stats()
		if _, retried := w.count("A1"); retried != 3 || total.Retried != 3 || total.GivenUp != 2 || total.Passes != 5 {
			t.Errorf("got %d retries and %+v, want 3 and then twice given up", retried, total)
		}
	})
}

func TestRecreatedKeyIsRetriedAgain(t *testing.T) {
	for name, end := range map[string]func(t *testing.T, s *memstore.Store, w *world, r *reconcile.Reconciler){
		"after the reconciler has completed it": func(t *testing.T, _ *memstore.Store, w *world, r *reconcile.Reconciler) {
			w.setVerdict("A1", store.Happened)
			if got := passed(t, r); got.Completed != 1 {
				t.Errorf("got %+v, want it completed although it was given up", got)
			}
			w.setVerdict("A1", store.NotHappened)
			time.Sleep(time.Hour)
		},
		"after a consumer has completed it": func(t *testing.T, s *memstore.Store, _ *world, _ *reconcile.Reconciler) {
			token := store.NewOwner()
			take(t, s, "A1", token)
			if _, err := contract.Single(s).Complete(t.Context(), keyOf("A1"), token, defaultRetention); err != nil {
				t.Error(err)
			}
			time.Sleep(defaultRetention)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := memory(t)
				w := newWorld()
				w.setVerdict("A1", store.NotHappened)
				r := reconciler(t, s, w, reconcile.Options{Retention: time.Hour})
				abandon(t, s, "A1")
				for _, want := range []reconcile.Stats{{Retried: 1}, {Retried: 1}, {Retried: 1}, {GivenUp: 1}} {
					time.Sleep(time.Hour)
					if got := passed(t, r); got.Retried != want.Retried || got.GivenUp != want.GivenUp {
						t.Errorf("got %+v, want %+v", got, want)
					}
				}
				time.Sleep(time.Hour)
				end(t, s, w, r)
				abandon(t, s, "A1")
				time.Sleep(time.Hour)
				if got := passed(t, r); got.Retried != 1 {
					t.Errorf("got %+v for a later life of the key, want a retry", got)
				}
			})
		})
	}
}

// routeError panics when it is unwrapped, like an error that reads a field through a nil pointer.
type routeError struct{}

func (*routeError) Error() string { return "no route" }
func (*routeError) Unwrap() error { panic("no route") }

func TestARetryThatFailsIsRepeatedWhenTheKeyIsOverdueAgain(t *testing.T) {
	for name, retry := range map[string]func(context.Context, store.Key) error{
		"an error":                          func(context.Context, store.Key) error { return errors.New("no route") },
		"a panic":                           func(context.Context, store.Key) error { panic("no route") },
		"an error that holds a nil pointer": func(context.Context, store.Key) error { return (*routeError)(nil) },
		"no response": func(ctx context.Context, _ store.Key) error {
			<-ctx.Done()
			return errors.New("no route")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := memory(t)
				w := newWorld()
				w.setVerdict("A1", store.NotHappened)
				w.retry = retry
				r := reconciler(t, s, w, reconcile.Options{})
				abandon(t, s, "A1")
				time.Sleep(time.Hour)
				for range 3 {
					got, err := r.PassWithStats(t.Context())
					if err == nil || !strings.Contains(err.Error(), "billing:orders::A1: retry:") ||
						!strings.Contains(err.Error(), "no route") || got.Failed != 1 || got.Retried != 0 {
						t.Errorf("got %+v, %v, want a failure that includes the key", got, err)
					}
					if got := passed(t, r); got.Found != 0 {
						t.Errorf("got %+v immediately, want a delay", got)
					}
					time.Sleep(defaultOverdue)
				}
				w.retry = nil
				if got := passed(t, r); got.Retried != 1 {
					t.Errorf("got %+v, want the retry that has not succeeded yet", got)
				}
			})
		})
	}
}
