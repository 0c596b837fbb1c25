package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Action is what a [Change] does.
type Action string

// The actions.
const (
	Forget   Action = "forget"
	Release  Action = "release"
	MarkDone Action = "mark-done"
	Replay   Action = "replay"
)

// Effect tells the person who confirms the action what it does. It is "" for an unknown action.
func (a Action) Effect() string {
	return map[Action]string{
		Forget:   "The records are removed. The next copy runs, even if the work was done.",
		Release:  "The next copy can run at once. A handler that is still running is cancelled, but may overlap with it.",
		MarkDone: "The keys count as done. Their copies are skipped, even if the work never happened.",
		Replay:   "The messages are sent to this consumer group again and run, even if the work was done.",
	}[a]
}

// Change is an action with its reason. Action, Who and Reason are required.
type Change struct {
	Action Action
	Who    string
	Reason string // one line of up to 200 characters
	DryRun bool   // only check, and look for the messages of a Replay; Who and Reason may be empty

	Rate      int           // keys a second; 0 means DefaultRate
	Keep      time.Duration // MarkDone: for how long; 0 means DefaultKeep
	MessageID string        // Replay: send this message, not the one that the record names
	Depth     int           // Replay: see Search; 0 means DefaultDepth
}

// The defaults of a [Change].
const (
	DefaultRate  = 100
	DefaultKeep  = 24 * time.Hour
	DefaultDepth = 100_000
)

// Validate reports a field that is missing or out of bounds. Its errors wrap [store.ErrInvalid].
func (c Change) Validate() error {
	var wrong string
	switch {
	case c.Action.Effect() == "":
		wrong = "the action is unknown, want forget, release, mark-done or replay"
	case !c.DryRun && strings.TrimSpace(c.Reason) == "":
		wrong = "the reason is missing: say why, for the audit line"
	case !c.DryRun && c.Who == "":
		wrong = "the name of the person is missing"
	case len([]rune(c.Reason)) > 200 || len(c.Who) > 200 || strings.ContainsFunc(c.Who+c.Reason, unicode.IsControl):
		wrong = "the reason and the name must be one line of up to 200 characters"
	case c.Rate < 0 || c.Depth < 0 || c.Keep < 0:
		wrong = "rate, depth and keep must not be below zero"
	default:
		return nil
	}
	return fmt.Errorf("%w: %s", store.ErrInvalid, wrong)
}

// Actions returns the actions that can be applied to a key in this status.
func (a *Admin) Actions(s Status) []Action {
	return slices.DeleteFunc([]Action{Replay, Release, MarkDone, Forget}, func(action Action) bool {
		return refusal(action, s) != nil || action == Replay && a.options.Broker == nil || action == Forget && s == Absent
	})
}

func refusal(action Action, s Status) error {
	switch {
	case action == Release && s != Running:
		return fmt.Errorf("no consumer holds it: its status is %s", s)
	case action != Release && s == Running:
		return errors.New("a consumer is running it: wait until it has finished, or release it first")
	case action == MarkDone && s == Done:
		return errors.New("it is done already")
	}
	return nil
}

// Result is what became of one entry.
type Result struct {
	Entry     Entry
	MessageID string // Replay: the message that was found
	Err       error  // nil if the change was made, or would be without DryRun
}

// atOnce is how many keys are changed at a time. A layered store needs a second to forget one.
const atOnce = 32

// Apply changes the entries, and calls told with the result of each, one call at a time. It leaves out a
// key whose record has changed since its entry was read. It returns an error if it stopped early: ctx
// ended, or the store, the broker or the audit log failed. Keys that were begun are finished first.
func (a *Admin) Apply(ctx context.Context, c Change, entries []Entry, told func(Result)) error {
	if err := c.Validate(); err != nil {
		return err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var mu sync.Mutex // guards the calls of told
	tell := func(r Result) {
		mu.Lock()
		defer mu.Unlock()
		_, failed := errors.AsType[*store.Error](r.Err)
		if failed || errors.Is(r.Err, errUnsent) || errors.Is(r.Err, errUnaudited) {
			stop(r.Err)
		}
		told(r)
	}
	for part := range slices.Chunk(entries, pageSize) {
		steps, err := a.plan(ctx, c, part)
		if err != nil {
			return err
		}
		if a.take(ctx, c, steps, tell); ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	return nil
}

// step is the change of one key.
type step struct {
	Result
	message *Message // of a Replay
}

func (a *Admin) plan(ctx context.Context, c Change, entries []Entry) ([]step, error) {
	steps := make([]step, len(entries))
	for i, e := range entries {
		steps[i].Result = Result{Entry: e, Err: refusal(c.Action, e.Status)}
	}
	if c.Action != Replay {
		return steps, nil
	}
	return steps, a.find(ctx, c, steps)
}

// take takes the steps at the rate of c, until ctx ends.
func (a *Admin) take(ctx context.Context, c Change, steps []step, tell func(Result)) {
	pace := time.NewTicker(max(time.Second/time.Duration(cmp.Or(c.Rate, DefaultRate)), 1))
	defer pace.Stop()
	slots := make(chan struct{}, atOnce)
	var begun sync.WaitGroup
	defer begun.Wait()
	for _, s := range steps {
		if s.Err != nil || c.DryRun {
			tell(s.Result)
			continue
		}
		<-pace.C
		if slots <- struct{}{}; ctx.Err() != nil {
			return
		}
		begun.Go(func() {
			defer func() { <-slots }()
			s.Err = a.write(context.WithoutCancel(ctx), c, s)
			tell(s.Result)
		})
	}
}
