package storetest_test

import "github.com/rocketmq-dedup/rocketmq-dedup-go/store"

var wrongReleases = []wrong{{
	mistake: "lets released keys wait for the end of the lease",
	change: func(s *reference) {
		s.release = func(rec *record, t store.Owner, ran bool) error {
			if rec.owned(t) {
				return nil
			}
			return release(rec, t, ran)
		}
	},
	caught: []string{
		"a claim with NoTakeOver leaves an expired claim to its owner",
		"claiming again with the same owner ID answers the same attempt",
		"a late copy of a released claim is refused",
		"of many concurrent claims on a released key exactly one is granted",
		"completing after a release answers late and makes the key done",
		"a run is on record when its claim is released after it",
		"a repeated release is accepted and subtracts nothing",
		"a release by an earlier owner or by an owner ID that never claimed changes nothing",
		"an expired claim that nobody took over can be released",
		"a renewal answers each claim in its place",
		"a released claim is not renewed",
		"fencing tokens rise over a release and over a take-over",
		"fencing tokens rise although the record was forgotten",
		"only the owner gets a fencing token",
		"the memory of a released claim ends with its attempt retention",
		"every step leaves a record with an expiry",
		"the next step after a record lost its expiry gives it one",
		"two applications never see each other's records",
		"a batch of claims answers each in its place",
		"a batch of settlements answers each in its place",
		"a batch of releases counts the attempts that ran",
		"concurrent calls look as if they had happened one after the other",
		"concurrent calls with lost replies and repeats look as if they had happened one after the other",
		"get shows each kind of record as it is, and changes nothing",
		"get shows the latest fencing token",
		"get finds no record where there is none, or only an expired one",
		"a key that was forgotten runs again as attempt one, whatever its record was",
		"a claim in flight is not forgotten and loses nothing",
		"there is nothing to forget where there is no record, or only an expired one",
		"a scan shows each record as it is",
		"a scan does not show what has expired",
		"a scan by status shows the records in it and no others",
		"a scan for overdue claims shows those whose lease ended so long ago, and no others",
		"a sweep removes what has expired",
		"a sweep leaves alone what has not expired",
		"a sweep removes no more than its limit and counts what it removed",
		"a key that was dead-lettered for one message is granted to another, as the next attempt and with no run on record",
		"a batch of claims counts attempts and runs",
		"a transaction takes over a key that was released or has expired, as the next attempt",
	},
}, {
	mistake: "counts a release that did not run as an attempt",
	change: func(s *reference) {
		s.release = func(rec *record, t store.Owner, ran bool) error { return release(rec, t, true) }
	},
	caught: []string{
		"a repeated release is accepted and subtracts nothing",
		"an expired claim that nobody took over can be released",
		"a batch of releases counts the attempts that ran",
		"concurrent calls look as if they had happened one after the other",
		"concurrent calls with lost replies and repeats look as if they had happened one after the other",
		"get shows each kind of record as it is, and changes nothing",
		"a scan shows each record as it is",
		"a scan by status shows the records in it and no others",
		"a sweep leaves alone what has not expired",
		"a run is on record when its claim is released after it",
	},
}, {
	mistake: "does not count the attempt of a failed run",
	change: func(s *reference) {
		s.release = func(rec *record, t store.Owner, ran bool) error { return release(rec, t, false) }
	},
	caught: []string{
		"claiming again with the same owner ID answers the same attempt",
		"a run is on record when its claim is released after it",
		"a repeated release is accepted and subtracts nothing",
		"a batch of releases counts the attempts that ran",
		"concurrent calls look as if they had happened one after the other",
		"concurrent calls with lost replies and repeats look as if they had happened one after the other",
		"get shows each kind of record as it is, and changes nothing",
		"get shows the latest fencing token",
		"a claim in flight is not forgotten and loses nothing",
		"a scan shows each record as it is",
		"a scan by status shows the records in it and no others",
		"a scan for overdue claims shows those whose lease ended so long ago, and no others",
		"a sweep leaves alone what has not expired",
		"a key that was dead-lettered for one message is granted to another, as the next attempt and with no run on record",
		"a batch of claims counts attempts and runs",
		"a transaction takes over a key that was released or has expired, as the next attempt",
	},
}, {
	mistake: "gives an attempt back for every repeat of a release",
	change: func(s *reference) {
		s.release = func(rec *record, t store.Owner, ran bool) error {
			if rec.state == givenBack && rec.token == t && !ran {
				rec.attempt--
			}
			return release(rec, t, ran)
		}
	},
	caught: []string{
		"a repeated release is accepted and subtracts nothing",
		"concurrent calls look as if they had happened one after the other",
		"concurrent calls with lost replies and repeats look as if they had happened one after the other",
	},
}, {
	mistake: "refuses a repeated release",
	change: func(s *reference) {
		s.release = func(rec *record, t store.Owner, ran bool) error {
			if rec.state == givenBack {
				return store.ErrNotOwner
			}
			return release(rec, t, ran)
		}
	},
	caught: []string{
		"a repeated release is accepted and subtracts nothing",
		"concurrent calls look as if they had happened one after the other",
		"concurrent calls with lost replies and repeats look as if they had happened one after the other",
		"a run is on record when its claim is released after it",
	},
}, {
	mistake: "releases whoever owns the key",
	change: func(s *reference) {
		s.release = func(rec *record, t store.Owner, ran bool) error {
			if rec.state == inFlight {
				t = rec.token
			}
			return release(rec, t, ran)
		}
	},
	caught: []string{
		"a release by an earlier owner or by an owner ID that never claimed changes nothing",
		"two applications never see each other's records",
		"a batch of settlements answers each in its place",
		"concurrent calls look as if they had happened one after the other",
		"concurrent calls with lost replies and repeats look as if they had happened one after the other",
	},
}, {
	mistake: "accepts the release of a stranger without doing it",
	change: func(s *reference) {
		s.release = func(rec *record, t store.Owner, ran bool) error {
			_ = release(rec, t, ran) // the mistake
			return nil
		}
	},
	caught: []string{
		"completing after a take-over answers late and makes the key done",
		"a stale owner's release does not undo done",
		"a release by an earlier owner or by an owner ID that never claimed changes nothing",
		"a release without a record is refused and leaves the key free",
		"a dead-lettered key is not its owner's any more",
		"a record that cannot be understood is corrupt and left alone",
		"two applications never see each other's records",
		"a batch of settlements answers each in its place",
		"concurrent calls look as if they had happened one after the other",
		"concurrent calls with lost replies and repeats look as if they had happened one after the other",
		"a key that was forgotten runs again as attempt one, whatever its record was",
	},
}, {
	mistake: "makes a record when it releases without one",
	change: func(s *reference) {
		s.release = func(rec *record, t store.Owner, ran bool) error {
			if rec.state == "" {
				rec.token = t
				rec.attempt = 1
				rec.horizon = 1 << 60
				rec.become(givenBack, 0)
				return store.ErrNotOwner
			}
			return release(rec, t, ran)
		}
	},
	caught: []string{
		"a release without a record is refused and leaves the key free",
		"a key that was forgotten runs again as attempt one, whatever its record was",
	},
}, {
	mistake: "takes an expired claim for nobody's when it releases",
	change: func(s *reference) {
		s.release = func(rec *record, t store.Owner, ran bool) error {
			if rec.lapsed() {
				return store.ErrNotOwner
			}
			return release(rec, t, ran)
		}
	},
	caught: []string{
		"a claim with NoTakeOver leaves an expired claim to its owner",
		"an expired claim that nobody took over can be released",
	},
}, {
	mistake: "checks the owner, then releases",
	change: func(s *reference) {
		s.release = func(rec *record, t store.Owner, ran bool) error {
			seen := *rec
			s.yield()
			err := release(&seen, t, ran)
			*rec = seen
			return err
		}
	},
	caught: []string{
		"concurrent calls look as if they had happened one after the other",
		"concurrent calls with lost replies and repeats look as if they had happened one after the other",
	},
}}
