package layeredstore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/gauge"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
)

func TestADuplicateDoesNotReachTheIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &index{Store: memory(t)}
		s := layered(t, x, opaque{memory(t)}, layeredstore.Options{})
		done := newKey()
		running := newKey()
		free := newKey()
		runs(t, s, done)
		wantState(t, s, running, store.Claimed)
		x.claims.Store(0)
		claims := []store.Claim{request(running), request(done), request(free), request(done), {Key: done}}
		s.Claim(t.Context(), claims)
		for i, want := range []store.State{store.Busy, store.Done, store.Claimed, store.Done, 0} {
			if c := claims[i]; c.Result.State != want || (c.Err != nil) != (want == 0) {
				t.Errorf("claim %d: got %v, %v, want %v", i, c.Result.State, c.Err, want)
			}
		}
		if got := x.claims.Load(); got != 3 {
			t.Errorf("got %d claims at the index, want 3: two that are not done, and an invalid one", got)
		}
	})
}

func TestADuplicateBeginsNoTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &index{Store: memory(t)}
		f := &front{Store: memory(t)}
		s := layered(t, x, f, layeredstore.Options{})
		k := newKey()
		transacts(t, s, k, store.Claimed)
		transacts(t, s, k, store.Done)
		if n, reads := x.transactions.Load(), x.reads.Load(); n != 1 || reads != 1 {
			t.Errorf("got %d transactions and %d reads, want one of each for the first delivery", n, reads)
		}
		f.Store = memory(t) // it has lost everything
		transacts(t, s, k, store.Done)
		transacts(t, s, k, store.Done)
		if n, reads := x.transactions.Load(), x.reads.Load(); n != 1 || reads != 2 {
			t.Errorf("after recent has lost its keys: got %d transactions and %d reads, want 1 and 2", n, reads)
		}
	})
}

func TestTheCacheLearnsOnlyWhatIsCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &index{Store: memory(t)}
		s := layered(t, x, memory(t), layeredstore.Options{})
		k := newKey()
		failure := errors.New("no such account")
		_, err := s.Transact(t.Context(), store.TxRequest{Key: k, Owner: store.NewOwner(), Retention: keepTime},
			func(ctx context.Context, _ *sql.Tx, _ int) error {
				wantState(t, s, k, store.Busy)
				return failure
			})
		if !errors.Is(err, failure) {
			t.Errorf("got %v, want the error of the callback", err)
		}
		transacts(t, s, k, store.Claimed)
	})
}

// seen is an exact filter.
type seen struct{ sync.Map }

func (f *seen) Seen(k store.Key) bool {
	_, before := f.LoadOrStore(k, true)
	return before
}

func TestAFilterSparesNewKeysTheRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &index{Store: memory(t)}
		s := layered(t, x, &front{Store: memory(t), forgets: true}, layeredstore.Options{Filter: new(seen)})
		k := newKey()
		transacts(t, s, k, store.Claimed)
		if got := x.reads.Load(); got != 0 {
			t.Errorf("got %d reads for a new key, want none", got)
		}
		transacts(t, s, k, store.Done)
		if n, reads := x.transactions.Load(), x.reads.Load(); n != 1 || reads != 1 {
			t.Errorf("got %d transactions and %d reads, want a read instead of the second transaction", n, reads)
		}
	})
}

// seenTogether is an exact filter that counts the batches it gets.
type seenTogether struct {
	seen
	batches int
}

func (f *seenTogether) SeenAll(keys []store.Key) (all []bool) {
	f.batches++
	for _, k := range keys {
		all = append(all, f.Seen(k))
	}
	return all
}

func TestABatchAsksADistantFilterOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &index{Store: memory(t)}
		f := new(seenTogether)
		s := layered(t, x, &front{Store: memory(t), forgets: true}, layeredstore.Options{Filter: f})
		done := newKey()
		transacts(t, s, done, store.Claimed)
		got, err := s.TransactBatch(t.Context(), []store.TxRequest{
			{Key: newKey(), Owner: store.NewOwner(), Retention: keepTime},
			{Key: done, Owner: store.NewOwner(), Retention: keepTime},
		}, func(context.Context, *sql.Tx, []int) error { return nil })
		if err != nil || got[0].State != store.Claimed || got[1].State != store.Done {
			t.Errorf("got %v, %v, want claimed and done", got, err)
		}
		if reads := x.reads.Load(); f.batches != 1 || reads != 1 {
			t.Errorf("got %d calls of SeenAll and %d reads, want one of each", f.batches, reads)
		}
	})
}

