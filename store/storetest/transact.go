package storetest

import (
	"context"
	"database/sql"
	"errors"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// These cases have no table for user data, so each driver's own tests check that such data is committed together
// with the record.
var transactCases = []testCase{{
	Name:  "a transaction marks its key done and runs its function once",
	Why:   "a message would be booked twice",
	needs: needTransactor,
	run: func(x *tester) {
		k := x.key("order")
		x.wantTransact(k, store.Claimed)
		x.wantTransact(k, store.Done)
		x.wantState(x.request(k, store.NewOwner()), store.Done)
		done := x.makeDone(x.key("by a claim")).Key
		x.wantTransact(done, store.Done)
	},
}, {
	Name:  "a transaction whose function fails leaves no record and returns its error unchanged",
	Why:   "the message would not run again, or the user's code could not tell why it failed",
	needs: needTransactor,
	run: func(x *tester) {
		k := x.key("order")
		failure := errors.New("no stock")
		_, err := x.transact(k, func(context.Context, *sql.Tx, int) error { return failure })
		if x.err == nil && err != failure { //nolint:errorlint // The store must return it unwrapped.
			x.failf("transact: got error %v, want the function's error", err)
		}
		x.wantAttempt(x.request(k, store.NewOwner()), 1)
	},
}, {
	Name:  "a transaction does not touch a key that is claimed or dead-lettered",
	Why:   "two consumers would work on one message",
	needs: needTransactor,
	run: func(x *tester) {
		held := x.key("held")
		dead := x.makeDead(x.key("dead-lettered")).Key
		x.wantClaimed(x.request(held, store.NewOwner()))
		if v := x.wantTransact(held, store.Busy); v.LeaseLeft <= 0 || v.LeaseLeft > long {
			x.failf("transact: got %v left of the claim, want up to %v", v.LeaseLeft, long)
		}
		x.wantTransact(dead, store.DeadLettered)
	},
}, {
	Name:  "a transaction takes over a key that was released or has expired, as the next attempt",
	Why:   "a message that failed without a transaction would wait until its record has expired",
	needs: needTransactor,
	run: func(x *tester) {
		expiring := x.makeExpiring(x.key("expired"))
		released := x.makeReleased(x.key("released"), true)
		x.wait(2 * x.h.Unit)
		for _, s := range []wantRecord{expiring, released} {
			if v := x.wantTransact(s.Key, store.Claimed); v.Attempt != 2 {
				x.failf("transact: got attempt %d, want attempt 2", v.Attempt)
			}
		}
	},
}, {
	Name:  "exactly one of many concurrent transactions on a key is committed",
	Why:   "duplicates that arrive together would all be booked",
	needs: needTransactor,
	run: func(x *tester) {
		k := x.key("order")
		var all sync.WaitGroup
		var committed atomic.Int32
		for range contenders {
			all.Go(func() {
				for {
					r := store.TxRequest{Key: k, Owner: store.NewOwner(), Retention: long}
					v, err := x.store.(store.Transactor).Transact(x.ctx, r, func(context.Context, *sql.Tx, int) error { return nil })
					if err == nil && v.State == store.Claimed {
						committed.Add(1)
					}
					if err != nil || v.State != store.Busy {
						return
					}
				}
			})
		}
		all.Wait()
		if n := committed.Load(); n != 1 {
			x.failf("%d of %d transactions were committed, want 1", n, contenders)
		}
	},
}, {
	Name:  "a forgotten key can be used in a transaction again",
	Why:   "an order that was undone manually could not be booked again",
	needs: needTransactor,
	run: func(x *tester) {
		k := x.key("order")
		x.wantTransact(k, store.Claimed)
		x.forget(k, nil)
		x.wantTransact(k, store.Claimed)
	},
}, {
	Name:  "a transaction rejects an invalid request",
	Rule:  7,
	Why:   "a caller's mistake would be booked under a key that other messages share",
	needs: needTransactor,
	run: func(x *tester) {
		for what, k := range invalidKeys(x.key("invalid")) {
			_, err := x.transact(k, func(context.Context, *sql.Tx, int) error { return nil })
			x.wantError("transact with "+what, err, store.ErrInvalid)
			_, err = x.transactBatch([]store.Key{k}, func(int) error { return nil })
			x.wantError("transact a batch with "+what, err, store.ErrInvalid)
		}
	},
}, {
	Name:  "a batch transaction runs only the new keys and marks them done",
	Why:   "a message would be booked twice, or a dead letter would run",
	needs: needBatches,
	run: func(x *tester) {
		held := x.key("held")
		x.wantClaimed(x.request(held, store.NewOwner()))
		keys := []store.Key{
			x.key("z"), x.makeDone(x.key("done")).Key, held, x.makeDead(x.key("dead")).Key,
			x.makeReleased(x.key("released"), true).Key, x.key("a"), x.key("z"),
		}
		want := []store.State{store.Claimed, store.Done, store.Busy, store.Busy, store.Busy, store.Claimed, store.Done}
		got, err := x.transactBatch(keys, func(int) error { return nil })
		if !x.failed("transact a batch", err) && !slices.Equal(got, want) {
			x.failf("transact a batch: got %v, want %v", got, want)
		}
		x.wantTransact(keys[0], store.Done)
		x.wantTransact(keys[5], store.Done)
		x.wantAttempt(x.request(keys[4], store.NewOwner()), 2)
	},
}, {
	Name:  "a failure rolls back a batch transaction for all its keys",
	Why:   "a message whose data is rolled back would count as done",
	needs: needBatches,
	run: func(x *tester) {
		keys := []store.Key{x.key("a"), x.key("b"), x.key("c")}
		results := []error{nil, errors.New("no stock"), nil}
		states, err := x.transactBatch(keys, func(i int) error { return results[i] })
		if x.err == nil && err != results[1] { //nolint:errorlint // The store must return it unwrapped.
			x.failf("transact a batch: got error %v, want the function's error", err)
		}
		for i, k := range keys {
			if states[i] != store.Claimed { // A key of another shard may have been committed before.
				x.wantAttempt(x.request(k, store.NewOwner()), 1)
			}
		}
	},
}, {
	Name:  "a function cannot commit the records of its batch",
	Why:   "the messages that the function has not reached would be lost",
	needs: needBatches,
	run: func(x *tester) {
		for _, statement := range []string{"COMMIT", "ROLLBACK"} {
			x.endBatch(statement, "succeeds", func() error { return nil })
			x.endBatch(statement, "fails", func() error { return errors.New("no stock") })
			x.endBatch(statement, "crashes", func() error { runtime.Goexit(); return nil })
		}
	},
}, {
	Name:  "concurrent batches with overlapping keys commit each key once",
	Why:   "two consumers would book the same orders during a rebalance",
	needs: needBatches,
	run: func(x *tester) {
		var keys []store.Key
		for i := range 8 {
			keys = append(keys, x.key(strconv.Itoa(i)))
		}
		var all sync.WaitGroup
		var runs atomic.Int32
		count := func(int) error {
			runs.Add(1)
			return nil
		}
		for i := range 4 { // A batch may fail at a locked key, so the last call below runs any keys that are left.
			all.Go(func() { _, _ = x.transactBatch(slices.Concat(keys[2*i+1:], keys[:2*i]), count) })
		}
		all.Wait()
		_, err := x.transactBatch(keys, count)
		if !x.failed("transact a batch", err) && int(runs.Load()) != len(keys) {
			x.failf("got %d runs for %d keys", runs.Load(), len(keys))
		}
	},
}}

// endBatch runs a batch whose function executes a statement that ends the transaction, and then calls next.
func (x *tester) endBatch(statement, name string, next func() error) {
	name = "sends " + statement + " and " + name
	requests := make([]store.TxRequest, 6)
	for i := range requests {
		requests[i] = store.TxRequest{Key: x.key(name + strconv.Itoa(i)), Owner: store.NewOwner(), Retention: long}
	}
	do := func(ctx context.Context, tx *sql.Tx, _ []int) error {
		if tx != nil { // A fake store may have no transaction.
			_, _ = tx.ExecContext(ctx, statement) // The store may reject it.
		}
		return next()
	}
	committed := false
	var call sync.WaitGroup
	call.Go(func() {
		_, err := x.store.(store.Transactor).TransactBatch(x.ctx, requests, do)
		committed = err == nil
	})
	call.Wait()
	if committed {
		x.wantTransact(requests[0].Key, store.Done)
		return
	}
	for _, r := range requests { // If the connection was closed, the server frees the locks a moment later.
		x.wantClaimedAfter(store.Busy, x.request(r.Key, store.NewOwner()))
	}
}

// transactBatch calls TransactBatch until no key is left out or a call fails. It returns the state of each key.
func (x *tester) transactBatch(keys []store.Key, do func(index int) error) ([]store.State, error) {
	states := make([]store.State, len(keys))
	for range keys {
		var requests []store.TxRequest
		var indexes, ran, claimed []int
		for i, k := range keys {
			if states[i] == 0 {
				requests = append(requests, store.TxRequest{Key: k, Owner: store.NewOwner(), Retention: long})
				indexes = append(indexes, i)
			}
		}
		if len(requests) == 0 {
			break
		}
		handler := func(_ context.Context, _ *sql.Tx, granted []int) error {
			if ran != nil || len(granted) == 0 {
				return errors.New("the function was called twice, or without a key")
			}
			ran = granted
			for _, n := range granted {
				if err := do(indexes[n]); err != nil {
					return err
				}
			}
			return nil
		}
		results, err := x.store.(store.Transactor).TransactBatch(x.ctx, requests, handler)
		if err != nil {
			return states, err
		}
		for n, v := range results {
			states[indexes[n]] = v.State
			if v.State == store.Claimed {
				claimed = append(claimed, n)
			}
		}
		if !slices.Equal(ran, claimed) {
			return states, errors.New("the function did not get exactly the claimed keys, in the order of the requests")
		}
	}
	return states, nil
}

func (x *tester) transact(k store.Key, do func(context.Context, *sql.Tx, int) error) (v store.ClaimResult, err error) {
	if x.err == nil {
		r := store.TxRequest{Key: k, Owner: store.NewOwner(), Retention: long}
		v, err = x.store.(store.Transactor).Transact(x.ctx, r, do)
	}
	return v, err
}

// wantTransact calls Transact and expects the given state. The transaction's function must run only if the state is
// Claimed.
func (x *tester) wantTransact(k store.Key, want store.State) store.ClaimResult {
	runs := 0
	v, err := x.transact(k, func(context.Context, *sql.Tx, int) error {
		runs++
		return nil
	})
	if !x.failed("transact", err) && (v.State != want || (runs == 1) != (want == store.Claimed)) {
		x.failf("transact: got %v and %d runs of the function, want %v", v.State, runs, want)
	}
	return v
}
