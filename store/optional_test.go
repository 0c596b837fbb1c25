package store_test

import (
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// gauged is a store with one gauge.
type gauged struct {
	store.Store
	name string
}

func (g gauged) Gauges() []store.Gauge { return []store.Gauge{{Name: g.name}} }

// wrapper shows the store inside, opaque does not.
type (
	wrapper struct{ store.Store }
	opaque  struct{ store.Store }
)

func (w wrapper) Unwrap() store.Store { return w.Store }

func TestAsFindsTheOutermostStoreWithTheAbility(t *testing.T) {
	t.Parallel()
	inner := gauged{nil, "inner"}
	for name, c := range map[string]struct {
		store store.Store
		gauge string // "" if none is found
	}{
		"the store itself":           {inner, "inner"},
		"inside two wrappers":        {wrapper{wrapper{inner}}, "inner"},
		"a wrapper that has it, too": {gauged{wrapper{inner}, "outer"}, "outer"},
		"inside one that hides it":   {wrapper{opaque{inner}}, ""},
		"a store without it":         {opaque{nil}, ""},
		"a wrapper around nothing":   {wrapper{nil}, ""},
		"no store":                   {nil, ""},
	} {
		g, found := store.As[store.Gauger](c.store)
		if found != (c.gauge != "") || (found && g.Gauges()[0].Name != c.gauge) {
			t.Errorf("%s: got %v, %v, want the gauge %q", name, g, found, c.gauge)
		}
	}
}
