package dedup_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// The simulation of steps runs real guards and real steps on a memstore, in a synctest bubble. A seed decides the
// handlers and every delay and fault: processes crash, pause and drain, the store is down, and its calls are late or
// lose their reply. This file has the handlers and the invariants, and stepsim_process_test.go has the faults.
//
// Go decides the order of goroutines that wake at the same instant, so a seed does not always give the same run. A
// failure therefore prints its own log.

// The invariants of steps, named as in ARCHITECTURE.md.
const (
	returnedStaysReturned = "returned stays returned"
	atMostOnce            = "at most once"
	oneCommit             = "one commit"
	everyEnd              = "every end"
	refusedIsNotDone      = "refused is not done"
	shadowOnlyObserves    = "shadow only observes"
)

const (
	simLease = 3 * time.Second
	simStorm = time.Minute // how long there are faults
)

// stepSeeds returns the first seed and the number of seeds. DEDUP_TEST_SEED selects a single one.
func stepSeeds(t *testing.T) (first, count uint64) {
	if seed, ok := tier.Seed(t); ok {
		return seed, 1
	}
	if tier.Race {
		return 0, 100
	}
	return 0, tier.Pick[uint64](200, 500, 10_000)
}

func TestRandomSchedulesOfSteps(t *testing.T) {
	t.Parallel()
	first, count := stepSeeds(t)
	tally := map[string]int{}
	for seed := first; seed < first+count; seed++ {
		s := simulateSteps(t, seed, "", tally)
		if s.broken != nil {
			t.Fatalf("DEDUP_TEST_SEED=%d breaks %q:\n%s", seed, s.broken, strings.Join(s.log, "\n"))
		}
		if count == 1 {
			t.Logf("the log:\n%s", strings.Join(s.log, "\n"))
			return
		}
	}
	t.Logf("figure: %d seeds: %v", count, tally)
	for _, what := range []string{
		"crash", "pause", "drain", "outage", "late call", "lost reply", "rejected save", "takeover",
		"saved result", "interrupted step runs again", "unknown outcome", "commit", "done", "dead",
		"ignored refusal", "unprotected run", "late success in shadow mode",
	} {
		if tally[what] == 0 {
			t.Errorf("%q never happened: the simulation has lost something", what)
		}
	}
}

func TestPlantedBugsOfStepsAreFound(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		bug       stepBug
		invariant string
	}{
		{attemptGivenBack, returnedStaysReturned},
		{lowerVersionAccepted, returnedStaysReturned},
		{staleOwnerAccepted, returnedStaysReturned},
		{takeoverDropsSteps, returnedStaysReturned}, {takeoverDropsSteps, atMostOnce}, {takeoverDropsSteps, oneCommit},
		{startNotSaved, atMostOnce},
		{staleOwnerCommits, oneCommit},
		{unknownCommitDenied, oneCommit},
		{unsavedStartIgnored, refusedIsNotDone},
		{missingClaimIgnored, refusedIsNotDone},
		{dryRunDecides, shadowOnlyObserves},
	} {
		t.Run(string(c.bug)+" breaks "+c.invariant, func(t *testing.T) {
			const seeds = 1000
			for seed := range uint64(seeds) {
				if slices.Contains(simulateSteps(t, seed, c.bug, map[string]int{}).broken, c.invariant) {
					t.Logf("found by seed %d", seed)
					return
				}
			}
			t.Errorf("not found by %d seeds", seeds)
		})
	}
}

// stepSim is the run of one seed.
type stepSim struct {
	bug       stepBug
	records   *memstore.Store
	startedAt time.Time
	policy    dedup.Policy
	wrap      func(*stepProcess) store.Store // optional: returns the store for the guard of a process
	pending   sync.WaitGroup                 // every goroutine of the simulation

	mu        sync.Mutex // guards the fields below, and those of keys, steps and processes that change
	rng       *rand.Rand
	processes []*stepProcess // a crashed one is replaced
	downUntil time.Time
	values    int // the latest result of a step; every call has its own
	tally     map[string]int
	log       []string
	broken    []string // the invariants that were broken
}

// simKey is a key and the steps of its handler.
type simKey struct {
	store.Key
	steps         []*simStep
	parallel      bool
	ignoresErrors bool // the handler goes on after a step's error, and can return nil
}

