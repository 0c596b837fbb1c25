package mysqlstore_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

func TestOnlyTemporaryFailuresAreRetried(t *testing.T) {
	t.Parallel()
	for _, keys := range []int{1, 2} {
		for name, c := range map[string]struct {
			replies []any
			tries   int
			want    failure
		}{
			"a temporary error passes":           {[]any{errBusyServer, keys}, 2, failure{}},
			"a temporary error stays":            {[]any{errBusyServer}, 4, notApplied(errBusyServer)},
			"each try survives eight deadlocks":  {[]any{errDeadlock}, 4 * 9, notApplied(errDeadlock)},
			"the first try may have written":     {[]any{errKilled, errDiskFull}, 2, maybeApplied(errDiskFull)},
			"a permanent error follows that try": {[]any{errKilled, errNoTable}, 2, notRetryable(errNoTable)},
			"no reply comes":                     {[]any{silence{}}, 1, maybeApplied(context.DeadlineExceeded)},
		} {
			onFake(t, fmt.Sprint(name, ", ", keys), script{sqlInsert: c.replies}, func(t *testing.T, f *fakeServer) {
				wantFailure(t, f.claim(within(t, ample), keys), c.want)
				f.wantSent(sqlInsert, c.tries)
			})
		}
	}
}

func TestADeadlineEndsTheRetries(t *testing.T) {
	t.Parallel()
	for _, keys := range []int{1, 2} {
		onFake(t, "before the first try", nil, func(t *testing.T, f *fakeServer) {
			wantFailure(t, f.claim(within(t, 0), keys), notApplied(context.DeadlineExceeded))
			f.wantSent("", 0)
		})
		onFake(t, "in the delay", script{sqlInsert: {errBusyServer}}, func(t *testing.T, f *fakeServer) {
			wantFailure(t, f.claim(within(t, time.Millisecond/2), keys), notApplied(errBusyServer))
			f.wantSent(sqlInsert, 1)
		})
		onFake(t, "in the second try", script{sqlInsert: {errBusyServer, silence{}}}, func(t *testing.T, f *fakeServer) {
			wantMentions(t, f.claim(within(t, time.Second/2), keys), "claim", "deadline exceeded, after an earlier error: error 1040")
		})
	}
	onFake(t, "after a deadlock", script{sqlInsert: {errDeadlock}}, func(t *testing.T, f *fakeServer) {
		wantFailure(t, f.claim(within(t, time.Millisecond/2), 2), notApplied(errDeadlock))
		wantFailure(t, f.transact(within(t, time.Millisecond/2), nil), notApplied(errDeadlock))
		f.wantSent(sqlInsert, 2)
	})
}

func TestSingleCallsQueueBehindASlowStatement(t *testing.T) {
	t.Parallel()
	const brief = mysqlstore.Overdue / 4
	occupy := func(t *testing.T, f *fakeServer) {
		for range 2 {
			go f.claim(within(t, time.Second), 1)
			synctest.Wait()
		}
	}
	slow := script{sqlInsert: {silence{}}, sqlSave: {errKilled}}
	onFake(t, "a call that gives up is not applied", slow, func(t *testing.T, f *fakeServer) {
		occupy(t, f)
		wantFailure(t, f.claim(within(t, brief), 1), notApplied(context.DeadlineExceeded))
	})
	onFake(t, "a retry that gives up remembers its first try", slow, func(t *testing.T, f *fakeServer) {
		done := make(chan error)
		go func() { done <- f.s.SaveSteps(within(t, brief), newKey(), store.NewOwner(), store.NewSteps(1, "a")) }()
		synctest.Wait()
		occupy(t, f)
		wantFailure(t, <-done, maybeApplied(context.DeadlineExceeded))
	})
	onFake(t, "a renewal does not queue", slow, func(t *testing.T, f *fakeServer) {
		occupy(t, f)
		wantFailure(t, contract.Single(f.s).Renew(within(t, brief), newKey(), store.NewOwner()), failure{})
	})
}

func TestAFinishedBatchFreesItsSlotsImmediately(t *testing.T) {
	t.Parallel()
	onFake(t, "large claims", script{sqlInsert: {16}}, func(t *testing.T, f *fakeServer) {
		for range 10 {
			wantFailure(t, f.claim(within(t, time.Millisecond), 16), failure{})
		}
	})
}

func TestABatchIsSplitOnlyIfOneRowMayHaveFailedIt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		replies []any
		want    [5]error
	}{
		"in halves after a bad value": {[]any{errTooLong, 3, errTooLong, errTooLong, 1}, [5]error{3: errTooLong}},
		"singly after a lock wait":    {[]any{errLockWait, 1, errDiskFull, 1, 1, 1}, [5]error{1: errDiskFull}},
		"singly for safe updates":     {[]any{&mysql.MySQLError{Number: 1175}, 1, 1, 1, 1, 1}, [5]error{}},
		"not for a missing table":     {[]any{errNoTable}, [5]error(slices.Repeat([]error{errNoTable}, 5))},
	} {
		onFake(t, name, script{sqlComplete: c.replies}, func(t *testing.T, f *fakeServer) {
			ends := completesOf(requests(risingKeys(0, 5, 1)))
			slices.Reverse(ends) // The store must sort them.
			f.s.Settle(t.Context(), ends)
			slices.Reverse(ends)
			for i, got := range ends {
				if !errors.Is(got.Err, c.want[i]) || (got.Result == store.Completed) != (got.Err == nil) {
					t.Errorf("key %d: got %v, %v, want the error %v", i, got.Result, got.Err, c.want[i])
				}
			}
			f.wantSent(sqlComplete, len(c.replies))
		})
	}
	for _, err := range []error{errTooLong, errLockWait} {
		onFake(t, "the parts still read their rows", script{"UPDATE": {err, 0}}, func(t *testing.T, f *fakeServer) {
			held := renewals(requests(newKeys(2)))
			f.s.Renew(t.Context(), held)
			if held[0].Err != store.ErrNotOwner || held[1].Err != store.ErrNotOwner {
				t.Errorf("got %v and %v, want ErrNotOwner twice", held[0].Err, held[1].Err)
			}
		})
	}
}

