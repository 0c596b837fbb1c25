package ops

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Coverage describes whether the store still has all records from the retention period.
type Coverage struct {
	Complete bool `json:"complete"` // no records can be missing; if false, Warning explains why

	// Since is when one of the application's consumers first reported to this store, or zero if none has reported for 31
	// days. It is reset when the store is emptied.
	Since time.Time `json:"since,omitzero"`

	// Loss is when consumers last detected a possible loss of records, or zero if they have not in 31 days.
	Loss time.Time `json:"loss,omitzero"`

	// UnknownTopic is the requested topic, if it is neither in Options.Topics nor reported by a consumer.
	UnknownTopic string `json:"unknown_topic,omitempty"`
}

// Coverage reports whether records may be missing for an application and topic. An empty application means
// Options.Application, and an empty topic means all topics.
func (a *Admin) Coverage(ctx context.Context, application, topic string) (Coverage, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	application = cmp.Or(application, a.Application())
	saved, err := status.ReadCoverage(ctx, a.store, application)
	if err != nil || saved.Since.IsZero() {
		return Coverage{}, err
	}
	known, err := a.known(ctx)
	if err != nil {
		return Coverage{}, err
	}
	scopes, err := a.scopes(ctx, application, topic)
	if err != nil {
		return Coverage{}, err
	}
	c := Coverage{Since: localtime.Of(saved.Since), Loss: localtime.Of(saved.Loss)}
	if topic != "" && len(scopes) == 0 {
		c.UnknownTopic = topic
		return c, nil
	}
	retention, fromFirstStart, err := a.readHistories(ctx, scopes)
	retention = max(retention, known.LongestRetention(topic))
	c.Complete = err == nil && time.Since(c.Loss) > retention && (fromFirstStart || time.Since(c.Since) > retention)
	return c, err
}

// readHistories returns the longest retention that consumers have used in the scopes, and whether this store was
// already in use at the first start of their group.
func (a *Admin) readHistories(
	ctx context.Context, scopes []status.Scope,
) (retention time.Duration, fromFirstStart bool, _ error) {
	topics := map[status.Scope]bool{}
	for _, s := range scopes {
		topics[status.Scope{Application: s.Application, Topic: s.Topic}] = true
	}
	fromFirstStart = len(topics) > 0
	for s := range topics {
		h, err := status.ReadHistory(ctx, a.store, s.Application, s.Topic)
		if err != nil {
			return 0, false, err
		}
		fromFirstStart = fromFirstStart && !h.Started.IsZero()
		for _, p := range h.Periods {
			retention = max(retention, p.Retention)
		}
	}
	return retention, fromFirstStart, nil
}

// IsNew reports whether c is incomplete only because consumers started using the store less than one retention period
// ago. This does not imply a loss: a group that just adopted the library is indistinguishable from one whose store was
// emptied while it was stopped.
func (c Coverage) IsNew() bool {
	return !c.Complete && !c.Since.IsZero() && c.Loss.IsZero() && c.UnknownTopic == ""
}

// Warning explains why records may be missing. It returns "" if c is complete and no loss is known.
func (c Coverage) Warning() string {
	switch {
	case c.Since.IsZero():
		return "no consumer of this application has reported to this store: the application, prefix or table is " +
			"wrong, the store was emptied, or no consumer has used l.Run or l.Attach"
	case c.UnknownTopic != "":
		return fmt.Sprintf("the topic %q is not configured, and no consumer has reported it", c.UnknownTopic)
	case !c.Loss.IsZero():
		return "records from before " + localtime.Format(c.Loss) + " may have been lost: the store was restarted, " +
			"replaced, emptied or full, or its clock jumped"
	case !c.Complete:
		return "the store has no information about runs from before " + localtime.Format(c.Since) +
			", when consumers first reported to it; if the group used this library before, its records are gone"
	}
	return ""
}

// shadowTopics returns the topics that a running consumer has handled in shadow mode. If no running consumer has
// handled a topic, the one that stopped last decides, unless other settings have replaced its own.
func shadowTopics(nodes map[string]*status.Process) map[status.Scope]bool {
	shadow := map[status.Scope]bool{}
	decided := map[status.Scope]time.Duration{} // how long ago the deciding consumer stopped; -1 if it runs
	current := currentSettings(nodes)
	for _, p := range nodes {
		if !current[p.Settings] {
			continue
		}
		stopped := p.Age
		if p.Alive() {
			stopped = -1
		}
		for name, inShadow := range p.Shadow {
			topic := status.Scope{Application: p.Application, Topic: name}
			if other, found := decided[topic]; !found || stopped < other || (stopped == other && inShadow) {
				decided[topic] = stopped
				shadow[topic] = inShadow
			}
		}
	}
	return shadow
}

// currentSettings returns the digests of the settings of the running processes, and of each application's latest one.
func currentSettings(nodes map[string]*status.Process) map[string]bool {
	current := map[string]bool{}
	latest := map[string]*status.Process{}
	for _, p := range nodes {
		if p.Alive() {
			current[p.Settings] = true
		}
		if other := latest[p.Application]; other == nil || p.Age < other.Age {
			latest[p.Application] = p
		}
	}
	for _, p := range latest {
		current[p.Settings] = true
	}
	return current
}

func topicOf(k store.Key) status.Scope {
	return status.Scope{Application: k.Application, Topic: k.Topic}
}
