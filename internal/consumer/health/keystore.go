package health

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/records/traits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// cacheTimeout limits each call to the cache. It is short because consumers must go on when the cache is down.
const cacheTimeout = 100 * time.Millisecond

// topicsPerRead is how many key settings CheckKeys reads with one call. It keeps the call well within cacheTimeout.
const topicsPerRead = 100

// keyStore wraps a store to catch a changed key function, which would let duplicates through. It fails a topic's
// claims until it has saved how the topic's keys are built and found no conflict with earlier consumers.
type keyStore struct {
	store.Store
	application string
	cache       store.Monitor // the metadata of the cache; nil if the store has no cache
	setting     func(topic string) KeySetting
	topics      sync.Map // of *topicKey, by name
}

// ProtectKeys wraps a store so that it refuses claims for topics whose key setting has changed. Call it once, before
// any other method.
func (r *Reporter) ProtectKeys(s store.Store, setting func(topic string) KeySetting) store.Store {
	r.keys = &keyStore{Store: s, application: r.application, setting: setting}
	// The key setting is saved in the cache too, which keeps its records when the database is emptied or replaced.
	if l, ok := store.As[store.Layered](s); ok {
		r.keys.cache = l.CachedMetadata()
	}
	if transactor, ok := s.(store.Transactor); ok {
		return keyTransactor{r.keys, transactor}
	}
	return r.keys
}

// CheckKeys returns an error if the store has records of another key setting for one of the topics, or denies access
// to its metadata. Call it at the start. It writes nothing, and returns nil if the store does not answer, because
// the first claim checks again.
func (r *Reporter) CheckKeys(ctx context.Context, topics ...string) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	var errs []error
	distinct := slices.Compact(slices.Sorted(slices.Values(topics)))
	for part := range slices.Chunk(distinct, topicsPerRead) {
		errs = append(errs, r.checkKeys(ctx, part))
	}
	return errors.Join(errs...)
}

// checkKeys does the work of CheckKeys with one read of the store and one of the cache.
func (r *Reporter) checkKeys(ctx context.Context, topics []string) error {
	s := r.keys
	var keys []*topicKey
	var groups []string
	for _, topic := range topics {
		if k := s.topic(topic); k.Name != "" {
			keys = append(keys, k)
			groups = append(groups, k.metadataGroup)
		}
	}
	if len(keys) == 0 {
		return nil
	}
	saved, err := s.GetMetadata(ctx, groups)
	if err != nil && store.ErrorClassOf(err) == store.NotRetryable {
		return fmt.Errorf("the key setting cannot be compared with the store's metadata; "+
			"a Redis user needs +hset +hgetall, and a database the tables of Migrate: %w", err)
	}
	var cached []store.Metadata
	if err == nil && s.cache != nil {
		ctx, cancel := context.WithTimeout(ctx, cacheTimeout)
		defer cancel()
		cached, _ = s.cache.GetMetadata(ctx, groups) // A cache that is down must not stop the consumer.
	}
	var errs []error
	for _, k := range keys {
		errs = append(errs, cmp.Or(k.compareWith(saved), k.compareWith(cached)))
		known := slices.ContainsFunc(saved, func(m store.Metadata) bool { return m.Group == k.metadataGroup })
		if err == nil && !known && !s.Traits().SharesWithJava { // Java consumers save no key setting.
			r.log.InfoContext(ctx, "dedup: this topic is new to the store; if you expected records of done keys, "+
				"check the store's address, prefix or table, and the group", "consumerGroup", r.group, "topic", k.topic)
		}
	}
	return errors.Join(errs...)
}

// conflicts returns how many topics are blocked because their keys are built differently from those in the store.
func (s *keyStore) conflicts() (n int) {
	if s == nil {
		return 0
	}
	for _, k := range s.topics.Range {
		if k.(*topicKey).conflict.Load() {
			n++
		}
	}
	return n
}

func (s *keyStore) topic(name string) *topicKey {
	k, ok := s.topics.Load(name)
	if !ok {
		k, _ = s.topics.LoadOrStore(name, &topicKey{
			KeySetting: s.setting(name), topic: name, lock: make(chan struct{}, 1),
			metadataGroup: fmt.Sprintf("key setting %q %q", s.application, name),
		})
	}
	return k.(*topicKey)
}

// admit returns an error if the topic's key setting conflicts with one in the store, or cannot be checked. It waits
// for the check on the first claim, after a conflict and after a long pause; otherwise it checks in the background.
func (s *keyStore) admit(ctx context.Context, topic string) error {
	k := s.topic(topic)
	switch {
	case k.Name == "":
		return nil
	case k.conflict.Load() || !k.renewedWithin(keyMaxAge):
		return s.renew(ctx, k)
	}
	last := k.tried.Load()
	if k.renewedWithin(keyInterval) || (last != nil && time.Since(*last) < keyInterval) {
		return nil
	}
	if now := time.Now(); k.tried.CompareAndSwap(last, &now) {
		go func() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), storeTimeout)
			defer cancel()
			_ = s.renew(ctx, k) // A conflict is reported by the next claim, and any other error is retried later.
		}()
	}
	return nil
}