func TestACallGivesUpIfOthersKeepChangingItsRecord(t *testing.T) {
	t.Parallel()
	onFake(t, "a claim", script{sqlInsert: {0}}, func(t *testing.T, f *fakeServer) {
		wantFailure(t, f.claim(t.Context(), 1), notApplied(mysqlstore.ErrContention))
		f.wantSent(sqlInsert, 4*32)
	})
	onFake(t, "a transaction", script{sqlInsert: {errDuplicate, 0}}, func(t *testing.T, f *fakeServer) {
		wantFailure(t, f.transact(t.Context(), nil), notApplied(mysqlstore.ErrContention))
		f.wantSent(sqlInsert, 32)
	})
}

func TestClaimsReadFirstOnlyDuringAReplay(t *testing.T) {
	t.Parallel()
	onFake(t, "single claims", nil, func(t *testing.T, f *fakeServer) {
		k := newKey()
		done := doneRow(k, store.NewOwner(), 2000)
		for _, inserts := range []int{1, 1, 0, 0} {
			f.play(script{sqlInsert: {errDuplicate}, sqlRead: {done}})
			wantState(t, f.s, k, store.Done)
			f.wantSent(sqlInsert, inserts)
			completes(t, f.s, newKey(), store.NewOwner(), time.Hour, store.Completed)
		}
		for _, reads := range []int{1, 0} {
			f.play(nil)
			wantState(t, f.s, newKey(), store.Claimed)
			f.wantSent(sqlRead, reads)
		}
	})
}

func TestTheNamesOfScopesAreReadOnceAMinute(t *testing.T) {
	t.Parallel()
	onFake(t, "by calls that may insert", nil, func(t *testing.T, f *fakeServer) {
		completes(t, f.s, newKey(), store.NewOwner(), time.Hour, store.Completed)
		time.Sleep(time.Minute - 1)
		wantFailure(t, f.claim(t.Context(), 1), failure{})
		time.Sleep(time.Nanosecond)
		f.s.Renew(t.Context(), renewals(requests(newKeys(1))))
		f.wantSent(sqlScopes, 1)

		f.play(script{sqlScopes: {silence{}, resultSet{}}})
		done := make(chan error)
		go func() { done <- f.claim(within(t, time.Second), 2) }()
		synctest.Wait()
		wantFailure(t, f.claim(t.Context(), 1), failure{})
		f.wantSent(sqlScopes, 1) // One reader is enough.
		wantMentions(t, <-done, "deadline exceeded")
		wantFailure(t, f.claim(t.Context(), 1), failure{})
		f.wantSent(sqlScopes, 2)
	})
}

// doneRow is the row of a done key at the time 1000, with a retention of 1000.
func doneRow(k store.Key, owner store.Owner, expiry int64) resultSet {
	return resultSet{{mysqlstore.ScopeOf(k), k.Tag, k.ID, "CONSUMED", owner[:], 1, 0, 0, 1000, 0, 0, expiry, 1000, false}}
}

func TestARetryThatSucceedsForgetsTheFirstError(t *testing.T) {
	t.Parallel()
	replies := script{"UPDATE `": {errKilled, 1, errKilled, 1}}
	onFake(t, "with and without the batcher", replies, func(t *testing.T, f *fakeServer) {
		completes(t, f.s, newKey(), store.NewOwner(), time.Hour, store.Completed)
		wantFailure(t, contract.Single(f.s).Renew(t.Context(), newKey(), store.NewOwner()), failure{})
	})
}

func TestACompleteThatReadsAgainReportsWhoHasWritten(t *testing.T) {
	t.Parallel()
	k := newKey()
	owner := store.NewOwner()
	for want, writer := range map[store.CompleteResult]store.Owner{
		store.Recreated: owner, store.CompletedByOther: store.NewOwner(),
	} {
		replies := script{sqlComplete: {0}, sqlInsert: {errKilled}, sqlRead: {resultSet{}, doneRow(k, writer, 2000)}}
		onFake(t, want.String(), replies, func(t *testing.T, f *fakeServer) {
			completes(t, f.s, k, owner, time.Hour, want)
		})
	}
	replies := script{sqlComplete: {0}, sqlRead: {doneRow(k, owner, 2000)}}
	onFake(t, "a result from an earlier use is ignored", replies, func(t *testing.T, f *fakeServer) {
		ends := []store.Settlement{{Key: k, Owner: owner, End: store.Complete, Retention: time.Hour, Result: store.Late}}
		if got := settleMany(t.Context(), f.s, ends)[0]; got.Result != store.Completed {
			t.Errorf("got %v, %v, want Completed", got.Result, got.Err)
		}
	})
}
