package ops

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/consumers"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Pause says whether and why a consumer group has paused a topic; see admin.Pause.
type Pause struct {
	Group     string     `json:"group"`
	Topic     string     `json:"topic"`
	Since     time.Time  `json:"since,omitzero"`
	By        string     `json:"by,omitempty"`
	Reason    string     `json:"reason,omitempty"`
	Until     time.Time  `json:"until,omitzero"`
	Overdue   bool       `json:"overdue,omitempty"`
	Instances []Instance `json:"instances"`
	Errors    []Group    `json:"errors,omitempty"` // see Admin.AddPauseErrors

	application string
	elapsed     time.Duration // what counts toward the safe limit
	earlier     time.Time     // when elapsed started, if that was before the operator's pause
}

// Instance is the state of a topic in one running process; see admin.Instance.
type Instance struct {
	Process   string        `json:"process"`
	State     InstanceState `json:"state"`
	Running   int           `json:"running,omitempty"`
	Local     bool          `json:"local,omitempty"`
	Automatic time.Time     `json:"automatic_until,omitzero"`

	automaticID string
	stale       bool // it obeys an operator's pause that is not the store's latest entry
}

// InstanceState says whether a process has paused a topic.
type InstanceState string

// Possible values of InstanceState.
const (
	Paused      InstanceState = "paused"
	Consuming   InstanceState = "consuming"
	Unconfirmed InstanceState = "unconfirmed"
	TooOld      InstanceState = "too_old"
)

// Text describes the state.
func (in Instance) Text() catalog.Text {
	return map[InstanceState]catalog.Text{
		Paused: catalog.InstancePaused.With(in.Running), Consuming: catalog.InstanceConsuming,
		Unconfirmed: catalog.InstanceUnconfirmed, TooOld: catalog.InstanceTooOld,
	}[in.State]
}

// Text says who has paused the topic, why and until when. It returns nil if the topic is not paused.
func (p Pause) Text() catalog.Text {
	if p.Since.IsZero() {
		return nil
	}
	causes := []catalog.Text{p.operatorText()}
	if names := p.processes(func(in Instance) bool { return in.Local }); names != "" {
		causes = append(causes, catalog.PausedByProgram.With(names))
	}
	if names := p.processes(func(in Instance) bool { return !in.Automatic.IsZero() }); names != "" {
		last := slices.MaxFunc(p.Instances, func(a, b Instance) int { return a.Automatic.Compare(b.Automatic) })
		causes = append(causes, catalog.PausedAutomatically.With(names, localtime.Format(last.Automatic)))
	}
	if names := p.processes(func(in Instance) bool { return in.State == TooOld }); names != "" && !p.Until.IsZero() {
		causes = append(causes, catalog.PauseIgnored.With(names))
	}
	if !p.earlier.IsZero() {
		causes = append(causes, catalog.PausedBefore.With(localtime.Format(p.earlier)))
	}
	return catalog.TopicPaused.With(p.Topic, p.Group, localtime.Format(p.Since), catalog.And.Join(causes...))
}

// operatorText describes an operator's pause, or returns nil if there is none.
func (p Pause) operatorText() catalog.Text {
	if !p.Until.IsZero() {
		return catalog.PausedByOperator.With(p.By, localtime.Format(p.Until), p.Reason)
	}
	if names := p.processes(func(in Instance) bool { return in.stale }); names != "" {
		return catalog.PausedByLostEntry.With(names)
	}
	return nil
}

// Danger says what can repeat if the pause has passed its safe limit. Otherwise it returns nil.
func (p Pause) Danger() catalog.Text {
	if !p.Overdue {
		return nil
	}
	return catalog.And.With(catalog.PauseOverdue, catalog.PauseRepeats)
}

// ByOperator reports whether an operator's resume would end a cause of the pause.
func (p Pause) ByOperator() bool {
	return !p.Until.IsZero() || slices.ContainsFunc(p.Instances, func(in Instance) bool { return in.stale })
}

// IsAutomatic reports whether failures have paused the topic in an instance.
func (p Pause) IsAutomatic() bool {
	return slices.ContainsFunc(p.Instances, func(in Instance) bool { return !in.Automatic.IsZero() })
}

