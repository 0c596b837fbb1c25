package status

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Writer saves the metadata of one consumer process. Its entries wait in one bounded queue until the store accepts
// them. It does not start a goroutine, so call [Writer.SendReport] every second. It is safe for concurrent use.
type Writer struct {
	// Timeout is how long Send spends on each section of the queue. Change it only before the first call.
	Timeout time.Duration

	store   store.Store
	queue   *queue
	name    string // the metadata name of this process's entries
	node    string // see Report.Node
	process string
	summed  atomic.Int64 // the hour in which saveTotals was last called, as a Unix time

	mu             sync.Mutex // guards the fields below, and what they point to
	application    string
	counter        counter
	slots          slots
	scopes         map[Scope]time.Duration // with the longest retention of their records
	coverage       savedCoverage
	digest         string           // of the settings; "" until they are set
	settings       []store.Metadata // the entries that save the settings
	group          GroupName        // of the settings
	index          []store.Metadata // the entries that identify that group; every shard gets them
	queued         queuedState
	blockedEntries int // how many entries of the latest BlockedReport have messages
}

// queuedState is what a writer has last queued about its process. The zero value makes all of it due.
type queuedState struct {
	report, process store.Metadata
	at              time.Time // when process was queued
	copied          bool      // see processGroup
}

// NewWriter returns a writer for the process whose owner IDs are derived from node. It does no I/O.
func NewWriter(s store.Store, application string, node store.Owner) *Writer {
	q := newQueue(s)
	host, _ := os.Hostname() // The process ID is useful without the host.
	process := fmt.Sprintf("%s/%d", host, os.Getpid())
	return &Writer{
		Timeout: callTimeout, store: s, queue: q, name: store.NewOwner().String(), node: node.Node(), process: process,
		application: application, slots: newSlots(q), scopes: map[Scope]time.Duration{},
		counter: counter{
			counts: map[string]*Counts{}, shadow: map[string]bool{}, report: Report{Node: node.Node()},
		},
	}
}

// Process returns the host name and the ID of this process.
func (w *Writer) Process() string { return w.process }

// Application returns the application of the reports.
func (w *Writer) Application() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.application
}

// SetApplication changes the application. Call it before anything is saved.
func (w *Writer) SetApplication(application string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.application = application
}

// SetSettings queues the settings if they have changed. The [Process] refers to them, so it is saved after them. The
// writer saves them again once an hour, after a loss, and when [Writer.Resolve] finds that the store was emptied.
// retention is the longest retention of the consumer's records.
func (w *Writer) SetSettings(s Settings, retention time.Duration) {
	digest := s.Digest()
	w.mu.Lock()
	defer w.mu.Unlock()
	if digest == w.digest {
		return
	}
	w.digest = digest
	w.group = s.groupName()
	w.index = s.indexEntries(digest, settingsRetention(retention))
	w.settings = s.Metadata(retention)
	w.counter.presetShadow(s)
	w.queueSettings()
}

// queueSettings queues the settings, if there are any, and makes the entries of the process due. The caller holds mu.
func (w *Writer) queueSettings() {
	w.queue.add(processSection, w.settings...)
	w.queued = queuedState{}
}

// Count adds c to the counts for k's topic, whose records have the given retention.
func (w *Writer) Count(k store.Key, c Counts, retention time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.addScope(k, retention)
	w.counter.add(k.Topic, c)
}

// AddMetadata queues an entry about a key. New entries are dropped while 10,000 are already queued.
func (w *Writer) AddMetadata(k store.Key, name, text string, retention time.Duration) {
	w.queue.add(keySection, store.Metadata{Group: KeyGroup(k), Name: name, Text: text, Retention: retention})
}

// AddRetrying records that a delivery left its message unfinished. The entry lasts until the key is done, or for
// retention after the last failure.
func (w *Writer) AddRetrying(e Failure, retention time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.slots.addRetrying(e, retention)
}

// Dismiss queues a note that a retrying message no longer needs attention, although its key is not done.
func (w *Writer) Dismiss(id FailureID, reason string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r := w.slots.retrying[id]; r != nil {
		w.slots.remove(r)
	}
	w.queue.add(inventorySection, notesOf(id, Dismissed, reason, NoteRetention)...) // Another process may have listed it.
}

// SaveReplaced dismisses the message with a full ID, and no message with another or an unknown checksum. It handles
// errors the same way as SaveDead.
func (w *Writer) SaveReplaced(ctx context.Context, id FailureID, reason string) error {
	w.queue.add(inventorySection, notesOf(id, Dismissed, reason, NoteRetention)[0])
	return w.queue.sendUnlessBackingOff(ctx, inventorySection)
}

