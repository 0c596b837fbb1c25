package status

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// ResetCause is the reason why an offset was out of range or missing.
type ResetCause string

// The causes of a [Reset].
const (
	Trimmed   ResetCause = "trimmed"   // the broker deleted messages that the group had not finished
	Truncated ResetCause = "truncated" // the queue ends before the offset, for example after a failover
	Recreated ResetCause = "recreated" // the topic was deleted and created again
	Lost      ResetCause = "lost"      // the offsets of the group have expired or were deleted
)

// Reset records that a consumer group's offset in one queue or partition was out of range and was moved.
type Reset struct {
	Application string     `json:"application"`
	Group       string     `json:"group"`
	Topic       string     `json:"topic"`
	Queue       string     `json:"queue"` // such as "broker-a/3", or the number of a partition
	From        int64      `json:"from"`  // the offset that was out of range; the end of the queue if it was lost
	To          int64      `json:"to"`    // where the group continues
	Cause       ResetCause `json:"cause"`

	Age time.Duration `json:"-"` // since it was saved, by the store's clock
}

// Offsets returns the distance between From and To.
func (r Reset) Offsets() int64 { return max(r.To-r.From, r.From-r.To) }

// String describes the queue and how far its offset moved.
func (r Reset) String() string {
	return fmt.Sprintf("%s, queue %s, %s: the offset of %s moved by %d, from %d to %d",
		r.Topic, r.Queue, r.Cause, r.Group, r.Offsets(), r.From, r.To)
}

// Advice returns what the reset means for messages, and what an operator should do.
func (r Reset) Advice() (why, fix string) {
	const resend = "have the producers resend the orders from that period; finished ones are skipped"
	switch r.Cause {
	case Trimmed:
		return "the broker deleted messages before the group had finished them", resend
	case Lost:
		return "the group lost its offset and is rereading the queue; messages whose records have expired will run again",
			"unless this is the retry topic, stop the consumers and set only the lost offsets to just before the " +
				"oldest unfinished message's timestamp (Kafka expects UTC)"
	case Truncated:
		return "the end of the queue was lost; messages written to it before this reset may not run", resend
	}
	return "unfinished messages in the deleted topic are lost; the new topic is read from its oldest message", resend
}

const resetGroup groupKind = "offset resets"

// Metadata returns the entry that saves the reset for a day. A later reset of the same queue and consumer group
// replaces that entry.
func (r Reset) Metadata() store.Metadata {
	name := metadataName(r.Group, r.Topic, r.Queue)
	return store.Metadata{Group: resetGroup.of(r.Application), Name: name, Text: encodeJSON(r), Retention: reportRetention}
}

// ReadResets returns an application's resets from roughly the last day, newest first; "" means all applications.
func ReadResets(ctx context.Context, s store.Monitor, application string) ([]Reset, error) {
	entries, err := decodeKind[Reset](ctx, s, resetGroup, application)
	var all []Reset
	for _, entry := range entries {
		r := entry.value
		r.Age = entry.Age
		escape(&r.Group, &r.Topic, &r.Queue, (*string)(&r.Cause))
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b Reset) int { return cmp.Compare(a.Age, b.Age) })
	return all, err
}
