package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// State indicates whether a message still needs attention.
type State string

// The states of a message.
const (
	Open      State = "open"
	Resolved  State = "resolved"  // its key is or was done, without a conflict
	Dismissed State = "dismissed" // an operator decided that it need not run
)

// Note is the state of a message.
type Note struct {
	State  State
	Reason string
	At     time.Time // when the state was saved; zero if it is not saved

	Replayed time.Time // when an open message was replayed; zero if it has failed since, or after a day

	hasChecksum bool // it was saved for a message with a known checksum
}

// replayed is the saved form of Open with Note.Replayed.
const replayed State = "replayed"

// SetReplayed reopens a message and records that it was just replayed.
func SetReplayed(ctx context.Context, m store.Monitor, id FailureID) error {
	return put(ctx, m, notesOf(id, replayed, "", day))
}

// SetState saves the state of messages, given their full IDs. It applies until their handler fails again. The reason is
// truncated to 1,000 characters.
func SetState(ctx context.Context, m store.Monitor, state State, reason string, ids ...FailureID) error {
	var notes []store.Metadata
	for _, id := range ids {
		notes = append(notes, notesOf(id, state, reason, NoteRetention)...)
	}
	return put(ctx, m, notes)
}

// notesOf returns the entries that save a message's state. The first is under its full ID. If that has a checksum, a
// second one under the plain ID serves the readers that do not know the checksum, and ends with it.
func notesOf(id FailureID, state State, reason string, retention time.Duration) []store.Metadata {
	text := fmt.Sprintf("%s %.1000s", state, reason)
	notes := []store.Metadata{{Group: noteGroup(id), Name: "state", Text: text, Retention: retention}}
	if plain, checksum := cutChecksum(string(id)); checksum != "" {
		shared := notes[0]
		shared.Group = noteGroup(FailureID(plain))
		shared.Text += checksum
		notes = append(notes, shared)
	}
	return notes
}

// FillStates sets the Note of each entry from its saved state, or else from its key. It does not modify the store.
func FillStates(ctx context.Context, s store.Store, entries []Failure) error {
	for part := range slices.Chunk(entries, pageSize) {
		if err := readNotes(ctx, s, part); err != nil {
			return err
		}
		if err := resolveDone(ctx, s, part); err != nil {
			return err
		}
	}
	return nil
}

// ageError allows for the rounding of ages in the store.
const ageError = 10 * time.Millisecond

// readNotes sets the Note of each entry to the later of its two saved states; see notesOf.
func readNotes(ctx context.Context, m store.Monitor, entries []Failure) error {
	var groups []string
	for i := range entries {
		e := &entries[i]
		groups = append(groups, noteGroup(FailureIDOf(e.Key, e.Number)), noteGroup(e.FullID()))
	}
	asked := time.Now()
	items, err := get(ctx, m, slices.Compact(slices.Sorted(slices.Values(groups)))...)
	maxError := time.Since(asked) + ageError // The store may have measured the ages at any time during the call.
	notes := map[string]Note{}
	checksums := map[string]string{}
	for _, item := range items {
		text, checksum := cutChecksum(item.Text)
		checksums[item.Group] = checksum
		state, reason, _ := strings.Cut(text, " ")
		notes[item.Group] = Note{
			State: State(state), Reason: printable.Line(reason), At: asked.Add(-item.Age), hasChecksum: checksum != "",
		}
	}
	for i := range entries {
		plain := groups[2*i]
		full := groups[2*i+1]
		note := notes[plain]
		if full != plain {
			if !strings.HasSuffix(full, checksums[plain]) { // It belongs to another message.
				note = Note{}
			}
			// Saving an entry reopens its message, but a writer without checksums replaces only the plain note.
			reopened := entries[i].savedAt.After(notes[full].At.Add(maxError))
			if !reopened && !note.At.After(notes[full].At) {
				note = notes[full]
				note.hasChecksum = true
			}
		}
		switch note.State {
		case Resolved, Dismissed:
			entries[i].Note = note
		case replayed:
			entries[i].Note = Note{State: Open, Replayed: note.At}
		default:
			entries[i].Note = Note{State: Open}
		}
	}
	return err
}

// findDismissed sets the state Dismissed in the entries that were dismissed, and whose handler has not failed again.
func findDismissed(ctx context.Context, m store.Monitor, entries []Failure) error {
	redelivered := slices.DeleteFunc(slices.Clone(entries), func(e Failure) bool { return e.HandlerFailed })
	if len(redelivered) == 0 {
		return nil
	}
	err := readNotes(ctx, m, redelivered)
	for i := range entries {
		if entries[i].HandlerFailed {
			continue
		}
		// A dismissal without a checksum may be that of another record, which would hide this one.
		e := &redelivered[0]
		if isOwn := e.hasChecksum || e.Checksum == 0 || e.DeadBefore; isOwn && e.State == Dismissed {
			entries[i].State = Dismissed
		}
		redelivered = redelivered[1:]
	}
	return err
}

