package ops

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/consumers"
)

// ReadOnly returns the reason why the Admin currently rejects all changes to keys, or nil. That happens if
// Options.ReadOnly is set, if the running consumers disagree about their keys, or if the Admin's store is missing their
// shards or cache. Reads may then be incomplete too. The second result is non-nil if the store failed.
func (a *Admin) ReadOnly(ctx context.Context) (reason, _ error) {
	known, err := a.known(ctx)
	if err != nil {
		return a.options.ReadOnly, err
	}
	return cmp.Or(a.options.ReadOnly, known.Rejection()), nil
}

// Ping returns an error unless the store answers one small read.
func (a *Admin) Ping(ctx context.Context) error { return status.Ping(ctx, a.store) }

// CanPause reports whether the Admin currently accepts a pause or a resume. It may do so while it is ReadOnly.
func (a *Admin) CanPause(ctx context.Context) bool {
	_, err := a.admitPause(ctx, Change{DryRun: true})
	return err == nil
}

// Retentions returns each topic's retention, the age at which a done key may have expired. A non-empty topic limits the
// result to that topic. If no topics are known, the result has a single entry under the key "".
func (a *Admin) Retentions(ctx context.Context, topic string) (map[string]time.Duration, error) {
	known, err := a.known(ctx)
	if err != nil {
		return nil, err
	}
	names := slices.Clone(a.options.Topics)
	for _, s := range known.Topics() {
		names = append(names, s.Topic)
	}
	if topic != "" {
		names = slices.DeleteFunc(names, func(name string) bool { return name != topic })
	}
	if len(names) == 0 {
		names = []string{""}
	}
	byTopic := map[string]time.Duration{}
	for _, name := range names {
		longest := known.LongestRetention(name) // Older records have expired under any version.
		byTopic[name] = cmp.Or(known.ShortestRetention(name, time.Now().Add(-longest)), longest)
	}
	return byTopic, nil
}

// learned is the Admin's cached information about the consumers.
type learned struct {
	*consumers.Known
	at time.Time
}

// learnedFor is how long reads reuse the cached information. A change always reloads it.
const learnedFor = 2 * time.Second

// known is learn, but may return a recent result.
func (a *Admin) known(ctx context.Context) (*consumers.Known, error) {
	if l := a.learned.Load(); l != nil && time.Since(l.at) < learnedFor {
		return l.Known, nil
	}
	return a.learn(ctx)
}

// learn reads the settings that consumers have saved.
func (a *Admin) learn(ctx context.Context) (*consumers.Known, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	o := a.options
	named := status.GroupName{Namespace: o.Expected.Namespace, Name: o.Expected.Group}
	groups, err := status.ReadGroups(ctx, a.store, named, o.Application)
	if err != nil {
		return nil, err
	}
	q := consumers.Query{Application: o.Application, Group: o.Group, Expected: o.Expected}
	known := consumers.Learn(ctx, a.store, groups, q)
	a.learned.Store(&learned{known, time.Now()})
	return known, nil
}

// admit returns what is known about the consumers, and an error if no key may be changed. The first result is nil if
// Options.ReadOnly is set or the store fails.
func (a *Admin) admit(ctx context.Context, c Change) (*consumers.Known, error) {
	if a.options.ReadOnly != nil {
		return nil, a.options.ReadOnly
	}
	learn := a.learn
	if c.DryRun {
		learn = a.known
	}
	known, err := learn(ctx)
	if err != nil {
		return nil, err
	}
	return known, known.Rejection()
}

// admitPause is admit for a pause or a resume.
func (a *Admin) admitPause(ctx context.Context, c Change) (*consumers.Known, error) {
	known, err := a.admit(ctx, c)
	if known == nil {
		return nil, err
	}
	if err := known.PauseRejection(); err != nil {
		return nil, catalog.Invalid(err)
	}
	return known, nil
}

// Topics returns the topics that the consumers are known to read.
func (a *Admin) Topics(ctx context.Context) ([]string, error) {
	return a.finder.ownTopics(ctx, a.Application())
}
