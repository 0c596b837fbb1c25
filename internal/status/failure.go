package status

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const (
	// DeadLetterRetention is how long a dead letter's entry is retained, and the minimum retention of its steps.
	// Consumers renew the entry while the dead letter is open.
	DeadLetterRetention = settings.DeadLetterRetention
	// NoteRetention is how long the store remembers that a message was resolved or dismissed.
	NoteRetention = 31 * day

	day         = 24 * time.Hour
	pageSize    = 500  // entries in one metadata group, and in one store call
	maxIDBytes  = 2000 // a longer business key is saved as its digest
	callTimeout = 20 * time.Second
)

// Error classes for deliveries whose handler did not run.
const (
	ClassBusy       = "key busy"
	ClassStoreError = "store error"
	ClassCrashed    = "crashed too often" // MaxAttempts is used up; an earlier error of the handler replaces this class
)

// Failure describes a failed or deferred message, without its body. Its times come from the consumers' clocks.
type Failure struct {
	Key         store.Key         `json:"-"`                    // its ID is "" if the message has no key
	Number      uint64            `json:"number"`               // see Delivery.Message of package dedup
	MessageID   string            `json:"message_id,omitempty"` // of a dead letter
	Fingerprint store.Fingerprint `json:"fingerprint,omitempty"`

	// Checksum is a hash of a Kafka record's key and value, or 0 if it is unknown. In a recreated topic, another record
	// can have the same Number. The business key cannot tell them apart, because a corrected key setting changes it too.
	Checksum uint32 `json:"checksum,omitempty"`

	// Superseded is set by readers if another listed message has the same Number, and takes precedence.
	Superseded bool `json:"-"`

	// OtherDone is set by [FillStates] if the message is open although its key is done, because the fingerprints differ.
	OtherDone bool `json:"-"`

	// These tell the [Writer] whether a dismissed message is only being redelivered, and so stays dismissed.
	HandlerFailed bool `json:"-"`
	DeadBefore    bool `json:"-"` // the store has rejected it as a dead letter, under a key that no other message has

	// Groups are the consumer groups in which the message has failed. Several groups can share one application.
	Groups []string `json:"groups,omitempty"`

	// Conflict indicates that the message may differ from others with its key. A done key then resolves it only if the
	// fingerprints are equal.
	Conflict bool `json:"conflict,omitempty"`

	Error        string `json:"error,omitempty"`         // the class of the last error
	ErrorText    string `json:"error_text,omitempty"`    // see errortext.Masked; "" with NoErrorText
	Process      string `json:"process,omitempty"`       // host name and process ID of the consumer
	Steps        bool   `json:"steps,omitempty"`         // the key had saved steps when the message became a dead letter
	StepsUnknown bool   `json:"steps_unknown,omitempty"` // the record could not be read at that time

	FirstFailed time.Time `json:"first_failed,omitzero"`
	LastFailed  time.Time `json:"last_failed,omitzero"`
	Died        time.Time `json:"died,omitzero"` // zero for a retrying message
	Expires     time.Time `json:"expires"`       // set by the writer

	Note `json:"-"`

	doneUntil time.Time // when the done record that resolves the message expires
	savedAt   time.Time // when the entry was last saved; zero unless it was read from the inventory
	original  bool      // it was read from an entry that lists it as dead, and is not a renewal
}

// FailureID identifies a message across its deliveries.
type FailureID string

// FailureIDOf returns the ID of a message, given its key and its [Failure.Number], which is the same in all its
// deliveries. The ID consists of the application, the topic and the number. It omits the tag and the business key,
// so that the message keeps its ID when the key function is corrected. If the number is 0, which means unknown, the
// full key is used instead.
func FailureIDOf(k store.Key, number uint64) FailureID {
	if number != 0 {
		k = store.Key{Application: k.Application, Topic: k.Topic}
	}
	return FailureID(fmt.Sprintf("%v %x", k, number))
}

// With returns the full ID of the message with that ID and [Failure.Checksum].
func (id FailureID) With(checksum uint32) FailureID {
	if checksum == 0 {
		return id
	}
	return FailureID(fmt.Sprintf("%s @%08x", id, checksum))
}

// cutChecksum splits a text before the suffix that [FailureID.With] appends. The suffix is "" if there is none.
func cutChecksum(text string) (before, suffix string) {
	if i := len(text) - len(" @") - 8; i >= 0 && strings.HasPrefix(text[i:], " @") {
		if _, err := strconv.ParseUint(text[i+len(" @"):], 16, 32); err == nil {
			return text[:i], text[i:]
		}
	}
	return text, ""
}

// ID returns the ID under which the entry's message is listed. It includes the checksum only if the entry is
// superseded, so that a record or a report, which has no checksum, leads to the latest message with its number.
func (e *Failure) ID() FailureID {
	if e.Superseded {
		return e.FullID()
	}
	return FailureIDOf(e.Key, e.Number)
}

