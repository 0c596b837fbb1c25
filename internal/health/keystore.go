package health

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// cacheTimeout limits each call to the cache. It is short because consumers must go on when the cache is down.
const cacheTimeout = 100 * time.Millisecond

// layered is a store with a cache. The cache keeps its records when the database is emptied or replaced.
type layered interface {
	CachedMetadata() (store.Monitor, time.Duration)
}

// keyStore passes calls on only while the store has a note of the topic's key setting, and none that conflicts.
// The guard takes its errors for those of the store, so a store that is down at the start needs no other rule.
type keyStore struct {
	store.Store
	application string
	notes       store.Monitor
	cache       store.Monitor // nil without layers
	cacheKeep   time.Duration
	setting     func(topic string) KeySetting
	topics      sync.Map // of *topicKey, by name
}

// ProtectKeys returns the store for the listener's guard: s, but without the records of other key settings.
// Call it once, before anything else. It returns s itself if s keeps no notes.
func (r *Reporter) ProtectKeys(s store.Store, setting func(topic string) KeySetting) store.Store {
	if v := reflect.ValueOf(s); r.notes == nil || v.Kind() == reflect.Pointer && v.IsNil() {
		return s
	}
	r.keys = &keyStore{Store: s, application: r.application, notes: r.notes, setting: setting}
	if l, ok := store.As[layered](s); ok {
		r.keys.cache, r.keys.cacheKeep = l.CachedMetadata()
	}
	switch s := s.(type) {
	case store.Transactor:
		return keyTransactor{r.keys, s}
	case interface{ Instant() }:
		return instantKeyStore{r.keys}
	}
	return r.keys
}

// CheckKeys returns an error if the store has records of another key setting for one of the topics, or refuses
// to show its notes. Call it at the start. It writes nothing, and returns nil if the store does not answer: the
// first claim asks again.
func (r *Reporter) CheckKeys(ctx context.Context, topics ...string) error {
	if r.keys == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	var errs []error
	for _, topic := range topics {
		k := r.keys.topic(topic)
		if k.Name == "" {
			continue
		}
		err := k.compare(ctx, r.keys.notes)
		if err == nil {
			err = r.keys.renewInCache(ctx, k, false)
		}
		if errors.Is(err, errKeyChanged) {
			errs = append(errs, err)
		} else if err != nil && store.ErrorClassOf(err) == store.NotRetryable {
			return fmt.Errorf("the key setting cannot be compared with the store's notes; "+
				"a Redis user needs +hset +hgetall, and MySQL the tables of Migrate: %w", err)
		}
	}
	return errors.Join(errs...)
}

// conflicts returns how many topics do not run because of their key setting.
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
			KeySetting: s.setting(name), topic: name, turn: make(chan struct{}, 1),
			board: fmt.Sprintf("key setting %q %q", s.application, name),
		})
	}
	return k.(*topicKey)
}

// admit returns an error if no key of the topic may be claimed. Only the first claim waits for the notes, and one
// after a conflict or a long pause.
func (s *keyStore) admit(ctx context.Context, topic string) error {
	k := s.topic(topic)
	switch {
	case k.Name == "":
		return nil
	case k.conflict.Load() || !k.renewedWithin(keyMaxAge):
		return s.renew(ctx, k)
	}
	last := k.tried.Load()
	if k.renewedWithin(keyInterval) || last != nil && time.Since(*last) < keyInterval {
		return nil
	}
	if now := time.Now(); k.tried.CompareAndSwap(last, &now) {
		go func() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), storeTimeout)
			defer cancel()
			_ = s.renew(ctx, k) // the next claim meets a conflict, and a later one tries again after another error
		}()
	}
	return nil
}

// renew compares the settings and saves the note, unless that was just done. The first comparison keeps a
// refused consumer from leaving a note, and the second finds one that has started at the same time. After an error
// it goes on at the step that has failed, because a slow store may answer only one call before ctx ends.
func (s *keyStore) renew(ctx context.Context, k *topicKey) error {
	select {
	case k.turn <- struct{}{}:
		defer func() { <-k.turn }()
	case <-ctx.Done():
		return &store.Error{Driver: "dedup", Op: "key setting", Class: store.NotApplied, Err: ctx.Err()}
	}
	compare := func() error { return k.compare(ctx, s.notes) }
	steps := []func() error{
		compare,
		func() error { return s.renewInCache(ctx, k, true) },
		func() error {
			k.began = time.Now()
			return k.post(ctx, s.notes, max(k.Policy.Retention, k.Policy.AttemptRetention))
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

// renewInCache returns a conflict with the notes of the layer in front, and no other error.
func (s *keyStore) renewInCache(ctx context.Context, k *topicKey, post bool) error {
	if s.cache == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cacheTimeout)
	defer cancel()
	err := k.compare(ctx, s.cache)
	if errors.Is(err, errKeyChanged) {
		return err
	}
	if err == nil && post {
		_ = k.post(ctx, s.cache, s.cacheKeep) // the next renewal tries again
	}
	return nil
}

// Unwrap returns the store, for [store.As].
func (s *keyStore) Unwrap() store.Store { return s.Store }

// Claim implements [store.Store].
func (s *keyStore) Claim(ctx context.Context, claims []store.Claim) {
	callUnlessRefused(ctx, claims, s.Store.Claim, func(c *store.Claim) (*error, error) {
		return &c.Err, s.admit(ctx, c.Key.Topic)
	})
}

// Settle implements [store.Store]. A claim has renewed the note before, unless the message ran without one.
func (s *keyStore) Settle(ctx context.Context, settlements []store.Settlement) {
	callUnlessRefused(ctx, settlements, s.Store.Settle, func(t *store.Settlement) (*error, error) {
		k := s.topic(t.Key.Topic)
		if t.End == store.Release || k.Name == "" || k.renewedWithin(k.grace()) {
			return nil, nil
		}
		err := s.renew(ctx, k)
		if errors.Is(err, errKeyChanged) { // so that the guard does not keep the success for later
			err = fmt.Errorf("%w: %w", store.ErrInvalid, err)
		}
		return &t.Err, err
	})
}

// callUnlessRefused passes the requests to call, except those for which check returns an error. It writes that
// error into the field that check returns with it.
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
		*field, from = err, i+1
	}
	if from < len(requests) {
		call(ctx, requests[from:])
	}
}

type keyTransactor struct {
	*keyStore
	transactor store.Transactor
}

// Transact implements [store.Transactor].
func (s keyTransactor) Transact(
	ctx context.Context, r store.TxRequest, do func(context.Context, *sql.Tx, int) error,
) (store.ClaimResult, error) {
	if err := s.admit(ctx, r.Key.Topic); err != nil {
		return store.ClaimResult{}, err
	}
	return s.transactor.Transact(ctx, r, do)
}

type instantKeyStore struct{ *keyStore }

// Instant implements the marker of stores that answer from memory.
func (instantKeyStore) Instant() {}
