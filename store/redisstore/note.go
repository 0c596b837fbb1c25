package redisstore

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

var _ store.Monitor = (*Store)(nil)

var postLua, notesLua = lua("put_metadata"), lua("master") + lua("get_metadata")

// PutMetadata saves the notes in one round trip. The Redis user needs the right to HSET.
func (s *Store) PutMetadata(ctx context.Context, notes []store.Metadata) error {
	if err := rule.ValidateMetadata(notes); err != nil {
		return fmt.Errorf("redisstore: post: %w", err)
	}
	pipe := s.client.Pipeline()
	for _, n := range notes {
		pipe.Eval(ctx, postLua, []string{s.boardName(n.Group)}, n.Name, n.Text, n.Retention.Milliseconds())
	}
	if _, err := pipe.Exec(ctx); err != nil {
		s.reconnect(s.boardName(notes[0].Group), err)
		return storeError("post", err)
	}
	return nil
}

// GetMetadata reads the boards in one round trip. The Redis user needs the right to HGETALL.
func (s *Store) GetMetadata(ctx context.Context, boards []string) (notes []store.Metadata, _ error) {
	pipe, answers := s.client.Pipeline(), make([]*redis.Cmd, len(boards))
	for i, board := range boards {
		answers[i] = pipe.Eval(ctx, notesLua, []string{s.boardName(board)})
	}
	if _, err := pipe.Exec(ctx); err != nil {
		s.reconnect(s.boardName(boards[0]), err)
		return nil, storeError("notes", err)
	}
	for i, answer := range answers {
		fields, err := answer.StringSlice()
		if err != nil {
			return nil, storeError("notes", err)
		}
		for ; len(fields) >= 3; fields = fields[3:] {
			age, _ := number(fields[1]) // the script writes nothing else
			notes = append(notes, store.Metadata{Group: boards[i], Name: fields[0], Text: fields[2], Age: ms(age)})
		}
	}
	return notes, nil
}

func (s *Store) boardName(board string) string {
	sum := sha256.Sum256([]byte(board))
	return fmt.Sprintf("%snotes:%x", s.sidePrefix(), sum[:16])
}
