// Package pairs tests the listeners with combinations of settings, messages and handlers. Every pair of values
// occurs in at least one case. The brokers run in the process, and the stores are real. The package is in this module
// because no other one depends on every client and driver.
//
// To test a new option or listener, add its values to dimensions, and its effect to rules.go. A listener whose
// client this module must not require calls [Run] from a module of its own.
package pairs

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
)

// concurrency is how many cases run concurrently. They mostly wait.
const concurrency = 32

// space has the values of each dimension.
type space map[string][]string

// dimensions lists what a case can vary. A value that a listener does not have, such as a batch handler on Kafka, acts
// like the first value of its dimension.
var dimensions = space{
	"listener": {
		"concurrent", "orderly", "orderly with defaults", "Kafka by key", "Kafka by key only",
		"Kafka by partition", "Kafka unordered", "any client",
	},
	"subject":       {"first in its queue", "claimed early"},
	"push consumer": {"limits in Options", "limits in the client's options"},
	"client hook":   {"none", "passes", "fails once", "replaces the context", "passes one by one"},
	"BatchSize":     {"1", "8"},
	"topics":        {"one", "two", "one is added", "one is dropped"},
	"handler": {
		"single", "batch", "transaction", "batch transaction", "Step", "StepOnce", "StepTx", "undecodable Step",
	},
	"Mode":          {"enforce", "shadow"},
	"OnStoreDown":   {"wait", "retry", "run"},
	"BufferMB":      {"default", "1"},
	"outage":        {"no", "yes"},
	"pause":         {"none", "Pause", "by an operator", "PauseAfter"},
	"Key":           {"JSON", "Keys", "custom", "custom, asks for a retry", "custom, changes the message"},
	"MissingKey":    {"default", "retry", "dead_letter", "run"},
	"Fingerprint":   {"none", "dead_letter", "skip", "the body, for all topics"},
	"KeyWithoutTag": {"no", "for all topics"},
	"error text":    {"saved", "not saved"},
	"MaxAttempts":   {"0", "2"},
	"Verifier":      {"none", "not happened", "happened", "fails once"},
	"store": {
		"memory", "Redis", "compact Redis", "Redis with Java", "MySQL", "PostgreSQL", "SQLite",
		"layered", "layered, Bloom filter", "layered, bitmap", "layered, filter in Redis",
	},
	"message": {"new", "duplicate", "conflicting", "without key", "not JSON"},
	"code": {
		"succeeds", "fails once", "RetryAfter once", "NotStarted once", "Permanent",
		"fails", "panics", "changes the message", "NotStarted joined",
	},
}

var dimensionNames = slices.Sorted(maps.Keys(dimensions))

// runner runs cases as subtests, many at a time.
type runner struct {
	t         *testing.T
	stores    map[string]backend
	newBroker func(*scenario) broker
	semaphore chan struct{}
	running   sync.WaitGroup
}

func newRunner(t *testing.T, newBroker func(*scenario) broker) *runner {
	return &runner{t: t, stores: openStores(t), newBroker: newBroker, semaphore: make(chan struct{}, concurrency)}
}

func (r *runner) start(name string, c testCase) {
	r.semaphore <- struct{}{}
	r.running.Go(func() {
		defer func() { <-r.semaphore }()
		r.t.Run(name, func(t *testing.T) { newScenario(t, c, r.stores[c["store"]], r.newBroker).run() })
	})
}

// testCase has one value for each dimension.
type testCase map[string]string

// is reports whether a dimension has one of the values. It panics if a value is misspelled.
func (c testCase) is(dimension string, values ...string) bool {
	for _, v := range values {
		if !slices.Contains(dimensions[dimension], v) {
			panic(dimension + " has no value " + v)
		}
	}
	return slices.Contains(values, c[dimension])
}

func (c testCase) orderly() bool  { return c.is("listener", "orderly", "orderly with defaults") }
func (c testCase) rocketMQ() bool { return c.orderly() || c.is("listener", "concurrent") }
func (c testCase) inTx() bool     { return c.is("handler", "transaction", "batch transaction") }
func (c testCase) shadow() bool   { return c.is("Mode", "shadow") }
func (c testCase) sql() bool      { return c.is("store", "MySQL", "PostgreSQL", "SQLite") || c.layered() }
func (c testCase) layered() bool  { return strings.HasPrefix(c["store"], "layered") }

// withoutTag reports whether the listener's KeyWithoutTag is set. Kafka has no such option.
func (c testCase) withoutTag() bool {
	return c.is("KeyWithoutTag", "for all topics") && !strings.HasPrefix(c["listener"], "Kafka")
}

// hasPrevious reports whether the subject follows another message in an ordered queue.
func (c testCase) hasPrevious() bool {
	return c.is("subject", "claimed early") && (c.orderly() || c.is("listener", "Kafka by partition"))
}

func (c testCase) String() string {
	var parts []string
	for _, name := range dimensionNames {
		parts = append(parts, name+"="+c[name])
	}
	return strings.Join(parts, "; ")
}

func (s space) randomCase(random *rand.Rand) testCase {
	c := testCase{}
	for _, name := range dimensionNames {
		c[name] = s[name][random.IntN(len(s[name]))]
	}
	return c
}

type choice struct{ dimension, value string }

type pair [2]choice

func (p pair) in(c testCase) bool {
	return c[p[0].dimension] == p[0].value && c[p[1].dimension] == p[1].value
}

func (s space) allPairs() (pairs []pair) {
	var choices []choice
	for _, name := range dimensionNames {
		for _, value := range s[name] {
			choices = append(choices, choice{name, value})
		}
	}
	for _, a := range choices {
		for _, b := range choices {
			if a.dimension < b.dimension {
				pairs = append(pairs, pair{a, b})
			}
		}
	}
	return pairs
}

// pairwiseCases returns cases in which every pair occurs. It is greedy, like AETG (Cohen et al., 1997): it generates 50
// random cases that contain the first missing pair, and keeps the one that covers the most missing pairs. If the
// handler never runs in a case, the case covers only that first pair, because its other values cannot show an effect.
func (s space) pairwiseCases() (cases []testCase) {
	const candidates = 50
	random := rand.New(rand.NewPCG(0, 0))
	for missing := s.allPairs(); len(missing) > 0; {
		var best testCase
		var fewest []pair
		for range candidates {
			c := s.randomCase(random)
			for _, fixed := range missing[0] {
				c[fixed.dimension] = fixed.value
			}
			left := slices.DeleteFunc(slices.Clone(missing[1:]), c.covers())
			if best == nil || len(left) < len(fewest) || len(best.remedies()) > 0 {
				best = c
				fewest = left
			}
		}
		cases = append(cases, best)
		missing = fewest
	}
	return cases
}

// covers returns a function that reports whether a pair can show its effect in this case.
func (c testCase) covers() func(pair) bool {
	runs := len(c.remedies()) == 0 && c.reachesHandler()
	inEffect := maps.Clone(c)
	if !c.hasPrevious() || c.inTx() || c.shadow() {
		inEffect["subject"] = "first in its queue"
	}
	return func(p pair) bool { return runs && p.in(inEffect) }
}
