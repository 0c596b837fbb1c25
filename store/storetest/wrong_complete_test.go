package storetest_test

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var wrongCompletes = []wrong{{
	mistake: "lets the owner of a done key claim it again",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			if rec.state == done && rec.token == r.Owner {
				return grant(rec, r, rec.attempt), nil
			}
			return claim(rec, r)
		}
	},
	caught: []string{
		"a completed key is done for every owner ID",
	},
}, {
	mistake: "keeps done for ever",
	change: func(s *reference) {
		s.complete = func(rec *record, t store.Owner, retention time.Duration) (store.CompleteResult, error) {
			found, err := complete(rec, t, retention)
			rec.expires = time.Time{}
			return found, err
		}
	},
	caught: []string{
		"done ends with its retention",
		"every step leaves a record with an expiry",
		"the next step after a record lost its expiry gives it one",
		"a done key that lost its expiry stays done, and the next complete gives it one",
		"a batch remembers each completion for its own retention",
		"get shows each kind of record as it is, and changes nothing",
		"get finds no record where there is none, or only an expired one",
		"get shows every key byte for byte, and of long parts the digest",
		"there is nothing to forget where there is no record, or only an expired one",
		"the pages of a scan show every record exactly once",
		"a scan shows each record as it is",
		"records that stay are shown exactly once although others come and go between pages",
		"a scan does not show what has expired",
		"a scan shows every key byte for byte, and of long parts the digest",
		"a scan of one application shows no other's records, and one of all shows all",
		"a scan by status shows the records in it and no others",
		"a sweep removes what has expired",
		"a sweep removes no more than its limit and counts what it removed",
		"of many concurrent claims beside sweeps exactly one is granted",
		"look-up tells which keys are done and for how long, each in its place",
		"look-up changes nothing",
		"look-up calls no expired key done",
	},
}, {
	mistake: "lets copies move the end of done",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			if rec.state == done {
				rec.arm()
			}
			return claim(rec, r)
		}
	},
	caught: []string{
		"duplicates do not move the end of done",
	},
}, {
	mistake: "keeps done for the last keep it was given",
	change: func(s *reference) {
		s.complete = func(rec *record, t store.Owner, retention time.Duration) (store.CompleteResult, error) {
			rec.retention = 0
			return complete(rec, t, retention)
		}
	},
	caught: []string{
		"a second complete tells who completed first, and does not shorten done",
	},
}, {
	mistake: "keeps done for the first retention it was given",
	change: func(s *reference) {
		s.complete = func(rec *record, t store.Owner, retention time.Duration) (store.CompleteResult, error) {
			before := *rec
			found, err := complete(rec, t, retention)
			if before.state == done && !before.expires.IsZero() {
				rec.expires = before.expires
			}
			return found, err
		}
	},
	caught: []string{
		"a longer second complete prolongs done",
	},
}, {
	mistake: "does not know its own completion again",
	change: func(s *reference) {
		s.complete = func(rec *record, t store.Owner, retention time.Duration) (store.CompleteResult, error) {
			if rec.state == done {
				rec.token = store.Owner{}
			}
			return complete(rec, t, retention)
		}
	},
	caught: []string{
		"an answer leaves nothing of the one that its element had before",
		"a second complete tells who completed first, and does not shorten done",
		"concurrent calls with lost replies and repeats look as if they had happened one after the other",
	},
}, {
	mistake: "takes every completion for its own",
	change: func(s *reference) {
		s.complete = func(rec *record, t store.Owner, retention time.Duration) (store.CompleteResult, error) {
			if rec.state == done {
				rec.token = t
			}
			return complete(rec, t, retention)
		}
	},
	caught: []string{
		"a second complete tells who completed first, and does not shorten done",
		"a done key that lost its expiry stays done, and the next complete gives it one",
		"a batch of settlements answers each in its place",
		"concurrent calls look as if they had happened one after the other",
		"concurrent calls with lost replies and repeats look as if they had happened one after the other",
	},
}, {
	mistake: "lets only the owner complete",
	change: func(s *reference) {
		s.complete = func(rec *record, t store.Owner, retention time.Duration) (store.CompleteResult, error) {
			if mine := rec.token == t && rec.state != givenBack; !mine && rec.state != garbage && rec.state != list {
				return 0, store.ErrNotOwner
			}
			return complete(rec, t, retention)
		}
	},
	caught: []string{
		"a second complete tells who completed first, and does not shorten done",
		"a longer second complete prolongs done",
		"completing after a take-over answers late and makes the key done",
		"completing after a release answers late and makes the key done",
		"completing without a record answers recreated and makes the key done",
		"every step leaves a record with an expiry",
		"the next step after a record lost its expiry gives it one",
		"a done key that lost its expiry stays done, and the next complete gives it one",
		"a batch of settlements answers each in its place",
		"concurrent calls look as if they had happened one after the other",
		"concurrent calls with lost replies and repeats look as if they had happened one after the other",
	},
}, {
	mistake: "does not complete a key that was released",
	change: func(s *reference) {
		s.complete = func(rec *record, t store.Owner, retention time.Duration) (store.CompleteResult, error) {
			if rec.state == givenBack {
				return store.Late, nil
			}
			return complete(rec, t, retention)
		}
	},
	caught: []string{
		"completing after a release answers late and makes the key done",
		"concurrent calls look as if they had happened one after the other",
		"concurrent calls with lost replies and repeats look as if they had happened one after the other",
	},
}, {
	mistake: "does not complete a key without a record",
	change: func(s *reference) {
		s.complete = func(rec *record, t store.Owner, retention time.Duration) (store.CompleteResult, error) {
			if rec.state == "" {
				return store.Recreated, nil
			}
			return complete(rec, t, retention)
		}
	},
	caught: []string{
		"completing without a record answers recreated and makes the key done",
		"a batch of settlements answers each in its place",
	},
}, {
	mistake: "leaves a dead-lettered key dead-lettered when it completes",
	change: func(s *reference) {
		s.complete = func(rec *record, t store.Owner, retention time.Duration) (store.CompleteResult, error) {
			if rec.state == parked {
				return store.Late, nil
			}
			return complete(rec, t, retention)
		}
	},
	caught: []string{
		"completing a dead-lettered key answers late and makes the key done",
	},
}, {
	mistake: "takes an expired claim for nobody's when it completes",
	change: func(s *reference) {
		s.complete = func(rec *record, t store.Owner, retention time.Duration) (store.CompleteResult, error) {
			if rec.lapsed() {
				rec.token = store.Owner{}
			}
			return complete(rec, t, retention)
		}
	},
	caught: []string{
		"an expired claim that nobody took over completes as its owner's",
	},
}, {
	mistake: "lets a stale owner's release delete what is done",
	change: func(s *reference) {
		s.release = func(rec *record, t store.Owner, ran bool) error {
			if rec.state == done {
				*rec = record{}
				return store.ErrNotOwner
			}
			return release(rec, t, ran)
		}
	},
	caught: []string{
		"completing after a take-over answers late and makes the key done",
		"a stale owner's release does not undo done",
		"concurrent calls look as if they had happened one after the other",
		"concurrent calls with lost replies and repeats look as if they had happened one after the other",
	},
}}
