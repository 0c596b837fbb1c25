package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/background"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

// job is a confirmed change. It runs in the background, so that a second click or a reload cannot interrupt it.
type job struct {
	wanted ops.Change
	form   url.Values // only work may use it
	work   func()

	mu      sync.Mutex // guards outcome
	outcome outcome
}

// outcome is the progress or the result of a job.
type outcome struct {
	Unblocks bool       // the job frees a queue, instead of applying Action to keys
	Action   ops.Action // "" if Unblocks or Pauses is set
	Selected url.Values // the fields of the form that select the keys
	Running  bool
	Rejected error // why the job has no result to show
	Err      error // why it has stopped early
	Wrote    bool  // a write may have arrived, despite Rejected or Err

	Count, Handled, Changed int
	Skipped                 int            // how many of Changed were not replayed, because they were already done
	Outdated                int            // how many entries have changed since they were confirmed
	Unconfirmed             int            // how many entries match the selection now, but were not confirmed
	Warnings                []catalog.Text // each once
	Unfinished              int            // how many messages were sent, and had not run to their end after the wait
	StillRunning            int            // how many of Unfinished were running
	Waiting                 []ops.Result   // at most maxShown of Unfinished
	Failed                  []ops.Result   // at most maxShown
	MoreFailed              int            // how many failures are not in Failed
	unread                  int            // how many of Handled were left alone, because the broker could not be read
	serverErr               error          // the first failure that a server has caused

	Queue  ops.BlockedQueue
	Status ops.Status // of the key of the queue's first message; "" until the message has left the queue

	Pauses string // "pause" or "resume" if the job does that, instead of applying Action to keys
	Pause  ops.PauseResult

	PauseAt   time.Time  // when Pause was read
	PauseForm url.Values // the fields of the form, if the visitor must fill it in again
}

// Run makes the change.
func (j *job) Run() { j.work() }

// String describes the job for the operator of the server.
func (j *job) String() string {
	o := j.read()
	text := fmt.Sprintf("%s by %s: %d of %d succeeded", o.Action, j.wanted.Who, o.Changed, o.Count)
	if o.Unblocks {
		text = fmt.Sprintf("dead-letter by %s: the message is %s", j.wanted.Who, cmp.Or(o.Status, "still waiting"))
	}
	if o.Pauses != "" {
		summary := cmp.Or(catalog.Tool.Text(o.Pause.Summary), "not confirmed")
		text = fmt.Sprintf("%s by %s: %s", o.Pauses, j.wanted.Who, summary)
	}
	if err := cmp.Or(o.Rejected, o.Err); err != nil {
		text += ": " + catalog.Tool.Text(err)
	}
	return text
}

func (j *job) read() outcome {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.outcome
}

func (j *job) update(edit func(*outcome)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	edit(&j.outcome)
}

// NewJobID returns the ID under which a confirmation form starts its job.
func (*view) NewJobID() string { return rand.Text() }

const maxJobID = 64 // bytes

// jobID returns the ID of a form's job. A visitor who goes back to the form and chooses Force, or another length for
// a pause, starts another job.
func jobID(form url.Values) string {
	id := form.Get("job") + form.Get("for") + form.Get("force")
	if form.Get("job") == "" || len(id) > maxJobID {
		return rand.Text()
	}
	return strings.Clone(id) // A substring would keep the whole form in memory.
}

func (c *console) runner(r *http.Request) *background.Runner {
	return cmp.Or(background.FromContext(r.Context()), &c.jobs)
}

// starts returns the handler of a confirmation form. It starts the form's job unless that has been done already, and
// redirects to the job's page. rejection checks the visitor, and prepare checks the form. run returns an error if it
// has no result to show. A mistake in the reason leads back to the form.
func (c *console) starts(
	form page, rejection func(*view) error, prepare func(*view, *job) error, run func(context.Context, *job) error,
) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id := jobID(r.Form)
		if c.runner(r).Find(id) == nil {
			if err := c.start(r, id, rejection, prepare, run); err != nil {
				c.reject(w, r, form, err)
				return
			}
		}
		// http.Redirect would make the address absolute, and so lose a path prefix.
		w.Header().Set("Location", "result?"+url.Values{"job": {id}, "lang": {string(languageOf(r))}}.Encode())
		w.WriteHeader(http.StatusSeeOther)
	})
}

