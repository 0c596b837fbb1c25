package status

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const maxRead = 100_000 // messages in an Inventory

// Inventory lists the dead letters and the retrying messages of one application or of all applications.
type Inventory struct {
	Entries []Failure // one per message, in any state, sorted by first failure

	// These count the entries that were omitted because they are corrupt, because a writer was full, or because the list
	// was full of open messages. A message may be counted several times.
	MissingDead, MissingRetrying int
}

// ReadInventory returns up to 100,000 of an application's messages; "" means all applications. If there are more, it
// omits the closed ones first. It writes nothing.
func ReadInventory(ctx context.Context, s store.Store, application string) (Inventory, error) {
	var list Inventory
	for batch, err := range readBatches(ctx, s, application, maxRead) {
		if err != nil {
			return Inventory{}, err
		}
		list.add(batch)
	}
	return list, nil
}

// add adds the messages of a batch, and then omits the least urgent ones if the list is too long.
func (l *Inventory) add(batch Inventory) {
	l.MissingDead += batch.MissingDead
	l.MissingRetrying += batch.MissingRetrying
	if len(l.Entries) == 0 {
		l.Entries = batch.Entries
		return
	}
	l.Entries = slices.Concat(l.Entries, batch.Entries)
	slices.SortFunc(l.Entries, byFirstFailure)
	l.omit(func(e Failure) bool { return e.State == Resolved })
	l.omit(func(e Failure) bool { return e.State == Dismissed })
	l.MissingRetrying += l.omit(func(e Failure) bool { return !e.Dead() })
	l.MissingDead += l.omit(func(Failure) bool { return true })
}

// omit removes the oldest entries that match while the list is too long, and returns their number.
func (l *Inventory) omit(matches func(Failure) bool) (omitted int) {
	excess := len(l.Entries) - maxRead
	l.Entries = slices.DeleteFunc(l.Entries, func(e Failure) bool {
		if omitted >= excess || !matches(e) {
			return false
		}
		omitted++
		return true
	})
	return omitted
}

func byFirstFailure(a, b Failure) int {
	return cmp.Or(a.FirstFailed.Compare(b.FirstFailed), cmp.Compare(a.Number, b.Number), cmp.Compare(a.Key.ID, b.Key.ID))
}

// separate handles the sorted entries that differ only in their checksums. Each but the last is superseded. An entry
// without a checksum is merged with its neighbor, which keeps the position of the earlier one.
func (l *Inventory) separate() {
	latest := make(map[FailureID]int, len(l.Entries))
	kept := l.Entries[:0]
	for _, e := range l.Entries {
		id := e.ID()
		i, known := latest[id]
		switch {
		case known && (e.Checksum == 0 || kept[i].Checksum == 0):
			kept[i] = Merge(kept[i], e)
			continue
		case known:
			kept[i].Superseded = true
		}
		latest[id] = len(kept)
		kept = append(kept, e)
	}
	l.Entries = kept
}

// merge adds an entry to the list. positions has the index of each listed message.
func (l *Inventory) merge(e Failure, positions map[FailureID]int) {
	if !e.Dead() && time.Now().After(e.Expires) { // The store keeps an entry longer if it was saved late.
		return
	}
	id := e.FullID()
	if i, known := positions[id]; known {
		l.Entries[i] = Merge(l.Entries[i], e)
		return
	}
	positions[id] = len(l.Entries)
	l.Entries = append(l.Entries, e)
}

// reserve makes room for n entries once the list has proved to be long, because growing it step by step takes five
// times its memory.
func (l *Inventory) reserve(n int) {
	if len(l.Entries) >= maxRead/10 {
		l.Entries = slices.Grow(l.Entries, max(n-len(l.Entries), 0))
	}
}

func (l *Inventory) addMissing(page indexItem, n int) {
	if page.Dead {
		l.MissingDead += n
	} else {
		l.MissingRetrying += n
	}
}
