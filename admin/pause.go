package admin

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

// ErrNotObeyed indicates that a pause or a resume is saved, but has not taken effect in every running instance. The
// request is not undone, and [Pause].Instances shows the state of each instance.
var ErrNotObeyed error = catalog.NotAllObey

// Pause says whether and why a consumer group has paused a topic. Several causes can apply together.
type Pause struct {
	Group, Topic string
	Since        time.Time // when the pause started, or an operator last renewed it; zero if the topic is not paused
	Overdue      bool      // the pause has passed its safe limit, so work can repeat

	// These describe an operator's pause. They are zero if the store has none.
	By, Reason string
	Until      time.Time

	Instances []Instance // the running processes that consume the topic
}

// Instance is the state of a topic in one running process.
type Instance struct {
	Process string // host name and process id

	// State is "paused" or "consuming". It is "unconfirmed" if the process has not reported that it follows the operator's
	// latest request, and "too_old" if its version of this library ignores such requests.
	State string

	Running   int       // the handlers of the paused topic that have not finished yet
	Local     bool      // the program has called Pause on its listener
	Automatic time.Time // when the pause after Options.PauseAfter reaches its safe limit; zero if none, or idle
}

// Pause pauses a topic in all instances of the consumer group, and waits until they confirm it. It uses c's Who,
// Reason, DryRun, Force and Wait, which is 10 seconds by default.
//
// It replaces an operator's earlier pause of the topic. If that pause would end later, c.Force is required, but with a
// length of 0 it stays unchanged, and Pause returns it.
//
// A length of 0 means an hour, or until the topic's safe limit if that is sooner. The limit counts from the start of
// the first of several pauses in a row. Passing it requires c.Force, because duplicates and steps can then run again.
//
// If several groups share the application, set Options.Group. The error can wrap [ErrNotObeyed].
func (a *Admin) Pause(ctx context.Context, c Change, topic string, length time.Duration) (Pause, error) {
	r, err := a.ops().Pause(ctx, c.internal(), topic, length)
	return pauseOf(r.Pause), err
}

// Resume ends an operator's pause, and waits like [Admin.Pause]. c.Reason may be empty. The error wraps [ErrNotObeyed]
// also if an instance keeps the topic paused for a cause of its own.
//
// With c.Force, it ends the instances' automatic pauses instead, so failing messages use up their retries again. This
// is rejected while an operator's pause holds.
func (a *Admin) Resume(ctx context.Context, c Change, topic string) (Pause, error) {
	r, err := a.ops().Resume(ctx, c.internal(), topic)
	return pauseOf(r.Pause), err
}

// Pauses returns the topics that an operator or a running instance has paused, sorted by group and topic.
func (a *Admin) Pauses(ctx context.Context) ([]Pause, error) {
	all, err := a.ops().Pauses(ctx)
	return convertAll(all, pauseOf), err
}

func pauseOf(p ops.Pause) Pause {
	return Pause{
		Group: p.Group, Topic: p.Topic, Since: p.Since, Overdue: p.Overdue, By: p.By, Reason: p.Reason, Until: p.Until,
		Instances: convertAll(p.Instances, func(in ops.Instance) Instance {
			return Instance{
				Process: in.Process, State: string(in.State), Running: in.Running, Local: in.Local, Automatic: in.Automatic,
			}
		}),
	}
}
