package storetest_test

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var wrongRecords = []wrong{{
	mistake: "judges a claim by the asker's lease",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			if rec.state == inFlight && !rec.expires.IsZero() {
				rec.until = rec.until.Add(r.Lease - rec.lease)
				rec.lease = r.Lease
			}
			return claim(rec, r)
		}
	},
	caught: []string{
		"a claim with NoTakeOver leaves an expired claim to its owner",
		"a take-over waits for the lease to end and no longer",
		"of many concurrent claims on an expired key exactly one is granted",
		"completing after a take-over answers late and makes the key done",
		"a stale owner's release does not undo done",
		"a release by an earlier owner or by an owner ID that never claimed changes nothing",
		"a dead letter by anyone but the owner changes nothing",
		"an expired claim that nobody took over is renewed",
		"a claim that was taken over is not renewed",
		"fencing tokens rise over a release and over a take-over",
		"a live claim is judged by its own lease and attempt retention",
		"an expired claim is judged by its own lease and attempt retention",
		"a claim in flight that lost its expiry is busy for its lease and then expires",
		"get shows each kind of record as it is, and changes nothing",
		"a scan shows each record as it is",
		"a sweep leaves alone what has not expired",
		"a batch of claims counts attempts and runs",
	},
}, {
	mistake: "judges a claim by the asker's attempt retention",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			if rec.state == inFlight && !rec.expires.IsZero() {
				rec.until = rec.expires.Add(-r.AttemptRetention)
			}
			return claim(rec, r)
		}
	},
	caught: []string{
		"a live claim is judged by its own lease and attempt retention",
		"an expired claim is judged by its own lease and attempt retention",
		"get shows each kind of record as it is, and changes nothing",
		"a claim in flight is not forgotten and loses nothing",
		"a scan shows each record as it is",
		"a sweep leaves alone what has not expired",
	},
}, {
	mistake: "remembers expired claims for ever",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			v, err := claim(rec, r)
			if v.State == store.Claimed {
				rec.expires = rec.expires.Add(store.MaxDuration)
			}
			return v, err
		}
	},
	caught: []string{
		"the memory of an expired claim ends with its attempt retention",
		"get shows each kind of record as it is, and changes nothing",
		"get shows the latest fencing token",
		"get finds no record where there is none, or only an expired one",
		"there is nothing to forget where there is no record, or only an expired one",
		"a scan shows each record as it is",
		"a scan does not show what has expired",
		"a scan by status shows the records in it and no others",
		"a scan for overdue claims shows those whose lease ended so long ago, and no others",
		"a sweep removes what has expired",
		"a sweep removes no more than its limit and counts what it removed",
	},
}, {
	mistake: "remembers released claims for their lease, too",
	change: func(s *reference) {
		s.release = func(rec *record, t store.Owner, ran bool) error {
			err := release(rec, t, ran)
			if err == nil {
				rec.expires = rec.expires.Add(rec.lease)
			}
			return err
		}
	},
	caught: []string{
		"the memory of a released claim ends with its attempt retention",
		"get shows each kind of record as it is, and changes nothing",
		"get finds no record where there is none, or only an expired one",
		"there is nothing to forget where there is no record, or only an expired one",
		"a scan does not show what has expired",
		"a sweep removes what has expired",
		"a sweep removes no more than its limit and counts what it removed",
		"a scan shows each record as it is",
		"a scan by status shows the records in it and no others",
		"a scan for overdue claims shows those whose lease ended so long ago, and no others",
	},
}, {
	mistake: "takes no notice of a lost expiry",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			lost := rec.expires.IsZero() && rec.state != ""
			v, err := claim(rec, r)
			if lost && v.State != store.Claimed {
				rec.expires = time.Time{}
				v.ExpiryRestored = false
			}
			return v, err
		}
	},
	caught: []string{
		"a claim in flight that lost its expiry is busy for its lease and then expires",
		"a dead-lettered key that lost its expiry stays dead-lettered and is given one",
	},
}, {
	mistake: "takes a claim that lost its expiry over at once",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			if rec.expires.IsZero() && rec.state == inFlight {
				return grant(rec, r, rec.attempt+1), nil
			}
			return claim(rec, r)
		}
	},
	caught: []string{
		"a claim in flight that lost its expiry is busy for its lease and then expires",
	},
}, {
	mistake: "lets done that lost its expiry run again",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			if rec.expires.IsZero() && rec.state == done {
				return grant(rec, r, 1), nil
			}
			return claim(rec, r)
		}
	},
	caught: []string{
		"a done key that lost its expiry stays done, and the next complete gives it one",
	},
}, {
	mistake: "does not say that it mended an expiry",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			v, err := claim(rec, r)
			v.ExpiryRestored = false
			return v, err
		}
	},
	caught: []string{
		"a claim in flight that lost its expiry is busy for its lease and then expires",
		"a dead-lettered key that lost its expiry stays dead-lettered and is given one",
	},
}, {
	mistake: "runs what it does not understand",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			if rec.state == garbage {
				return grant(rec, r, 1), nil
			}
			return claim(rec, r)
		}
	},
	caught: []string{
		"a record that cannot be understood is corrupt and left alone",
		"get shows each kind of record as it is, and changes nothing",
		"a scan shows each record as it is",
		"a sweep leaves alone what has not expired",
	},
}, {
	mistake: "lets a release delete what it does not understand",
	change: func(s *reference) {
		s.release = func(rec *record, t store.Owner, ran bool) error {
			if rec.state == garbage {
				*rec = record{}
				return store.ErrNotOwner
			}
			return release(rec, t, ran)
		}
	},
	caught: []string{
		"a record that cannot be understood is corrupt and left alone",
	},
}, {
	mistake: "does not complete what it does not understand",
	change: func(s *reference) {
		s.complete = func(rec *record, t store.Owner, retention time.Duration) (store.CompleteResult, error) {
			if rec.state == garbage {
				return 0, errForeign
			}
			return complete(rec, t, retention)
		}
	},
	caught: []string{
		"completing a record that cannot be understood repairs it",
	},
}, {
	mistake: "takes a foreign type for an outage",
	change: func(s *reference) {
		s.complete = func(rec *record, t store.Owner, retention time.Duration) (store.CompleteResult, error) {
			if rec.state == list {
				return 0, &store.Error{Driver: "reference", Op: "complete", Class: store.NotApplied, Err: errForeign.Err}
			}
			return complete(rec, t, retention)
		}
	},
	caught: []string{
		"a value of a foreign type is corrupt and left alone",
	},
}, {
	mistake: "overwrites a foreign type",
	change: func(s *reference) {
		s.complete = func(rec *record, t store.Owner, retention time.Duration) (store.CompleteResult, error) {
			if rec.state == list {
				*rec = record{}
			}
			return complete(rec, t, retention)
		}
	},
	caught: []string{
		"a value of a foreign type is corrupt and left alone",
	},
}}
