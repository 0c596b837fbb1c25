package admin

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Status is the state of a key, as operators see and type it.
type Status string

// The statuses of a key.
const (
	Absent    = Status(ops.Absent)    // there is no record
	Running   = Status(ops.Running)   // a consumer holds its claim
	Retrying  = Status(ops.Retrying)  // its run failed or was interrupted
	Done      = Status(ops.Done)      // its duplicates are skipped
	Dead      = Status(ops.Dead)      // its message is a dead letter
	Corrupt   = Status(ops.Corrupt)   // the record cannot be read
	Dismissed = Status(ops.Dismissed) // only in DeadLetters.Dismissed; elsewhere such a key is Dead
)

// Entry describes the state of one key.
type Entry struct {
	Key    store.Key
	Status Status
	Record store.Record // zero if Absent, or if Retrying after a failed transaction
	Shadow bool         // consumers last handled the topic in shadow mode

	// Cached says why a layered store may skip a key that is not done. It is "done" if a change was interrupted before it
	// cleared the cache, "unreachable" if the cache is not responding, "memory" if running consumers may remember a key
	// that was forgotten, and otherwise "". Lists report only "memory".
	Cached string

	// Message is set if the entry represents a single message rather than a key, as in the result of Admin.DeadLetters.
	Message *MessageRef

	// Age is how long the key has had its status. For running keys, this is known only for the ten oldest in each process;
	// for the rest, Age is the time since the lease was renewed and Since is zero. For a retrying key, Age is measured
	// from the first failure if known, and otherwise from the last.
	Age time.Duration

	// These times are derived from the store's durations using the local clock. They are zero if unknown.
	Since      time.Time // the time from which Age is measured
	LeaseEnds  time.Time // when a running key's lease expires, unless it is renewed
	NextTry    time.Time // for a message backing off in an ordered queue; not set in lists
	Expires    time.Time // when the record expires
	OperatorAt time.Time // see Operator

	Owner     string // host name and process id of the consumer that wrote the record; "" if unknown
	OwnerGone bool   // that consumer has stopped, or has been silent for 20 seconds
	Error     string // class of the last error; if none is known, "unknown" for a dead key and "" for others
	ErrorText string // text of the last error, with # for masked values; "" if the consumer sets NoErrorText
	Operator  string // the last change by an operator, with the reason

	origin *ops.Entry // has what Apply needs beyond these fields; nil if the caller created the entry
}

// MarshalJSON encodes the entry in dedupctl's output format, with durations in seconds and times in RFC 3339.
func (e Entry) MarshalJSON() ([]byte, error) { return e.internal().MarshalJSON() }

// MessageRef identifies the message that an [Entry] represents. To replay a specific message, set ID, the position
// fields and Entry.Key.
type MessageRef struct {
	ID string `json:"id"` // see inspect.Message.ID; not necessarily unique

	// The position of a copy of the message, as in inspect.Message. Queue is "" if it is unknown.
	Topic  string `json:"topic,omitempty"`
	Queue  string `json:"queue,omitempty"`
	Offset int64  `json:"offset"`

	// Admin.DeadLetters sets these fields.
	Name string `json:"name,omitempty"` // unique, unlike ID
	Note string `json:"note,omitempty"` // why a plain replay may not work

	origin *ops.MessageRef // like Entry.origin
}

func entryOf(e ops.Entry) Entry {
	return Entry{
		Key: e.Key, Status: Status(e.Status), Record: e.Record, Shadow: e.Shadow, Cached: string(e.Cached),
		Message: messageRefOf(e.Message), Age: e.Age,
		Since: e.Since, LeaseEnds: e.LeaseEnds, NextTry: e.NextTry, Expires: e.Expires, OperatorAt: e.OperatorAt,
		Owner: e.Owner, OwnerGone: e.OwnerGone, Error: e.Error, ErrorText: e.ErrorText, Operator: e.Operator,
		origin: &e,
	}
}

func (e Entry) internal() (to ops.Entry) {
	if e.origin != nil {
		to = *e.origin
	}
	to.Key = e.Key
	to.Status = ops.Status(e.Status)
	to.Record = e.Record
	to.Shadow = e.Shadow
	to.Cached = ops.Cached(e.Cached)
	to.Message = e.Message.internal()
	to.Age = e.Age
	to.Since = e.Since
	to.LeaseEnds = e.LeaseEnds
	to.NextTry = e.NextTry
	to.Expires = e.Expires
	to.OperatorAt = e.OperatorAt
	to.Owner = e.Owner
	to.OwnerGone = e.OwnerGone
	to.Error = e.Error
	to.ErrorText = e.ErrorText
	to.Operator = e.Operator
	return to
}

func messageRefOf(m *ops.MessageRef) *MessageRef {
	if m == nil {
		return nil
	}
	ref := &MessageRef{ID: m.ID, Topic: m.Topic, Queue: m.Queue, Offset: m.Offset, Name: m.Name, origin: m}
	if m.Note != nil {
		ref.Note = m.Note.Error()
	}
	return ref
}

func (m *MessageRef) internal() *ops.MessageRef {
	if m == nil {
		return nil
	}
	var to ops.MessageRef
	if m.origin != nil {
		to = *m.origin
	}
	to.ID = m.ID
	to.Topic = m.Topic
	to.Queue = m.Queue
	to.Offset = m.Offset
	to.Name = m.Name
	return &to
}
