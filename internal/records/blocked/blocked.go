// Package blocked has the formats of the metadata about blocked queues. Each consumer process saves a [Report] of the
// messages that block its ordered queues. An operator saves a [Request] to move one of them, and the consumer adds the
// outcome to that request.
package blocked

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/limits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// The reasons for which a message blocks its queue, as operators read them.
const (
	Running    = "its handler is still running, or waits for a locked key"
	Cancelled  = "its handler was cancelled, and has not returned"
	Fails      = "its handler fails"
	NoKey      = "it has no business key"
	CannotRun  = "it cannot be decoded, has no fingerprint, or its topic has no handler"
	Busy       = "another handler holds its key"
	Corrupt    = "the record of its key is corrupt"
	Deferred   = "the store, the Verifier or the handler has deferred it"
	Publishing = "its dead letter is not published and recorded yet"
)

// Interval is how often a consumer reads the requests and saves its report.
const Interval = time.Second

// Message is the first unfinished message of an ordered queue.
type Message struct {
	Name      string        `json:"name"`   // identifies the message at this position of this queue, in every process
	Number    uint64        `json:"number"` // see dedup.Delivery.Message
	Topic     string        `json:"topic"`  // the topic that it was first sent to
	Queue     string        `json:"queue"`
	MessageID string        `json:"id"`
	Key       string        `json:"key,omitempty"`
	Why       string        `json:"why"`
	Error     string        `json:"error,omitempty"` // the class of its latest error
	Age       time.Duration `json:"age"`             // since its first delivery in this process
	Pause     time.Duration `json:"pause,omitempty"` // until its next delivery
}

// Report lists blocking messages of one process. A long list is saved as several reports.
type Report struct {
	Application string    `json:"application"`
	Process     string    `json:"process"`
	Messages    []Message `json:"messages"`
	More        int       `json:"more,omitempty"` // how many messages are left out

	Age time.Duration `json:"-"` // since it was saved, by the store's clock
}

const (
	entryMessages   = 32 // This many messages of a usual size fit into one metadata entry.
	reportGroup     = "blocked queues"
	reportRetention = 20 * time.Second // The report of a killed process vanishes after this time.
)

// Metadata returns the entries that save the report under the name of a process. It returns at least previous entries,
// so that they replace all those of the previous report. used is the number of entries that have messages.
func (r Report) Metadata(name string, previous int) (entries []store.Metadata, used int) {
	for rest := r.Messages; len(rest) > 0 || len(entries) < previous; rest = rest[len(r.Messages):] {
		r.Messages = rest[:min(len(rest), entryMessages)]
		text := encode(r)
		for len(text) > limits.MaxMetadata && len(r.Messages) > 1 {
			r.Messages = r.Messages[:len(r.Messages)/2]
			text = encode(r)
		}
		entries = append(entries, store.Metadata{
			Group: reportGroup, Name: fmt.Sprint(name, len(entries)), Text: text, Retention: reportRetention,
		})
		used += min(len(r.Messages), 1)
		r.More = 0
	}
	return entries, used
}

// Reports returns the reports of all applications.
func Reports(ctx context.Context, s store.Monitor) ([]Report, error) {
	entries, err := s.GetMetadata(ctx, []string{reportGroup})
	var all []Report
	for _, n := range entries {
		r := Report{Age: n.Age}
		if json.Unmarshal([]byte(n.Text), &r) == nil { // skip a damaged report
			all = append(all, r)
		}
	}
	return all, err
}

// Outcome says how a message has left its queue.
type Outcome string

// The outcomes.
const (
	Done Outcome = "done"
	Dead Outcome = "dead"
)

// Request asks for the next delivery of a blocking message at once. It is open until it has an Outcome.
type Request struct {
	Name       string  `json:"name"`   // of the Message
	Number     uint64  `json:"number"` // of the Message
	Nonce      string  `json:"nonce"`  // tells apart the requests for one message
	DeadLetter bool    `json:"dead_letter,omitempty"`
	Outcome    Outcome `json:"outcome,omitempty"`
}

const (
	requestRetention = time.Hour       // leaves time to restart a process
	outcomeRetention = 2 * time.Minute // short, because every ordered consumer reads all requests each second
)

// Metadata returns the entry that saves the request. It replaces an earlier request for the same message.
func (r Request) Metadata(application string) store.Metadata {
	n := store.Metadata{Group: requestGroup(application), Name: r.Name, Text: encode(r), Retention: requestRetention}
	if r.Outcome != "" {
		n.Retention = outcomeRetention
	}
	return n
}

// Requests returns the open and the answered requests of an application.
func Requests(ctx context.Context, s store.Monitor, application string) ([]Request, error) {
	entries, err := s.GetMetadata(ctx, []string{requestGroup(application)})
	var all []Request
	for _, n := range entries {
		var r Request
		if json.Unmarshal([]byte(n.Text), &r) == nil { // skip a damaged request
			all = append(all, r)
		}
	}
	return all, err
}

func requestGroup(application string) string { return "blocked queue requests " + application }

func encode(v any) string {
	text, _ := json.Marshal(v) // strings and numbers always marshal
	return string(text)
}
