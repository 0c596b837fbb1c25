package storetest_test

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var wrongClaims = []wrong{{
	mistake: "counts attempts from zero",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			v, err := claim(rec, r)
			v.Attempt = max(v.Attempt-1, 0)
			return v, err
		}
	},
	caught: []string{
		"claiming again with the same owner ID answers the same attempt",
		"a take-over counts as an attempt and as no run",
		"claiming again with the same owner ID starts the lease that the repeat asks for",
		"done ends with its retention",
		"a run is on record when its claim is released after it",
		"a repeated release is accepted and subtracts nothing",
		"a release without a record is refused and leaves the key free",
		"an expired claim that nobody took over can be released",
		"a renewal without a record is refused and leaves the key free",
		"an expired claim is judged by its own lease and attempt retention",
		"the memory of an expired claim ends with its attempt retention",
		"the memory of a released claim ends with its attempt retention",
		"an invalid claim is refused and leaves no record",
		"a batch of releases counts the attempts that ran",
		"concurrent calls look as if they had happened one after the other",
		"concurrent calls with lost replies and repeats look as if they had happened one after the other",
		"get finds no record where there is none, or only an expired one",
		"get shows each kind of record as it is, and changes nothing",
		"a key that was forgotten runs again as attempt one, whatever its record was",
		"a claim in flight is not forgotten and loses nothing",
		"a scan shows each record as it is",
		"a sweep removes what has expired",
		"a sweep leaves alone what has not expired",
		"a key that was dead-lettered for one message is granted to another, as the next attempt and with no run on record",
		"a batch of claims counts attempts and runs",
		"a transaction whose function fails leaves no record and returns its error unchanged",
	},
}, {
	mistake: "grants live claims to anybody",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			rec.until = time.Now()
			return claim(rec, r)
		}
	},
	caught: []string{
		"busy tells the remaining lease by the store's own clock",
		"a take-over waits for the lease to end and no longer",
		"claiming again with the same owner ID starts the lease that the repeat asks for",
		"of many concurrent claims on a free key exactly one is granted",
		"of many concurrent claims on an expired key exactly one is granted",
		"of many concurrent claims on a released key exactly one is granted",
		"a release by an earlier owner or by an owner ID that never claimed changes nothing",
		"a dead letter by anyone but the owner changes nothing",
		"a renewal starts the stored lease anew",
		"an expired claim that nobody took over is renewed",
		"a claim that was taken over is not renewed",
		"getting a fencing token does not move the lease",
		"a live claim is judged by its own lease and attempt retention",
		"a claim in flight that lost its expiry is busy for its lease and then expires",
		"every part of the key counts",
		"separators inside a part do not move the border between parts",
		"case, accents and blanks count",
		"any bytes make a key",
		"long parts that differ only at their end stay apart",
		"a short part does not pass for the digest of a long one",
		"two applications never see each other's records",
		"an invalid call about a claim is refused and touches no record",
		"a batch of claims answers each in its place",
		"a settlement that does not say how its claim ends is refused and changes nothing",
		"of two claims on one key in a batch the second is busy",
		"of many concurrent batches exactly one is granted each key",
		"a batch of settlements answers each in its place",
		"an invalid settlement is refused alone among its batch",
		"concurrent calls look as if they had happened one after the other",
		"concurrent calls with lost replies and repeats look as if they had happened one after the other",
		"get shows each kind of record as it is, and changes nothing",
		"a claim in flight is not forgotten and loses nothing",
		"of many concurrent claims beside a forget exactly one is granted",
		"a scan shows each record as it is",
		"a sweep leaves alone what has not expired",
		"of many concurrent claims beside sweeps exactly one is granted",
		"a key that was dead-lettered for one message is granted to another, as the next attempt and with no run on record",
	},
}, {
	mistake: "tells the whole lease instead of what is left of it",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			v, err := claim(rec, r)
			if v.State == store.Busy {
				v.LeaseLeft = rec.lease
			}
			return v, err
		}
	},
	caught: []string{
		"a claim with NoTakeOver leaves an expired claim to its owner",
		"busy tells the remaining lease by the store's own clock",
		"a claim that was taken over is not renewed",
		"getting a fencing token does not move the lease",
		"get shows each kind of record as it is, and changes nothing",
		"a claim in flight is not forgotten and loses nothing",
		"a scan shows each record as it is",
		"a sweep leaves alone what has not expired",
	},
}, {
	mistake: "ends leases half way",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			if rec.state == inFlight && time.Until(rec.until) < rec.lease/2 {
				rec.until = time.Now()
			}
			return claim(rec, r)
		}
	},
	caught: []string{
		"a take-over waits for the lease to end and no longer",
		"an expired claim that nobody took over is renewed",
		"a claim in flight that lost its expiry is busy for its lease and then expires",
	},
}, {
	mistake: "ignores NoTakeOver",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			r.NoTakeOver = false
			return claim(rec, r)
		}
	},
	caught: []string{"a claim with NoTakeOver leaves an expired claim to its owner"},
}, {
	mistake: "ignores SameMessageOnly",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			r.SameMessageOnly = false
			return claim(rec, r)
		}
	},
	caught: []string{"a claim with SameMessageOnly leaves the record of another message as it is"},
}, {
	mistake: "keeps steps only for the attempt retention of the latest claim",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			v, err := claim(rec, r)
			rec.horizon = r.AttemptRetention
			return v, err
		}
	},
	caught: []string{"later claims do not shorten the retention of a dead letter's steps"},
}, {
	mistake: "never ends a lease",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			if rec.lapsed() && !rec.owned(r.Owner) {
				return verdict(store.Busy)
			}
			return claim(rec, r)
		}
	},
	caught: []string{
		"a take-over waits for the lease to end and no longer",
		"a take-over counts as an attempt and as no run",
		"of many concurrent claims on an expired key exactly one is granted",
		"completing after a take-over answers late and makes the key done",
		"a stale owner's release does not undo done",
		"a release by an earlier owner or by an owner ID that never claimed changes nothing",
		"a dead letter by anyone but the owner changes nothing",
		"an expired claim that nobody took over is renewed",
		"a claim that was taken over is not renewed",
		"fencing tokens rise over a release and over a take-over",
		"an expired claim is judged by its own lease and attempt retention",
		"a claim in flight that lost its expiry is busy for its lease and then expires",
		"get shows each kind of record as it is, and changes nothing",
		"a scan shows each record as it is",
		"a sweep leaves alone what has not expired",
		"a batch of claims counts attempts and runs",
	},
}, {
	mistake: "lets copies move the end of a lease",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			v, err := claim(rec, r)
			if v.State == store.Busy {
				rec.arm()
			}
			return v, err
		}
	},
	caught: []string{
		"a take-over waits for the lease to end and no longer",
		"completing after a take-over answers late and makes the key done",
		"a stale owner's release does not undo done",
		"a release by an earlier owner or by an owner ID that never claimed changes nothing",
		"a dead letter by anyone but the owner changes nothing",
		"an expired claim that nobody took over is renewed",
		"a claim that was taken over is not renewed",
		"fencing tokens rise over a release and over a take-over",
		"a claim in flight that lost its expiry is busy for its lease and then expires",
	},
}, {
	mistake: "forgets the attempt when a lease ends",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			if rec.lapsed() && !rec.owned(r.Owner) {
				*rec = record{fence: rec.fence}
			}
			return claim(rec, r)
		}
	},
	caught: []string{
		"a claim with NoTakeOver leaves an expired claim to its owner",
		"a take-over counts as an attempt and as no run",
		"an expired claim is judged by its own lease and attempt retention",
		"get shows each kind of record as it is, and changes nothing",
		"a scan shows each record as it is",
		"a sweep leaves alone what has not expired",
		"a batch of claims counts attempts and runs",
	},
}, {
	mistake: "refuses its own owner ID",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			if rec.owned(r.Owner) {
				return verdict(store.Busy)
			}
			return claim(rec, r)
		}
	},
	caught: []string{
		"an answer leaves nothing of the one that its element had before",
		"claiming again with the same owner ID answers the same attempt",
		"claiming again with the same owner ID starts the lease that the repeat asks for",
		"fencing tokens of one owner rise, also when it claims again",
		"every step leaves a record with an expiry",
		"the next step after a record lost its expiry gives it one",
		"an invalid call about a claim is refused and touches no record",
		"concurrent calls with lost replies and repeats look as if they had happened one after the other",
		"a claim in flight is not forgotten and loses nothing",
	},
}, {
	mistake: "counts a repeated claim as an attempt",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			if rec.owned(r.Owner) {
				return grant(rec, r, rec.attempt+1), nil
			}
			return claim(rec, r)
		}
	},
	caught: []string{
		"claiming again with the same owner ID answers the same attempt",
		"claiming again with the same owner ID starts the lease that the repeat asks for",
		"concurrent calls with lost replies and repeats look as if they had happened one after the other",
		"a claim in flight is not forgotten and loses nothing",
	},
}, {
	mistake: "answers a repeated claim without arming the lease",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			if rec.owned(r.Owner) && !rec.expires.IsZero() {
				return store.ClaimResult{State: store.Claimed, Attempt: rec.attempt}, nil
			}
			return claim(rec, r)
		}
	},
	caught: []string{
		"claiming again with the same owner ID starts the lease that the repeat asks for",
	},
}, {
	mistake: "grants a late copy of a released claim",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			if rec.state == givenBack && rec.token == r.Owner {
				return grant(rec, r, rec.attempt+1), nil
			}
			return claim(rec, r)
		}
	},
	caught: []string{
		"a late copy of a released claim is refused",
		"a batch of claims answers each in its place",
	},
}, {
	mistake: "checks that a key is free, then writes",
	change: func(s *reference) {
		s.claim = s.readThenWrite(func(rec record) bool { return rec.state == "" })
	},
	caught: []string{
		"of many concurrent claims on a free key exactly one is granted",
		"of many concurrent batches exactly one is granted each key",
		"concurrent calls look as if they had happened one after the other",
		"concurrent calls with lost replies and repeats look as if they had happened one after the other",
		"of many concurrent claims beside a forget exactly one is granted",
		"of many concurrent claims beside sweeps exactly one is granted",
	},
}, {
	mistake: "checks that a claim has expired, then writes",
	change: func(s *reference) {
		s.claim = s.readThenWrite(func(rec record) bool { return rec.lapsed() })
	},
	caught: []string{
		"of many concurrent claims on an expired key exactly one is granted",
	},
}, {
	mistake: "checks that a claim was released, then writes",
	change: func(s *reference) {
		s.claim = s.readThenWrite(func(rec record) bool { return rec.state == givenBack })
	},
	caught: []string{
		"of many concurrent claims on a released key exactly one is granted",
		"concurrent calls look as if they had happened one after the other",
		"concurrent calls with lost replies and repeats look as if they had happened one after the other",
	},
}, {
	mistake: "keeps a record locked after its release",
	change: func(s *reference) {
		s.claim = func(rec *record, r store.Claim) (store.ClaimResult, error) {
			if rec.state == givenBack {
				return store.ClaimResult{State: store.Busy, LeaseLeft: 2 * time.Second}, nil
			}
			return claim(rec, r)
		}
	},
	caught: []string{"concurrent calls look as if they had happened one after the other"},
}}

// readThenWrite claims in two steps when the first one reads such a record: the
// second acts on what the first one saw.
func (s *reference) readThenWrite(when func(record) bool) func(*record, store.Claim) (store.ClaimResult, error) {
	return func(rec *record, r store.Claim) (store.ClaimResult, error) {
		if seen := *rec; when(seen) {
			s.yield()
			*rec = seen
		}
		return claim(rec, r)
	}
}