// resolveDone sets the state Resolved in the open entries whose keys are done without a conflict.
func resolveDone(ctx context.Context, s store.Store, entries []Failure) error {
	var asked []*Failure
	var queries []store.DoneQuery
	for i := range entries {
		if e := &entries[i]; e.State == Open && e.Key.Validate() == nil {
			asked = append(asked, e)
			queries = append(queries, store.DoneQuery{Key: e.Key})
		}
	}
	if len(queries) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	s.LookUp(ctx, queries)
	for i, q := range queries {
		if q.Err != nil && !errors.Is(q.Err, store.ErrInvalid) { // A key that the store rejects is not done.
			return q.Err
		}
		e := asked[i]
		differs := e.Fingerprint.ConflictsWith(q.Fingerprint) || (e.Conflict && e.Fingerprint != q.Fingerprint)
		done := q.Err == nil && q.ExpiresIn > 0
		e.OtherDone = done && differs
		if done && !differs {
			e.State = Resolved
			e.doneUntil = time.Now().Add(q.ExpiresIn)
		}
	}
	return nil
}

// Resolve records which messages are resolved, since their done records will eventually expire, and returns the number
// of open dead letters. It caches that number in the store for all processes of the application. The cache lasts a
// minute, or 50 times the duration of the call if that is longer, but at most ten minutes. The number is -1 until the
// first count finishes.
//
// The process that counts also renews the entries of old open dead letters, and saves the totals of past hours.
func (w *Writer) Resolve(ctx context.Context) (open int, _ error) {
	application := w.Application()
	count := store.Metadata{Group: applicationGroup(application), Name: "open", Text: "-1", Retention: day}
	delay := store.Metadata{Group: count.Group, Name: "pause", Text: "-", Retention: time.Minute}
	entries, err := get(ctx, w.store, count.Group)
	if err != nil {
		return 0, err
	}
	shared := map[string]store.Metadata{}
	for _, entry := range entries {
		shared[entry.Name] = entry
	}
	w.restoreSettings(shared)
	saved := shared[count.Name]
	if _, delayed := shared[delay.Name]; delayed {
		return strconv.Atoi(cmp.Or(saved.Text, count.Text))
	}
	// The delay starts now, so that other processes do not join a slow count, or repeat a failed one immediately.
	if err := put(ctx, w.store, []store.Metadata{delay}); err != nil {
		return 0, err
	}
	start := time.Now()
	if open, err = review(ctx, w.store, application); err != nil {
		return 0, err
	}
	var changes []store.Metadata
	count.Text = strconv.Itoa(open)
	if count.Text != saved.Text || saved.Age >= refreshEvery {
		changes = append(changes, count)
	}
	if longer := min(50*time.Since(start), maxCountDelay); longer > delay.Retention {
		delay.Retention = longer
		changes = append(changes, delay)
	}
	if err := put(ctx, w.store, changes); err != nil {
		return 0, err
	}
	w.sumPastHours(ctx, application)
	return open, nil
}

// maxCountDelay keeps a count that has waited for a stalled store from hiding new dead letters for long.
const maxCountDelay = 10 * time.Minute

// reviewBatch is how many messages a consumer holds in memory while it counts.
const reviewBatch = 5000

// review reads the inventory, saves which messages are resolved, and renews and counts the open dead letters.
func review(ctx context.Context, s store.Store, application string) (open int, _ error) {
	for batch, err := range readBatches(ctx, s, application, reviewBatch) {
		if err != nil {
			return 0, err
		}
		for _, e := range batch.Entries {
			if e.OpenDeadLetter() {
				open++
			}
		}
		if err := put(ctx, s, resolvedNotes(batch.Entries)); err != nil {
			return 0, err
		}
		if err := renew(ctx, s, batch.Entries); err != nil {
			return 0, err
		}
	}
	return open, nil
}

// sumPastHours calls saveTotals, at most once in each hour of the clock.
func (w *Writer) sumPastHours(ctx context.Context, application string) {
	hour := time.Now().Truncate(time.Hour).Unix()
	if w.summed.Swap(hour) != hour {
		_ = saveTotals(ctx, w.store, application) // Readers work without totals, and the next hour tries again.
	}
}

// restoreSettings saves the settings again if they are old, or if the store has lost them. entries has the entries of
// the applicationGroup, by name. If the index entry of the settings is missing there, the store was emptied. This
// works even with a store that has no heartbeats to show a loss.
func (w *Writer) restoreSettings(entries map[string]store.Metadata) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if entry, saved := entries[w.digest]; !saved || entry.Age >= 2*refreshEvery {
		w.queueSettings()
	}
}

// resolvedNotes returns the notes that keep messages resolved after their done records. Successful retries are common,
// so they get a note only if their entry outlasts the record, and only for as long as the entry lasts.
func resolvedNotes(entries []Failure) (notes []store.Metadata) {
	for _, e := range entries {
		// A consumer of format 1 sees only the retrying entry of a renewed dead letter, so its note may be too short.
		mayBeShort := e.Dead() && !e.original && e.LastFailed.After(e.Died)
		if e.State != Resolved || (!e.At.IsZero() && !mayBeShort) {
			continue
		}
		switch {
		case e.Dead():
			notes = append(notes, notesOf(e.FullID(), Resolved, "", NoteRetention)...)
		case e.Expires.After(e.doneUntil):
			retention := min(max(time.Until(e.Expires), settings.MinDuration), NoteRetention)
			notes = append(notes, notesOf(e.FullID(), Resolved, "", retention)...)
		}
	}
	return notes
}