func TestUnfilteredTransactionsReadFirstIfMostAreDuplicates(t *testing.T) {
	const messages = 10_000
	for duplicatesOfTen, want := range map[int]bool{2: false, 9: true} {
		synctest.Test(t, func(t *testing.T) {
			x := &index{Store: memory(t)}
			s := layered(t, x, &front{Store: memory(t), forgets: true}, layeredstore.Options{})
			k := newKey()
			for n := range messages {
				state := store.Done
				if n%10 < 10-duplicatesOfTen {
					k.ID = strconv.Itoa(n)
					state = store.Claimed
				}
				transacts(t, s, k, state)
			}
			if saved := messages - x.transactions.Load(); (saved > messages/10) != want {
				t.Errorf("%d duplicates in ten: reads saved %d transactions, want most duplicates: %v", duplicatesOfTen, saved, want)
			}
		})
	}
}

func TestGaugesCountWhatTheLayersHaveDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &front{Store: memory(t)}
		started := new(seen)
		s := layered(t, &index{Store: memory(t)}, f, layeredstore.Options{Filter: started})
		k := newKey()
		failed := newKey()
		transacts(t, s, k, store.Claimed)
		transacts(t, s, k, store.Done) // recent knows it
		f.forgets = true
		transacts(t, s, k, store.Done) // the index is read
		started.Seen(failed)
		transacts(t, s, failed, store.Claimed) // the index is read unnecessarily
		f.silent = true
		wantState(t, s, newKey(), store.Claimed)
		wantState(t, s, newKey(), store.Claimed) // recent is not asked for a while
		for name, want := range map[string]float64{"recent_asked_total": 5, "recent_known_total": 1, "recent_failures_total": 1} {
			if got := gauge.Value(s, name); got != want {
				t.Errorf("%s: got %v, want %v", name, got, want)
			}
		}
	})
}

// The news of one process are on their way when another forgets the key.
func TestAForgottenKeyRunsAgainAlthoughTheCacheIsWrittenLate(t *testing.T) {
	for _, late := range []time.Duration{0, time.Millisecond, 200 * time.Millisecond, 2 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			x := &index{Store: memory(t)}
			r := memory(t)
			consumer := layered(t, x, &front{Store: r, late: late}, layeredstore.Options{})
			tool := layered(t, x, opaque{r}, layeredstore.Options{})
			k := newKey()
			if _, err := contract.Single(consumer).Complete(t.Context(), k, store.NewOwner(), keepTime); err != nil {
				t.Fatal(err)
			}
			if err := tool.Forget(t.Context(), k); err != nil {
				t.Fatal(err)
			}
			if err := consumer.Wait(t.Context()); err != nil {
				t.Fatal(err)
			}
			wantState(t, consumer, k, store.Claimed)
		})
	}
}

func TestAKeyIsForgottenByItsDigests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := layered(t, &index{Store: memory(t)}, memory(t), layeredstore.Options{})
		long := newKey()
		long.Application = strings.Repeat("a", 300)
		long.ID = strings.Repeat("1", 300)
		runs(t, s, long)
		shown, err := store.ParseKey(long.String())
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Forget(t.Context(), shown); err != nil {
			t.Fatal(err)
		}
		wantState(t, s, long, store.Claimed)
	})
}

func TestAFailedForgetSaysWhatToDo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := layered(t, &index{Store: memory(t)}, memory(t), layeredstore.Options{})
		k := newKey()
		runs(t, s, k)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		err := s.Forget(ctx, k)
		if store.ErrorClassOf(err) != store.MaybeApplied || !strings.Contains(err.Error(), "retry the call") {
			t.Errorf("got %v, want an error of class unknown with the remedy", err)
		}
		wantState(t, s, k, store.Done)
		if err := s.Forget(t.Context(), k); err != nil {
			t.Errorf("the repeated call: %v", err)
		}
		wantState(t, s, k, store.Claimed)
	})
}

