package admin

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Status is the state of a key, as operators see and type it.
type Status string

// The statuses of a key.
const (
	Absent    Status = "absent"    // there is no record
	Running   Status = "running"   // a consumer holds its claim
	Retrying  Status = "retrying"  // its run failed or was interrupted
	Done      Status = "done"      // its duplicates are skipped
	Dead      Status = "dead"      // its message is a dead letter
	Corrupt   Status = "corrupt"   // the record cannot be read
	Dismissed Status = "dismissed" // only in DeadLetters.Dismissed; elsewhere such a key is Dead
)

// NextDelivery describes what happens to the next delivery of a key in this status, such as "will run".
func (s Status) NextDelivery() string { return ops.Status(s).NextDelivery().Error() }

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

	details ops.EntryDetails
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

	note    *catalog.Code
	details ops.MessageDetails
}

func entryOf(e ops.Entry) Entry {
	return Entry{
		Key: e.Key, Status: Status(e.Status), Record: e.Record, Shadow: e.Shadow, Cached: string(e.Cached),
		Message: messageRefOf(e.Message), Age: e.Age,
		Since: e.Since, LeaseEnds: e.LeaseEnds, NextTry: e.NextTry, Expires: e.Expires, OperatorAt: e.OperatorAt,
		Owner: e.Owner, OwnerGone: e.OwnerGone, Error: e.Error, ErrorText: e.ErrorText, Operator: e.Operator,
		details: e.EntryDetails,
	}
}

func (e Entry) internal() ops.Entry {
	return ops.Entry{
		Key: e.Key, Status: ops.Status(e.Status), Record: e.Record, Shadow: e.Shadow, Cached: ops.Cached(e.Cached),
		Message: e.Message.internal(), Age: e.Age,
		Since: e.Since, LeaseEnds: e.LeaseEnds, NextTry: e.NextTry, Expires: e.Expires, OperatorAt: e.OperatorAt,
		Owner: e.Owner, OwnerGone: e.OwnerGone, Error: e.Error, ErrorText: e.ErrorText, Operator: e.Operator,
		EntryDetails: e.details,
	}
}

func messageRefOf(m *ops.MessageRef) *MessageRef {
	if m == nil {
		return nil
	}
	ref := &MessageRef{
		ID: m.ID, Topic: m.Topic, Queue: m.Queue, Offset: m.Offset, Name: m.Name,
		note: m.Note, details: m.MessageDetails,
	}
	if m.Note != nil {
		ref.Note = m.Note.Error()
	}
	return ref
}

func (m *MessageRef) internal() *ops.MessageRef {
	if m == nil {
		return nil
	}
	return &ops.MessageRef{
		ID: m.ID, Topic: m.Topic, Queue: m.Queue, Offset: m.Offset, Name: m.Name,
		Note: m.note, MessageDetails: m.details,
	}
}
