package admin

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Get returns the entry for k. Its Status is Absent if the key has no record, has no pending retry, and is not reported
// as running by any consumer. Get returns [store.ErrInvalid] if k does not belong to Options.Application.
func (a *Admin) Get(ctx context.Context, k store.Key) (Entry, error) {
	e, err := a.ops().Get(ctx, k)
	return entryOf(e), err
}

// Find returns the entries with the given business key, sorted by key; topic may be "". It looks the key up with
// each topic and tag that consumers have reported, so its cost does not grow with the store. The result also includes
// keys without a record that are retrying or may still be cached as done. If any key is found, keys that have only an
// open dead letter are included too. An empty result does not prove that an order never ran, because its record may
// have expired or been lost.
//
// If the consumers do not report their tags, Find collects tags from the first 2,000 records, so the result may be
// incomplete. Find then returns the entries it found with an error that wraps inspect.ErrIncomplete. If it found none,
// the error wraps [errors.ErrUnsupported] instead; pass the full key to [Admin.Get].
//
// The id is the whole business key, such as "v2:A42" for the key setting "v2:{json:no}". If no record or open dead
// letter has it, and the consumers' key settings cannot produce it, the error names those settings and wraps
// [store.ErrInvalid].
func (a *Admin) Find(ctx context.Context, topic, id string) ([]Entry, error) {
	found, err := a.ops().Find(ctx, topic, id)
	if err != nil || len(found) > 0 {
		return convertAll(found, entryOf), err
	}
	mismatch, err := a.ops().CheckID(ctx, store.Key{Topic: topic, ID: id})
	if mismatch.Reason != nil {
		return nil, catalog.Invalid(mismatch.Reason)
	}
	return nil, err
}

// Selection specifies which keys to list. All fields that are set must match.
type Selection struct {
	Status    Status
	Topic     string
	ID        string        // the business key, with any tag
	OlderThan time.Duration // see Entry.Age
	NewerThan time.Duration

	// Error is the class of the last error, or its class and text, as in "timeout: bank # is down". A * matches any text,
	// and a # matches one value, such as an order number. Done keys never match.
	Error string
}

func (s Selection) internal() ops.Selection {
	return ops.Selection{
		Status: ops.Status(s.Status), Topic: s.Topic, ID: s.ID, OlderThan: s.OlderThan, NewerThan: s.NewerThan,
		Error: s.Error,
	}
}

// List yields the selected entries in no particular order, stopping at the first error. It holds up to a thousand
// entries in memory. With Redis, it may yield an entry twice, and scans all key names regardless of the selection.
// Error and Operator are not set in done entries. A store with compact records lists only those done keys that
// completed in the last 30 seconds.
//
// A retrying key without a record, as after a failed transaction, is known only if a consumer lists it, and each
// process lists at most 10,000 retrying messages. If such keys may be missing, List ends with an error that wraps
// inspect.ErrIncomplete.
func (a *Admin) List(ctx context.Context, s Selection) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		for e, err := range a.ops().List(ctx, s.internal()) {
			if !yield(entryOf(e), err) {
				return
			}
		}
	}
}

// Select returns the selected entries, deduplicated and sorted by key. If there are more than 100,000, it returns the
// first 100,000 it finds and sets more to true. It omits the keys of other groups' dead letters and, when selecting by
// status, keys whose dead letters were dismissed. If retrying keys may be missing, as described for [Admin.List], it
// returns the entries it found with an error that wraps inspect.ErrIncomplete.
func (a *Admin) Select(ctx context.Context, s Selection) (entries []Entry, more bool, _ error) {
	found, more, err := a.ops().Select(ctx, s.internal())
	return convertAll(found, entryOf), more, err
}

// DeadLetters lists the open dead letters. A dead letter is open until its key is done or an operator dismisses it.
type DeadLetters struct {
	// Open holds one entry per message, oldest first. Each has the status Dead, a Message and no Record. Key.ID
	// is "" if the message has no readable key.
	Open []Entry

	// Retrying is like Open, but holds the messages that were replayed and have not been dead-lettered again. They can
	// still run, and have the status Retrying. Selection.Status does not apply to them.
	Retrying []Entry

	// Dismissed holds the dead letters that an operator dismissed, with the operator's note in Operator. It is populated
	// only if the selection has an ID.
	Dismissed []Entry

	// OtherGroups is a sorted list of the groups whose open dead letters were omitted because of Options.Group.
	OtherGroups []string

	Unseen error // why the list may be incomplete; nil only if every possible source was read
}

// All returns the dead letters in Retrying and Open. Pass these to [Admin.Apply] to finish an interrupted replay.
func (d DeadLetters) All() []Entry { return slices.Concat(d.Retrying, d.Open) }

// DeadLetters returns the selected dead letters from both the store's list and the broker's dead-letter queue.
// Selection.ID may be a business key, or the ID or Name of a message. DeadLetters changes nothing, and returns an error
// only if s is invalid or the store fails. Pass the entries to [Admin.Apply].
func (a *Admin) DeadLetters(ctx context.Context, s Selection) (DeadLetters, error) {
	d, err := a.ops().DeadLetters(ctx, s.internal())
	return deadLettersOf(d), err
}

func deadLettersOf(d ops.DeadLetters) DeadLetters {
	return DeadLetters{
		Open: convertAll(d.Open, entryOf), Retrying: convertAll(d.Retrying, entryOf),
		Dismissed: convertAll(d.Dismissed, entryOf), OtherGroups: d.OtherGroups, Unseen: d.Unseen,
	}
}
