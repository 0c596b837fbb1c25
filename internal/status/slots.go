package status

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const (
	// MaxFailures limits how many retrying messages a writer lists at a time, because it keeps them in memory.
	MaxFailures = 10_000

	// maxDeadPerDay limits how many dead letters a writer lists per day. Once saved, they take space only in the store.
	maxDeadPerDay = 100_000

	// maxUnsaved limits the queued writes, and so the memory, while the store is down. A dead letter takes two or three.
	maxUnsaved = 50_000

	removed = "removed" // the text that replaces an entry, because metadata cannot be deleted

	// A writer checks whether the key of a retrying message is done after a tenth of the time since its last failure,
	// within these limits.
	minCheckInterval = 10 * time.Second
	maxCheckInterval = 5 * time.Minute
)

// slots decides where in the store's metadata one process saves each dead letter and each retrying message, and queues
// those writes. It is not safe for concurrent use.
//
// The store reads metadata only in whole groups, and cannot delete an entry. So each message gets a numbered slot, and
// the number is the name of its entry. Every 500 slots form a page, which is one metadata group. An index for each day
// lists the pages, so that [ReadInventory] finds them without a scan.
type slots struct {
	queue    *queue
	tables   map[tableKey]*table
	retrying map[FailureID]*retryingEntry
}

type tableKey struct {
	application string
	dead        bool
	renewal     bool // it holds the copies that keep old dead letters listed
}

// table is the slots that a process uses for one application: either for its dead letters of one day, or for its
// retrying messages. The names of its pages start with its random name, so no two processes write to the same page.
type table struct {
	tableKey
	name      string
	created   time.Time
	used      int           // how many slots were ever taken
	free      []int         // are used again first, so that there are few pages
	dropped   int           // how many messages were not listed, because all slots were taken
	retention time.Duration // the longest retention of its entries
}

// retryingEntry describes a message that waits for a retry, and says where in the store's metadata that is saved.
type retryingEntry struct {
	Failure
	table     *table
	slot      int
	retention time.Duration
	checked   time.Time // when its key was last looked up; zero if it has failed since
	saved     bool
}

func newSlots(q *queue) slots {
	return slots{queue: q, tables: map[tableKey]*table{}, retrying: map[FailureID]*retryingEntry{}}
}

func (s *slots) addDead(e Failure) {
	if e.Key.Application == "" || e.Key.Topic == "" {
		return
	}
	e.Died = cmp.Or(e.Died, time.Now())
	e.FirstFailed = cmp.Or(e.FirstFailed, e.Died)
	e.LastFailed = e.LastFailed.Add(time.Nanosecond) // Merge must prefer this entry to its older version.
	if e.Died.After(e.LastFailed) {                  // A later time would say that the message has failed again.
		e.LastFailed = e.Died
	}
	if r := s.retrying[e.FullID()]; r != nil {
		e = Merge(r.Failure, e)
		s.remove(r)
	}
	t := s.table(tableKey{application: e.Key.Application, dead: true})
	if slot, ok := s.takeSlot(t, DeadLetterRetention); ok {
		s.queueEntry(t, slot, e, DeadLetterRetention)
	}
}

// addRenewal queues a copy of a dead letter's entry, and leaves its notes alone.
func (s *slots) addRenewal(e Failure) {
	e.LastFailed = e.Died // A later time would say for as long as it is renewed that a replay is being retried.
	e.Expires = time.Now().Add(DeadLetterRetention)
	t := s.table(tableKey{application: e.Key.Application, dead: true, renewal: true})
	if slot, ok := s.takeSlot(t, DeadLetterRetention); ok {
		s.queueIndex(t, t.page(slot), 0)
		s.queue.add(inventorySection, t.item(slot, encode(e), DeadLetterRetention))
	}
}

func (s *slots) addRetrying(e Failure, retention time.Duration) {
	if e.Key.Application == "" || e.Key.Topic == "" {
		return
	}
	e.Key = withDigests(e.Key)
	e.Key.ID = strings.Clone(e.Key.ID) // It may be a small part of a huge property.
	e.State = Open
	e.FirstFailed = cmp.Or(e.Died, time.Now())
	e.LastFailed = e.FirstFailed
	retention = min(max(retention, settings.MinDuration), DeadLetterRetention)
	id := e.FullID()
	if r := s.retrying[id]; r != nil {
		r.Failure = Merge(r.Failure, e)
		r.checked = time.Time{}
		return
	}
	t := s.table(tableKey{application: e.Key.Application})
	if slot, ok := s.takeSlot(t, retention); ok {
		s.retrying[id] = &retryingEntry{Failure: e, table: t, slot: slot, retention: retention}
	}
}

