package status

import (
	"cmp"
	"context"
	"hash/maphash"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const pagesPerCall = 10

// batchReader reads an inventory of any size, a batch of messages at a time.
//
// A message can have entries on several pages, and its state depends on all of them. So the first batch reads all
// pages, and notes for each further message in which batch it is, and which pages that batch has to read again.
type batchReader struct {
	store   store.Store
	size    int                  // messages in a batch
	index   map[string]indexItem // by the metadata group of the page
	pages   [][]string           // the metadata groups that each batch reads
	seed    maphash.Seed
	batchOf map[uint64]int // by the hash of a message's ID without its checksum
}

// readBatches yields each message of an application once, with its state, in batches of about the given size.
func readBatches(ctx context.Context, s store.Store, application string, size int) iter.Seq2[Inventory, error] {
	return func(yield func(Inventory, error) bool) {
		all, index, err := readIndex(ctx, s, application)
		if err != nil {
			yield(Inventory{}, err)
			return
		}
		r := batchReader{
			store: s, size: size, index: index, pages: [][]string{all}, seed: maphash.MakeSeed(), batchOf: map[uint64]int{},
		}
		for batch := 0; batch < len(r.pages); batch++ {
			list, err := r.read(ctx, batch)
			if !yield(list, err) || err != nil {
				return
			}
		}
	}
}

// read returns the messages of a batch. The first batch also counts the entries that are missing.
func (r *batchReader) read(ctx context.Context, batch int) (Inventory, error) {
	var list Inventory
	if batch == 0 {
		for _, page := range r.index {
			list.addMissing(page, page.Dropped)
		}
	}
	positions := map[FailureID]int{}
	for part := range slices.Chunk(r.pages[batch], pagesPerCall) {
		asked := time.Now()
		items, err := get(ctx, r.store, part...)
		if err != nil {
			return Inventory{}, err
		}
		for _, item := range items {
			if item.Text == removed {
				continue
			}
			e, err := decode(item.Text)
			if !r.index[item.Group].Renewal {
				e.savedAt = asked.Add(-item.Age)
				e.original = e.Dead()
			}
			switch {
			case err != nil && batch == 0:
				list.addMissing(r.index[item.Group], 1)
			case err == nil && r.assign(&e, item.Group, batch):
				list.merge(e, positions)
			}
		}
		list.reserve(min(len(r.pages[batch])*pageSize, r.size))
	}
	slices.SortFunc(list.Entries, byFirstFailure)
	list.separate()
	for i := range list.Entries {
		e := &list.Entries[i]
		e.Error = cmp.Or(e.Error, "unknown")
		if e.Dead() && !e.original { // A renewal does not prove that the key has not run, so a replay needs its record.
			e.StepsUnknown = true
		}
	}
	return list, FillStates(ctx, r.store, list.Entries)
}

// assign reports whether an entry belongs to the batch that is being read. During the first batch, it also assigns the
// entry and its page to their batch.
func (r *batchReader) assign(e *Failure, page string, reading int) bool {
	id := maphash.String(r.seed, string(FailureIDOf(e.Key, e.Number)))
	batch, known := r.batchOf[id]
	if reading > 0 {
		return batch == reading
	}
	if !known {
		batch = len(r.batchOf) / r.size
		r.batchOf[id] = batch
	}
	if batch == len(r.pages) {
		r.pages = append(r.pages, nil)
	}
	if batch > 0 && !slices.Contains(r.pages[batch], page) {
		r.pages[batch] = append(r.pages[batch], page)
	}
	return batch == 0
}

// readIndex returns the metadata groups of an application's pages, and the description of each. The pages of dead
// letters come first. Within each kind, the latest come first.
func readIndex(ctx context.Context, m store.Monitor, application string) ([]string, map[string]indexItem, error) {
	applications, err := selectApplications(ctx, m, application)
	if err != nil {
		return nil, nil, err
	}
	var days []string
	now := time.Now()
	for ago := -day; ago <= DeadLetterRetention+day; ago += day { // The clock of a consumer may differ from ours.
		for _, name := range applications {
			days = append(days, indexGroup(name, now.Add(-ago), false), indexGroup(name, now.Add(-ago), true))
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
