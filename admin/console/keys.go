package console

import (
	"context"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// find handles the search box, which accepts a full key as the log prints it, or only a business ID.
func (c *console) find(ctx context.Context, v *view) (err error) {
	text := v.Form.Get("q")
	if _, notKey := store.ParseKey(text); notKey == nil {
		v.Entries, err = c.one(ctx, text)
	} else if text != "" {
		v.Entries, err = c.admin.Find(ctx, "", text)
		if err == nil {
			v.Entries, err = c.admin.AddForgotten(ctx, v.Entries, "", text)
		}
	}
	c.admin.FollowReplays(ctx, v.Entries)
	return err
}

func (c *console) one(ctx context.Context, name string) ([]ops.Entry, error) {
	k, err := store.ParseKey(name)
	if err != nil {
		return nil, err
	}
	e, err := c.admin.Get(ctx, k)
	return []ops.Entry{e}, err
}

// several returns the entries of the named keys, without duplicates.
func (c *console) several(ctx context.Context, names []string) ([]ops.Entry, error) {
	var keys []store.Key
	for _, name := range names {
		k, err := store.ParseKey(name)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(keys, k) {
			keys = append(keys, k)
		}
	}
	return c.admin.GetAll(ctx, keys)
}
