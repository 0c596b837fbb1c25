// Package keycheck detects a changed key setting, which would let duplicates through or make new messages look like
// duplicates. Consumers register their settings in the store, and do not claim any keys while a conflicting setting is
// registered. Start with [New].
package keycheck

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// cacheTimeout limits each call to the cache. It is short because consumers must continue when the cache is down.
const cacheTimeout = 100 * time.Millisecond

// topicsPerRead is how many key settings Check reads with one call. It keeps the call well within cacheTimeout.
const topicsPerRead = 100

// storeTimeout limits a check at the start, and a renewal in the background.
const storeTimeout = 3 * time.Second

// Checker compares a consumer's key settings with those in its store. It is safe for concurrent use.
type Checker struct {
	store       store.Store
	cache       store.Monitor // the metadata of the cache; nil if the store has no cache
	application string
	setting     func(topic string) Setting
	log         *slog.Logger
	topics      sync.Map // of *topicKey, by name
}

// New returns a checker that calls setting once per topic. It does no I/O.
func New(s store.Store, application string, setting func(topic string) Setting, log *slog.Logger) *Checker {
	c := &Checker{store: s, application: application, setting: setting, log: log}
	// The key setting is saved in the cache too, which keeps its records when the database is emptied or replaced.
	if l, ok := store.As[store.Layered](s); ok {
		c.cache = l.CachedMetadata()
	}
	return c
}

// SetApplication changes the application. Call it before the first check and the first claim.
func (c *Checker) SetApplication(application string) { c.application = application }

// Store returns the store that the guard should use. It fails a topic's claims until the topic's key setting has been
// saved and found not to conflict with earlier consumers.
func (c *Checker) Store() store.Store {
	s := &checkedStore{Store: c.store, checker: c}
	if transactor, ok := c.store.(store.Transactor); ok {
		return keyTransactor{s, transactor}
	}
	return s
}

// Check returns an error if the store contains records with a different key setting for one of the topics, or denies
// access to its metadata. Call it at startup. It writes nothing, and returns nil if the store does not respond, because
// the first claim checks again.
func (c *Checker) Check(ctx context.Context, topics ...string) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	var errs []error
	distinct := slices.Compact(slices.Sorted(slices.Values(topics)))
	for part := range slices.Chunk(distinct, topicsPerRead) {
		errs = append(errs, c.checkPart(ctx, part))
	}
	return errors.Join(errs...)
}

// checkPart does the work of Check with one read of the store and one of the cache.
func (c *Checker) checkPart(ctx context.Context, topics []string) error {
	var keys []*topicKey
	var groups []string
	for _, topic := range topics {
		if k := c.topic(topic); k.Name != "" {
			keys = append(keys, k)
			groups = append(groups, k.metadataGroup)
		}
	}
	if len(keys) == 0 {
		return nil
	}
	saved, err := c.store.GetMetadata(ctx, groups)
	if err != nil && store.ErrorClassOf(err) == store.NotRetryable {
		return fmt.Errorf("cannot compare the key setting with the store's metadata; "+
			"fix the password, permission or table that the error names: %w", err)
	}
	var cached []store.Metadata
	if err == nil && c.cache != nil {
		ctx, cancel := context.WithTimeout(ctx, cacheTimeout)
		defer cancel()
		cached, _ = c.cache.GetMetadata(ctx, groups) // A cache that is down must not stop the consumer.
	}
	var errs []error
	for _, k := range keys {
		errs = append(errs, cmp.Or(k.compareWith(saved), k.compareWith(cached)))
		known := slices.ContainsFunc(saved, func(m store.Metadata) bool { return m.Group == k.metadataGroup })
		if err == nil && !known && !c.store.Traits().SharesWithJava { // Java consumers save no key setting.
			c.log.InfoContext(ctx, "dedup: this topic is new to the store; if you expected existing records, "+
				"check the consumer group and the store's address, prefix or table", "topic", k.topic)
		}
	}
	return errors.Join(errs...)
}

// Conflicts returns how many topics are blocked because their keys are built differently from those in the store.
func (c *Checker) Conflicts() (n int) {
	for _, k := range c.topics.Range {
		if k.(*topicKey).conflict.Load() {
			n++
		}
	}
	return n
}

func (c *Checker) topic(name string) *topicKey {
	k, ok := c.topics.Load(name)
	if !ok {
		k, _ = c.topics.LoadOrStore(name, &topicKey{
			Setting: c.setting(name), topic: name, lock: make(chan struct{}, 1),
			metadataGroup: groupOf(c.application, name),
		})
	}
	return k.(*topicKey)
}

