package ops

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Status is the state of a key, as operators see and type it.
type Status string

// The statuses of a key.
const (
	Absent   Status = "absent"   // there is no record
	Running  Status = "running"  // a consumer holds its claim
	Retrying Status = "retrying" // its run failed or was interrupted
	Done     Status = "done"
	Dead     Status = "dead"    // its message is a dead letter
	Corrupt  Status = "corrupt" // the record cannot be read

	// Dismissed means that an operator dismissed the key's dead letter. See [Entry.ShownStatus] and [Admin.ListWith].
	Dismissed Status = "dismissed"
)

// statuses maps each store.Status, as an index, to the Status that people see.
var statuses = []Status{Absent, Running, Retrying, Done, Dead, Corrupt}

// Statuses returns every status that a record can have, which excludes Absent.
func Statuses() []Status { return slices.Clone(statuses[1:]) }

// NextDelivery describes what happens to the next delivery of a key in this status, such as "will run".
func (s Status) NextDelivery() *catalog.Code {
	switch s {
	case Running:
		return catalog.WillWait
	case Done:
		return catalog.WillBeSkipped
	case Dead:
		return catalog.StaysDead
	case Dismissed:
		return catalog.StaysDismissed
	case Corrupt:
		return catalog.StaysCorrupt
	}
	return catalog.WillRun
}

// Entry describes the state of one key; see admin.Entry.
type Entry struct {
	Key        store.Key
	Status     Status
	Record     store.Record
	Cached     Cached
	Shadow     bool
	Message    *MessageRef
	Age        time.Duration
	Since      time.Time
	LeaseEnds  time.Time
	NextTry    time.Time
	Expires    time.Time
	OperatorAt time.Time

	Owner     string
	OwnerGone bool
	Error     string
	ErrorText string
	Operator  string

	EntryDetails
}

// EntryDetails is the part of an [Entry] that package admin does not show, but passes back to [Admin.Apply].
type EntryDetails struct {
	// Shards lists each shard and its status if the key has records on several shards. It is not set in lists.
	Shards catalog.Text

	since       time.Time // when Age was 0
	written     time.Time // when the record got its status; unlike Since, it is not rounded
	replay      sentReplay
	withResults bool
	dismissed   bool // the status is Dead, and an operator dismissed the message that the record refers to
}

func entryOf(k store.Key, r store.Record, nodes map[string]*status.Process) Entry {
	e := Entry{Key: k, Status: statuses[r.Status], Record: r, Age: r.Age()}
	if e.Status == Retrying && r.Owner.IsDead() {
		e.Status = Dead
	}
	if r.Owner.IsTx() {
		e.Record.Attempt = 0
	}
	startKnown := e.Status != Running
	if n := nodes[r.Owner.Node()]; n != nil {
		e.Owner = n.Process
		e.OwnerGone = !n.Alive()
		if e.Status == Running && n.Longest[k.String()] > 0 {
			e.Age = n.Longest[k.String()] + n.Age
			startKnown = true
		}
	}
	e.since = time.Now().Add(-e.Age)
	if startKnown {
		e.Since = fromNow(-e.Age)
	}
	e.LeaseEnds = fromNow(max(r.LeaseLeft, 0))
	e.Expires = fromNow(r.ExpiresIn)
	return e
}

// addTransaction sets the status to Running if a consumer reports a run that the record does not show, as in an open
// transaction. A consumer reports only its ten oldest runs, once they have lasted a second.
func (e *Entry) addTransaction(nodes map[string]*status.Process) {
	if e.Status != Absent && e.Status != Retrying && e.Status != Dead {
		return
	}
	for _, n := range nodes {
		age := n.Longest[e.Key.String()]
		started := time.Now().Add(-age - n.Age)
		recordIsOlder := e.Status == Absent || e.written.Before(started)
		if age > 0 && n.Alive() && recordIsOlder {
			e.Status = Running
			e.Owner = n.Process
			e.OwnerGone = false
			e.setSince(started)
			return
		}
	}
}

// ShownStatus is Status, but Dismissed if the key is dead only because of a dead letter that has been dismissed.
func (e Entry) ShownStatus() Status {
	if e.dismissed {
		return Dismissed
	}
	return e.Status
}

// InTransaction reports whether the key is running without a claim in the store, as happens in a transaction.
func (e Entry) InTransaction() bool {
	return e.Status == Running && e.Record.Status != store.StatusRunning
}

