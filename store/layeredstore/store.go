package layeredstore

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/report"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Index is the durable layer: a Store of mysqlstore or sqlitestore.
type Index interface {
	store.Store
	store.Inspector
	store.Monitor
	store.Transactor
}

// Options tune a [Store]. The zero value works.
type Options struct {
	// Retention is how long the cache remembers a done key, 1 s or more; 0 means 15 minutes. It is never more
	// than half of the time for which the index keeps the record. Each new key takes memory
	// for this long: about 400 bytes in memstore, 200 in Redis.
	Retention time.Duration

	// Filter is optional. It remembers which keys have been begun, so that Transact does not look for the record
	// of a new key. Seen adds k and reports whether k may have been added before; a wrong answer only costs a
	// statement. It must be safe for concurrent use. Use a Manager of package filter.
	Filter interface{ Seen(k store.Key) bool }
}

// Store is an index with recent keys in front. Make one with [New]. It is safe for concurrent
// use and needs no closing. Before you close its layers, call [Store.Wait].
//
// Getter, Scanner, Sweeper, Pulser, Knower and Checker of the index can be found with
// [store.As]. Check recent yourself.
type Store struct {
	index  Index
	recent *recent
	filter interface{ Seen(store.Key) bool }
	reads  worth // of reading the index before a transaction
	cache  report.Cache

	readFirst, falseAlarms atomic.Uint64 // for Stats
}

var (
	_ store.Store      = (*Store)(nil)
	_ store.Inspector  = (*Store)(nil)
	_ store.Monitor    = (*Store)(nil)
	_ store.Transactor = (*Store)(nil)
)

// New returns a Store over the two layers. It does no I/O and reports all mistakes in its
// arguments at once.
//
// Recent may be shared with other consumers, and with the records of a store without layers:
// its keys have an application of their own, which ends with "#recent". With Options.Filter
// it may be nil. Then only transactions gain.
func New(index Index, front store.Store, o Options) (*Store, error) {
	var errs []error
	if index == nil {
		errs = append(errs, errors.New("index is nil"))
	}
	if front == nil && o.Filter != nil {
		front = forgetful{}
	}
	inspector, inspects := store.As[store.Inspector](front)
	if front == nil {
		errs = append(errs, errors.New("recent is nil: only with Options.Filter can it be left out"))
	} else if !inspects {
		errs = append(errs, errors.New("the cache is not a store.Inspector: use redisstore or memstore"))
	} else if java, ok := store.As[interface{ SharesWithJava() bool }](front); ok && java.SharesWithJava() {
		errs = append(errs, errors.New("recent shares its records with the Java original, whose names of two keys can be"+
			" the same; make it with redisstore.New"))
	}
	if o.Retention == 0 {
		o.Retention = settings.CacheRetention
	}
	if o.Retention < tellTime || o.Retention > store.MaxDuration {
		errs = append(errs, fmt.Errorf("Options.Retention is %v, want %v to %v, or 0 for %v",
			o.Retention, tellTime, store.MaxDuration, settings.CacheRetention))
	}
	if len(errs) > 0 {
		return nil, fmt.Errorf("layeredstore: %w", errors.Join(errs...))
	}
	s := &Store{index: index, recent: newRecent(front, inspector, index, o.Retention), filter: o.Filter}
	if _, none := front.(forgetful); !none {
		s.cache.Retention = o.Retention
		if s.recent.instant {
			s.cache.Memory = store.NewOwner().String()[:16]
		}
	}
	return s, nil
}

// Unwrap returns the index, for [store.As].
func (s *Store) Unwrap() store.Store { return s.index }

// CachedMetadata returns the notes of the layer in front, or nil if it has none, and how long that layer remembers
// a key. Listeners use it to notice a changed key setting after the index was emptied or replaced.
func (s *Store) CachedMetadata() (store.Monitor, time.Duration) {
	notes, _ := store.As[store.Monitor](s.recent.layer)
	return notes, s.recent.keep
}

// Wait returns when recent has been told of all keys that are done. It takes less than a
// second. If ctx ends first, Wait returns its error.
func (s *Store) Wait(ctx context.Context) error { return s.recent.background.Wait(ctx) }

