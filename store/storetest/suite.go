package storetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Harness describes the store under test. Only New is required. Every case uses a
// random Application, so cases may share one server and one Store.
type Harness struct {
	// New returns the Store for one case. It may return the same Store every time. With FakeTime, however, it must create
	// a new Store.
	New func(t testing.TB) store.Store

	// FakeTime runs each case in a testing/synctest bubble, which is much faster.
	// Set it if your store uses the process's clock and does no I/O. Otherwise cases
	// run in parallel, in real time.
	FakeTime bool

	// Unit is the shortest duration that the store can measure reliably. The default is 50 ms, or 1 s with FakeTime.
	Unit time.Duration

	// MaxPart is the length in bytes of the longest key part that the store saves unchanged. It is at least 255, which is
	// the default.
	MaxPart int

	// NoHeartbeats indicates that the store does not detect data loss, so its Heartbeat returns no replies.
	NoHeartbeats bool

	// NoFingerprints indicates that the store's records cannot hold a [store.Fingerprint], for example because they are
	// shared with the Java library.
	NoFingerprints bool

	// Compact indicates that the store saves only a hash of each done key, as redisstore optionally does. Such a record
	// has no owner ID, Scan does not show it, and its expiry may be off by a few seconds.
	Compact bool

	// Select reports whether to run the named case. If Select is nil, all cases run.
	Select func(name string) bool

	// Exceptions lists the cases that the store is known to fail, as a map from case name to reason. To keep the list
	// accurate, a listed case that passes is an error.
	Exceptions map[string]string

	Hooks
}

// Hooks read or modify records directly, bypassing the store's methods. All hooks are optional; a case is skipped if it
// needs a hook that is nil. s is the Store that New returned for the case.
type Hooks struct {
	// Corrupt replaces the record for k with one that the store cannot parse.
	Corrupt func(ctx context.Context, s store.Store, k store.Key) error
	// WrongType replaces the record for k with a value of a type that the store
	// never writes, such as a Redis list.
	WrongType func(ctx context.Context, s store.Store, k store.Key) error
	// Persist removes the expiry from the record for k, like the Redis PERSIST command.
	Persist func(ctx context.Context, s store.Store, k store.Key) error
	// HasExpiry reports whether k has a record with an expiry. An expired record counts until it is removed.
	HasExpiry func(ctx context.Context, s store.Store, k store.Key) (bool, error)
	// Silent returns a Store whose server accepts every call and never responds.
	Silent func(t testing.TB) store.Store
}

// testCase tests one thing that a store must do.
type testCase struct {
	Name string // what the store must do
	Rule int    // number of the rule in the contract of package store; 0: the life of a record
	Why  string // what breaks for a consumer otherwise

	needs need
	run   func(*tester)
}

// allCases returns the whole suite.
func allCases() []testCase {
	return slices.Concat(
		claimCases, raceCases, completeCases, releaseCases, runCases, deadLetterCases, renewCases,
		fencingTokenCases, batchCases, resultCases, heartbeatCases, recordCases, expiryCases, keyCases,
		failureCases, historyCases, getCases, lookUpCases, forgetCases, transactCases, scanCases,
		queryCases, sweepCases, metadataCases, stepCases, fingerprintCases, traitCases,
	)
}

// Run runs the suite against the store, with one subtest per case. It returns when all subtests have finished.
func Run(t *testing.T, h Harness) {
	t.Run("contract", func(t *testing.T) {
		for _, c := range allCases() {
			if h.Select != nil && !h.Select(c.Name) {
				continue
			}
			t.Run(c.Name, func(t *testing.T) {
				if !h.FakeTime {
					t.Parallel()
				}
				err := c.Check(t, h)
				reason, excepted := h.Exceptions[c.Name]
				switch {
				case errors.Is(err, errors.ErrUnsupported):
					t.Skip(err)
				case excepted && err == nil:
					t.Errorf("the case passed, but Harness.Exceptions lists it as a known failure: %s", reason)
				case !excepted && err != nil:
					t.Errorf("%v\nwhy it matters: %s\n%s", err, c.Why, c.source())
				}
			})
		}
	})
}

// source returns a pointer to the rule in package store's documentation that the case tests.
func (c testCase) source() string {
	if c.Rule == 0 {
		return "see the life of a record in package store"
	}
	return fmt.Sprintf("see rule %d of the contract in package store", c.Rule)
}

// Check runs the case and returns the first violation, or nil. If the store or the harness lacks something that
// the case needs, the error wraps [errors.ErrUnsupported]. Check does not fail t, so that you can test wrong stores.
func (c testCase) Check(t *testing.T, h Harness) error {
	if h.Unit == 0 {
		h.Unit = 50 * time.Millisecond
		if h.FakeTime {
			h.Unit = time.Second
		}
	}
	h.MaxPart = max(h.MaxPart, settings.MaxPart)
	if !h.FakeTime {
		return c.check(t, h)
	}
	var err error
	synctest.Test(t, func(t *testing.T) { err = c.check(t, h) })
	return err
}

func (c testCase) check(t *testing.T, h Harness) error {
	s := h.New(t)
	if s == nil {
		return fmt.Errorf("Harness.New returned nil")
	}
	if missing := c.needs.missing(t.Context(), s, h); missing != "" {
		return fmt.Errorf("%w: the store or its harness does not provide: %s", errors.ErrUnsupported, missing)
	}
	x, cancel := newTester(t, h, s)
	defer cancel()
	c.run(x)
	if x.err != nil {
		return errors.New(x.err.Error()) // not wrapped: an ErrUnsupported from the store must not look like a skip
	}
	return nil
}