// AddDead queues a dead letter's entry. Zero times default to the current time.
func (w *Writer) AddDead(e Failure) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.slots.addDead(e)
}

// SaveDead is like AddDead, but saves the entry immediately. On error, the entry stays queued, and for the next 30
// seconds SaveDead only queues entries, so that an outage does not delay every dead letter. It does nothing for a
// dismissed dead letter that is only being redelivered.
func (w *Writer) SaveDead(ctx context.Context, e Failure) error {
	entries := []Failure{e}
	if !w.queue.isBackingOff(inventorySection) {
		_ = findDismissed(ctx, w.store, entries) // When in doubt, the dead letter is listed.
	}
	if entries[0].State == Dismissed {
		return nil
	}
	w.AddDead(e)
	return w.queue.sendUnlessBackingOff(ctx, inventorySection)
}

// SaveTopicEntries saves resets and history entries immediately. It handles errors the same way as SaveDead.
func (w *Writer) SaveTopicEntries(ctx context.Context, entries ...store.Metadata) error {
	w.queue.add(topicSection, entries...)
	return w.queue.sendUnlessBackingOff(ctx, topicSection)
}

// SendReport queues the [Report] if it has changed, and the [Process] if it has changed or is five seconds old.
// Then it calls Send.
func (w *Writer) SendReport(ctx context.Context, s ProcessState) error {
	w.queueReport(s)
	return w.Send(ctx)
}

func (w *Writer) queueReport(s ProcessState) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for name := range s.Longest { // The deliveries of running keys are not counted yet.
		if k, err := store.ParseKey(name); err == nil {
			w.addScope(k, 0)
		}
	}
	s.Starting = s.Starting && len(w.scopes) == 0 // A Kafka consumer can get some topics before it is ready.
	if w.digest == "" && w.queued.at.IsZero() {   // Otherwise the settings have an entry in the index.
		w.queue.addLast(processSection, ApplicationEntry(w.application))
	}
	w.counter.collect(time.Now())
	w.queueProcess(s)
	r := w.counter.report
	r.Application = w.application
	r.Gauges = s.Gauges
	if entry := r.Metadata(w.name); entry != w.queued.report {
		w.queued.report = entry
		w.queue.addLast(processSection, entry)
	}
}

// Send saves all queued entries, dead letters first, and brings the list of retrying messages up to date. After an
// error the next call saves the rest, and nothing is counted twice.
func (w *Writer) Send(ctx context.Context) error {
	var errs [sections]error
	for s := range sections {
		errs[s] = w.send(ctx, s)
	}
	if errs[inventorySection] == nil { // Otherwise the queue would grow with every slot that is used again.
		errCheck := w.checkRetrying(ctx)
		errs[inventorySection] = cmp.Or(w.send(ctx, inventorySection), errCheck)
	}
	return cmp.Or(errs[:]...)
}

func (w *Writer) send(ctx context.Context, s section) error {
	if w.queue.len(s) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, w.Timeout)
	defer cancel()
	return w.queue.send(ctx, s)
}

// checkRetrying removes the retrying messages whose keys are done, and queues the entries that have changed. After an
// error the messages whose handler has failed are listed unchecked; ReadInventory checks them again.
func (w *Writer) checkRetrying(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, w.Timeout)
	defer cancel()
	w.mu.Lock()
	due := w.slots.due()
	w.mu.Unlock()
	for part := range slices.Chunk(due, pageSize) {
		if err == nil {
			err = findDismissed(ctx, w.store, part)
		}
		if err != nil { // Listing them now could reopen a dismissed message.
			part = slices.DeleteFunc(part, func(e Failure) bool { return !e.HandlerFailed })
		} else {
			err = resolveDone(ctx, w.store, part)
		}
		w.mu.Lock()
		w.slots.applyChecks(part)
		w.mu.Unlock()
	}
	return err
}

// SaveDeadLetters immediately records messages as open dead letters, overwriting any earlier keys and fingerprints.
func SaveDeadLetters(ctx context.Context, s store.Store, entries ...Failure) error {
	for part := range slices.Chunk(entries, MaxFailures) {
		q := newQueue(s)
		list := newSlots(q)
		for _, e := range part {
			list.addDead(e)
		}
		if err := q.send(ctx, inventorySection); err != nil {
			return err
		}
	}
	return nil
}
