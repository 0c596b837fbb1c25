package sqlitestore

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

var _ store.Monitor = (*Store)(nil)

func (s *Store) notesTable() string { return `"` + s.options.Table + `_notes"` }

// Heartbeat returns no replies: the store does not detect lost records, because a local file has no failover.
func (s *Store) Heartbeat(_ context.Context, h store.Heartbeat) ([]store.HeartbeatReply, error) {
	return nil, invalid("heartbeat", h.Validate())
}

// PutMetadata saves the notes in one transaction, and removes those that have expired.
func (s *Store) PutMetadata(ctx context.Context, notes []store.Metadata) error {
	if err := invalid("put metadata", rule.ValidateMetadata(notes)); err != nil {
		return err
	}
	notes = slices.Clone(notes) // they may still be saved when the caller has gone
	return s.queue.do(ctx, &call{op: "put metadata", alone: func(w *writer, now int64) (changed bool, err error) {
		ctx := context.WithoutCancel(ctx)
		_, err = w.conn.ExecContext(ctx, `DELETE FROM `+s.notesTable()+` WHERE expire_time <= ?`, now)
		for i := 0; i < len(notes) && err == nil; i++ {
			n := &notes[i]
			_, err = w.conn.ExecContext(ctx, `REPLACE INTO `+s.notesTable()+` VALUES (?, ?, ?, ?, ?)`,
				[]byte(n.Group), n.Name, []byte(n.Text), now, now+n.Retention.Milliseconds())
		}
		return true, err
	}})
}

// GetMetadata reads the boards with one statement. It does not wait for writers.
func (s *Store) GetMetadata(ctx context.Context, boards []string) ([]store.Metadata, error) {
	notes, err := s.notes(ctx, boards)
	if err != nil {
		return nil, storeError("get metadata", classify(err), err)
	}
	return notes, nil
}

func (s *Store) notes(ctx context.Context, boards []string) (notes []store.Metadata, _ error) {
	now := time.Now().UnixMilli()
	args := []any{now}
	for _, board := range boards {
		args = append(args, []byte(board))
	}
	rows, err := s.db.QueryContext(ctx, `SELECT board, name, text, post_time FROM `+s.notesTable()+
		` WHERE +expire_time > ? AND board IN (NULL`+strings.Repeat(", ?", len(boards))+`)`, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var n store.Metadata
		var posted int64
		if err := rows.Scan(&n.Group, &n.Name, &n.Text, &posted); err != nil {
			return nil, err
		}
		n.Age = time.Duration(max(now-posted, 0)) * time.Millisecond
		notes = append(notes, n)
	}
	return notes, rows.Err()
}
