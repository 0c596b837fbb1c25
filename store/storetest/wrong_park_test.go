package storetest_test

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var wrongParks = []wrong{{
	mistake: "lets copies move the end of parked",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			v, err := claim(rec, r)
			if v.State == store.DeadLettered {
				rec.arm()
			}
			return v, err
		}
	},
	caught: []string{
		"a key that its owner parked is free again when its keep ends",
	},
}, {
	mistake: "lets the owner of a parked key claim it",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			if rec.state == parked && rec.token == r.Owner {
				return grant(rec, r, rec.attempt), nil
			}
			return claim(rec, r)
		}
	},
	caught: []string{
		"the owner parks its key for every token",
		"a key that was parked for one message is granted to another, as the next attempt and with no run on record",
	},
}, {
	mistake: "refuses a repeated park",
	change: func(s *reference) {
		s.park = func(rec *record, t store.Owner, keep time.Duration) error {
			if rec.state == parked {
				return store.ErrNotOwner
			}
			return park(rec, t, keep)
		}
	},
	caught: []string{
		"a repeated park is accepted",
	},
}, {
	mistake: "parks for ever when the owner parks",
	change: func(s *reference) {
		s.park = func(rec *record, t store.Owner, keep time.Duration) error {
			return park(rec, t, store.MaxDuration)
		}
	},
	caught: []string{
		"a key that its owner parked is free again when its keep ends",
		"get shows what was parked and until when",
		"get finds no record where there is none, or only an expired one",
		"get changes nothing",
		"there is nothing to forget where there is no record, or only an expired one",
		"a scan shows each record as it is",
		"a scan does not show what has expired",
		"a scan by status shows the records in it and no others",
		"a sweep removes what has expired",
		"a sweep removes no more than its limit and counts what it removed",
	},
}, {
	mistake: "parks for anybody",
	change: func(s *reference) {
		s.park = func(rec *record, t store.Owner, keep time.Duration) error {
			if rec.state == inFlight {
				t = rec.token
			}
			return park(rec, t, keep)
		}
	},
	caught: []string{
		"a park by anyone but the owner changes nothing",
	},
}, {
	mistake: "parks what is done",
	change: func(s *reference) {
		s.park = func(rec *record, t store.Owner, keep time.Duration) error {
			if rec.state == done {
				rec.become(parked, keep)
				return store.ErrNotOwner
			}
			return park(rec, t, keep)
		}
	},
	caught: []string{
		"a park by anyone but the owner changes nothing",
	},
}, {
	mistake: "releases parked keys to their owner",
	change: func(s *reference) {
		s.release = func(rec *record, t store.Owner, ran bool) error {
			if rec.state == parked && rec.token == t {
				rec.state = inFlight
			}
			return release(rec, t, ran)
		}
	},
	caught: []string{
		"a parked key is not its owner's any more",
	},
}, {
	mistake: "parks a key for every message",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			if rec.state == parked {
				return verdict(store.DeadLettered)
			}
			return claim(rec, r)
		}
	},
	caught: []string{
		"a key that was parked for one message is granted to another, as the next attempt and with no run on record",
		"a parked key that lost its expiry stays parked and is given one",
	},
}, {
	mistake: "holds the runs of a parked message against the next",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			before := rec.runs
			v, err := claim(rec, r)
			if v.State == store.Claimed {
				rec.runs, v.Runs = max(before, rec.runs), max(before, v.Runs)
			}
			return v, err
		}
	},
	caught: []string{
		"a key that was parked for one message is granted to another, as the next attempt and with no run on record",
	},
}}
