package status

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/unicode17"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// PauseInterval is how often a consumer reads the pauses of its group.
const PauseInterval = 2 * time.Second

// PauseLimit is the name of a topic's safe limit in its [Values]. Consumers that do not save it ignore a [Pause].
const PauseLimit = "pause_limit"

// Pause is an operator's request to pause a topic in all processes of a consumer group, or to resume it. Its times are
// relative to the moment when it was saved, so that only the store's clock matters.
//
// A consumer keeps a pause until its end even if the entry vanishes, so only an entry with a For of 0 resumes early.
type Pause struct {
	Topic  string        `json:"topic"`
	ID     string        `json:"id"` // differs each time the entry is saved
	By     string        `json:"by"`
	Reason string        `json:"reason"`
	Before time.Duration `json:"before,omitempty"` // how long the topic had been paused already
	For    time.Duration `json:"for"`

	// Ends has the AutomaticID of each automatic pause that a forced resume ends. Unlike a time, an ID cannot match a
	// pause that starts later.
	Ends []string `json:"ends,omitempty"`

	Age time.Duration `json:"-"` // since it was saved, by the store's clock
}

// Left returns the time until the pause ends. It is not positive if the pause has ended.
func (p Pause) Left() time.Duration { return p.For - p.Age }

// Elapsed returns the time since the pause began, including its earlier renewals.
func (p Pause) Elapsed() time.Duration { return p.Before + p.Age }

// pauseRetention is how long an entry outlasts its pause, so that a consumer which was cut off still sees a resume.
const pauseRetention = 24 * time.Hour

func pauseGroup(n GroupName) string { return "pauses of " + unicode17.Quote(n.Namespace, n.Name) }

// Metadata returns the entry that saves the pause. It replaces the topic's earlier one.
func (p Pause) Metadata(of GroupName) store.Metadata {
	return store.Metadata{
		Group: pauseGroup(of), Name: metadataName(p.Topic), Text: encodeJSON(p),
		Retention: min(p.For, store.MaxDuration-pauseRetention) + pauseRetention,
	}
}

// ReadPauses returns the latest entry of each topic of a group, including pauses that ended within about a day.
func ReadPauses(ctx context.Context, s store.Monitor, of GroupName) ([]Pause, error) {
	entries, err := decodeGroups[Pause](ctx, s, pauseGroup(of))
	var all []Pause
	for _, entry := range entries {
		p := entry.value
		p.Age = max(entry.Age, 0)
		escape(&p.By, &p.Reason)
		inRange := min(p.Before, p.For) >= 0 && max(p.Before, p.For) <= store.MaxDuration
		if inRange && entry.Name == metadataName(p.Topic) && printable.Is(p.Topic, p.ID) {
			all = append(all, p)
		}
	}
	return all, err
}

// Ping makes one small read, whose duration shows whether the store responds.
func Ping(ctx context.Context, s store.Monitor) error {
	_, err := s.GetMetadata(ctx, []string{pauseGroup(GroupName{})})
	return err
}

// PausedTopic says why a process has paused a topic. Several causes can apply together. The times are by the clock of
// that process.
type PausedTopic struct {
	Topic string    `json:"topic"`
	Since time.Time `json:"since"`

	Local     bool      `json:"local,omitempty"`    // its code has called Pause
	Group     string    `json:"group,omitempty"`    // the ID of the [Pause] that it obeys
	Automatic time.Time `json:"automatic,omitzero"` // when the automatic pause reaches its safe limit

	// AutomaticID identifies the automatic pause; see [Pause].Ends. A process that omits it ignores a forced resume.
	// Without Automatic, that pause is idle, and does not count as a cause.
	AutomaticID string `json:"automatic_id,omitempty"`

	Running int  `json:"running,omitempty"` // the topic's handlers that have not finished yet
	Overdue bool `json:"overdue,omitempty"` // the pause has passed its safe limit
}
