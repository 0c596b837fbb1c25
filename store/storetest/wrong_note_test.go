package storetest_test

import (
	"context"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

type posted struct {
	store.Metadata
	at time.Time
}

func post(all []posted, n store.Metadata) []posted {
	all = slices.DeleteFunc(all, func(p posted) bool { return p.Group == n.Group && p.Name == n.Name })
	return append(all, posted{n, time.Now()})
}

func (s *reference) PutMetadata(_ context.Context, notes []store.Metadata) error {
	for _, n := range notes {
		s.notes = s.post(s.notes, n)
	}
	return nil
}

func (s *reference) GetMetadata(_ context.Context, boards []string) (notes []store.Metadata, _ error) {
	for _, p := range s.notes {
		if p.Age = time.Since(p.at); p.Age < p.Retention && slices.Contains(boards, p.Group) {
			notes = append(notes, p.Metadata)
		}
	}
	return notes, nil
}

var wrongNotes = []wrong{{
	mistake: "keeps the older note of a name, too",
	change: func(s *reference) {
		s.post = func(all []posted, n store.Metadata) []posted { return append(all, posted{n, time.Now()}) }
	},
	caught: []string{"a note is read from its own board and replaces the one with its name"},
}, {
	mistake: "keeps notes for ever",
	change: func(s *reference) {
		s.post = func(all []posted, n store.Metadata) []posted { n.Retention = store.MaxDuration; return post(all, n) }
	},
	caught: []string{"a note tells its age and expires by itself"},
}}