// simRun is what has happened in one call of a handler, which finds it in its context.
type simRun struct {
	callerErr   func() error // of the delivery's context
	savesSteps  bool         // it has a claim, and is not in shadow mode
	returnedNil bool
	refused     atomic.Pointer[simStep] // a step that the guard did not start, or rolled back
}

type simRunKey struct{}

func runOf(ctx context.Context) *simRun { return ctx.Value(simRunKey{}).(*simRun) }

// simStep is what has really happened to one step of a key.
type simStep struct {
	kind, name string
	succeeded  bool  // it has returned a result in any run
	returned   int   // the result that the step has returned in a run that saves steps, or 0
	effects    []int // the results of the calls that had an effect; for a StepTx, of those that were committed
}

func simulateSteps(t *testing.T, seed uint64, bug stepBug, tally map[string]int) *stepSim {
	s := &stepSim{bug: bug, rng: rand.New(rand.NewPCG(seed, 1)), tally: tally}
	synctest.Test(t, func(t *testing.T) {
		var err error
		if s.records, err = memstore.New(memstore.Options{}); err != nil {
			t.Fatal(err)
		}
		s.startedAt = time.Now()
		s.policy = dedup.Policy{
			Lease: simLease, StoreWait: time.Second + s.upTo(10*time.Second),
			MaxAttempts: 5 * s.intN(2), BusyWait: time.Duration(s.intN(2)) * simLease,
		}
		if s.chance(20) {
			s.policy.Mode = dedup.Shadow
		}
		if s.chance(20) {
			s.policy.OnStoreDown = dedup.RunUnprotected
		}
		for range 2 + s.intN(2) {
			s.processes = append(s.processes, s.newProcess())
		}
		var messages sync.WaitGroup
		for id := range 3 {
			k := s.newKey(id)
			for range 1 + s.intN(3) {
				message := uint64(1 + s.intN(2))
				delay := s.upTo(10 * time.Second)
				messages.Go(func() { s.deliver(k, message, delay) })
			}
		}
		s.pending.Go(s.injectFaults)
		messages.Wait()
		s.pending.Wait()
		for _, p := range s.processes {
			p.end()
		}
		time.Sleep(time.Minute) // for the calls that are still on their way
	})
	return s
}

func (s *stepSim) newKey(id int) *simKey {
	k := &simKey{Application: "shop", Topic: "orders", ID: fmt.Sprint("key", id), parallel: s.chance(30)}
	k.ignoresErrors = s.chance(30)
	for i := range 2 + s.intN(4) {
		kind := []string{"Step", "StepOnce", "StepTx"}[s.intN(3)]
		k.steps = append(k.steps, &simStep{kind: kind, name: fmt.Sprintf("%s/%s%d", k.ID, kind, i)})
	}
	return k
}

// deliver is the broker: it delivers a message to any process until it is acknowledged or dead.
func (s *stepSim) deliver(k *simKey, message uint64, delay time.Duration) {
	for time.Sleep(delay); time.Since(s.startedAt) < time.Hour; time.Sleep(s.upTo(simLease)) {
		p := s.anyProcess()
		r := p.deliverOnce(k, message)
		switch {
		case !p.wake():
		case r.Outcome.Finished():
			s.note("done", k.ID)
			for _, step := range k.steps {
				s.want(everyEnd, step, "has returned when its key is done", func() bool { return step.succeeded || k.ignoresErrors })
			}
			return
		case r.Outcome == dedup.Dead:
			s.note("dead", k.ID)
			return
		}
	}
	s.want(everyEnd, k.steps[0], "belongs to a message that ends", func() bool { return false })
}

