package layeredstore

import (
	"context"
	"database/sql"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Transact runs do in a transaction of the index, unless the key is known to be done. To
// find that out it asks recent, and then reads the index: with a Filter if the key may have
// been begun before, else as long as enough of these reads find a done key.
func (s *Store) Transact(ctx context.Context, r store.TxRequest,
	do func(ctx context.Context, tx *sql.Tx, attempt int) error) (store.ClaimResult, error) {
	if r.Validate() == nil && (s.isRecent(ctx, r.Key) || s.isOld(ctx, r)) {
		return store.ClaimResult{State: store.Done}, nil
	}
	began, ended := time.Now(), time.Time{}
	v, err := s.index.Transact(ctx, r, func(ctx context.Context, tx *sql.Tx, attempt int) error {
		defer func() { ended = time.Now() }()
		return do(ctx, tx, attempt)
	})
	switch {
	case err != nil:
	case v.State == store.Claimed:
		s.recent.tell(news{r.Key, r.Owner, ended, began.Add(r.Retention)})
	case v.State == store.Done:
		s.recent.tell(hearsay(r.Key, r.Owner))
	}
	return v, err
}

// isRecent asks recent about one key. While records are in doubt it does not: the user's data
// may be lost with them.
func (s *Store) isRecent(ctx context.Context, k store.Key) bool {
	if !s.recent.worth.covers(&k) || s.recent.doubt.within(s.recent.keep) {
		return false
	}
	return s.recent.ask(ctx, []store.DoneQuery{{Key: k}}) > 0
}

// isOld reads the index. A duplicate costs one statement here, and six in a transaction.
func (s *Store) isOld(ctx context.Context, r store.TxRequest) bool {
	if s.filter != nil && !s.filter.Seen(r.Key) || s.filter == nil && !s.reads.covers(&r.Key) {
		return false
	}
	began, questions := time.Now(), []store.DoneQuery{{Key: r.Key}}
	s.index.LookUp(ctx, questions)
	if questions[0].Err != nil {
		return false
	}
	s.readFirst.Add(1)
	left := questions[0].ExpiresIn
	if s.filter != nil && left == 0 {
		s.falseAlarms.Add(1)
	}
	if s.reads.count(&r.Key, left > 0); left == 0 {
		return false
	}
	s.recent.tell(news{r.Key, r.Owner, began, began.Add(left)})
	return true
}
