package redisstore

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore/internal/conn"
)

// metadataKeeper saves and reads metadata. Each group is a Redis hash.
type metadataKeeper struct {
	client *conn.Client
	prefix string
}

var (
	putMetadataLua = lua("put_metadata")
	getMetadataLua = lua("integer") + lua("get_metadata")
)

// PutMetadata saves the items in one round trip. The Redis user needs permission to run HSET, plus HRANDFIELD and HDEL
// to delete expired items.
func (s *metadataKeeper) PutMetadata(ctx context.Context, items []store.Metadata) error {
	if err := rule.ValidateMetadata(items); err != nil {
		return fmt.Errorf("redisstore: put metadata: %w", err)
	}
	cmds := make([]*redis.Cmd, len(items))
	for i, n := range items {
		cmds[i] = s.metadataCmd(ctx, putMetadataLua, n.Group, n.Name, n.Text, n.Retention.Milliseconds())
	}
	if err := s.sendAll(ctx, cmds); err != nil {
		s.client.CloseIdleConns(s.metadataKey(items[0].Group), err)
		return conn.StoreError("put metadata", withCommandName(err, putMetadataLua))
	}
	return nil
}

// GetMetadata reads the groups' metadata in one round trip. The Redis user needs permission to run HGETALL.
func (s *metadataKeeper) GetMetadata(ctx context.Context, groups []string) (items []store.Metadata, _ error) {
	cmds := make([]*redis.Cmd, len(groups))
	for i, group := range groups {
		cmds[i] = s.metadataCmd(ctx, getMetadataLua, group)
	}
	if err := s.sendAll(ctx, cmds); err != nil {
		s.client.CloseIdleConns(s.metadataKey(groups[0]), err)
		return nil, conn.StoreError("get metadata", withCommandName(err, getMetadataLua))
	}
	for i, cmd := range cmds {
		fields, err := cmd.StringSlice()
		if err != nil {
			return nil, conn.StoreError("get metadata", err)
		}
		for ; len(fields) >= 3; fields = fields[3:] {
			age, _ := parseNumber(fields[1]) // The script always returns a valid number here.
			items = append(items, store.Metadata{Group: groups[i], Name: fields[0], Text: fields[2], Age: ms(age)})
		}
	}
	return items, nil
}

// metadataCmd returns the command that runs a script on the metadata of a group.
func (s *metadataKeeper) metadataCmd(ctx context.Context, script, group string, args ...any) *redis.Cmd {
	cmd := redis.NewCmd(ctx, append([]any{"eval", script, 1, s.metadataKey(group)}, args...)...)
	cmd.SetFirstKeyPos(3)
	return cmd
}

// sendAll sends the commands in one round trip and returns the first error.
func (s *metadataKeeper) sendAll(ctx context.Context, cmds []*redis.Cmd) error {
	all := make([]redis.Cmder, len(cmds))
	for i, cmd := range cmds {
		all[i] = cmd
	}
	err := s.client.Send(ctx, all...)
	for i := 0; err == nil && i < len(cmds); i++ {
		err = cmds[i].Err()
	}
	return err
}

func (s *metadataKeeper) metadataKey(group string) string {
	sum := sha256.Sum256([]byte(group))
	return fmt.Sprintf("%smetadata:%x", s.prefix, sum[:16])
}