// Tag returns the tag of the entry's message if it is known, because a key may leave the tag out.
func (e Entry) Tag() string {
	if e.Message == nil {
		return e.Key.Tag
	}
	return cmp.Or(e.Message.tag, e.Key.Tag)
}

// IsConflict reports whether the entry is a dead letter whose key may have run for a different message.
func (e Entry) IsConflict() bool { return e.Message != nil && e.Message.conflict }

func (e *Entry) setSince(t time.Time) {
	e.since = t
	e.Since = localtime.Of(t)
	e.Age = max(time.Since(t), 0)
}

// setNote sets the fields that come from the entry status.MetaOperator.
func (e *Entry) setNote(text string, at time.Time) {
	note, last, _ := strings.Cut(text, "\n")
	e.OperatorAt = localtime.Of(at)
	owner, err := store.ParseOwner(last)
	if err != nil {
		e.Operator = printable.Line(text)
		return
	}
	e.Operator = printable.Line(note)
	e.replay = sentReplay{owner: owner, at: at}
}

// setDismissal shows the note of a dismissed message as the last change by an operator, unless there is a later one.
func (e *Entry) setDismissal(n status.Note) {
	if !localtime.Of(n.At).Before(e.OperatorAt) {
		e.Operator = string(Dismiss) + " by " + n.Reason
		e.OperatorAt = localtime.Of(n.At)
	}
}

// forgotten reports whether the last change by an operator was a Forget.
func (e *Entry) forgotten() bool { return strings.HasPrefix(e.Operator, string(Forget)) }

// fromNow returns the time after d, or the zero time if d is 0, which stores use for an unknown duration.
func fromNow(d time.Duration) time.Time {
	if d == 0 {
		return time.Time{}
	}
	return localtime.Of(time.Now().Add(d))
}

// NextDelivery describes what happens to the next delivery of this key; see [Status.NextDelivery].
func (e Entry) NextDelivery() *catalog.Code {
	switch {
	case e.Shards != nil:
		return catalog.DependsOnShard
	case e.dismissed:
		return Dismissed.NextDelivery()
	case e.Shadow && e.Status != Dead:
		return catalog.RunsInShadow
	case e.Status == Done && e.Record.Fingerprint != 0:
		return catalog.SkippedOrConflict
	}
	return cmp.Or(e.Cached.NextDelivery(), e.Status.NextDelivery())
}

// MarshalJSON encodes the entry in dedupctl's output format, with durations in seconds and times in RFC 3339.
func (e Entry) MarshalJSON() ([]byte, error) {
	return json.Marshal(struct {
		Key          string        `json:"key"`
		Status       Status        `json:"status"`
		Age          float64       `json:"age_seconds"`
		Attempts     int           `json:"attempts,omitempty"`
		Owner        string        `json:"owner,omitempty"`
		OwnerGone    bool          `json:"owner_gone,omitempty"`
		Error        string        `json:"error,omitempty"`
		ErrorText    string        `json:"error_text,omitempty"`
		Operator     string        `json:"operator,omitempty"`
		LeaseLeft    float64       `json:"lease_left_seconds,omitempty"`
		ExpiresIn    float64       `json:"expires_in_seconds,omitempty"`
		NextDelivery *catalog.Code `json:"next_delivery"`
		Steps        []Step        `json:"steps,omitempty"`

		Since       time.Time     `json:"since,omitzero"`
		LeaseEnds   time.Time     `json:"lease_ends,omitzero"`
		NextTry     time.Time     `json:"next_try,omitzero"`
		Expires     time.Time     `json:"expires,omitzero"`
		OperatorAt  time.Time     `json:"operator_at,omitzero"`
		ReplaySent  time.Time     `json:"replay_sent,omitzero"`
		ReplayState *catalog.Code `json:"replay_state,omitempty"`

		Message *MessageRef `json:"message,omitempty"`
	}{
		e.Key.String(), e.Status, e.Age.Seconds(), e.Record.Attempt, e.Owner, e.OwnerGone, e.Error, e.ErrorText, e.Operator,
		max(e.Record.LeaseLeft, 0).Seconds(), e.Record.ExpiresIn.Seconds(), e.NextDelivery(), e.Steps(),
		e.Since, e.LeaseEnds, e.NextTry, e.Expires, e.OperatorAt, e.ReplaySent(), e.ReplayState(), e.Message,
	})
}