func TestACacheEntryDoesNotOutliveTheRecord(t *testing.T) {
	for _, retention := range []time.Duration{time.Millisecond, time.Second, 3 * time.Second, time.Minute, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			s := layered(t, &index{Store: memory(t)}, &front{Store: memory(t), late: 100 * time.Millisecond},
				layeredstore.Options{Retention: time.Hour})
			k := newKey()
			if _, err := contract.Single(s).Complete(t.Context(), k, store.NewOwner(), retention); err != nil {
				t.Fatal(err)
			}
			time.Sleep(retention)
			wantState(t, s, k, store.Claimed)
		})
	}
}

func TestASilentCacheBlocksOneClaimOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &front{Store: memory(t), silent: true}
		s := layered(t, &index{Store: memory(t)}, f, layeredstore.Options{})
		start := time.Now()
		for range 100 {
			wantState(t, s, newKey(), store.Claimed)
		}
		if passed := time.Since(start); passed > 100*time.Millisecond || f.asked.Load() != 1 {
			t.Errorf("100 claims took %v and %d questions, want 100ms and 1", passed, f.asked.Load())
		}
		f.silent = false
		time.Sleep(11 * time.Millisecond)
		k := newKey()
		runs(t, s, k)
		if wantState(t, s, k, store.Done); f.asked.Load() != 3 {
			t.Errorf("got %d questions, want recent to be asked again after 10 ms", f.asked.Load())
		}
		f.silent = true
		for start := time.Now(); time.Since(start) < 30*time.Second; time.Sleep(time.Millisecond) {
			wantState(t, s, newKey(), store.Claimed)
		}
		if got := f.asked.Load() - 3; got < 30 || got > 40 {
			t.Errorf("got %d lookups in 30 s without a response, want about one a second", got)
		}
	})
}

// Recent can have lost the key, or the key was done before duplicates came and recent was used.
func TestOnlyTheFirstDuplicateOfAForgottenKeyReachesTheIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &index{Store: memory(t)}
		for name, recent := range map[string]store.Store{"far away": opaque{memory(t)}, "in memory": memory(t)} {
			s := layered(t, x, recent, layeredstore.Options{})
			k := newKey()
			token := store.NewOwner()
			if _, err := contract.Single(x).Complete(t.Context(), k, token, keepTime); err != nil {
				t.Fatal(err)
			}
			x.claims.Store(0)
			for range 5 {
				wantState(t, s, k, store.Done)
				if err := s.Wait(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			if got := x.claims.Load(); got != 1 {
				t.Errorf("recent is %s: got %d claims at the index for 5 duplicates, want 1", name, got)
			}
		}
	})
}

func TestTheCacheIsHardlyUsedWhereThereAreNoDuplicates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &index{Store: memory(t)}
		f := &front{Store: memory(t)}
		s := layered(t, x, f, layeredstore.Options{})
		for range 6000 {
			wantState(t, s, newKey(), store.Claimed)
		}
		f.asked.Store(0)
		for range 3000 {
			wantState(t, s, newKey(), store.Claimed)
		}
		if got := f.asked.Load(); got < 30 || got > 300 {
			t.Errorf("got %d questions for 3000 new keys, want about 95", got)
		}
		for n := range 100 { // the duplicates come; five of these keys are in the sample
			k := newKey()
			k.ID = fmt.Sprint("order-", 100+n)
			runs(t, s, k)
			for range 9 {
				wantState(t, s, k, store.Done)
			}
		}
		x.claims.Store(0)
		for range 100 {
			k := newKey()
			runs(t, s, k)
			wantState(t, s, k, store.Done)
		}
		if got := x.claims.Load(); got != 100 {
			t.Errorf("got %d claims at the index for 100 keys and as many duplicates, want 100", got)
		}
	})
}

func TestTransactionsBypassTheCacheAfterASuspectedLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &index{Store: memory(t)}
		s := layered(t, x, memory(t), layeredstore.Options{})
		k := newKey()
		transacts(t, s, k, store.Claimed)
		x.Store = memory(t) // the index is restored from an old backup
		transacts(t, s, k, store.Done)
		p := store.Heartbeat{Application: "billing", Node: store.NewOwner(), Number: 1, LossSuspected: true}
		if _, err := s.Heartbeat(t.Context(), p); err != nil {
			t.Fatal(err)
		}
		transacts(t, s, k, store.Claimed)
		time.Sleep(settings.CacheRetention)
		transacts(t, s, newKey(), store.Claimed)
		transacts(t, s, k, store.Done)
	})
}

