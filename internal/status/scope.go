package status

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Scope is a key without its business ID. Consumers save the scopes that they use, so that tools can find the records
// of a business ID without a scan.
type Scope store.Key

// ScopeOf returns the scope of a key.
func ScopeOf(k store.Key) Scope {
	k.ID = ""
	return Scope(k)
}

// Key returns the key of a business ID in the scope. It parses the scope's name, so that a long tag that is known only
// by its digest is kept, while id is never mistaken for a digest.
func (s Scope) Key(id string) store.Key {
	k, _ := store.ParseKey(store.Key(s).String() + "-") // An invalid scope gives an invalid key, which stores reject.
	k.ID = id
	return k
}

// MaxScopes is the maximum number of scopes that a process saves. If an application has that many, some may be missing.
const MaxScopes = 500

const scopeGroup groupKind = "scopes"

// ReadScopes returns the scopes in which an application may have records; "" means all applications.
func ReadScopes(ctx context.Context, s store.Monitor, application string) ([]Scope, error) {
	groups, err := groupsOf(ctx, s, scopeGroup, application)
	if err != nil {
		return nil, err
	}
	entries, err := get(ctx, s, groups...)
	var all []Scope
	for _, n := range entries {
		if k, err := store.ParseKey(n.Text); err == nil && (application == "" || application == k.Application) {
			all = append(all, ScopeOf(k))
		}
	}
	return all, err
}

// Metadata returns the entry that stores the scope. It outlives records with the given retention by a month.
func (s Scope) Metadata(retention time.Duration) store.Metadata {
	text := s.Key("-").String() // unlike JSON, the name of a key keeps bytes that are not UTF-8
	retention = min(retention+settings.SuspectedLossRetention, store.MaxDuration)
	return store.Metadata{Group: scopeGroup.of(s.Application), Name: metadataName(text), Text: text, Retention: retention}
}

// addScope queues the scope of k if it is new, or if its records last longer than before. The caller holds mu.
func (w *Writer) addScope(k store.Key, retention time.Duration) {
	scope := ScopeOf(withDigests(k))
	longest, known := w.scopes[scope]
	if (known && retention > longest) || (!known && len(w.scopes) < MaxScopes) {
		w.scopes[scope] = retention
		w.queue.add(processSection, scope.Metadata(retention))
	}
}

// queueScopes queues all scopes again. The caller holds mu.
func (w *Writer) queueScopes() {
	for scope, retention := range w.scopes {
		w.queue.add(processSection, scope.Metadata(retention))
	}
}
