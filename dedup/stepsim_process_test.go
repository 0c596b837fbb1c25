package dedup_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/steps"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// stepBug is a bug that the simulation of steps must find. Bugs of the engine are planted by changing its store calls,
// or the flag that fails a run.
type stepBug string

const (
	attemptGivenBack     stepBug = "NotStarted gives the attempt back after a save"
	startNotSaved        stepBug = "StepOnce does not save its start"
	lowerVersionAccepted stepBug = "the store accepts a lower version"
	staleOwnerAccepted   stepBug = "the store accepts every save of a stale owner"
	takeoverDropsSteps   stepBug = "a takeover drops the steps"
	staleOwnerCommits    stepBug = "the transaction of a stale owner is committed"
	unknownCommitDenied  stepBug = "a commit without a reply counts as not applied and its version is accepted again"
	unsavedStartIgnored  stepBug = "a StepOnce whose start was not saved counts as having run"
	missingClaimIgnored  stepBug = "a step that was refused for lack of a claim does not fail the run"
	dryRunDecides        stepBug = "a dry run after the caller's deadline fails the run"
)

// stepProcess is a consumer process, and the store as its guard sees it.
type stepProcess struct {
	store.Store      // for the calls that get no faults
	store.Transactor // nil: only TransactStep is called

	sim    *stepSim
	number int
	guard  dedup.ListenerGuard
	ctx    context.Context
	cancel context.CancelFunc

	dead        bool
	pausedUntil time.Time
	notStarted  map[store.Key]bool // the latest handler of the key has returned NotStarted
}

func (s *stepSim) newProcess() *stepProcess {
	p := &stepProcess{Store: s.records, sim: s, number: s.intN(1000), notStarted: map[store.Key]bool{}}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	var records store.Store = p
	if s.wrap != nil {
		records = s.wrap(p)
	}
	p.guard.Guard, _ = dedup.New(records, dedup.Options{Logger: slog.New(slog.DiscardHandler)}) // these options are valid
	return p
}

func (p *stepProcess) String() string { return fmt.Sprint("process", p.number) }

func (s *stepSim) anyProcess() *stepProcess {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.processes[s.rng.IntN(len(s.processes))]
}

// injectFaults crashes, drains and pauses processes and takes the store down, until the storm is over.
func (s *stepSim) injectFaults() {
	for time.Sleep(s.upTo(2 * simLease)); time.Since(s.startedAt) < simStorm; time.Sleep(s.upTo(2 * simLease)) {
		p := s.anyProcess()
		until := time.Now().Add(s.upTo(4 * simLease))
		fault := []string{"crash", "crash", "drain", "pause", "pause", "outage"}[s.intN(6)]
		successor := s.newProcess()
		s.note(fault, p)
		s.mu.Lock()
		switch fault {
		case "outage":
			s.downUntil = until
		case "pause":
			p.pausedUntil = until
		default:
			p.dead = fault == "crash"
			s.processes[slices.Index(s.processes, p)] = successor
			s.pending.Go(p.end)
		}
		s.mu.Unlock()
	}
}

// end cancels the handlers of the process, and stops the background work of its guard.
func (p *stepProcess) end() {
	p.guard.StopWaiting()
	p.cancel()
	time.Sleep(time.Minute)
	_ = p.guard.Flush(p.ctx) // a crashed process has successes that it cannot record
}

func (p *stepProcess) alive() bool {
	p.sim.mu.Lock()
	defer p.sim.mu.Unlock()
	return !p.dead
}

// wake waits while the process is paused, and reports whether it is still alive.
func (p *stepProcess) wake() bool {
	p.sim.mu.Lock()
	pause := time.Until(p.pausedUntil)
	p.sim.mu.Unlock()
	if pause > 0 {
		time.Sleep(pause + p.sim.upTo(time.Millisecond))
	}
	return p.alive()
}

// work lets time pass in a handler. It ends the goroutine if the process has crashed.
func (p *stepProcess) work() {
	time.Sleep(p.sim.upTo(simLease / 4))
	if !p.wake() {
		runtime.Goexit()
	}
}

func (p *stepProcess) noteNotStarted(k store.Key, notStarted bool) {
	p.sim.mu.Lock()
	defer p.sim.mu.Unlock()
	p.notStarted[k] = notStarted
}

// errProcessDead wraps ErrInvalid, so that the guard of a crashed process gives up immediately.
var errProcessDead = fmt.Errorf("%w: the process has crashed", store.ErrInvalid)

func simStoreError(class store.ErrorClass) error {
	return &store.Error{Driver: "simulation", Op: "call", Class: class, Err: errSimulated}
}

// call sends one call to the store, which applies it immediately, late or never. A call that was sent outlives its
// process.
func (p *stepProcess) call(apply func(context.Context) error) error {
	s := p.sim
	if !p.wake() {
		return errProcessDead
	}
	time.Sleep(s.upTo(20 * time.Millisecond))
	s.mu.Lock()
	down := time.Now().Before(s.downUntil)
	s.mu.Unlock()
	err := simStoreError(store.MaybeApplied)
	switch {
	case down, s.fault(3):
		err = simStoreError(store.NotApplied)
	case s.fault(8):
		s.note("late call", p)
		time.AfterFunc(s.upTo(2*simLease), func() { _ = apply(context.Background()) })
	case s.fault(8):
		s.note("lost reply", p)
		_ = apply(context.Background())
	default:
		err = apply(context.Background())
	}
	time.Sleep(s.upTo(20 * time.Millisecond))
	if !p.wake() {
		return errProcessDead
	}
	return err
}