// deliverOnce delivers a message, sometimes with a framework's deadline, and checks what became of a handler's nil.
func (p *stepProcess) deliverOnce(k *simKey, message uint64) dedup.Result {
	s := p.sim
	shadow := s.policy.Mode == dedup.Shadow
	timeout := time.Hour
	if s.fault(15) {
		timeout = s.upTo(simLease)
	}
	run := new(simRun)
	ctx, cancel := context.WithTimeout(context.WithValue(p.ctx, simRunKey{}, run), timeout)
	defer cancel()
	run.callerErr = ctx.Err
	d := dedup.Delivery{Key: k.Key, Policy: s.policy, Message: message}
	r := p.guard.Deliver(ctx, d, func(ctx context.Context) error {
		running, _ := dedup.FromContext(ctx)
		run.savesSteps = !running.Unprotected && !shadow
		if running.Unprotected && !shadow {
			s.note("unprotected run", p, k.ID)
		}
		err := p.handle(ctx, k)
		run.returnedNil = err == nil
		return err
	})
	switch refused := run.refused.Load(); {
	case !run.returnedNil, !p.alive():
	case refused != nil:
		s.note("ignored refusal", p, r.Outcome)
		s.want(refusedIsNotDone, refused, "fails its run", func() bool { return !r.Outcome.Finished() })
	case shadow:
		if ctx.Err() != nil {
			s.note("late success in shadow mode", p, r.Outcome, r.Err)
		}
		s.want(shadowOnlyObserves, k.steps[0], "belongs to a run that succeeds", r.Outcome.Finished)
	}
	return r
}

// handle is the handler. It can fail after each step.
func (p *stepProcess) handle(ctx context.Context, k *simKey) (err error) {
	s := p.sim
	defer func() { p.noteNotStarted(k.Key, dedup.IsNotStarted(err)) }()
	if s.chance(20) {
		ctx = context.WithoutCancel(ctx)
	}
	runStep := func(step *simStep) error {
		if err := p.runStep(ctx, step); !k.ignoresErrors {
			return err
		}
		return nil
	}
	errs := make([]error, len(k.steps))
	var parallel sync.WaitGroup
	for i, step := range k.steps {
		if k.parallel {
			errs[i] = dedup.ErrGoexit
			delay := s.upTo(time.Second)
			parallel.Go(func() { time.Sleep(delay); errs[i] = runStep(step) })
			continue
		}
		if err := cmp.Or(runStep(step), s.mayFail()); err != nil {
			return err
		}
	}
	parallel.Wait()
	return cmp.Or(errors.Join(errs...), s.mayFail())
}

var errSimulated = errors.New("a simulated failure")

func (s *stepSim) mayFail() error {
	switch {
	case s.fault(5):
		return errSimulated
	case s.fault(5):
		return dedup.NotStarted(errSimulated)
	}
	return nil
}

// runStep calls a step, after an error perhaps again, and checks the result that it returns.
func (p *stepProcess) runStep(ctx context.Context, step *simStep) error {
	s := p.sim
	p.work()
	value, called, err := p.callStep(ctx, step)
	for err != nil && s.fault(40) {
		p.work()
		value, called, err = p.callStep(ctx, step)
	}
	if err != nil {
		s.note("failed step", p, err)
		return err
	}
	if !called {
		s.note("saved result", p, step.name)
	}
	s.note("returned step", p, step.name, value)
	s.mu.Lock()
	step.succeeded = true
	s.mu.Unlock()
	if !runOf(ctx).savesSteps {
		return nil
	}
	s.want(oneCommit, step, "returns the result of its one commit", func() bool {
		return step.kind != "StepTx" || (len(step.effects) == 1 && step.effects[0] == value)
	})
	s.want(returnedStaysReturned, step, "returns the same result in every run", func() bool {
		step.returned = cmp.Or(step.returned, value)
		return step.returned == value
	})
	return nil
}

// callStep calls Step, StepOnce or StepTx once. called says that the step's function was called.
func (p *stepProcess) callStep(ctx context.Context, step *simStep) (value int, called bool, err error) {
	s := p.sim
	fn := func(ctx context.Context) (int, error) { called = true; return p.callService(ctx, step) }
	switch step.kind {
	case "Step":
		value, err = dedup.Step(ctx, step.name, fn)
	case "StepTx":
		value, err = dedup.StepTx(ctx, step.name, func(ctx context.Context, _ *sql.Tx) (int, error) { return fn(ctx) })
	default:
		value, err = dedup.StepOnce(ctx, step.name, fn)
	}
	if errors.Is(err, dedup.ErrStepUnknown) {
		s.note("unknown outcome", p, step.name)
		if s.chance(80) { // the handler asks the callee
			called = false
			value, err = dedup.Step(ctx, step.name, func(context.Context) (int, error) { called = true; return p.startStep(ctx, step), nil })
		}
	}
	if !p.alive() {
		runtime.Goexit()
	}
	if s.isRefusal(runOf(ctx), step, err, called) {
		runOf(ctx).refused.Store(step)
	}
	s.plantInRun(ctx, step, err)
	return value, called, err
}