// java is a store that shares its records with the original.
type java struct{ store.Store }

func (java) Traits() store.Traits { return store.Traits{SharesWithJava: true} }

func TestNewReportsAllMistakes(t *testing.T) {
	t.Parallel()
	_, err := layeredstore.New(nil, java{memory(t)}, layeredstore.Options{Retention: time.Millisecond})
	for _, want := range []string{"layeredstore: ", "index is nil", "Java library", "Options.Retention is 1ms"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want it to mention %q", err, want)
		}
	}
	if _, err := layeredstore.New(&index{Store: memory(t)}, nil, layeredstore.Options{}); err == nil {
		t.Error("New takes nil for recent")
	}
}

func TestTheCacheLearnsTheFingerprintOfTheIndexOnEveryPath(t *testing.T) {
	t.Parallel()
	const (
		recorded = 1<<63 + 1
		other    = 2
	)
	complete := func(s store.Store, k store.Key, f store.Fingerprint) error {
		return contract.Single(s).CompleteWith(context.Background(), k, store.NewOwner(), keepTime, f)
	}
	transact := func(s store.Store, k store.Key, f store.Fingerprint) (store.ClaimResult, error) {
		r := store.TxRequest{Key: k, Owner: store.NewOwner(), Retention: keepTime, Fingerprint: f}
		return s.(store.Transactor).Transact(context.Background(), r, func(context.Context, *sql.Tx, int) error { return nil })
	}
	transacted := func(s store.Store, k store.Key, f store.Fingerprint) error {
		_, err := transact(s, k, f)
		return err
	}
	claimed := func(s store.Store, k store.Key, _ store.Fingerprint) error {
		_, err := contract.Single(s).Claim(context.Background(), request(k))
		return err
	}
	for name, c := range map[string]struct {
		doneBefore bool
		options    layeredstore.Options
		learn      func(store.Store, store.Key, store.Fingerprint) error
	}{
		"a complete":                    {learn: complete},
		"a second complete":             {learn: complete, doneBefore: true},
		"a claim":                       {learn: claimed, doneBefore: true},
		"a transaction":                 {learn: transacted},
		"the read before a transaction": {learn: transacted, doneBefore: true},
		"a transaction on a done key":   {learn: transacted, doneBefore: true, options: layeredstore.Options{Filter: new(seen)}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x := &index{Store: memory(t)}
				k := newKey()
				sent := store.Fingerprint(recorded)
				s := layered(t, x, opaque{memory(t)}, c.options)
				var err error
				if c.doneBefore {
					sent = other
					err = complete(x, k, recorded)
				}
				if err := errors.Join(err, c.learn(s, k, sent), s.Wait(t.Context())); err != nil {
					t.Fatal(err)
				}
				byClaim, errClaim := contract.Single(s).Claim(t.Context(), request(k))
				byTx, errTx := transact(s, k, other)
				want := store.ClaimResult{State: store.Done, Fingerprint: recorded}
				if err := errors.Join(errClaim, errTx); err != nil || byClaim != want || byTx != want || gauge.Value(s, "recent_known_total") != 2 {
					t.Errorf("got %+v, %+v, %v and %+v; want %+v twice from the cache", byClaim, byTx, err, s.Gauges(), want)
				}
			})
		})
	}
}

// rounding is a cache that takes a write as late as it may, and keeps it a second longer than asked.
type rounding struct{ store.Store }

func (r rounding) Settle(ctx context.Context, settlements []store.Settlement) {
	time.Sleep(249 * time.Millisecond)
	for i := range settlements {
		settlements[i].Retention += time.Second
	}
	r.Store.Settle(ctx, settlements)
}

func TestACacheThatRoundsUpEndsBeforeTheIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := layered(t, &index{Store: memory(t)}, rounding{memory(t)}, layeredstore.Options{})
		for retention := time.Second; retention < 4*time.Second; retention += 100 * time.Millisecond {
			k := newKey()
			if _, err := contract.Single(s).Complete(t.Context(), k, store.NewOwner(), retention); err != nil {
				t.Fatal(err)
			}
			time.Sleep(retention)
			wantState(t, s, k, store.Claimed)
		}
	})
}