// due returns copies of the retrying messages whose keys are due to be checked in the store.
func (s *slots) due() (entries []Failure) {
	for _, r := range s.retrying {
		interval := min(max(time.Since(r.LastFailed)/10, minCheckInterval), maxCheckInterval)
		if time.Since(r.checked) >= interval {
			entries = append(entries, r.Failure)
		}
	}
	return entries
}

// applyChecks takes the messages of due after their keys were looked up. It frees the slots of those that are done,
// dismissed or expired, and queues the entries of those that have failed again since their last check.
func (s *slots) applyChecks(checked []Failure) {
	for _, e := range checked {
		r := s.retrying[e.FullID()]
		if r == nil {
			continue
		}
		done := e.State != Open && e.LastFailed.Equal(r.LastFailed)
		if done || time.Since(r.LastFailed) > r.retention {
			s.remove(r)
		} else if r.checked.IsZero() {
			s.queueEntry(r.table, r.slot, r.Failure, r.retention)
			r.saved = true
		}
		r.checked = time.Now()
	}
}

// table returns the table for new entries. Dead letters get a new, empty table each day.
func (s *slots) table(k tableKey) *table {
	t := s.tables[k]
	if t == nil || (k.dead && time.Since(t.created) >= day) {
		t = &table{tableKey: k, name: store.NewOwner().String()[:16], created: time.Now()}
		s.tables[k] = t
	}
	return t
}

// takeSlot returns an unused slot. If the table is full, it counts a dropped entry in the index instead.
func (s *slots) takeSlot(t *table, retention time.Duration) (slot int, ok bool) {
	t.retention = max(t.retention, retention)
	switch {
	case len(t.free) > 0:
		slot = t.free[0]
		t.free = t.free[1:]
		return slot, true
	case s.canGrow(t):
		t.used++
		return t.used - 1, true
	}
	t.dropped++
	s.queueIndex(t, t.name+"dropped", t.dropped)
	return 0, false
}

func (s *slots) canGrow(t *table) bool {
	if t.dead {
		return t.used < maxDeadPerDay && s.queue.len(inventorySection) < maxUnsaved
	}
	return t.used < MaxFailures
}

func (s *slots) remove(r *retryingEntry) {
	delete(s.retrying, r.FullID())
	r.table.free = append(r.table.free, r.slot)
	if r.saved {
		s.queue.add(inventorySection, r.table.item(r.slot, removed, settings.MinDuration))
	}
}

// queueEntry queues the writes for a message: the line of the index for its page, the notes that set its state to Open,
// and its entry. The queue sends groups in the order of their names, which is this order. So if the entry is saved,
// readers can find its page, and no older note marks the message as resolved or dismissed.
func (s *slots) queueEntry(t *table, slot int, e Failure, retention time.Duration) {
	e.Expires = time.Now().Add(retention)
	s.queueIndex(t, t.page(slot), 0)
	notes := notesOf(e.FullID(), Open, "", settings.MinDuration) // They only have to replace earlier ones.
	s.queue.add(inventorySection, append(notes, t.item(slot, encode(e), retention))...)
}

func (s *slots) queueIndex(t *table, page string, dropped int) {
	group := indexGroup(t.application, time.Now(), t.renewal)
	text := encodeJSON(indexItem{Dead: t.dead, Renewal: t.renewal, Dropped: dropped})
	s.queue.add(inventorySection, store.Metadata{Group: group, Name: page, Text: text, Retention: t.retention})
	// Tools, and consumers without Run or Attach, save no settings that would put the application into the index.
	s.queue.addLast(inventorySection, ApplicationEntry(t.application))
}

func (t *table) page(slot int) string { return t.name + strconv.Itoa(slot/pageSize) }

func (t *table) item(slot int, text string, retention time.Duration) store.Metadata {
	return store.Metadata{Group: pageGroup(t.page(slot)), Name: strconv.Itoa(slot), Text: text, Retention: retention}
}
