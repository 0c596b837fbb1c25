package ops

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
)

// Survey summarizes the keys that are running or retrying.
type Survey struct {
	Started  time.Time    `json:"began"`
	Unseen   catalog.List `json:"unseen,omitempty"` // the reasons why keys may be missing
	Running  Group        `json:"running"`
	Retrying Group        `json:"retrying"`

	// RetryErrors counts the retrying keys by error. It holds the ten largest groups, each with its oldest entry.
	RetryErrors []Group `json:"retry_errors,omitempty"`
}

// Group is a set of keys with the same status and, optionally, the same error.
type Group struct {
	// Error, when used as [Selection].Error, selects exactly this group's entries. It is "" for the group that collects a
	// class's rare error texts.
	Error string `json:"error,omitempty"`
	Class string `json:"class,omitempty"`
	Text  string `json:"text,omitempty"` // the part of Error after the class, with # for values such as order numbers

	Count  int     `json:"count"`
	Oldest []Entry `json:"oldest"` // oldest first; up to ten in a Survey
}

const maxOldest = 10

// Survey returns the running and retrying keys that the consumers have reported. Keys younger than olderThan are
// included only if the consumer that claimed them is gone. An empty topic means all topics.
//
// Unless olderThan is 0, it omits the retries of paused topics, because they are old on purpose.
//
// If any keys are retrying, Survey also reads the dead-letter queue and omits the messages found there. The store still
// lists a message as retrying if the broker gave up on it or its consumer could not save the result.
func (a *Admin) Survey(ctx context.Context, topic string, olderThan time.Duration) (Survey, error) {
	selection := Selection{Topic: topic, OlderThan: olderThan}
	var pauses Pauses
	if olderThan > 0 {
		pauses = a.knownPauses(ctx)
	}
	s, err := a.reader.survey(ctx, selection, nil, pauses)
	if err == nil && s.Retrying.Count > 0 {
		reading, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		dead, _ := a.deadLetters.readQueue(reading) // DeadLetters reports a queue that cannot be read.
		if len(dead) > 0 {
			s, err = a.reader.survey(ctx, selection, dead, pauses)
		}
	}
	if i := slices.Index(s.Unseen, error(catalog.NoReports)); i >= 0 && a.IsStopped(ctx) { // A stopped group runs nothing.
		s.Unseen = slices.Delete(s.Unseen, i, i+1)
	}
	return s, err
}

func (g *Group) add(e Entry) {
	g.Count++
	at, _ := slices.BinarySearchFunc(g.Oldest, e, func(a, b Entry) int { return cmp.Compare(b.Age, a.Age) })
	g.Oldest = slices.Insert(g.Oldest, at, e)[:min(len(g.Oldest)+1, maxOldest)]
}
