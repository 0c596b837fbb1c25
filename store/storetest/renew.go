package storetest

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var renewCases = []testCase{{
	Name: "a renewal starts the stored lease anew",
	Rule: 7,
	Why:  "a duplicate would run beside a handler that takes longer than one lease",
	run: func(x *tester) {
		k, a := x.claimKey("renew")
		x.wait(x.h.Unit)
		from := time.Now()
		x.renew(k, a, nil)
		x.wantLeaseLeft(k, long, from, time.Now())
	},
}, {
	Name: "a renewal answers each claim in its place",
	Rule: 5,
	Why:  "one lost claim among many would cancel another message's handler",
	run: func(x *tester) {
		a := store.NewOwner()
		b := store.NewOwner()
		c := store.NewOwner()
		x.wantClaimed(x.request(x.key("1"), a))
		x.wantClaimed(x.request(x.key("2"), b))
		x.release(x.key("2"), b, true, nil)
		x.wantClaimed(x.request(x.key("3"), c))
		x.renewAll([]store.Renewal{
			{Key: x.key("1"), Owner: a}, {Key: x.key("2"), Owner: b}, {Key: x.key("3"), Owner: c}, {Key: x.key("4"), Owner: c},
		}, nil, store.ErrNotOwner, nil, store.ErrNotOwner)
		x.renewAll(nil)
	},
}, {
	Name: "an expired claim that nobody took over is renewed",
	Rule: 5,
	Why:  "a pause of the process would cancel handlers although nobody else wants their keys",
	run: func(x *tester) {
		k, a := x.claimAndExpire("overdue")
		from := time.Now()
		x.renew(k, a, nil)
		x.takeOver(x.request(k, store.NewOwner()))
		x.wantElapsed(from, x.h.Unit)
	},
}, {
	Name: "a claim that was taken over is not renewed",
	Rule: 5,
	Why:  "the first handler would go on beside the second without being told",
	run: func(x *tester) {
		k := x.key("taken over")
		a := store.NewOwner()
		x.wantClaimed(x.shortClaim(k, a))
		from := time.Now()
		x.takeOver(x.request(k, store.NewOwner()))
		to := time.Now()
		x.wait(x.h.Unit)
		x.renew(k, a, store.ErrNotOwner)
		x.wantLeaseLeft(k, long, from, to)
	},
}, {
	Name: "a released claim is not renewed",
	Rule: 5,
	Why:  "a renewal that was under way would hold a key that its owner has given back",
	run: func(x *tester) {
		k, a := x.claimKey("released")
		x.release(k, a, true, nil)
		x.renew(k, a, store.ErrNotOwner)
		x.wantClaimed(x.request(k, store.NewOwner()))
	},
}, {
	Name: "a completed claim is not renewed",
	Rule: 6,
	Why:  "a renewal that was under way would turn done back into in flight",
	run: func(x *tester) {
		k, a := x.claimKey("completed")
		x.complete(k, a, long, store.Completed)
		x.renew(k, a, store.ErrNotOwner)
		x.wantState(x.request(k, store.NewOwner()), store.Done)
	},
}, {
	Name: "a renewal without a record is refused and leaves the key free",
	Rule: 5,
	Why:  "an owner must learn that its record was lost",
	run: func(x *tester) {
		k := x.key("absent")
		x.renew(k, store.NewOwner(), store.ErrNotOwner)
		x.wantAttempt(x.request(k, store.NewOwner()), 1)
	},
}}
