package layeredstore

import (
	"context"
	"database/sql"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Transact runs do in a transaction of the index, unless the key is known to be done. It first asks the cache. It
// then reads the index if the Filter may have seen the key or, without a Filter, as long as enough of these reads
// find a done key.
func (s *Store) Transact(ctx context.Context, r store.TxRequest,
	do func(ctx context.Context, tx *sql.Tx, attempt int) error) (store.ClaimResult, error) {
	queries := []store.DoneQuery{{Key: r.Key}}
	if r.Validate() == nil && (s.doneInCache(ctx, queries) || s.doneInIndex(ctx, r, queries)) {
		return doneResult(&queries[0]), nil
	}
	began := time.Now()
	ended := time.Time{}
	v, err := s.index.Transact(ctx, r, func(ctx context.Context, tx *sql.Tx, attempt int) error {
		defer func() { ended = time.Now() }()
		return do(ctx, tx, attempt)
	})
	switch {
	case err != nil:
	case v.State == store.Claimed:
		s.cache.add(doneKey{r.Key, r.Owner, ended, began.Add(r.Retention), r.Fingerprint})
	case v.State == store.Done:
		s.cache.add(doneWithUnknownExpiry(r.Key, r.Owner))
	}
	return v, err
}

// doneInCache asks the cache the one query, and reports whether its key is done. It returns false if the database may
// have lost data recently, because the user's transaction may then be lost too and must run again.
func (s *Store) doneInCache(ctx context.Context, queries []store.DoneQuery) bool {
	if !s.cache.sampler.shouldLookUp(&queries[0].Key) || s.cache.loss.within(s.cache.retention+maxRounding) {
		return false
	}
	return s.cache.lookUp(ctx, queries) > 0
}

// doneInIndex does the same with the database, but only asks if the key is likely to be done. This read takes no lock,
// and saves a duplicate the transaction that would try to write its record.
func (s *Store) doneInIndex(ctx context.Context, r store.TxRequest, queries []store.DoneQuery) bool {
	if (s.filter != nil && !s.filter.Seen(r.Key)) || (s.filter == nil && !s.reads.shouldLookUp(&r.Key)) {
		return false
	}
	began := time.Now()
	s.index.LookUp(ctx, queries)
	if queries[0].Err != nil {
		return false
	}
	s.readFirst.Add(1)
	left := queries[0].ExpiresIn
	if s.filter != nil && left == 0 {
		s.falseAlarms.Add(1)
	}
	s.reads.count(&r.Key, left > 0)
	if left == 0 {
		return false
	}
	s.cache.add(doneKey{r.Key, r.Owner, began, began.Add(left), queries[0].Fingerprint})
	return true
}