// covers reports whether k may be a key of the topic. An empty application or topic matches any.
func (p Pause) covers(k store.Key) bool {
	own := store.Key{Application: p.application, Topic: p.Topic}.Bounded()
	k = k.Bounded()
	return cmp.Or(k.Application, own.Application) == own.Application && cmp.Or(k.Topic, own.Topic) == own.Topic
}

// processes returns the names of the first few instances that match.
func (p Pause) processes(matches func(Instance) bool) string {
	const shown = 8
	var names []string
	for _, in := range p.Instances {
		if matches(in) {
			names = append(names, in.Process)
		}
	}
	if len(names) > shown {
		names = append(names[:shown], "…")
	}
	return strings.Join(names, ", ")
}

// Pauses is a list of paused topics.
type Pauses []Pause

// Of returns the pauses that may apply to one of the entries. Without entries, it uses k, whose parts may be empty.
func (all Pauses) Of(k store.Key, entries ...Entry) Pauses {
	if len(entries) == 0 {
		entries = []Entry{{Key: k}}
	}
	return slices.DeleteFunc(slices.Clone(all), func(p Pause) bool {
		return !slices.ContainsFunc(entries, func(e Entry) bool { return p.covers(e.Key) })
	})
}

// Holding describes the pause that makes the messages of a key's topic wait, or returns nil if there is none. A pause
// that all instances are too old to obey holds nothing.
func (all Pauses) Holding(k store.Key) catalog.Text {
	for _, p := range all {
		obeyed := len(p.Instances) == 0 || p.processes(func(in Instance) bool { return in.State != TooOld }) != ""
		if k.Topic != "" && p.covers(k) && obeyed {
			return p.Text()
		}
	}
	return nil
}

// Pauses returns the topics that are paused for any cause, sorted by group and topic.
func (a *Admin) Pauses(ctx context.Context) (all Pauses, _ error) {
	known, err := a.known(ctx)
	if err != nil {
		return nil, err
	}
	for _, group := range known.Groups {
		g, err := a.readGroupPauses(ctx, group)
		if err != nil {
			return nil, err
		}
		for _, topic := range g.topics() {
			if p := g.pauseOf(topic); !p.Since.IsZero() {
				all = append(all, p)
			}
		}
	}
	a.paused.Store(&recentPauses{all, time.Now()})
	return all, nil
}

// AddPauseErrors gives each automatic pause the errors of its topic's retrying keys.
func (a *Admin) AddPauseErrors(ctx context.Context, all Pauses) error {
	for i, p := range all {
		if !p.IsAutomatic() {
			continue
		}
		s, err := a.Survey(ctx, p.Topic, 0)
		if err != nil {
			return err
		}
		all[i].Errors = s.RetryErrors
	}
	return nil
}

// recentPauses is the latest result of Admin.Pauses.
type recentPauses struct {
	Pauses
	at time.Time
}

// knownPauses is Pauses for use in loops, and may return a recent result. It returns nothing if the store fails,
// because its callers only refine a verdict, and report that failure with their own reads.
func (a *Admin) knownPauses(ctx context.Context) Pauses {
	if recent := a.paused.Load(); recent != nil && time.Since(recent.at) < learnedFor {
		return recent.Pauses
	}
	all, err := a.Pauses(ctx)
	if err != nil && ctx.Err() == nil { // A loop must not wait for the timeout again and again.
		a.paused.Store(&recentPauses{at: time.Now()})
	}
	return all
}

// groupPauses is what the store says about the pauses of one consumer group.
type groupPauses struct {
	status.Group
	application string
	entries     map[string]status.Pause // by topic
	live        []*status.Process       // sorted by name
}

