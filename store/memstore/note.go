package memstore

import (
	"context"
	"maps"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

type note struct {
	text            string
	posted, expires int64
}

// PutMetadata saves the notes.
func (s *Store) PutMetadata(ctx context.Context, notes []store.Metadata) error {
	if err := check(ctx, "post", rule.ValidateMetadata(notes)); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now()
	s.dropNotes(now, 2*len(notes))
	for _, n := range notes {
		if s.boards[n.Group] == nil {
			s.boards[n.Group] = map[string]note{}
		}
		s.boards[n.Group][n.Name] = note{n.Text, now, now + n.Retention.Milliseconds()}
	}
	return nil
}

// dropNotes removes the expired notes of n boards, chosen at random.
func (s *Store) dropNotes(now int64, n int) {
	for name, board := range s.boards {
		if n--; n < 0 {
			return
		}
		if maps.DeleteFunc(board, func(_ string, n note) bool { return n.expires <= now }); len(board) == 0 {
			delete(s.boards, name)
		}
	}
}

// GetMetadata returns the notes of the boards.
func (s *Store) GetMetadata(ctx context.Context, boards []string) (notes []store.Metadata, _ error) {
	if err := check(ctx, "notes", nil); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now()
	for _, board := range boards {
		for name, n := range s.boards[board] {
			if age := time.Duration(now-n.posted) * time.Millisecond; n.expires > now {
				notes = append(notes, store.Metadata{Group: board, Name: name, Text: n.text, Age: age})
			}
		}
	}
	return notes, nil
}
