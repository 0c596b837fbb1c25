package redisstore

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

var putMetadataLua, getMetadataLua = lua("put_metadata"), lua("master") + lua("get_metadata")

// PutMetadata saves the items in one round trip. The Redis user needs the right to HSET.
func (s *Store) PutMetadata(ctx context.Context, items []store.Metadata) error {
	if err := rule.ValidateMetadata(items); err != nil {
		return fmt.Errorf("redisstore: put metadata: %w", err)
	}
	pipe := s.client.Pipeline()
	for _, n := range items {
		pipe.Eval(ctx, putMetadataLua, []string{s.metadataKey(n.Group)}, n.Name, n.Text, n.Retention.Milliseconds())
	}
	if _, err := pipe.Exec(ctx); err != nil {
		s.closeIdleConns(s.metadataKey(items[0].Group), err)
		return storeError("put metadata", err)
	}
	return nil
}

// GetMetadata reads the metadata of the groups in one round trip. The Redis user needs the right to HGETALL.
func (s *Store) GetMetadata(ctx context.Context, groups []string) (items []store.Metadata, _ error) {
	pipe, replyLen := s.client.Pipeline(), make([]*redis.Cmd, len(groups))
	for i, group := range groups {
		replyLen[i] = pipe.Eval(ctx, getMetadataLua, []string{s.metadataKey(group)})
	}
	if _, err := pipe.Exec(ctx); err != nil {
		s.closeIdleConns(s.metadataKey(groups[0]), err)
		return nil, storeError("get metadata", err)
	}
	for i, answer := range replyLen {
		fields, err := answer.StringSlice()
		if err != nil {
			return nil, storeError("get metadata", err)
		}
		for ; len(fields) >= 3; fields = fields[3:] {
			age, _ := parseNumber(fields[1]) // The script always returns a valid number here.
			items = append(items, store.Metadata{Group: groups[i], Name: fields[0], Text: fields[2], Age: ms(age)})
		}
	}
	return items, nil
}

func (s *Store) metadataKey(group string) string {
	sum := sha256.Sum256([]byte(group))
	return fmt.Sprintf("%snotes:%x", s.monitorPrefix(), sum[:16])
}
