package mysqlstore

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

// A scope is an application together with a topic. Millions of records share one, so our table has an 8-byte hash
// in place of the two names. The names of each scope are saved once, as a metadata item. They let a scan show whole
// keys, and they let the Store refuse a second scope with the same hash.
const (
	scopeGroup = "mysqlstore scopes" // the metadata group; an item's name is the hash in hex

	// internalScope is the scope of heartbeats and metadata.
	internalScope = "\x00\x00\x00\x00\x00\x00\x00\x00"

	// scopeRefresh is how often a Store checks that the names are still there. Somebody may have emptied the table.
	scopeRefresh = time.Minute
)

// scopeOf returns the value of the column scope for a bounded key.
func scopeOf(k store.Key) string {
	sum := rule.Hash(store.Key{Application: k.Application, Topic: k.Topic})
	return string(sum[:len(internalScope)])
}

// scopeNames holds the bounded names of a scope.
type scopeNames struct{ application, topic string }

// scopeCache is a copy of the names in the table, by the hash of their scope. The map is never changed.
type scopeCache struct {
	names      map[string]scopeNames
	readAt     time.Time
	refreshing atomic.Bool // a caller is reading a newer copy, so the others need not
}

// registerScopes calls registerScope for each call that may insert a record. It returns the calls that can be
// executed, and sets the error of the others.
func (s *Store) registerScopes(ctx context.Context, calls []*call) []*call {
	refused := false
	for _, c := range calls {
		if c.op != opClaim && c.op != opComplete {
			continue
		}
		c.err = s.registerScope(ctx, c)
		if c.err != nil && !errors.Is(c.err, store.ErrInvalid) { // The server would fail the other calls, too.
			setErrors(calls, c.err)
			return nil
		}
		refused = refused || c.err != nil
	}
	if refused {
		return batcher.Filter(calls, func(c *call) bool { return c.err == nil })
	}
	return calls
}

// registerScope makes sure that the table has the names of the call's scope. It rarely needs the server for that.
func (s *Store) registerScope(ctx context.Context, c *call) error {
	if s.compat() {
		return nil
	}
	hash, names := c.columns[0], scopeNames{c.parts.Application, c.parts.Topic}
	cache := s.scopes.Load()
	if cache == nil || cache.names[hash] != names {
		return s.saveScope(ctx, hash, names)
	}
	if time.Since(cache.readAt) > scopeRefresh && cache.refreshing.CompareAndSwap(false, true) {
		defer cache.refreshing.Store(false)
		return s.saveScope(ctx, hash, names)
	}
	return nil
}

// saveScope adds the names of a scope to the table if they are missing, and renews the cache.
func (s *Store) saveScope(ctx context.Context, hash string, names scopeNames) error {
	all, err := s.readScopes(ctx)
	if err != nil {
		return err
	}
	switch saved, found := all[hash]; {
	case !found:
		err = s.putMetadata(ctx, []store.Metadata{{
			Group: scopeGroup, Name: hex.EncodeToString([]byte(hash)), Retention: store.MaxDuration,
			Text: fmt.Sprintf("%q %q", names.application, names.topic),
		}})
	case saved != names:
		err = fmt.Errorf("mysqlstore: %w: application %q with topic %q has the same hash as application %q with topic %q;"+
			" give it another application name or another table",
			store.ErrInvalid, names.application, names.topic, saved.application, saved.topic)
	}
	if err != nil {
		return err
	}
	all[hash] = names
	s.scopes.Store(&scopeCache{names: all, readAt: time.Now()})
	return nil
}

// readScopes returns the names of all scopes in the table, by their hash. It leaves out items that it cannot parse,
// so that saveScope replaces them.
func (s *Store) readScopes(ctx context.Context) (map[string]scopeNames, error) {
	items, err := s.getMetadata(ctx, []string{scopeGroup})
	all := make(map[string]scopeNames, len(items))
	for _, item := range items {
		var hash string
		var names scopeNames
		if _, err := fmt.Sscanf(item.Name+" "+item.Text, "%x %q %q", &hash, &names.application, &names.topic); err == nil {
			all[hash] = names
		}
	}
	return all, err
}