// renew saves in the store how a topic's keys are built, unless that was just done. It looks for conflicts before,
// so that a refused consumer leaves no entry, and afterwards, to find a consumer that has started at the same time.
// After an error, the next call resumes at the failed step.
func (s *keyStore) renew(ctx context.Context, k *topicKey) error {
	select {
	case k.lock <- struct{}{}:
		defer func() { <-k.lock }()
	case <-ctx.Done():
		return &store.Error{Driver: "dedup", Op: "key setting", Class: store.NotApplied, Err: ctx.Err()}
	}
	compare := func() error { return k.compare(ctx, s.Store) }
	steps := []func() error{
		compare,
		func() error { return s.renewInCache(ctx, k) },
		func() error {
			k.began = time.Now()
			return k.register(ctx, s.Store, max(k.Policy.Retention, k.Policy.AttemptRetention))
		},
		compare,
	}
	for k.conflict.Load() || !k.renewedWithin(keyInterval) {
		err := steps[k.step]()
		if errors.Is(err, errKeyChanged) {
			k.step = 0
			k.conflict.Store(true)
			return &store.Error{Driver: "dedup", Op: "key setting", Class: store.NotRetryable, Err: err}
		}
		if err != nil {
			return err
		}
		if k.step = (k.step + 1) % len(steps); k.step == 0 {
			began := k.began
			k.renewed.Store(&began)
			k.conflict.Store(false)
		}
	}
	return nil
}

// renewInCache returns an error if the cache holds keys of this topic that were built in an incompatible way.
// Otherwise it saves there how we build them. It ignores a cache that is down.
func (s *keyStore) renewInCache(ctx context.Context, k *topicKey) error {
	if s.cache == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cacheTimeout)
	defer cancel()
	err := k.compare(ctx, s.cache)
	if errors.Is(err, errKeyChanged) {
		return err
	}
	if err == nil {
		_ = k.register(ctx, s.cache, s.Store.Traits().Cache.Retention) // The next renewal tries again.
	}
	return nil
}

func (s *keyStore) Unwrap() store.Store { return s.Store }

// Traits implements [store.Store]. A keyStore blocks only if the store inside does.
func (s *keyStore) Traits() store.Traits {
	t := s.Store.Traits()
	if traits.IsInstant(s.Store) {
		t.Instant = s
	}
	return t
}

func (s *keyStore) Claim(ctx context.Context, claims []store.Claim) {
	callUnlessRefused(ctx, claims, s.Store.Claim, func(c *store.Claim) (*error, error) {
		return &c.Err, s.admit(ctx, c.Key.Topic)
	})
}

// Settle implements [store.Store]. It registers the key setting first if the message has run without a claim.
func (s *keyStore) Settle(ctx context.Context, settlements []store.Settlement) {
	callUnlessRefused(ctx, settlements, s.Store.Settle, func(t *store.Settlement) (*error, error) {
		k := s.topic(t.Key.Topic)
		if t.End == store.Release || k.Name == "" || k.renewedWithin(k.margin()) {
			return nil, nil
		}
		err := s.renew(ctx, k)
		if errors.Is(err, errKeyChanged) { // ErrInvalid keeps the guard from retrying this write for ever.
			err = fmt.Errorf("%w: %w", store.ErrInvalid, err)
		}
		return &t.Err, err
	})
}

// callUnlessRefused passes to call only the requests that check accepts. For each other request, check returns a
// pointer to its error field and the error to put there.
func callUnlessRefused[T any](
	ctx context.Context, requests []T, call func(context.Context, []T), check func(*T) (*error, error),
) {
	from := 0
	for i := range requests {
		field, err := check(&requests[i])
		if err == nil {
			continue
		}
		if from < i {
			call(ctx, requests[from:i])
		}
		*field = err
		from = i + 1
	}
	if from < len(requests) {
		call(ctx, requests[from:])
	}
}

type keyTransactor struct {
	*keyStore
	store.Transactor
}

func (s keyTransactor) Transact(
	ctx context.Context, r store.TxRequest, do func(context.Context, *sql.Tx, int) error,
) (store.ClaimResult, error) {
	if err := s.admit(ctx, r.Key.Topic); err != nil {
		return store.ClaimResult{}, err
	}
	return s.Transactor.Transact(ctx, r, do)
}

func (s keyTransactor) TransactBatch(
	ctx context.Context, requests []store.TxRequest, do func(context.Context, *sql.Tx, []int) error,
) ([]store.ClaimResult, error) {
	for _, r := range requests {
		if err := s.admit(ctx, r.Key.Topic); err != nil {
			return nil, err
		}
	}
	return s.Transactor.TransactBatch(ctx, requests, do)
}
