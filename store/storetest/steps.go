package storetest

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// These steps have versions 1 and 2. Their data starts with the digits 99 and 1, so a store that reads more than
// eight digits as the version puts them in the wrong order.
const (
	firstSteps  store.Steps = "0000000199 first"
	secondSteps store.Steps = "000000021 second"
)

var stepCases = []testCase{{
	Name: "the owner loads the steps that it saved last, byte for byte, and may repeat a save",
	Why:  "a retry would get a corrupted result, or another key's steps",
	run: func(x *tester) {
		k, a := x.claimKey("bytes")
		x.wantSteps(k, a, "")
		largest := strings.Repeat("\xff'\x00\\", store.MaxSteps)[:store.MaxSteps-len(store.NewSteps(1, ""))]
		for _, steps := range []store.Steps{
			firstSteps, secondSteps, store.NewSteps(8, "\x00\t\r\n:|,%s\"é😀\xc3 "),
			store.NewSteps(9, largest), store.NewSteps(10, ""), store.NewSteps(99_999_999, "0"),
		} {
			x.saveSteps(k, a, steps, nil)
			x.saveSteps(k, a, steps, nil)
			x.wantSteps(k, a, steps)
		}
		for _, other := range append(x.unusualKeys(), x.key("Bytes"), x.key("bytes ")) {
			x.claimWithSteps(x.request(other, a))
			x.wantSteps(other, a, firstSteps)
		}
	},
}, {
	Name: "the save with the highest version wins, regardless of arrival order",
	Why:  "a delayed save would erase a later step, which would then run again",
	run: func(x *tester) {
		k, a := x.claimKey("delayed")
		var all sync.WaitGroup
		for i := range contenders {
			all.Go(func() { _ = x.store.SaveSteps(x.ctx, k, a, store.NewSteps(contenders-i, "")) }) // some are rejected
		}
		all.Wait()
		x.saveSteps(k, a, firstSteps, store.ErrNotOwner)
		x.wantSteps(k, a, store.NewSteps(contenders, ""))
	},
}, {
	Name: "later claims do not shorten the retention of a dead letter's steps",
	Rule: 11,
	Why:  "after a duplicate has failed, the steps would expire early, and a replay would run them again",
	run: func(x *tester) {
		k, a := x.claimWithSteps(x.request(x.key("kept"), store.NewOwner().For(1)))
		x.deadLetter(k, a, long, nil)
		for range 2 {
			duplicate := x.request(k, store.NewOwner().For(2))
			duplicate.AttemptRetention = x.h.Unit
			x.wantClaimed(duplicate)
			x.release(k, duplicate.Owner, true, nil)
		}
		x.wait(2 * x.h.Unit)
		replay := x.request(k, store.NewOwner())
		x.wantClaimed(replay)
		x.wantSteps(k, replay.Owner, firstSteps)
	},
}, {
	Name: "different steps with the same version are rejected",
	Why:  "an old owner revived by a delayed claim would overwrite its successor's steps and commit a step twice",
	run: func(x *tester) {
		k, a := x.claimKey("same version")
		saved := store.NewSteps(1, "b")
		x.saveSteps(k, a, saved, nil)
		for _, data := range []string{"", "a", "c", "B", "b "} {
			x.saveSteps(k, a, store.NewSteps(1, data), store.ErrNotOwner)
		}
		x.wantSteps(k, a, saved)
	},
}, {
	Name: "only the owner saves and loads steps, even after its lease expires, until the key is taken over",
	Rule: 5,
	Why:  "a previous owner would overwrite the current owner's steps, or a slow step would run again",
	run: func(x *tester) {
		k, a := x.claimAndExpire("owner only")
		x.rejectsSteps(k, store.NewOwner())
		x.saveSteps(k, a, firstSteps, nil)
		x.wantSteps(k, a, firstSteps)
		b := store.NewOwner()
		x.takeOver(x.request(k, b))
		x.rejectsSteps(k, a)
		x.wantSteps(k, b, firstSteps)
		absent := wantRecord{Key: x.key("absent"), Owner: a}
		for _, r := range []wantRecord{
			absent, x.makeReleased(x.key("released"), true), x.makeDone(x.key("done")), x.makeDead(x.key("dead")),
		} {
			x.rejectsSteps(r.Key, r.Owner)
		}
	},
}, {
	Name: "steps survive renewals, repeated claims, releases, takeovers and dead letters",
	Rule: 11,
	Why:  "a retry or a replayed dead letter would run a finished step again",
	run: func(x *tester) {
		k, a := x.claimWithSteps(x.request(x.key("kept"), store.NewOwner().For(1)))
		x.renew(k, a, nil)
		x.fencingToken(k, a)
		x.wantState(x.request(k, store.NewOwner()), store.Busy)
		x.wantClaimed(x.shortClaim(k, a))
		for i, end := range []func(){
			func() {}, // the lease expires
			func() { x.release(k, a, true, nil) },
			func() { x.release(k, a, false, nil) },
			func() { x.deadLetter(k, a, long, nil) },
		} {
			end()
			a = store.NewOwner().For(uint64(i + 2))
			x.takeOver(x.request(k, a))
			x.wantSteps(k, a, firstSteps)
		}
	},
}, {
	Name: "steps are removed when their record expires",
	Rule: 11,
	Why:  "a key that is reused much later would skip its steps",
	run: func(x *tester) {
		r := store.Claim{Key: x.key("expired"), Owner: store.NewOwner(), Lease: long, AttemptRetention: x.h.Unit}
		k, a := x.claimWithSteps(r)
		r.Lease = x.h.Unit
		x.wantClaimed(r)
		dead, _ := x.claimWithSteps(x.request(x.key("dead"), a))
		x.deadLetter(dead, a, x.h.Unit, nil)
		x.wait(3 * x.h.Unit)
		x.rejectsSteps(k, a)
		x.claimWithSteps(x.request(k, store.NewOwner()))
		x.claimWithSteps(x.request(dead, store.NewOwner()))
	},
}, {
	Name:  "a save changes nothing but the steps, which Get shows and Scan does not",
	Why:   "a stuck handler that keeps saving steps would keep its claim, or an operator would not see what has run",
	needs: needScan,
	run: func(x *tester) {
		want := x.makeRunning(x.key("shown"))
		want.FencingToken = x.fencingToken(want.Key, want.Owner)
		want.Steps = firstSteps
		x.wait(x.h.Unit)
		x.saveSteps(want.Key, want.Owner, firstSteps, nil)
		x.wantGet(want)
		want.Steps = ""
		x.wantScan(store.Query{Application: x.app, Limit: 100}, want)
	},
}, {
	Name: "a dead letter shows its steps until the key is forgotten or completed by any owner",
	Rule: 11,
	Why:  "done records would keep up to 16 kB each, or a forgotten key would skip its steps",
	run: func(x *tester) {
		k, a := x.claimWithSteps(x.request(x.key("ended"), store.NewOwner()))
		x.deadLetter(k, a, long, nil)
		x.wantShownSteps(k, firstSteps)
		x.forget(k, nil)
		_, a = x.claimWithSteps(x.request(k, store.NewOwner()))
		x.complete(k, a, long, store.Completed)
		x.wantShownSteps(k, "")
		k, _ = x.claimWithSteps(x.request(x.key("late"), a))
		x.complete(k, store.NewOwner(), long, store.Late)
		x.wantShownSteps(k, "")
	},
}, {
	Name:  "steps are removed when a transaction completes their key",
	Rule:  11,
	Why:   "done records would keep up to 16 kB each",
	needs: needTransactor,
	run: func(x *tester) {
		k, a := x.claimWithSteps(x.request(x.key("order"), store.NewOwner()))
		x.release(k, a, true, nil)
		x.wantTransact(k, store.Claimed)
		x.wantShownSteps(k, "")
	},
}, {
	Name:  "a step's transaction saves as SaveSteps does, unless its function fails",
	Why:   "a step would be skipped although its data was rolled back, or two owners would both commit it",
	needs: needTransactor,
	run: func(x *tester) {
		k := x.key("order")
		a := store.NewOwner()
		failure := errors.New("no stock")
		from := time.Now()
		x.wantClaimed(x.request(k, a))
		to := time.Now()
		x.wait(x.h.Unit)
		x.wantError("step transaction", transactStep(x.ctx, x.store, k, a, secondSteps, nil), nil)
		x.wantError("a lower version", transactStep(x.ctx, x.store, k, a, firstSteps, nil), store.ErrNotOwner)
		x.wantError("the same version", transactStep(x.ctx, x.store, k, a, secondSteps+"!", nil), store.ErrNotOwner)
		x.wantError("no version", transactStep(x.ctx, x.store, k, a, "text", nil), store.ErrInvalid)
		x.wantError("no steps", transactStep(x.ctx, x.store, k, a, "", nil), nil)
		x.wantError("no steps and no claim", transactStep(x.ctx, x.store, k, store.NewOwner(), "", nil), nil)
		//nolint:errorlint // The store must return it unwrapped.
		if err := transactStep(x.ctx, x.store, k, a, store.NewSteps(3, ""), failure); err != failure {
			x.failf("step transaction: got error %v, want the function's error", err)
		}
		x.wantSteps(k, a, secondSteps)
		x.wantLeaseLeft(k, long, from, to)
	},
}}

