package report

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/limits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Bounds that keep a report below limits.MaxMetadata, and memory small while the store is down.
const (
	topicRoom = 5000 // bytes for all topics; each is in a report twice
	topicSize = 110  // bytes of the counts of one topic
	maxCauses = 10_000
	atOnce    = 500 // notes in one call
)

// OtherTopics stands for the topics that a report has no room for. It has room for about 40.
const OtherTopics = "(others)"

// Writer collects the reports of one process. It is safe for concurrent use.
type Writer struct {
	store store.Monitor
	name  string // of its notes

	mu     sync.Mutex                // guards the next four
	tagged bool                      // see Report
	counts map[string]*Counts        // since the last Send
	used   int                       // of topicRoom
	causes map[string]store.Metadata // not yet saved, by board and name

	sending sync.Mutex // guards the rest
	report  Report
	recent  []tick
	unsent  map[string]store.Metadata // reports, by board
	latest  string                    // the text that was last put there
	at      time.Time                 // when that was
}

// tick is what one topic has counted between two calls of Send.
type tick struct {
	at     time.Time
	topic  string
	counts Counts
}

// NewWriter returns a writer for the process whose tokens follow node. It does no I/O.
func NewWriter(s store.Monitor, application string, node store.Owner) *Writer {
	host, _ := os.Hostname() // the process id alone still helps
	return &Writer{
		store: s, name: store.NewOwner().String(),
		counts: map[string]*Counts{}, causes: map[string]store.Metadata{}, unsent: map[string]store.Metadata{},
		report: Report{Application: application, Node: node.Node(), Process: fmt.Sprintf("%s/%d", host, os.Getpid())},
	}
}

// Count adds c to the counts of the topic of k.
func (w *Writer) Count(k store.Key, c Counts) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tagged = w.tagged || k.Tag != ""
	sum := w.counts[k.Topic]
	if sum == nil {
		sum = w.admit(k.Topic)
	}
	*sum = sum.Plus(c)
}

// admit finds the place for the counts of a new topic. The caller holds mu.
func (w *Writer) admit(topic string) *Counts {
	if w.used <= topicRoom {
		quoted, _ := json.Marshal(topic) // a string never fails
		w.used += len(quoted) + topicSize
	}
	if w.used > topicRoom {
		topic = OtherTopics
	}
	if w.counts[topic] == nil {
		w.counts[topic] = new(Counts)
	}
	return w.counts[topic]
}

// Note has the next Send save a note about k. While 10,000 are waiting, further ones are dropped.
func (w *Writer) Note(k store.Key, name, text string, keep time.Duration) {
	n := store.Metadata{Group: KeyBoard(k), Name: name, Text: text, Retention: keep}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.causes) < maxCauses {
		w.causes[n.Group+" "+name] = n
	}
}

// Send saves what has changed. Call it every second. After an error the next call saves the rest, and
// nothing is counted twice.
func (w *Writer) Send(ctx context.Context, s State) error {
	w.sending.Lock()
	defer w.sending.Unlock()
	now := time.Now()
	w.collect(now)
	text, err := w.encode(s)
	if err != nil {
		return err
	}
	if board := hourBoard(w.report.Hour); text != w.latest || now.Sub(w.at) >= idleEvery {
		w.unsent[board], w.latest, w.at = store.Metadata{Group: board, Name: w.name, Text: text, Retention: keep}, text, now
	}
	if len(w.unsent) > 0 {
		if err := w.store.PutMetadata(ctx, slices.Collect(maps.Values(w.unsent))); err != nil {
			return err
		}
		clear(w.unsent)
	}
	return w.sendCauses(ctx)
}

// collect moves the new counts into the report.
func (w *Writer) collect(now time.Time) {
	r := &w.report
	if hour := now.Truncate(time.Hour); hour.After(r.Hour) { // a clock that is set back must not erase an hour
		r.Hour, r.Topics, r.Minutes = hour, map[string]Counts{}, [60][4]int64{}
	}
	w.recent = slices.DeleteFunc(w.recent, func(t tick) bool { return now.Sub(t.at) >= time.Minute })
	minute := &r.Minutes[now.UTC().Minute()]
	w.mu.Lock()
	r.Tagged = w.tagged
	for topic, c := range w.counts {
		if *c != (Counts{}) {
			r.Topics[topic], w.recent = r.Topics[topic].Plus(*c), append(w.recent, tick{now, topic, *c})
			*minute = [4]int64{minute[0] + c.Ran, minute[1] + c.Prevented, minute[2] + c.Deferred, minute[3] + c.Failed}
			*c = Counts{}
		}
	}
	w.mu.Unlock()
	r.LastMinute = map[string]Counts{}
	for _, t := range w.recent {
		r.LastMinute[t.topic] = r.LastMinute[t.topic].Plus(t.counts)
	}
}

// encode leaves out a state that is too long or has a gauge that is no number: the counts matter more.
func (w *Writer) encode(s State) (string, error) {
	w.report.State = s
	text, err := json.Marshal(&w.report)
	if err != nil || len(text) > limits.MaxMetadata {
		w.report.State = State{Ended: s.Ended, Cache: s.Cache}
		text, err = json.Marshal(&w.report)
	}
	return string(text), err
}

func (w *Writer) sendCauses(ctx context.Context) error {
	w.mu.Lock()
	all := slices.Collect(maps.Values(w.causes))
	w.mu.Unlock()
	for part := range slices.Chunk(all, atOnce) {
		if err := w.store.PutMetadata(ctx, part); err != nil {
			return err
		}
		w.mu.Lock()
		for _, n := range part {
			if id := n.Group + " " + n.Name; w.causes[id] == n {
				delete(w.causes, id)
			}
		}
		w.mu.Unlock()
	}
	return nil
}