// callMany sends a copy of the requests, because a late call must not write to them.
func callMany[T any](p *stepProcess, requests []T, apply func(context.Context, []T), errOf func(*T) *error) {
	sent := slices.Clone(requests)
	err := p.call(func(ctx context.Context) error { apply(ctx, sent); return nil })
	for i := range requests {
		if err == nil {
			requests[i] = sent[i]
		} else {
			*errOf(&requests[i]) = err
		}
	}
}

func (p *stepProcess) Claim(_ context.Context, claims []store.Claim) {
	callMany(p, claims, p.sim.claim, func(c *store.Claim) *error { return &c.Err })
}

func (p *stepProcess) Renew(_ context.Context, renewals []store.Renewal) {
	callMany(p, renewals, p.sim.records.Renew, func(r *store.Renewal) *error { return &r.Err })
}

func (p *stepProcess) Settle(_ context.Context, settlements []store.Settlement) {
	p.sim.mu.Lock()
	for i, one := range settlements {
		if p.sim.bug == attemptGivenBack && p.notStarted[one.Key] {
			settlements[i].Ran = false
		}
	}
	p.sim.mu.Unlock()
	callMany(p, settlements, p.sim.records.Settle, func(s *store.Settlement) *error { return &s.Err })
}

func (p *stepProcess) FencingToken(context.Context, store.Key, store.Owner) (int64, error) {
	return 0, errors.ErrUnsupported
}

func (p *stepProcess) LoadSteps(_ context.Context, k store.Key, o store.Owner) (store.Steps, error) {
	var saved store.Steps
	err := p.call(func(ctx context.Context) (err error) {
		saved, err = p.sim.records.LoadSteps(ctx, k, o)
		return err
	})
	if err != nil {
		return "", err
	}
	return saved, nil
}

func (p *stepProcess) SaveSteps(_ context.Context, k store.Key, o store.Owner, next store.Steps) error {
	if p.sim.bug == startNotSaved {
		list, header, _ := steps.Decode(next)
		next = slices.DeleteFunc(list, func(s steps.Step) bool { return s.State == steps.Started }).Encode(header)
	}
	return p.call(func(ctx context.Context) error { return p.sim.save(ctx, k, o, next) })
}

// simTx is the uncommitted effect of a StepTx. The step's function finds it in its context.
type simTx struct {
	step  *simStep
	value int
}

type simTxKey struct{}

// errSimRolledBack is the error of a transaction whose context has ended.
var errSimRolledBack = simStoreError(store.NotApplied)

func (p *stepProcess) TransactStep(ctx context.Context, k store.Key, o store.Owner,
	do func(context.Context, *sql.Tx) (store.Steps, error)) error {
	s := p.sim
	tx := new(simTx)
	next, err := do(context.WithValue(ctx, simTxKey{}, tx), nil)
	if err != nil {
		return err
	}
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", errSimRolledBack, context.Cause(ctx))
	}
	err = p.call(func(ctx context.Context) (err error) {
		if next != "" { // Shadow mode saves no steps.
			err = s.save(ctx, k, o, next)
		}
		if err == nil || s.bug == staleOwnerCommits {
			s.note("commit", p, tx.step.name)
			s.takeEffect(tx.step, tx.value)
		}
		return err
	})
	if s.bug == unknownCommitDenied && err != nil && store.ErrorClassOf(err) == store.MaybeApplied {
		return simStoreError(store.NotApplied)
	}
	return err
}

// claim is the store's side of a claim.
func (s *stepSim) claim(ctx context.Context, claims []store.Claim) {
	for i := range claims {
		c := &claims[i]
		before, _ := s.records.Get(ctx, c.Key)
		s.records.Claim(ctx, claims[i:i+1])
		if c.Result.State != store.Claimed || before.Status != store.StatusRetrying || before.Owner == c.Owner {
			continue
		}
		if before.Attempt == before.Runs || before.Steps == "" { // the claim was released, or there is nothing to take over
			continue
		}
		s.note("takeover", c.Key.ID)
		if version, _ := before.Steps.Split(); s.bug == takeoverDropsSteps {
			_ = s.records.SaveSteps(ctx, c.Key, c.Owner, store.NewSteps(version+1, ""))
		}
	}
}

// save is the store's side of a save.
func (s *stepSim) save(ctx context.Context, k store.Key, o store.Owner, next store.Steps) error {
	record, _ := s.records.Get(ctx, k)
	saved, _ := record.Steps.Split()
	version, text := next.Split()
	accepted := store.NewSteps(saved+1, text) // With this version, the real store lets a planted bug through.
	switch {
	case s.bug == lowerVersionAccepted && version < saved:
		next = accepted
	case s.bug == unknownCommitDenied && version == saved && next != record.Steps:
		next = accepted
	case s.bug == staleOwnerAccepted && o != record.Owner:
		o = record.Owner
		next = accepted
	}
	err := s.records.SaveSteps(ctx, k, o, next)
	if err != nil {
		s.note("rejected save", k.ID)
	}
	return err
}