// Claim answers Done for the keys that recent knows, and asks the index for all others.
func (s *Store) Claim(ctx context.Context, claims []store.Claim) {
	questions, places := make([]store.DoneQuery, 0, len(claims)), make([]int, 0, len(claims))
	for i := range claims {
		if c := &claims[i]; s.recent.worth.covers(&c.Key) && c.Validate() == nil {
			questions, places = append(questions, store.DoneQuery{Key: c.Key}), append(places, i)
		}
	}
	if s.recent.ask(ctx, questions) == 0 {
		s.claimAtIndex(ctx, claims)
		return
	}
	done := make([]bool, len(claims))
	for n, i := range places {
		done[i] = questions[n].ExpiresIn > 0
	}
	rest := make([]store.Claim, 0, len(claims))
	for i := range claims {
		if !done[i] {
			rest = append(rest, claims[i])
		}
	}
	if len(rest) > 0 {
		s.claimAtIndex(ctx, rest)
	}
	for i := range claims {
		if done[i] {
			claims[i].Result, claims[i].Err = store.ClaimResult{State: store.Done}, nil
			continue
		}
		claims[i], rest = rest[0], rest[1:]
	}
}

// claimAtIndex has recent learn which keys are done, so that their next duplicates do not come here.
func (s *Store) claimAtIndex(ctx context.Context, claims []store.Claim) {
	s.index.Claim(ctx, claims)
	for i := range claims {
		if c := &claims[i]; c.Err == nil && c.Result.State == store.Done {
			s.recent.tell(hearsay(c.Key, c.Owner))
		}
	}
}

// Settle ends the claims at the index. Recent is told in the background which keys are done.
func (s *Store) Settle(ctx context.Context, settlements []store.Settlement) {
	began := time.Now()
	s.index.Settle(ctx, settlements)
	for i := range settlements {
		if t := &settlements[i]; t.End == store.Complete && t.Err == nil {
			s.recent.tell(news{t.Key, t.Owner, began, began.Add(t.Retention)})
		}
	}
}

// Renew restarts the lease of each claim at the index.
func (s *Store) Renew(ctx context.Context, renewals []store.Renewal) { s.index.Renew(ctx, renewals) }

// FencingToken draws the number at the index.
func (s *Store) FencingToken(ctx context.Context, k store.Key, t store.Owner) (int64, error) {
	return s.index.FencingToken(ctx, k, t)
}

// Get reads the record from the index.
func (s *Store) Get(ctx context.Context, k store.Key) (store.Record, error) {
	return s.index.Get(ctx, k)
}

// LookUp asks the index.
func (s *Store) LookUp(ctx context.Context, queries []store.DoneQuery) { s.index.LookUp(ctx, queries) }

// Scan lists the records of the index.
func (s *Store) Scan(ctx context.Context, q store.Query) (store.Page, error) {
	return s.index.Scan(ctx, q)
}

// Forget removes the record of k from both layers, so that the key can run again. It takes a
// second longer than the index needs, because other processes may still be telling recent that
// the key is done. If it fails after the index has forgotten the key, repeat it: until then
// recent may call the key done, for Options.Retention at most.
//
// If a consumer that has just finished the key loses its connection to recent meanwhile, its
// network can deliver the news after the Forget. Then call Forget again.
func (s *Store) Forget(ctx context.Context, k store.Key) error {
	err := s.index.Forget(ctx, k)
	if err != nil && !errors.Is(err, store.ErrNoRecord) {
		return err
	}
	if errRecent := s.Evict(ctx, k); !errors.Is(errRecent, store.ErrNoRecord) {
		return errRecent
	}
	return err
}

// Cache describes recent for tools, which must clear it when they let a done key run again.
func (s *Store) Cache() report.Cache { return s.cache }

// Cached reports whether recent calls k done.
func (s *Store) Cached(ctx context.Context, k store.Key) (bool, error) {
	questions := []store.DoneQuery{{Key: own(k)}}
	s.recent.inspector.LookUp(ctx, questions)
	return questions[0].ExpiresIn > 0, questions[0].Err
}

// Evict is the second half of Forget: it removes k from recent only. Call it after you have changed the
// index yourself. It takes a second, and returns store.ErrNoRecord if recent did not know k.
func (s *Store) Evict(ctx context.Context, k store.Key) error {
	err := s.recent.forget(ctx, k)
	if err == nil || errors.Is(err, store.ErrNoRecord) {
		return err
	}
	return &store.Error{Driver: "layeredstore", Op: "forget", Class: store.MaybeApplied, Err: fmt.Errorf(
		"the index has forgotten the key, but recent may call it done for up to %v; repeat the call: %w",
		s.recent.keep, err)}
}
