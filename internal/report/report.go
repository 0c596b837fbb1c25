// Package report defines the notes that consumers leave in their store for operators. Use this when you
// write a tool of your own; package admin adds the notes up, and Watch of package dedup writes them.
//
// Each process keeps one [Report] for each hour, and the class of the last error for each key that failed.
// A process that is killed loses the counts and classes of its last second.
package report

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Counts tell how deliveries ended.
type Counts struct {
	Ran       int64 `json:"ran"`
	Skipped   int64 `json:"skipped"`
	Deferred  int64 `json:"deferred"`
	Failed    int64 `json:"failed"`
	Prevented int64 `json:"duplicates_prevented"` // see Event.Prevented of package dedup
}

// Plus returns the sum of c and d.
func (c Counts) Plus(d Counts) Counts {
	return Counts{
		c.Ran + d.Ran, c.Skipped + d.Skipped, c.Deferred + d.Deferred, c.Failed + d.Failed, c.Prevented + d.Prevented,
	}
}

// Report is what one process has done in one hour, and its state when it wrote last.
type Report struct {
	Application string `json:"application"`
	Node        string `json:"node"`    // see store.Owner.Node
	Process     string `json:"process"` // host name and process id

	Topics     map[string]Counts `json:"topics"`      // of the hour
	LastMinute map[string]Counts `json:"last_minute"` // by topic, of the latest 60 seconds
	Minutes    [60][4]int64      `json:"minutes"`     // ran, prevented, deferred and failed in each minute of the hour
	Tagged     bool              `json:"tagged"`      // a key of the process had a tag
	State

	Hour time.Time     `json:"-"` // when it began, by the clock of the process
	Age  time.Duration `json:"-"` // since it was written, by the store's clock
}

// State is how a process is doing at one moment.
type State struct {
	Gauges  map[string]float64       `json:"gauges,omitempty"`  // see store.Gauge
	Longest map[string]time.Duration `json:"longest,omitempty"` // its longest runs, by the name of their key
	Ended   bool                     `json:"ended,omitempty"`   // it has stopped in order
	Cache   Cache                    `json:"cache,omitzero"`    // zero if its store has none
}

// Cache describes the layer in which a consumer looks for done keys before it asks the store.
type Cache struct {
	Retention time.Duration `json:"retention"`        // how long it remembers a key
	Memory    string        `json:"memory,omitempty"` // names a cache in the memory of one process
}

// Shared reports whether there is a cache that other processes can reach.
func (c Cache) Shared() bool { return c.Retention > 0 && c.Memory == "" }

// Cacher is a store with a [Cache].
type Cacher interface {
	// Cache describes it.
	Cache() Cache
}

// A running process writes at least once in idleEvery. After silence it counts as gone.
const (
	idleEvery = 5 * time.Second
	silence   = 4 * idleEvery
	keep      = 26 * time.Hour
)

// Alive reports whether the process was running within the last 20 seconds.
func (r *Report) Alive() bool { return !r.Ended && r.Age < silence }

// Read returns the reports of all applications for about the last day, those of the latest hour last.
func Read(ctx context.Context, s store.Monitor) ([]Report, error) {
	var boards []string
	hours, now := map[string]time.Time{}, time.Now().Truncate(time.Hour)
	for i := -24; i <= 1; i++ { // the clock of a consumer may be ahead
		hour := now.Add(time.Duration(i) * time.Hour)
		boards, hours[hourBoard(hour)] = append(boards, hourBoard(hour)), hour
	}
	notes, err := s.GetMetadata(ctx, boards)
	var all []Report
	for _, n := range notes {
		r := Report{Hour: hours[n.Group], Age: n.Age}
		if json.Unmarshal([]byte(n.Text), &r) == nil { // a damaged one must not hide the others
			all = append(all, r)
		}
	}
	slices.SortFunc(all, func(a, b Report) int { return a.Hour.Compare(b.Hour) })
	return all, err
}

// Today returns when this day began in the local time zone.
func Today() time.Time {
	y, m, d := time.Now().Date()
	return time.Date(y, m, d, 0, 0, 0, 0, time.Local)
}

func hourBoard(hour time.Time) string { return "hour " + hour.UTC().Format("2006-01-02T15") }

// The names of the notes on the board of a key.
const (
	NoteError    = "error"    // the class of its last error
	NoteDead     = "dead"     // why it was dead without an error
	NoteOperator = "operator" // the last change that a person made
	NoteMemories = "memories" // each Cache.Memory that may still call it done, although it was forgotten
)

// KeyBoard returns the board with the notes about k.
func KeyBoard(k store.Key) string { return "key " + k.String() }
