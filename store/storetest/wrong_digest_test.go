package storetest_test

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

// digesting is the change that answers queries for digests in another way.
func digesting(otherwise func(*reference, store.DigestQuery) ([]store.Digest, string, error)) func(*reference) {
	return func(s *reference) { s.digests = otherwise }
}

const (
	onceEach   = "the pages of digests have every done key once and no others"
	leavesOut  = "the digests leave out what has expired, expires too soon or has lost its expiry"
	goesOn     = "the digests go on with what is done later"
	refuses    = "a query for digests that is out of bounds is refused"
	endedQuery = "a call whose context has ended is an error and no result"
)

var wrongDigests = []wrong{{
	mistake: "has digests of the keys as they are and not as they are kept",
	change: digesting(func(s *reference, q store.DigestQuery) ([]store.Digest, string, error) {
		page, next, err := digests(s, q)
		for i := range page {
			for _, rec := range s.records {
				if k, _ := rec.key.Unbounded(); rule.Hash(rec.key) == page[i] {
					page[i] = rule.Hash(k)
					break
				}
			}
		}
		return page, next, err
	}),
	caught: []string{onceEach},
}, {
	mistake: "skips a digest after each page",
	change: digesting(func(s *reference, q store.DigestQuery) ([]store.Digest, string, error) {
		page, _, err := digests(s, q)
		q.Limit++
		_, next, _ := digests(s, q)
		return page, next, err
	}),
	caught: []string{onceEach},
}, {
	mistake: "has digests of records that have lost their expiry, and none after them",
	change: digesting(func(s *reference, q store.DigestQuery) ([]store.Digest, string, error) {
		for _, rec := range s.records {
			if rec.state == done && rec.expires.IsZero() {
				rec.expires = time.Now().Add(store.MaxDuration)
				defer func() { rec.expires = time.Time{} }()
			}
		}
		return digests(s, q)
	}),
	caught: []string{leavesOut},
}, {
	mistake: "has digests of records that expire soon",
	change: digesting(func(s *reference, q store.DigestQuery) ([]store.Digest, string, error) {
		q.MinExpiresIn = 0
		return digests(s, q)
	}),
	caught: []string{leavesOut},
}, {
	mistake: "begins again after the last page",
	change: digesting(func(s *reference, q store.DigestQuery) ([]store.Digest, string, error) {
		page, next, err := digests(s, q)
		if len(page) < q.Limit {
			next = ""
		}
		return page, next, err
	}),
	caught: []string{goesOn},
}, {
	mistake: "takes an After of another scan for the first page",
	change: digesting(func(s *reference, q store.DigestQuery) ([]store.Digest, string, error) {
		if _, _, err := digests(s, q); err != nil {
			q.After = ""
		}
		return digests(s, q)
	}),
	caught: []string{refuses},
}}
