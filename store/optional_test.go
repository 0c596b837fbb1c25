package store_test

import (
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// shares is a store that may share its records.
type shares struct {
	store.Store
	java bool
}

func (s shares) SharesWithJava() bool { return s.java }

// wrapper shows the store inside, opaque does not.
type (
	wrapper struct{ store.Store }
	opaque  struct{ store.Store }
)

func (w wrapper) Unwrap() store.Store { return w.Store }

func TestAsFindsTheOutermostStoreWithTheAbility(t *testing.T) {
	t.Parallel()
	inner := shares{nil, true}
	for name, c := range map[string]struct {
		store       store.Store
		found, java bool
	}{
		"the store itself":           {inner, true, true},
		"inside two wrappers":        {wrapper{wrapper{inner}}, true, true},
		"a wrapper that has it, too": {shares{wrapper{inner}, false}, true, false},
		"inside one that hides it":   {wrapper{opaque{inner}}, false, false},
		"a store without it":         {opaque{nil}, false, false},
		"a wrapper around nothing":   {wrapper{nil}, false, false},
		"no store":                   {nil, false, false},
	} {
		sharer, found := store.As[store.JavaSharer](c.store)
		if found != c.found || (found && sharer.SharesWithJava() != c.java) {
			t.Errorf("%s: got %v, %v, want found %v", name, sharer, found, c.found)
		}
	}
}
