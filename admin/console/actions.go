package console

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

// KeyActions returns the actions that the visitor can apply to an entry.
func (v *view) KeyActions(e ops.Entry) []ops.Action {
	return slices.DeleteFunc(v.Actions(e.Status), func(action ops.Action) bool { return v.rejects(action, e) })
}

// DeadLetterActions returns the actions that the visitor can apply to at least one of the dead letters.
func (v *view) DeadLetterActions(letters []ops.Entry) []ops.Action {
	if !v.MayChange() || len(letters) == 0 {
		return nil
	}
	return v.deadLetterActions.get(v.request.Context(), letters, func() (actions []ops.Action) {
		runnable := slices.DeleteFunc(slices.Clone(letters), func(e ops.Entry) bool { return !v.CanReplay(e) })
		if len(runnable) > 0 && !v.rejects(ops.Replay, runnable...) {
			actions = append(actions, ops.Replay)
		}
		if !v.rejects(ops.Dismiss, letters...) {
			actions = append(actions, ops.Dismiss)
		}
		return actions
	})
}

// rejects reports whether an action would be rejected even with Force, which the visitor can choose when confirming.
func (v *view) rejects(action ops.Action, entries ...ops.Entry) bool {
	if v.checker == nil {
		v.checker = v.admin.Checker(v.DeadLetters)
	}
	return v.checker.Check(v.request.Context(), ops.Change{Action: action, Force: true}, entries...).Err != nil
}

// actionsFor is how long visitors share the result of DeadLetterActions, so that open pages do not keep the store busy.
const actionsFor = 5 * refresh

// actionCache has the recent results of DeadLetterActions. It is safe for concurrent use.
type actionCache struct {
	mu      sync.Mutex // guards the fields below
	until   time.Time
	actions map[string][]ops.Action // by the first dead letter and the count
}

func (c *actionCache) get(ctx context.Context, letters []ops.Entry, load func() []ops.Action) []ops.Action {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Now().After(c.until) {
		c.actions = map[string][]ops.Action{}
		c.until = time.Now().Add(actionsFor)
	}
	name := fmt.Sprint(letters[0].Message.Name, " ", len(letters))
	if actions, known := c.actions[name]; known {
		return actions
	}
	actions := load()
	if ctx.Err() == nil { // After a visitor has left, every action seems to be rejected.
		c.actions[name] = actions
	}
	return actions
}

func (c *actionCache) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.until = time.Time{}
}