// admit returns an error if the setting of a key's topic conflicts with one in the store, or cannot be checked. It
// waits for the check on the first claim, after a conflict and after a long pause; otherwise it checks in the
// background.
func (c *Checker) admit(ctx context.Context, key store.Key) error {
	k := c.topic(key.Topic)
	switch {
	case !k.guards(key):
		return nil
	case k.conflict.Load() || !k.renewedWithin(keyMaxAge):
		return c.renew(ctx, k)
	}
	last := k.tried.Load()
	if k.renewedWithin(keyInterval) || (last != nil && time.Since(*last) < keyInterval) {
		return nil
	}
	if now := time.Now(); k.tried.CompareAndSwap(last, &now) {
		go func() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), storeTimeout)
			defer cancel()
			_ = c.renew(ctx, k) // A conflict is reported by the next claim, and any other error is retried later.
		}()
	}
	return nil
}

// renew saves in the store how a topic's keys are built, unless that was just done. It looks for conflicts before,
// so that a rejected consumer leaves no entry, and afterwards, to find a consumer that has started at the same time.
// After an error, the next call resumes at the failed step.
func (c *Checker) renew(ctx context.Context, k *topicKey) error {
	select {
	case k.lock <- struct{}{}:
		defer func() { <-k.lock }()
	case <-ctx.Done():
		return &store.Error{Driver: "dedup", Op: "key setting", Class: store.NotApplied, Err: ctx.Err()}
	}
	compare := func() error { return k.compare(ctx, c.store) }
	steps := []func() error{
		compare,
		func() error { return c.renewInCache(ctx, k) },
		func() error {
			k.started = time.Now()
			return k.register(ctx, c.store, max(k.Policy.Retention, k.Policy.AttemptRetention))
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
			started := k.started
			k.renewed.Store(&started)
			k.conflict.Store(false)
		}
	}
	return nil
}

// renewInCache returns an error if the cache holds keys of this topic that were built in an incompatible way.
// Otherwise it saves there how we build them. It ignores a cache that is down.
func (c *Checker) renewInCache(ctx context.Context, k *topicKey) error {
	if c.cache == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cacheTimeout)
	defer cancel()
	err := k.compare(ctx, c.cache)
	if errors.Is(err, errKeyChanged) {
		return err
	}
	if err == nil {
		_ = k.register(ctx, c.cache, c.store.Traits().Cache.Retention) // The next renewal tries again.
	}
	return nil
}

// checkedStore is the result of Checker.Store.
type checkedStore struct {
	store.Store
	checker *Checker
}

func (s *checkedStore) Unwrap() store.Store { return s.Store }

// Traits implements [store.Store]. A checkedStore blocks only if the store inside does.
func (s *checkedStore) Traits() store.Traits {
	t := s.Store.Traits()
	if contract.IsInstant(s.Store) {
		t.Instant = s
	}
	return t
}

func (s *checkedStore) Claim(ctx context.Context, claims []store.Claim) {
	callUnlessRejected(ctx, claims, s.Store.Claim, func(c *store.Claim) (*error, error) {
		return &c.Err, s.checker.admit(ctx, c.Key)
	})
}

// Settle implements [store.Store]. It registers the key setting first if the message has run without a claim.
func (s *checkedStore) Settle(ctx context.Context, settlements []store.Settlement) {
	callUnlessRejected(ctx, settlements, s.Store.Settle, func(t *store.Settlement) (*error, error) {
		k := s.checker.topic(t.Key.Topic)
		if t.End == store.Release || !k.guards(t.Key) || k.renewedWithin(k.margin()) {
			return nil, nil
		}
		err := s.checker.renew(ctx, k)
		if errors.Is(err, errKeyChanged) { // ErrInvalid keeps the guard from retrying this write forever.
			err = fmt.Errorf("%w: %w", store.ErrInvalid, err)
		}
		return &t.Err, err
	})
}

// callUnlessRejected passes to call only the requests that check accepts. For each other request, check returns a
// pointer to its error field and the error to put there.
func callUnlessRejected[T any](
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
	*checkedStore
	store.Transactor
}

func (s keyTransactor) Transact(
	ctx context.Context, r store.TxRequest, do func(context.Context, *sql.Tx, int) error,
) (store.ClaimResult, error) {
	if err := s.checker.admit(ctx, r.Key); err != nil {
		return store.ClaimResult{}, err
	}
	return s.Transactor.Transact(ctx, r, do)
}

func (s keyTransactor) TransactBatch(
	ctx context.Context, requests []store.TxRequest, do func(context.Context, *sql.Tx, []int) error,
) ([]store.ClaimResult, error) {
	for _, r := range requests {
		if err := s.checker.admit(ctx, r.Key); err != nil {
			return nil, err
		}
	}
	return s.Transactor.TransactBatch(ctx, requests, do)
}
