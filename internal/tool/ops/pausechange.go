package ops

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/consumers"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const (
	// PauseWait is how long a pause or a resume waits for the instances by default.
	PauseWait = 10 * time.Second

	defaultPause = time.Hour
	pauseGap     = time.Minute // a pause that starts so soon after another one counts as its renewal

	// renewalMargin is added to the elapsed time of a renewal, because saving it takes time too. A pause that ends at the
	// safe limit would otherwise pass it for a moment, and fire the alert.
	renewalMargin = 2 * time.Second
)

// PauseResult is the outcome of [Admin.Pause] or [Admin.Resume]. After a dry run, it has no Instances.
type PauseResult struct {
	Pause
	Changed bool `json:"changed"` // the request is saved

	Summary catalog.Text `json:"-"` // what has happened, or would after a dry run; nil if there is an error
	Warning catalog.Text `json:"-"`
	Other   catalog.Text `json:"-"` // whose pause the request replaces, ends or keeps
	Risk    catalog.Text `json:"-"` // what Force has allowed

	// RiskID is the same for two pauses of a topic if they have the same Risk, apart from the time that has passed.
	// It is the same for two resumes if they end the same pauses.
	RiskID string `json:"-"`
}

// Pause pauses a topic in all instances of the consumer group; see admin.Admin.Pause.
func (a *Admin) Pause(ctx context.Context, c Change, topic string, length time.Duration) (PauseResult, error) {
	if length < 0 || length > store.MaxDuration {
		return PauseResult{}, catalog.Invalid(catalog.PauseLength)
	}
	g, entry, err := a.preparePause(ctx, c, topic)
	if err != nil {
		return PauseResult{}, err
	}
	if entry.Before > 0 {
		entry.Before = min(entry.Before+renewalMargin, store.MaxDuration).Truncate(time.Second)
	}
	limit := g.limit(entry.Topic)
	entry.For = cmp.Or(length, defaultPause)
	if left := limit - entry.Before; length == 0 && left > 0 {
		entry.For = min(defaultPause, left)
	}
	present := g.entries[entry.Topic]
	other := g.pauseOf(entry.Topic).operatorText()
	var shortens, repeats catalog.Text
	if entry.For < present.Left() {
		if length == 0 {
			return a.savePause(ctx, c, g, present, PauseResult{Other: catalog.PauseKept.With(other)})
		}
		shortens = catalog.PauseShortens.With(other)
	}
	if limit == 0 {
		repeats = catalog.And.With(catalog.PauseLimitUnknown, catalog.PauseRepeats)
	} else if total := entry.Before + entry.For; total > limit {
		repeats = catalog.And.With(catalog.PauseTooLong.With(total, limit), catalog.PauseRepeats)
	}
	r := PauseResult{
		Risk:   catalog.And.Join(shortens, repeats),
		RiskID: fmt.Sprintln(length, limit, present.ID, shortens != nil, repeats != nil),
	}
	if r.Risk != nil && !c.Force {
		return PauseResult{}, needsForce(r.Risk)
	}
	if other != nil {
		r.Other = catalog.PauseReplaces.With(other)
	}
	return a.savePause(ctx, c, g, entry, r)
}

// Resume ends an operator's pause of a topic, or with Force its automatic pauses; see admin.Admin.Resume.
func (a *Admin) Resume(ctx context.Context, c Change, topic string) (PauseResult, error) {
	c.Reason = cmp.Or(c.Reason, "none given")
	g, entry, err := a.preparePause(ctx, c, topic)
	if err != nil {
		return PauseResult{}, err
	}
	r := PauseResult{RiskID: g.entries[entry.Topic].ID}
	now := g.pauseOf(entry.Topic)
	if other := now.operatorText(); other != nil {
		if c.Force {
			return r, catalog.ResumeOperatorFirst.With(other)
		}
		r.Other = catalog.ResumeEnds.With(other)
	}
	for _, in := range now.Instances {
		if c.Force && in.automaticID != "" {
			entry.Ends = append(entry.Ends, in.automaticID)
			r.Risk = catalog.ResumeUsesRetries
			r.RiskID += " " + in.automaticID
		}
	}
	if c.Force && c.DryRun { // Otherwise the error names them.
		r.Warning = now.ignoringForce()
	}
	return a.savePause(ctx, c, g, entry, r)
}

// ignoringForce names the instances whose automatic pause a forced resume cannot end, or returns nil.
func (p Pause) ignoringForce() catalog.Text {
	isTooOld := func(in Instance) bool { return !in.Automatic.IsZero() && in.automaticID == "" }
	if names := p.processes(isTooOld); names != "" {
		return catalog.ResumeIgnored.With(names)
	}
	return nil
}

// preparePause checks a pause or a resume, and returns its group and its entry without For.
func (a *Admin) preparePause(ctx context.Context, c Change, topic string) (*groupPauses, status.Pause, error) {
	entry := status.Pause{ID: rand.Text(), By: c.Who, Reason: c.Reason}
	c.Action = Release // Validate needs an action, and has the same rules for all.
	if err := c.Validate(); err != nil {
		return nil, entry, err
	}
	known, err := a.admitPause(ctx, c)
	if err != nil {
		return nil, entry, err
	}
	if len(known.Groups) != 1 {
		var names []status.GroupName
		for _, g := range known.Groups {
			names = append(names, g.GroupName)
		}
		return nil, entry, catalog.Invalid(cmp.Or(known.Unused,
			catalog.PauseNeedsGroup.With(consumers.DescribeGroups(names...))))
	}
	g, err := a.readGroupPauses(ctx, known.Groups[0])
	if err != nil {
		return nil, entry, err
	}
	entry.Topic = topic
	if g.Namespace != "" {
		entry.Topic = strings.TrimPrefix(topic, g.Namespace+"%")
	}
	now := g.pauseOf(entry.Topic)
	entry.Before = now.elapsed
	if last := g.entries[entry.Topic]; last.Before+last.For > 0 && last.Left() > -pauseGap {
		entry.Before = min(max(entry.Before, last.Elapsed()), store.MaxDuration)
	}
	if now.ByOperator() { // It must be possible to resume a topic that a deploy has removed.
		return g, entry, nil
	}
	return g, entry, g.checkTopic(entry.Topic)
}