// FullID returns the ID with the checksum. Use it to save the message's state.
func (e *Failure) FullID() FailureID { return FailureIDOf(e.Key, e.Number).With(e.Checksum) }

// Dead reports whether the message has become a dead letter. It remains true while a replay is being retried.
func (e *Failure) Dead() bool { return !e.Died.IsZero() }

// OpenDeadLetter reports whether the message is a dead letter that is neither resolved nor dismissed. Call it after
// [FillStates], which decides that.
func (e *Failure) OpenDeadLetter() bool { return e.Dead() && e.State == Open }

// Merge combines two entries for the same message. The one with the later failure wins, or b if the times are equal.
func Merge(a, b Failure) Failure {
	if a.LastFailed.After(b.LastFailed) {
		a, b = b, a
	}
	if a.FirstFailed.Before(b.FirstFailed) {
		b.FirstFailed = a.FirstFailed
	}
	if a.Died.After(b.Died) {
		b.Died = a.Died
	}
	if a.Expires.After(b.Expires) {
		b.Expires = a.Expires
	}
	handlerFailed := a.Error != "" && a.Error != ClassBusy && a.Error != ClassStoreError
	if b.Error == "" || (b.Error == ClassCrashed && handlerFailed) {
		b.Error = a.Error
		b.ErrorText = a.ErrorText
	}
	b.Groups = slices.Compact(slices.Sorted(slices.Values(slices.Concat(a.Groups, b.Groups))))
	b.MessageID = cmp.Or(b.MessageID, a.MessageID)
	b.Checksum = cmp.Or(b.Checksum, a.Checksum)
	b.HandlerFailed = b.HandlerFailed || a.HandlerFailed
	if a.savedAt.After(b.savedAt) {
		b.savedAt = a.savedAt
	}
	b.original = b.original || a.original
	b.Process = cmp.Or(b.Process, a.Process)
	b.Steps = b.Steps || a.Steps
	b.StepsUnknown = b.StepsUnknown || a.StepsUnknown
	return b
}

// savedEntry is the JSON form of an entry. The business key has its own field, because it may be empty, and because a
// store that shares its records with Java cannot find a long key by its digest.
type savedEntry struct {
	Failure
	Name       string `json:"key"`
	BusinessID []byte `json:"id,omitempty"`
}

// placeholderID stands for savedEntry.BusinessID in savedEntry.Name.
const placeholderID = "-"

// withDigests returns k, or its saved form if it has more than 8 KB. That form identifies the same record by digests.
// A writer holds thousands of keys, and a publisher can make each as large as a message.
func withDigests(k store.Key) store.Key {
	if len(k.Tag)+len(k.ID) <= 8<<10 {
		return k
	}
	saved, _ := decode(encode(Failure{Key: k})) // It fails only for a key without an application or a topic.
	return saved.Key
}

func encode(e Failure) string {
	saved := savedEntry{Failure: e}
	saved.MessageID = fmt.Sprintf("%.300s", e.MessageID)
	withoutID := e.Key
	withoutID.ID = placeholderID
	saved.Name = e.Key.String()
	literal := store.Key{ID: e.Key.ID}.Bounded().ID == e.Key.Bounded().ID // false for a digest from store.ParseKey
	if literal && len(e.Key.ID) <= maxIDBytes {
		saved.Name = withoutID.String()
		saved.BusinessID = []byte(e.Key.ID)
	}
	return encodeJSON(saved)
}

func decode(text string) (Failure, error) {
	var saved savedEntry
	if err := json.Unmarshal([]byte(text), &saved); err != nil {
		return Failure{}, err
	}
	k, err := store.ParseKey(saved.Name)
	if k.ID == placeholderID {
		k.ID = string(saved.BusinessID)
	}
	saved.Key = k
	saved.Error = readError(saved.Error)
	saved.ErrorText = readError(saved.ErrorText)
	escape(&saved.Process)
	return saved.Failure, err
}

// indexItem describes the page that has the item's name.
type indexItem struct {
	Dead    bool `json:"dead,omitempty"`
	Renewal bool `json:"renewal,omitempty"`
	Dropped int  `json:"dropped,omitempty"` // how many entries the writer had no space for
}

// indexGroup returns the index of a day. Renewals have their own, which the readers of format 1 do not know. They would
// take a renewal for a new failure, which reopens a message and lets it be replayed without force.
func indexGroup(application string, t time.Time, renewals bool) string {
	kind := "inventory day "
	if renewals {
		kind = "inventory day of renewals "
	}
	return groupKind(kind + t.UTC().Format(time.DateOnly)).of(application)
}

func pageGroup(name string) string  { return "inventory page " + name }
func noteGroup(id FailureID) string { return "inventory message " + string(id) }
