package listenertest

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// errDown is what store calls return in a simulated crash or store failure. It wraps store.ErrInvalid, so the
// listener does not retry the call and the test does not wait.
var errDown = fmt.Errorf("listenertest: %w: the store is unreachable", store.ErrInvalid)

// faultyStore wraps the store for one simulated process. It injects faults, fails all calls after a crash, and
// remembers the claims of the process.
type faultyStore struct {
	store.Store
	process *process
}

// SimulatesCrashes implements rmq.CrashStore.
func (*faultyStore) SimulatesCrashes() {}

// Unwrap lets the listener discover the store's optional interfaces. Step transactions get faults too.
func (s *faultyStore) Unwrap() store.Store {
	if transactor, ok := store.As[store.Transactor](s.Store); ok {
		return faultyTransactor{s, transactor}
	}
	return s.Store
}

// Traits reports the store as instant. The listener then records every success before it acknowledges the message, so
// that a run is the same each time.
func (s *faultyStore) Traits() store.Traits {
	t := s.Store.Traits()
	t.Instant = s
	return t
}

func (s *faultyStore) Claim(ctx context.Context, claims []store.Claim) {
	if fault := s.claim(ctx, claims); fault != nil {
		for i := range claims {
			claims[i].Result = store.ClaimResult{}
			claims[i].Err = fault
		}
	}
}

// claim passes claims to the store. If one is granted, a fault may be injected afterwards.
func (s *faultyStore) claim(ctx context.Context, claims []store.Claim) error {
	unlock := s.process.lockClaims()
	defer unlock()
	if s.process.crashed() {
		return errDown
	}
	s.Store.Claim(ctx, claims)
	if !s.rememberGranted(claims) {
		return nil
	}
	return s.injectAfter(ctx, claim, s.process.run.reach(faultPoint{step: claim}))
}

func (s *faultyStore) Settle(ctx context.Context, settlements []store.Settlement) {
	if fault := s.settle(ctx, settlements); fault != nil {
		for i := range settlements {
			settlements[i].Result = 0
			settlements[i].Err = fault
		}
	}
}

// settle forwards the store call that ends claims. If it marks a key as done, a fault may be injected around it.
// Each such key is a separate fault point, because timing decides how many keys of a batch share a call.
func (s *faultyStore) settle(ctx context.Context, settlements []store.Settlement) error {
	if s.process.crashed() {
		return errDown
	}
	var fault Fault
	for _, one := range settlements {
		if one.End != store.Complete {
			continue
		}
		due, err := s.injectBefore(ctx, faultPoint{step: complete})
		if due == Rejected {
			s.process.run.unrecorded = true
		}
		if err != nil {
			return err
		}
		fault = cmp.Or(fault, due)
	}
	s.Store.Settle(ctx, settlements)
	return s.injectAfter(ctx, complete, fault)
}

func (s *faultyStore) Renew(ctx context.Context, renewals []store.Renewal) {
	if !s.process.crashed() {
		s.Store.Renew(ctx, renewals)
		return
	}
	for i := range renewals {
		renewals[i].Err = errDown
	}
}

func (s *faultyStore) FencingToken(ctx context.Context, k store.Key, t store.Owner) (int64, error) {
	if s.process.crashed() {
		return 0, errDown
	}
	return s.Store.FencingToken(ctx, k, t)
}

// injectBefore injects the fault that is due before a store call. On error, the call must be skipped.
func (s *faultyStore) injectBefore(ctx context.Context, p faultPoint) (Fault, error) {
	if s.process.crashed() {
		return 0, errDown
	}
	r := s.process.run
	t := r.deliveryOf(ctx)
	fault := r.reach(p)
	switch fault {
	case CrashBefore:
		t.die()
		return fault, errDown
	case Rejected:
		t.addStep(p.String() + " rejected")
		return fault, errDown
	case LeaseLost:
		r.takeOver(ctx, t, false)
	}
	return fault, nil
}

// injectAfter injects a crash or a lost reply after a store call has been applied, and returns the error that the
// caller sees.
func (s *faultyStore) injectAfter(ctx context.Context, op string, fault Fault) error {
	t := s.process.run.deliveryOf(ctx)
	switch fault {
	case CrashAfter:
		t.die()
		return errDown
	case ReplyLost:
		t.addStep("reply lost")
		return &store.Error{Driver: "listenertest", Op: op, Class: store.MaybeApplied, Err: ErrReplyLost}
	}
	return nil
}

// rememberGranted saves the granted claims so that they can be expired later, and reports whether one of them starts
// a new attempt. The orderly listener claims a key twice for one attempt if the previous message is recorded slowly.
// That second claim must not be a fault point, because a faster run would not reach it.
func (s *faultyStore) rememberGranted(claims []store.Claim) (newAttempt bool) {
	s.process.run.mu.Lock()
	defer s.process.run.mu.Unlock()
	for _, c := range claims {
		if c.Err == nil && c.Result.State == store.Claimed {
			repeated := slices.ContainsFunc(s.process.claims, func(earlier store.Claim) bool {
				return earlier.Key == c.Key && earlier.Result.Attempt == c.Result.Attempt
			})
			newAttempt = newAttempt || !repeated
			s.process.claims = append(s.process.claims, c)
		}
	}
	return newAttempt
}
