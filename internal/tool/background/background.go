// Package background runs the changes that visitors confirm in the web UI, so that no change depends on its request.
// It remembers them in memory only: another process knows nothing about them.
package background

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
)

// Limits of a Runner.
const (
	maxRunning    = 8
	maxRemembered = 100
	rememberFor   = 24 * time.Hour // from the end of a task
)

// Task is one change.
type Task interface {
	Run()
	String() string // describes the task and its result in one line
}

// Runner runs each task once, and remembers it under its ID. The zero value is ready to use. It is safe for concurrent
// use.
type Runner struct {
	mu     sync.Mutex // guards the fields below, and the field ended of each run
	runs   []*run     // oldest first
	closed bool
}

type run struct {
	id    string
	task  Task
	done  chan struct{}
	ended time.Time // zero while the task runs
}

// Start runs a task in a new goroutine. It does nothing if the ID is known.
func (r *Runner) Start(id string, task Task) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.find(id) != nil:
		return nil
	case r.closed:
		return catalog.ShuttingDown
	case len(r.running()) == maxRunning:
		return catalog.TooManyChanges
	case len(r.runs) == maxRemembered:
		oldest := slices.IndexFunc(r.runs, func(x *run) bool { return !x.ended.IsZero() })
		r.runs = slices.Delete(r.runs, oldest, oldest+1)
	}
	started := &run{id: id, task: task, done: make(chan struct{})}
	r.runs = append(r.runs, started)
	go func() {
		defer close(started.done)
		task.Run()
		r.mu.Lock()
		defer r.mu.Unlock()
		started.ended = time.Now()
	}()
	return nil
}

// Find returns the task with an ID, or nil.
func (r *Runner) Find(id string) Task {
	r.mu.Lock()
	defer r.mu.Unlock()
	if found := r.find(id); found != nil {
		return found.task
	}
	return nil
}

// Wait waits for the tasks that are running now.
func (r *Runner) Wait() {
	r.mu.Lock()
	running := r.running()
	r.mu.Unlock()
	for _, x := range running {
		<-x.done
	}
}

// Close makes Start reject new tasks, and returns those that are still running.
func (r *Runner) Close() (running []Task) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	for _, x := range r.running() {
		running = append(running, x.task)
	}
	return running
}

// find forgets the expired runs, and returns the one with an ID, or nil.
func (r *Runner) find(id string) *run {
	r.runs = slices.DeleteFunc(r.runs, func(x *run) bool { return !x.ended.IsZero() && time.Since(x.ended) > rememberFor })
	if i := slices.IndexFunc(r.runs, func(x *run) bool { return x.id == id }); i >= 0 {
		return r.runs[i]
	}
	return nil
}

func (r *Runner) running() []*run {
	return slices.DeleteFunc(slices.Clone(r.runs), func(x *run) bool { return !x.ended.IsZero() })
}

type contextKey struct{}

// NewContext returns a context for a request that makes the web UI use r instead of its own Runner. A server that
// replaces the UI's handler needs this to keep the changes.
func NewContext(ctx context.Context, r *Runner) context.Context {
	return context.WithValue(ctx, contextKey{}, r)
}

// FromContext returns the Runner that was passed to NewContext, or nil.
func FromContext(ctx context.Context) *Runner {
	r, _ := ctx.Value(contextKey{}).(*Runner)
	return r
}

type rejectionKey struct{}

// WithRejection returns a context for a request that must not start a change, because of err. The web UI still shows
// a change that has started already.
func WithRejection(ctx context.Context, err error) context.Context {
	return context.WithValue(ctx, rejectionKey{}, err)
}

// Rejection returns the error that was passed to WithRejection, or nil.
func Rejection(ctx context.Context) error {
	err, _ := ctx.Value(rejectionKey{}).(error)
	return err
}
