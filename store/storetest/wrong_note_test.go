package storetest_test

import (
	"context"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

type posted struct {
	store.Note
	at time.Time
}

func post(all []posted, n store.Note) []posted {
	all = slices.DeleteFunc(all, func(p posted) bool { return p.Board == n.Board && p.Name == n.Name })
	return append(all, posted{n, time.Now()})
}

func (s *reference) Post(_ context.Context, notes []store.Note) error {
	for _, n := range notes {
		s.notes = s.post(s.notes, n)
	}
	return nil
}

func (s *reference) Notes(_ context.Context, boards []string) (notes []store.Note, _ error) {
	for _, p := range s.notes {
		if p.Age = time.Since(p.at); p.Age < p.Keep && slices.Contains(boards, p.Board) {
			notes = append(notes, p.Note)
		}
	}
	return notes, nil
}

var wrongNotes = []wrong{{
	mistake: "keeps the older note of a name, too",
	change: func(s *reference) {
		s.post = func(all []posted, n store.Note) []posted { return append(all, posted{n, time.Now()}) }
	},
	caught: []string{"a note is read from its own board and replaces the one with its name"},
}, {
	mistake: "keeps notes for ever",
	change: func(s *reference) {
		s.post = func(all []posted, n store.Note) []posted { n.Keep = store.MaxDuration; return post(all, n) }
	},
	caught: []string{"a note tells its age and expires by itself"},
}}
