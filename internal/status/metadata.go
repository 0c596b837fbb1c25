package status

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/unicode17"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// decoded is a metadata entry with the value of its text.
type decoded[T any] struct {
	store.Metadata
	value T
}

// decodeGroups reads metadata groups whose texts are the JSON of a T. It skips damaged entries.
func decodeGroups[T any](ctx context.Context, m store.Monitor, groups ...string) ([]decoded[T], error) {
	entries, err := get(ctx, m, groups...)
	var all []decoded[T]
	for _, entry := range entries {
		d := decoded[T]{Metadata: entry}
		if json.Unmarshal([]byte(entry.Text), &d.value) == nil {
			all = append(all, d)
		}
	}
	return all, err
}

// get reads any number of metadata groups.
func get(ctx context.Context, m store.Monitor, groups ...string) (all []store.Metadata, _ error) {
	for part := range slices.Chunk(groups, pageSize) {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		entries, err := m.GetMetadata(call, part)
		cancel()
		if err != nil {
			return nil, err
		}
		all = append(all, entries...)
	}
	forged := func(e store.Metadata) bool { return len(e.Text) > settings.MaxMetadata } // No store accepts such a text.
	return slices.DeleteFunc(all, forged), nil
}

// escape makes texts from the store safe to print.
func escape(texts ...*string) {
	for _, text := range texts {
		*text = printable.Line(*text)
	}
}

func put(ctx context.Context, m store.Monitor, items []store.Metadata) error {
	for part := range slices.Chunk(items, pageSize) {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		err := m.PutMetadata(call, part)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}

// metadataName returns a valid name for a metadata entry that the texts identify.
func metadataName(texts ...string) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte("["+unicode17.Quote(texts...)+"]")))
}

func encodeJSON(v any) string {
	text, _ := json.Marshal(v) // Only NaN and a year beyond 9999 fail, and readers treat empty text as corrupt.
	return string(text)
}