// reject shows the form again if err is about its reason, and otherwise an error page.
func (c *console) reject(w http.ResponseWriter, r *http.Request, form page, err error) {
	isMissing := errors.Is(err, catalog.NoReason) || errors.Is(err, catalog.PlaceholderReason)
	if isMissing || errors.Is(err, catalog.LongReason) {
		c.respond(w, r, form.name, func(v *view) error {
			v.BadReason = err
			return form.fill(v)
		})
		return
	}
	c.respond(w, r, "error", func(*view) error { return err })
}

func (c *console) start(
	r *http.Request, id string,
	rejection func(*view) error, prepare func(*view, *job) error, run func(context.Context, *job) error,
) error {
	ctx := context.WithoutCancel(r.Context())
	if err := background.Rejection(ctx); err != nil {
		return err
	}
	v := c.view(r.WithContext(ctx))
	c.watchStore(v)()
	if v.StoreErr != nil {
		return v.StoreErr
	}
	if err := rejection(v); err != nil {
		return err
	}
	j := &job{wanted: ops.Change{Who: v.Who, Reason: strings.Clone(v.Form.Get("reason"))}, form: v.Form}
	if err := prepare(v, j); err != nil {
		return err
	}
	if err := j.wanted.Validate(); err != nil {
		return err
	}
	j.outcome.Running = true
	j.work = func() {
		err := j.protect(ctx, run)
		c.expireCaches()
		j.form = nil // It can have a megabyte.
		j.update(func(o *outcome) {
			o.Rejected = err
			o.Running = false
		})
	}
	return c.runner(r).Start(id, j)
}

// protect calls run. It logs a panic as an HTTP server does, because the panic would otherwise crash the process.
func (j *job) protect(ctx context.Context, run func(context.Context, *job) error) error {
	defer func() {
		if v := recover(); v != nil {
			slog.ErrorContext(ctx, "dedup: a change panicked",
				"error", &dedup.PanicError{Value: v}, "stack", string(debug.Stack()))
			j.update(func(o *outcome) { o.Err = catalog.ChangePanicked })
		}
	}()
	return run(ctx, j)
}

// result shows the progress or the result of a job. It does not wait for the job, because a browser keeps the address
// of the form until it has a response, and a reload would show the form again.
func (c *console) result(v *view) error {
	j, known := c.runner(v.request).Find(v.Form.Get("job")).(*job)
	if !known {
		return catalog.UnknownChange
	}
	v.Outcome = j.read()
	if v.Outcome.PauseForm != nil {
		v.Form = v.Outcome.PauseForm
		return c.queued(c.confirmPause)(v)
	}
	return v.Outcome.Rejected
}

// IsInDoubt reports whether the page's error may mean that a change was made, of which this process knows nothing.
func (v *view) IsInDoubt() bool {
	return errors.Is(v.Err, catalog.UnknownChange) || errors.Is(v.Err, catalog.Stale) ||
		errors.Is(v.Err, catalog.NotBlocked)
}

// outage is what a page says above the error of a server.
type outage struct {
	Server catalog.Text // may be nil
	Wrote  bool         // see outcome.Wrote
	IsForm bool         // the request has sent a confirmation, which another process may have received before
}

// Outage returns what to say about a server that has failed the page or its job, or nil.
func (v *view) Outage() *outage {
	server := ops.FailedServer(cmp.Or(v.Err, v.Outcome.Err, v.Outcome.serverErr))
	rejected := v.Err != nil && background.Rejection(v.request.Context()) != nil
	if server == nil && !rejected {
		return nil
	}
	isForm := v.request.Method == http.MethodPost && v.Form.Has("job")
	return &outage{Server: server, Wrote: v.Outcome.Wrote, IsForm: isForm}
}