// isRefusal reports whether a step's error means that the guard has refused the step or rolled it back. The handlers
// misuse no step, so only an unknown outcome is another reason not to call its function.
func (s *stepSim) isRefusal(run *simRun, step *simStep, err error, called bool) bool {
	switch {
	case err == nil:
		return false
	case !called:
		return !errors.Is(err, dedup.ErrStepUnknown)
	case step.kind != "StepTx":
		return false
	case s.policy.Mode == dedup.Shadow: // A shutdown counts there, but the caller's own deadline does not.
		return errors.Is(run.callerErr(), context.Canceled)
	}
	return errors.Is(err, errSimRolledBack) || errors.Is(err, dedup.ErrLeaseLost)
}

// plantInRun plants the bugs that change whether a run fails, after a step has returned err.
func (s *stepSim) plantInRun(ctx context.Context, step *simStep, err error) {
	_, storeFailed := errors.AsType[*store.Error](err)
	switch shadow := s.policy.Mode == dedup.Shadow; {
	case s.bug == unsavedStartIgnored && step.kind == "StepOnce" && storeFailed,
		s.bug == missingClaimIgnored && !shadow && !runOf(ctx).savesSteps:
		dedup.StepSkipped(ctx).Store(false)
	case s.bug == dryRunDecides && shadow && err == nil && ctx.Err() != nil:
		dedup.StepSkipped(ctx).Store(true)
	}
}

// startStep runs at the start of a step's function, and returns the step's result.
func (p *stepProcess) startStep(ctx context.Context, step *simStep) (value int) {
	s := p.sim
	if !p.alive() {
		runtime.Goexit()
	}
	s.note("call", p, step.name)
	s.want(returnedStaysReturned, step, "is not called after it has returned", func() bool {
		s.values++
		value = s.values
		return step.returned == 0 || !runOf(ctx).savesSteps
	})
	return value
}

// callService is the function of a step. It ignores its context, and can fail before or after its effect.
func (p *stepProcess) callService(ctx context.Context, step *simStep) (int, error) {
	s := p.sim
	value := p.startStep(ctx, step)
	p.work()
	if s.fault(10) {
		return 0, dedup.NotStarted(errSimulated)
	}
	if tx, ok := ctx.Value(simTxKey{}).(*simTx); ok {
		*tx = simTx{step, value}
	} else {
		s.takeEffect(step, value)
	}
	p.work()
	if s.fault(10) {
		return 0, errSimulated
	}
	return value, nil
}

func (s *stepSim) takeEffect(step *simStep, value int) {
	s.note("effect", step.name, value)
	s.want(map[string]string{"StepOnce": atMostOnce, "StepTx": oneCommit}[step.kind], step, "has one effect", func() bool {
		step.effects = append(step.effects, value)
		if len(step.effects) > 1 && step.kind == "Step" && s.policy.Mode != dedup.Shadow {
			s.tally["interrupted step runs again"]++
		}
		return len(step.effects) == 1 || step.kind == "Step" || s.policy.Mode == dedup.Shadow
	})
}

// want calls holds under the lock, and records a broken invariant if it returns false.
func (s *stepSim) want(invariant string, step *simStep, what string, holds func() bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !holds() {
		s.broken = append(s.broken, invariant)
		s.log = append(s.log, fmt.Sprintf("want that %s %s; it has returned %d, and has the effects %v",
			step.name, what, step.returned, step.effects))
	}
}

// note counts an event and logs it, up to the first broken invariant.
func (s *stepSim) note(event string, details ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tally[event]++
	if s.broken == nil {
		s.log = append(s.log, fmt.Sprint(time.Since(s.startedAt), " ", event, " ", details))
	}
}

func (s *stepSim) intN(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rng.IntN(n)
}

func (s *stepSim) upTo(d time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Duration(s.rng.Int64N(int64(d)))
}

func (s *stepSim) chance(percent int) bool { return s.intN(100) < percent }

// fault is a chance that ends with the storm, so that every message can end.
func (s *stepSim) fault(percent int) bool {
	return time.Since(s.startedAt) < simStorm && s.chance(percent)
}