// checkTopic returns an error unless the group may consume a topic.
func (g *groupPauses) checkTopic(topic string) error {
	isOwn := strings.HasPrefix(topic, inspect.RetryTopic) || strings.HasPrefix(topic, inspect.DeadLetterTopic)
	listed := map[string]status.Values{}
	for _, v := range g.Versions {
		maps.Copy(listed, v.Topics)
		isOwn = isOwn || (v.Broker == status.Kafka && topic == cmp.Or(v.Values["kafka.retry_topic"], g.Name+"-retry"))
	}
	allListed := len(g.Versions) > 0 && len(g.Unsaved) == 0 && listed[status.AnyTopic] == nil
	switch {
	case isOwn, topic == "", topic == status.AnyTopic, !printable.Is(topic), printable.Trim(topic) != topic:
		return catalog.Invalid(catalog.PauseNotATopic)
	case listed[topic] == nil && allListed:
		names := strings.Join(slices.Sorted(maps.Keys(listed)), ", ")
		return catalog.Invalid(catalog.PauseOtherTopic.With(g.Name, topic, names))
	}
	return nil
}

// savePause logs and saves the entry of a pause or a resume, unless the store has it already. It waits for the
// instances, and completes r.
func (a *Admin) savePause(
	ctx context.Context, c Change, g *groupPauses, entry status.Pause, r PauseResult,
) (PauseResult, error) {
	isNew := g.entries[entry.Topic].ID != entry.ID
	g.entries[entry.Topic] = entry
	r.Pause = g.pauseOf(entry.Topic)
	r.Instances = []Instance{}
	if !slices.ContainsFunc(g.Versions, func(v status.Version) bool { return v.Topics[entry.Topic] != nil }) {
		r.Warning = catalog.And.Join(r.Warning, catalog.PauseUnlisted.With(entry.Topic))
	}
	effect := catalog.ResumeEffect.With(g.Name, entry.Topic)
	if len(entry.Ends) > 0 {
		effect = catalog.ForcedResumeEffect.With(g.Name, entry.Topic)
	}
	log := a.options.ChangeLog.With("action", "resume", "forced", c.Force)
	if entry.For > 0 {
		effect = catalog.PauseEffect.With(g.Name, entry.Topic, localtime.Format(r.Until))
		log = a.options.ChangeLog.With("action", "pause", "for", entry.For.String(), "forced", c.Force)
	}
	if c.DryRun {
		r.Summary = effect
		return r, nil
	}
	if isNew {
		log = log.With("group", g.Name, "topic", entry.Topic, "who", c.Who, "reason", c.Reason)
		if err := logChange(ctx, log); err != nil {
			return r, err
		}
		call, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		if err := a.store.PutMetadata(call, []store.Metadata{entry.Metadata(g.GroupName)}); err != nil {
			log.WarnContext(ctx, "dedup: the change failed", "error", err)
			return r, catalog.PauseUnsaved.With(err)
		}
	}
	defer a.paused.Store(nil)
	r.Changed = isNew
	err := a.awaitInstances(ctx, cmp.Or(c.Wait, PauseWait), g.Group, entry, &r.Pause)
	if err == nil {
		r.Summary, err = judgePause(r.Pause, entry, c.Force)
	}
	return r, err
}

// awaitInstances updates p until every instance that can obey the entry has confirmed it, or the wait is over.
func (a *Admin) awaitInstances(
	ctx context.Context, wait time.Duration, group status.Group, entry status.Pause, p *Pause,
) error {
	saved := time.Now().Add(-entry.Age)
	for start := time.Now(); ; sleep.For(ctx, pollInterval) {
		g, err := a.readGroupPauses(ctx, group)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return catalog.Detail.With(catalog.NotAllObey, err)
		}
		entry.Age = time.Since(saved)
		g.entries[entry.Topic] = entry // Another operator's entry must not pass for a confirmation.
		*p = g.pauseOf(entry.Topic)
		if time.Since(start) >= wait || p.processes(func(in Instance) bool { return in.State == Unconfirmed }) == "" {
			return nil
		}
	}
}

// judgePause says what the instances have made of an entry, or returns an error unless all have followed it.
func judgePause(p Pause, entry status.Pause, forced bool) (catalog.Text, error) {
	followed := []InstanceState{Paused}
	summary := catalog.AllPaused.With(p.Topic, localtime.Format(p.Until))
	if entry.For == 0 {
		followed = []InstanceState{Consuming, TooOld}
		summary = catalog.AllResumed.With(p.Topic)
	}
	switch {
	case len(p.Instances) == 0:
		return catalog.NoInstances, nil
	case p.processes(func(in Instance) bool { return !slices.Contains(followed, in.State) }) == "":
		return summary, nil
	case entry.For == 0 && forced:
		var again catalog.Text
		if names := p.processes(func(in Instance) bool { return in.automaticID != "" && in.State == Paused }); names != "" {
			again = catalog.PausedAgain.With(names)
		}
		return nil, catalog.And.Join(catalog.NotAllObey, p.ignoringForce(), again, p.Text())
	case entry.For == 0:
		return nil, catalog.And.Join(catalog.NotAllObey, p.Text())
	}
	return nil, catalog.NotAllObey
}
