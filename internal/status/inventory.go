package status

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const (
	maxRead      = 100_000 // messages in an Inventory
	pagesPerCall = 10
)

// Inventory lists the dead letters and the retrying messages of one application or of all applications.
type Inventory struct {
	Entries []Failure // one per message, in any state, sorted by first failure

	// These count the entries that were omitted because they are corrupt or because a writer or the list was full. A
	// message may be counted several times.
	MissingDead, MissingRetrying int
}

// ReadInventory returns up to 100,000 of an application's messages; "" means all applications. It writes nothing.
func ReadInventory(ctx context.Context, s store.Store, application string) (Inventory, error) {
	groups, pages, err := readIndex(ctx, s, application)
	if err != nil {
		return Inventory{}, err
	}
	var list Inventory
	for _, page := range pages {
		list.addMissing(page, page.Dropped)
	}
	positions := map[FailureID]int{}
	for part := range slices.Chunk(groups, pagesPerCall) {
		asked := time.Now()
		items, err := get(ctx, s, part...)
		if err != nil {
			return Inventory{}, err
		}
		for _, item := range items {
			if item.Text != removed && !list.add(item.Text, asked.Add(-item.Age), positions) {
				list.addMissing(pages[item.Group], 1)
			}
		}
		list.reserve(min(len(groups)*pageSize, maxRead))
	}
	slices.SortFunc(list.Entries, byFirstFailure)
	list.separate()
	for i := range list.Entries {
		list.Entries[i].Error = cmp.Or(list.Entries[i].Error, "unknown")
	}
	if err := FillStates(ctx, s, list.Entries); err != nil {
		return Inventory{}, err
	}
	return list, nil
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

// add adds a saved entry to the list, and reports whether it could. positions has the index of each listed message.
func (l *Inventory) add(text string, savedAt time.Time, positions map[FailureID]int) bool {
	e, err := decode(text)
	if err != nil {
		return false
	}
	e.savedAt = savedAt
	if !e.Dead() && time.Now().After(e.Expires) { // The store keeps an entry longer if it was saved late.
		return true
	}
	if i, known := positions[e.FullID()]; known {
		l.Entries[i] = Merge(l.Entries[i], e)
		return true
	}
	if len(l.Entries) == maxRead {
		return false
	}
	positions[e.FullID()] = len(l.Entries)
	l.Entries = append(l.Entries, e)
	return true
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

// readIndex returns the metadata groups of an application's pages, and the description of each. The pages of dead
// letters come first, so that retrying messages cannot fill the list. Within each kind, the latest come first.
func readIndex(ctx context.Context, m store.Monitor, application string) ([]string, map[string]indexItem, error) {
	applications, err := selectApplications(ctx, m, application)
	if err != nil {
		return nil, nil, err
	}
	var days []string
	now := time.Now()
	for ago := -day; ago <= DeadLetterRetention+day; ago += day { // The clock of a consumer may differ from ours.
		for _, name := range applications {
			days = append(days, indexGroup(name, now.Add(-ago)))
		}
	}
	items, err := decodeGroups[indexItem](ctx, m, days...)
	slices.SortFunc(items, func(a, b decoded[indexItem]) int { return cmp.Compare(b.Age, a.Age) })
	pages := map[string]indexItem{}
	ages := map[string]time.Duration{}
	for _, item := range items {
		page := item.value
		pages[pageGroup(item.Name)] = page
		ages[pageGroup(item.Name)] = item.Age
		if !page.Dead {
			ages[pageGroup(item.Name)] += DeadLetterRetention
		}
	}
	return slices.SortedFunc(maps.Keys(pages), func(a, b string) int { return cmp.Compare(ages[a], ages[b]) }), pages, err
}