// claimWithSteps sends a claim, expects it to be granted without steps, and saves firstSteps.
func (x *tester) claimWithSteps(r store.Claim) (store.Key, store.Owner) {
	x.wantClaimed(r)
	x.wantSteps(r.Key, r.Owner, "")
	x.saveSteps(r.Key, r.Owner, firstSteps, nil)
	return r.Key, r.Owner
}

func (x *tester) saveSteps(k store.Key, t store.Owner, steps store.Steps, want error) {
	x.wantError("save steps", x.store.SaveSteps(x.ctx, k, t, steps), want)
}

func (x *tester) wantSteps(k store.Key, t store.Owner, want store.Steps) {
	got, err := x.store.LoadSteps(x.ctx, k, t)
	if !x.failed("load steps", err) && got != want {
		x.failf("load steps: got %.50q (%d bytes), want %.50q (%d bytes)", got, len(got), want, len(want))
	}
}

func (x *tester) wantShownSteps(k store.Key, want store.Steps) {
	got, err := x.store.Get(x.ctx, k)
	if !x.failed("get", err) && got.Steps != want {
		x.failf("get: got steps %q of a key that is %v, want %q", got.Steps, got.Status, want)
	}
}

// rejectsSteps checks that the store returns ErrNotOwner when t tries to save or load the steps of k.
func (x *tester) rejectsSteps(k store.Key, t store.Owner) {
	everyStepCall(x.ctx, x.store, k, t, func(op string, err error) { x.wantError(op, err, store.ErrNotOwner) })
}

// everyStepCall makes each step-related call that s supports, and passes its name and its error to check.
func everyStepCall(ctx context.Context, s store.Store, k store.Key, t store.Owner, check func(string, error)) {
	check("save steps", s.SaveSteps(ctx, k, t, secondSteps))
	_, err := s.LoadSteps(ctx, k, t)
	check("load steps", err)
	if _, ok := store.As[store.Transactor](s); ok {
		check("step transaction", transactStep(ctx, s, k, t, secondSteps, nil))
	}
}

// transactStep calls TransactStep with a function that only returns steps and err.
func transactStep(ctx context.Context, s store.Store, k store.Key, t store.Owner, steps store.Steps, err error) error {
	transactor, _ := store.As[store.Transactor](s) // The caller has checked that s is a Transactor.
	return transactor.TransactStep(ctx, k, t, func(context.Context, *sql.Tx) (store.Steps, error) { return steps, err })
}
