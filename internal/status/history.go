package status

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/unicode17"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const (
	historyRetention = 10 * 365 * 24 * time.Hour
	startEntry       = "start"
)

// Selector describes which of a topic's messages a consumer receives. The zero value selects all.
type Selector struct {
	Tags    []string `json:"tags,omitempty"`
	Unknown bool     `json:"unknown,omitempty"` // it is an SQL92 expression, or cannot be read from the client
}

// Excludes reports whether the consumer is known not to receive messages with this tag.
func (s Selector) Excludes(tag string) bool { return len(s.Tags) > 0 && !slices.Contains(s.Tags, tag) }

// AuditSettings holds the consumer settings that determine whether a message leaves a record, and for how long.
type AuditSettings struct {
	Selector
	Key           string        `json:"key"`                      // the name of the key setting
	Retention     time.Duration `json:"retention"`                // the shorter of Retention and AttemptRetention
	BrokerDelay   time.Duration `json:"broker_delay,omitempty"`   // the longest delay of a retry on the broker
	Unprotected   bool          `json:"unprotected,omitempty"`    // messages may run without a claim
	SkipConflicts bool          `json:"skip_conflicts,omitempty"` // a conflict does not become a dead letter
}

// Period is the time between the first and last use of a set of settings. The periods of a topic overlap during a
// deployment and after a rollback.
type Period struct {
	AuditSettings
	From  time.Time `json:"from"`
	Until time.Time `json:"-"`
}

// History is the history of one topic.
type History struct {
	Periods []Period // oldest first; empty if no consumer has saved its settings

	// Started is when the group first started, and FirstOffsets holds its offsets at that time, by queue.
	// Started is zero if the group is older than this history.
	Started      time.Time
	FirstOffsets map[string]int64
}

func historyGroup(application, topic string) string {
	return "history " + unicode17.Quote(application, topic)
}

// FirstStart returns the entry that saves the offsets of a group's first start, by queue name.
func FirstStart(application, topic string, offsets map[string]int64) store.Metadata {
	return HistoryEntry(historyGroup(application, topic), startEntry, encodeJSON(offsets))
}

// HistoryEntry returns an entry that lasts as long as the history of a topic.
func HistoryEntry(group, name, text string) store.Metadata {
	return store.Metadata{Group: group, Name: name, Text: text, Retention: historyRetention}
}

// SaveHistory records that a consumer is currently using these settings. It reads each period's start from the store,
// so that the history restarts if the store is emptied. It therefore never queues writes: a retry must read again.
func SaveHistory(ctx context.Context, s store.Monitor, application string, byTopic map[string]AuditSettings) error {
	if len(byTopic) == 0 {
		return nil
	}
	entries := map[string]store.Metadata{} // by group
	for topic, settings := range byTopic {
		name := fmt.Sprintf("%x", sha256.Sum256([]byte(encodeJSON(settings))))
		period := Period{AuditSettings: settings, From: time.Now()}
		entry := HistoryEntry(historyGroup(application, topic), name, encodeJSON(period))
		entries[entry.Group] = entry
	}
	saved, err := s.GetMetadata(ctx, slices.Collect(maps.Keys(entries)))
	if err != nil {
		return err
	}
	for _, old := range saved {
		if entry := entries[old.Group]; entry.Name == old.Name {
			entry.Text = old.Text
			entries[old.Group] = entry
		}
	}
	return s.PutMetadata(ctx, slices.Collect(maps.Values(entries)))
}

// ReadHistory returns the history of a topic. A corrupt entry is an error, because an audit needs every period.
func ReadHistory(ctx context.Context, s store.Monitor, application, topic string) (History, error) {
	entries, err := s.GetMetadata(ctx, []string{historyGroup(application, topic)})
	if err != nil {
		return History{}, err
	}
	var t History
	now := time.Now()
	for _, entry := range entries {
		if entry.Name == startEntry {
			t.Started = now.Add(-entry.Age)
			err = json.Unmarshal([]byte(entry.Text), &t.FirstOffsets)
		} else {
			p := Period{Until: now.Add(-entry.Age)}
			err = json.Unmarshal([]byte(entry.Text), &p)
			t.Periods = append(t.Periods, p)
		}
		if err != nil {
			return History{}, fmt.Errorf("the history of topic %s is corrupt: %w", topic, err)
		}
	}
	slices.SortFunc(t.Periods, func(a, b Period) int { return a.From.Compare(b.From) })
	closeGaps(t.Periods, now)
	return t, nil
}

// closeGaps extends each period to the start of its successor, and the last one to now, because a consumer that
// cannot reach the store may keep consuming. The periods must be sorted.
func closeGaps(periods []Period, now time.Time) {
	saved := slices.Clone(periods)
	for i, p := range saved {
		next := slices.IndexFunc(saved, func(other Period) bool { return other.Until.After(p.Until) })
		switch {
		case next < 0:
			periods[i].Until = now
		case saved[next].From.After(p.Until):
			periods[i].Until = saved[next].From
		}
	}
}