func (a *Admin) readGroupPauses(ctx context.Context, group status.Group) (*groupPauses, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	g := &groupPauses{Group: group, application: a.Application(), entries: map[string]status.Pause{}}
	if len(g.Versions) > 0 && !consumers.HasApplication(group, g.application) {
		g.application = g.Versions[0].Application
	}
	entries, err := status.ReadPauses(ctx, a.store, g.GroupName)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		g.entries[entry.Topic] = entry
	}
	application := g.application
	isOther := func(v status.Version) bool { return v.Application != g.application }
	if len(g.Versions) == 0 || slices.ContainsFunc(g.Versions, isOther) {
		application = "" // The instances may use any application.
	}
	nodes, err := status.ReadProcesses(ctx, a.store, application)
	for _, n := range nodes {
		unsaved := n.Group == g.Name && slices.Contains(g.Unsaved, n.Process) // The name has no namespace.
		if n.Alive() && !n.Starting && (unsaved || g.versionOf(n) != nil) {
			g.live = append(g.live, n)
		}
	}
	slices.SortFunc(g.live, func(a, b *status.Process) int { return cmp.Compare(a.Process, b.Process) })
	return g, err
}

// versionOf returns the settings of a process, or nil if they are not known.
func (g *groupPauses) versionOf(n *status.Process) *status.Version {
	i := slices.IndexFunc(g.Versions, func(v status.Version) bool { return v.Digest() == n.Settings })
	if i < 0 {
		return nil
	}
	return &g.Versions[i]
}

// topics returns the sorted topics that may be paused. An instance keeps a pause whose entry was lost.
func (g *groupPauses) topics() []string {
	names := slices.Collect(maps.Keys(g.entries))
	for _, n := range g.live {
		for _, held := range n.Paused {
			names = append(names, held.Topic)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// limit returns the smallest safe limit of a topic, or 0 if no version has saved one.
func (g *groupPauses) limit(topic string) (smallest time.Duration) {
	for _, v := range g.Versions {
		if limit, _ := time.ParseDuration(v.Topic(topic)[status.PauseLimit]); limit > 0 {
			smallest = min(cmp.Or(smallest, limit), limit)
		}
	}
	return smallest
}

// pauseOf combines the operator's entry for a topic with what the instances report.
func (g *groupPauses) pauseOf(topic string) Pause {
	entry := g.entries[topic]
	p := Pause{Group: g.Name, Topic: topic, Instances: []Instance{}, application: g.application}
	paused := entry.Left() > 0
	if paused {
		p.By = entry.By
		p.Reason = entry.Reason
		p.Until = fromNow(entry.Left())
		p.elapsed = entry.Elapsed()
		p.Overdue = g.limit(topic) > 0 && p.elapsed > g.limit(topic)
	}
	for _, n := range g.live {
		var held status.PausedTopic
		if i := slices.IndexFunc(n.Paused, func(t status.PausedTopic) bool { return t.Topic == topic }); i >= 0 {
			held = n.Paused[i]
		}
		in := Instance{
			Process: n.Process, State: Consuming, Running: held.Running, Local: held.Local, Automatic: held.Automatic,
			automaticID: held.AutomaticID, stale: held.Group != "" && held.Group != entry.ID,
		}
		ownCause := in.Local || !in.Automatic.IsZero()
		switch v := g.versionOf(n); {
		case v != nil && v.Topic(topic) == nil && held.Topic == "": // It does not consume the topic.
			continue
		case v != nil && v.Topic(topic)[status.PauseLimit] == "" && held.Topic == "":
			in.State = TooOld
		case in.stale, entry.Left() > 0 && held.Group == "", held.Topic == "" && n.MorePaused > 0,
			slices.Contains(entry.Ends, held.AutomaticID):
			in.State = Unconfirmed
		case ownCause, entry.Left() > 0:
			in.State = Paused
		}
		if ownCause || in.stale || in.State == Paused {
			paused = true
			p.elapsed = max(p.elapsed, min(time.Since(held.Since), store.MaxDuration))
			p.Overdue = p.Overdue || held.Overdue
		}
		p.Instances = append(p.Instances, in)
	}
	if paused {
		p.Since = localtime.Of(time.Now().Add(-p.elapsed))
	}
	if entry.Left() > 0 && entry.Before > 0 {
		p.earlier = p.Since
		p.Since = localtime.Of(time.Now().Add(-entry.Age))
	}
	return p
}
