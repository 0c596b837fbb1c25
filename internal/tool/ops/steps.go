package ops

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/steps"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Step is a step that a handler has saved for an unfinished key; see dedup.Step. Its fields are safe to print.
type Step struct {
	Name string `json:"name"`

	// Status is "finished", "damaged", "outcome unknown" (a StepOnce started but did not succeed) or "result lost" (the
	// step took effect but has no result).
	Status string `json:"status"`

	// Result is the JSON returned by a finished step. It is "" unless you call [Entry.WithResults].
	Result string `json:"result,omitempty"`
}

// Steps returns the key's saved steps, oldest first. Steps that cannot be read are returned as one "damaged"
// step without a name. Entries from [Admin.List] and [Admin.Select] have no steps: use [Admin.Get].
func (e Entry) Steps() (list []Step) {
	saved, _, err := steps.Decode(e.Record.Steps)
	if err != nil {
		return []Step{{Status: "damaged"}}
	}
	words := map[steps.State]string{steps.Done: "finished", steps.Started: "outcome unknown", steps.Lost: "result lost"}
	for _, s := range saved {
		step := Step{Name: printable.Line(s.Name), Status: words[s.State]}
		if e.withResults {
			step.Result = printable.Line(s.Result)
		}
		list = append(list, step)
	}
	return list
}

// stepsTimeout limits how long a confirmation prompt waits for Admin.MayHaveSteps.
const stepsTimeout = 5 * time.Second

// MayHaveSteps reports whether any entry's key has saved steps. It also returns true if the records cannot all be read
// within a few seconds.
func (a *Admin) MayHaveSteps(ctx context.Context, entries []Entry) bool {
	ctx, cancel := context.WithTimeout(ctx, stepsTimeout)
	defer cancel()
	return readEach(len(entries), func(i int) error {
		e := &entries[i]
		withoutSteps := e.Status == Done || (e.Status == Dead && e.Message != nil && e.Message.withoutSteps)
		if withoutSteps || !a.reader.canRead(e.Key) {
			return nil
		}
		if r, err := a.reader.record(ctx, e.Key); err != nil || r.Steps != "" {
			cancel() // The answer is known.
		}
		return ctx.Err()
	}) != nil
}

// MayHaveStepsIn is like [Admin.MayHaveSteps], but for the message that blocks a queue.
func (a *Admin) MayHaveStepsIn(ctx context.Context, q BlockedQueue) bool {
	k, err := store.ParseKey(q.Key)
	return err == nil && a.MayHaveSteps(ctx, []Entry{{Key: k}})
}

// WithResults returns a copy of e that includes step results, in its JSON form too. Like message bodies, results are
// business data: show them only on request, and never log them.
func (e Entry) WithResults() Entry {
	e.withResults = true
	return e
}
