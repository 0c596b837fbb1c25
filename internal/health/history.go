package health

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// historyKeep is how long the store keeps what a group has seen of a topic.
const historyKeep = 10 * 365 * 24 * time.Hour

// LoadHistory returns the texts that SaveHistory has saved for a topic, by name. board is the key under which
// they are stored, and must identify the cluster, the group and the topic. LoadHistory returns nothing if the
// store does not support notes. It waits up to three seconds for the store.
func (r *Reporter) LoadHistory(ctx context.Context, board string) (map[string]string, error) {
	if r.notes == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	notes, err := r.notes.GetMetadata(ctx, []string{board})
	if err != nil {
		return nil, fmt.Errorf("ask the store whether the group has read the topic before: %w", err)
	}
	texts := map[string]string{}
	for _, n := range notes {
		texts[n.Name] = n.Text
	}
	return texts, nil
}

// SaveHistory saves what a group has seen of a topic, because brokers forget that with the topic. Names are those
// of a [store.Note]. After an error, [Reporter.Flush] tries again.
func (r *Reporter) SaveHistory(ctx context.Context, board string, texts map[string]string) {
	var notes []store.Metadata
	for name, text := range texts {
		notes = append(notes, store.Metadata{Group: board, Name: name, Text: text, Retention: historyKeep})
	}
	r.save(ctx, notes...)
}

// save writes notes to the store. If that fails, it logs a warning and keeps them for Flush.
func (r *Reporter) save(ctx context.Context, notes ...store.Metadata) {
	if r.notes == nil || len(notes) == 0 {
		return
	}
	r.saving.Lock()
	defer r.saving.Unlock()
	failing := len(r.unsaved) > 0
	for _, n := range notes {
		r.unsaved[n.Group+" "+n.Name] = n
	}
	if failing { // each caller would wait for the store in turn
		return
	}
	if err := r.flush(context.WithoutCancel(ctx)); err != nil {
		r.log.WarnContext(ctx, "dedup: the store could not save an offset reset or a topic's history; trying again",
			"consumerGroup", r.group, "error", err)
	}
}

// Flush saves the resets and histories that the store has not taken yet. Call it every few seconds.
func (r *Reporter) Flush(ctx context.Context) {
	r.saving.Lock()
	defer r.saving.Unlock()
	if len(r.unsaved) > 0 {
		_ = r.flush(ctx) // save has logged the first error
	}
}

// flush expects its caller to hold r.saving.
func (r *Reporter) flush(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	err := r.notes.PutMetadata(ctx, slices.Collect(maps.Values(r.unsaved)))
	if err == nil {
		clear(r.unsaved)
	}
	return err
}

// StoreIsDown tries a read. Ask it when a handler fails in a transaction, which has no lease and so notices an
// outage only as an error of its own statements.
func (r *Reporter) StoreIsDown(ctx context.Context) bool {
	_, err := r.LoadHistory(ctx, "ping")
	return err != nil
}
