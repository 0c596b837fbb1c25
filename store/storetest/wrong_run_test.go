package storetest_test

import "github.com/rocketmq-dedup/rocketmq-dedup-go/store"

var wrongRuns = []wrong{{
	mistake: "puts no run on record when a claim is released",
	change: func(s *reference) {
		s.release = func(rec *record, t store.Owner, ran bool) error {
			before := rec.runs
			err := release(rec, t, ran)
			rec.runs = before
			return err
		}
	},
	caught: []string{
		"a run is on record when its claim is released after it",
		"a key that was dead-lettered for one message is granted to another, as the next attempt and with no run on record",
		"a batch of claims counts attempts and runs",
		"get shows each kind of record as it is, and changes nothing",
		"get shows the latest fencing token",
		"a scan shows each record as it is",
		"a scan by status shows the records in it and no others",
		"a scan for overdue claims shows those whose lease ended so long ago, and no others",
	},
}, {
	mistake: "takes a claim that ended without a word for a run",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			if rec.lapsed() && !rec.owned(r.Owner) {
				rec.runs++
			}
			return claim(rec, r)
		}
	},
	caught: []string{
		"a take-over counts as an attempt and as no run",
		"a batch of claims counts attempts and runs",
	},
}}
