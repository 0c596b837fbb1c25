package status

import (
	"context"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// The reasons why a message blocks its queue, as shown to operators.
const (
	WhyRunning    = "its handler is still running, or waits for a busy key"
	WhyCanceled   = "an operator asked to move it aside, but its handler has not returned"
	WhyFails      = "its handler fails"
	WhyNoKey      = "it has no business key"
	WhyCannotRun  = "it cannot be decoded, has no fingerprint, or its topic has no handler"
	WhyBusy       = "another handler holds its key"
	WhyCorrupt    = "the record of its key is corrupt"
	WhyDeferred   = "the store, the Verifier or the handler has deferred it"
	WhyPublishing = "its dead letter is not published and recorded yet"
)

// BlockedInterval is how often a consumer reads the requests and saves its report, which it does after each heartbeat.
const BlockedInterval = time.Second

// BlockedMessage is the first unfinished message of an ordered queue.
type BlockedMessage struct {
	Name      string        `json:"name"`   // identifies the message at this position of this queue, in every process
	Number    uint64        `json:"number"` // see dedup.Delivery.Message
	Topic     string        `json:"topic"`  // the topic that it was first sent to
	Queue     string        `json:"queue"`
	MessageID string        `json:"id"`
	Key       string        `json:"key,omitempty"`
	Why       string        `json:"why"`
	Error     string        `json:"error,omitempty"` // the class of its latest error
	Age       time.Duration `json:"age"`             // since its first delivery in this process
	Delay     time.Duration `json:"pause,omitempty"` // until its next delivery

	Alone    bool          `json:"alone,omitempty"`     // no later message is waiting for it, so it blocks nothing
	AloneFor time.Duration `json:"alone_for,omitempty"` // the part of Age before a later message started waiting
}

// BlockedReport lists one process's blocking messages. A long list is saved as several reports.
type BlockedReport struct {
	Application string           `json:"application"`
	Process     string           `json:"process"`
	Messages    []BlockedMessage `json:"messages"`
	More        int              `json:"more,omitempty"` // number of blocking messages omitted

	Age time.Duration `json:"-"` // since it was saved, by the store's clock
}

const (
	entryMessages    = 32 // This many messages of a usual size fit into one metadata entry.
	blockedGroup     = groupKind("blocked queues")
	blockedRetention = 20 * time.Second // The report of a killed process vanishes after this time.
)

// Metadata returns the entries that store the report under a process's name. It returns at least previous entries, so
// that they overwrite the whole previous report. used is the number of entries that contain messages.
func (r BlockedReport) Metadata(name string, previous int) (entries []store.Metadata, used int) {
	for rest := r.Messages; len(rest) > 0 || len(entries) < previous; rest = rest[len(r.Messages):] {
		r.Messages = rest[:min(len(rest), entryMessages)]
		text := encodeJSON(r)
		for len(text) > settings.MaxMetadata && len(r.Messages) > 1 {
			r.Messages = r.Messages[:len(r.Messages)/2]
			text = encodeJSON(r)
		}
		entries = append(entries, store.Metadata{
			Group: blockedGroup.of(r.Application), Name: fmt.Sprint(name, len(entries)), Text: text,
			Retention: blockedRetention,
		})
		used += min(len(r.Messages), 1)
		r.More = 0
	}
	return entries, used
}

// ReadBlocked returns the reports of an application, or of all if it is "".
func ReadBlocked(ctx context.Context, s store.Monitor, application string) ([]BlockedReport, error) {
	entries, err := decodeKind[BlockedReport](ctx, s, blockedGroup, application)
	var all []BlockedReport
	for _, entry := range entries {
		r := entry.value
		r.Age = entry.Age
		escape(&r.Process)
		for i := range r.Messages {
			m := &r.Messages[i]
			escape(&m.Topic, &m.Queue, &m.MessageID, &m.Key, &m.Why, &m.Error)
		}
		all = append(all, r)
	}
	return all, err
}

// Outcome describes how a message left its queue.
type Outcome string

// Possible values of Outcome.
const (
	OutcomeDone Outcome = "done"
	OutcomeDead Outcome = "dead"
)

// Request asks a consumer to redeliver a blocking message immediately. It stays open until it has an Outcome.
type Request struct {
	Name       string  `json:"name"`   // of the BlockedMessage
	Number     uint64  `json:"number"` // of the BlockedMessage
	Nonce      string  `json:"nonce"`  // distinguishes requests for the same message
	DeadLetter bool    `json:"dead_letter,omitempty"`
	Outcome    Outcome `json:"outcome,omitempty"`
}

const (
	requestRetention = time.Hour       // leaves time to restart a process
	outcomeRetention = 2 * time.Minute // short, because every ordered consumer reads all requests each second
)

// Metadata returns the entry that saves the request. It replaces an earlier request for the same message.
func (r Request) Metadata(application string) store.Metadata {
	n := store.Metadata{Group: requestGroup(application), Name: r.Name, Text: encodeJSON(r), Retention: requestRetention}
	if r.Outcome != "" {
		n.Retention = outcomeRetention
	}
	return n
}

// ReadRequests returns an application's open and completed requests.
func ReadRequests(ctx context.Context, s store.Monitor, application string) ([]Request, error) {
	entries, err := decodeGroups[Request](ctx, s, requestGroup(application))
	var all []Request
	for _, entry := range entries {
		escape((*string)(&entry.value.Outcome))
		all = append(all, entry.value)
	}
	return all, err
}

func requestGroup(application string) string { return "blocked queue requests " + application }

// SetBlocked queues this process's blocking messages for saving, followed by the requests that have an outcome.
// Outcomes are saved after the list, so their messages are no longer listed. Each call replaces the previous one.
func (w *Writer) SetBlocked(messages []BlockedMessage, more int, completed []Request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	r := BlockedReport{Application: w.application, Process: w.process, Messages: messages, More: more}
	entries, used := r.Metadata(w.name, w.blockedEntries)
	w.blockedEntries = used
	w.queue.dropLast(blockedSection) // An old outcome must not overwrite a new request.
	w.queue.add(blockedSection, entries...)
	for _, request := range completed {
		w.queue.addLast(blockedSection, request.Metadata(w.application))
	}
}
