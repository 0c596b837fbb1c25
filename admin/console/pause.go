package console

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// topicPauses is the data of the overview's part about pauses.
type topicPauses struct {
	Paused ops.Pauses
	Topics []string // all that can be paused
}

func (c *console) readPauses(ctx context.Context) (all topicPauses, err error) {
	if all.Paused, err = c.admin.Pauses(ctx); err != nil {
		return all, err
	}
	all.Topics, err = c.admin.Topics(ctx)
	return all, err
}

func (c *console) pausedTopics(ctx context.Context, v *view) update {
	v.Pauses, v.Err = c.pauses.get(ctx)
	v.readAt = c.pauses.readAt()
	return c.parts(v, "pauses", "pausable")
}

// KeyPauses returns the pauses that may apply to the key in the search box.
func (v *view) KeyPauses() ops.Pauses {
	all, _ := v.admin.Pauses(v.request.Context()) // The page's own query shows a store that is down.
	return all.Of(store.Key{}, v.Entries...)
}

// AllPauses returns the paused topics.
func (v *view) AllPauses() ops.Pauses {
	all, _ := v.pauses.get(v.request.Context()) // The page's own query shows a store that is down.
	return all.Paused
}

// pauseRejection returns why the visitor may not pause or resume a topic, or nil if they may.
func (v *view) pauseRejection() error {
	if v.Who != "" && v.ReadOnly != nil && v.admin.CanPause(v.request.Context()) {
		return nil
	}
	return v.rejection()
}

// MayPause reports whether the visitor may pause and resume topics.
func (v *view) MayPause() bool { return v.pauseRejection() == nil }

// applyPause pauses or resumes the topic of a form.
func (c *console) applyPause(ctx context.Context, change ops.Change, form url.Values) (ops.PauseResult, error) {
	topic := strings.Clone(form.Get("topic"))
	if form.Get("action") == "resume" {
		return c.admin.Resume(ctx, change, topic)
	}
	var length time.Duration
	if text := strings.TrimSpace(form.Get("for")); text != "" {
		if length, _ = settings.ParseDuration(text); length <= 0 { // An error gives 0.
			return ops.PauseResult{}, catalog.Invalid(catalog.PauseLength)
		}
	}
	return c.admin.Pause(ctx, change, topic, length)
}

// previewPause is a dry run with Force, so that the result has the risks which the visitor can accept.
func (c *console) previewPause(ctx context.Context, form url.Values) (ops.PauseResult, error) {
	r, err := c.applyPause(ctx, ops.Change{DryRun: true, Force: true}, form)
	if errors.Is(err, catalog.ResumeOperatorFirst) {
		return c.applyPause(ctx, ops.Change{DryRun: true}, form)
	}
	return r, err
}

func (c *console) confirmPause(ctx context.Context, v *view) (err error) {
	if err := v.pauseRejection(); err != nil {
		return err
	}
	v.Pausing, err = c.previewPause(ctx, v.Form)
	if errors.Is(err, catalog.PauseLength) {
		v.Err = err
		v.Pausing, err = c.previewPause(ctx, url.Values{"topic": v.Form["topic"]})
	}
	return err
}

// ForceValue returns the value with which the form accepts the risk that it shows, or names the pause that it ends.
func (v *view) ForceValue() string { return digest(v.Pausing.RiskID) }

func preparePause(v *view, j *job) error {
	j.wanted.Action = ops.Release // A pause ignores the action, but Validate requires one.
	j.wanted.Force = v.Form.Get("force") != ""
	j.outcome.Pauses = "pause"
	if v.Form.Get("action") == "resume" {
		j.outcome.Pauses = "resume"
	}
	return nil
}

// pause saves a pause or a resume, and waits for the instances.
func (c *console) pause(ctx context.Context, j *job) error {
	change := j.wanted
	isResume := j.form.Get("action") == "resume"
	shows := func(field string) bool { // It reports whether the form has shown what the change would do now.
		preview, err := c.previewPause(ctx, j.form)
		return err == nil && digest(preview.RiskID) == j.form.Get(field)
	}
	if isResume && j.form.Has("shown") && !shows("shown") {
		j.showPauseForm()
		return nil
	}
	change.Force = change.Force && (isResume || shows("force")) // A resume has only one risk.
	r, err := c.applyPause(ctx, change, j.form)
	j.update(func(o *outcome) { o.Wrote = r.Changed || errors.Is(err, catalog.PauseUnsaved) })
	if errors.Is(err, catalog.NeedsForce) || errors.Is(err, catalog.PauseLength) {
		j.showPauseForm()
	}
	if err != nil && !errors.Is(err, catalog.NotAllObey) {
		return err
	}
	j.update(func(o *outcome) {
		o.PauseAt = time.Now()
		o.Pause = r
		o.Err = err
	})
	return nil
}

// showPauseForm makes the job's result lead back to its form.
func (j *job) showPauseForm() {
	again := url.Values{}
	for _, name := range []string{"action", "topic", "for", "reason"} {
		again.Set(name, fmt.Sprintf("%.300s", j.form.Get(name))) // The job outlives the request, so keep a short copy.
	}
	j.update(func(o *outcome) { o.PauseForm = again })
}
