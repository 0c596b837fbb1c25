package mysqlstore

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

var (
	_ store.Monitor = (*Store)(nil)
	_ store.Monitor = (*Sharded)(nil)
)

// notesAtOnce keeps a statement below the 4 MB that MySQL 5.6 accepts.
const notesAtOnce = 64

// boardBytes is how much of key_hash the notes of one board share, so that they are neighbours.
const boardBytes = 16

// noteRow names the row of a note: its application is the board.
func (s *Store) noteRow(board, name string) *call {
	sum, c := sha256.Sum256([]byte(board)), &call{}
	c.parts, c.id = s.stored(store.Key{Application: fmt.Sprintf("notes %x", sum[:boardBytes]), ID: name})
	copy(c.id[:], sum[:boardBytes])
	return c
}

// PutMetadata saves the notes as rows of the table of records, 64 in one statement. It does not retry.
func (s *Store) PutMetadata(ctx context.Context, notes []store.Metadata) error {
	if err := rule.ValidateMetadata(notes); err != nil {
		return fmt.Errorf("mysqlstore: post: %w", err)
	}
	for part := range slices.Chunk(notes, notesAtOnce) {
		rows := make([]string, len(part))
		for i, n := range part {
			rows[i] = fmt.Sprintf("(%s,'NOTE',%s,0,0,0,0,%s,%s,%s+%d)", s.appendNames(nil, s.noteRow(n.Group, n.Name)),
				zeroToken, appendHex(nil, n.Text), keptNow, now, n.Retention.Milliseconds())
		}
		slices.Sort(rows) // two statements that lock rows in different orders can deadlock
		cut := s.texts.post
		if _, err := s.db.ExecContext(ctx, cut[0]+strings.Join(rows, ",")+cut[1]); err != nil {
			return s.failed("post", err)
		}
	}
	return nil
}

// GetMetadata reads the boards with one statement.
func (s *Store) GetMetadata(ctx context.Context, boards []string) ([]store.Metadata, error) {
	conditions, byApplication := []string{"0"}, map[string]string{}
	for _, board := range boards {
		c := s.noteRow(board, "")
		byApplication[c.parts.Application] = board
		conditions = append(conditions, s.onBoard(c))
	}
	query := s.texts.notes[0] + strings.Join(conditions, " OR ") + s.texts.notes[1]
	notes, err := reading(ctx, s, func(conn *sql.Conn) (notes []store.Metadata, err error) {
		names := make([]string, len(s.layout.names))
		parts := names[len(names)-4:] // application, topic, tag, ID
		var text string
		var age int64
		err = forEachRow(ctx, conn, query, scanTargets(names, &text, &age), func() {
			group := byApplication[parts[0]]
			notes = append(notes, store.Metadata{Group: group, Name: parts[3], Text: text, Age: duration(age)})
		})
		return notes, err
	})
	if err != nil {
		return nil, s.failed("notes", err)
	}
	return notes, nil
}

// onBoard is a condition that finds the notes on the board of c by the table's unique key.
func (s *Store) onBoard(c *call) string {
	if s.compat() {
		return fmt.Sprintf("application_name = X'%x'", c.parts.Application)
	}
	rest := strings.Repeat("ff", len(c.id)-boardBytes)
	return fmt.Sprintf("key_hash BETWEEN X'%x' AND X'%[1]x%s'", c.id[:boardBytes], rest)
}

// PutMetadata saves the notes in the first shard.
func (s *Sharded) PutMetadata(ctx context.Context, notes []store.Metadata) error {
	return located(0, s.shards[0].PutMetadata(ctx, notes))
}

// GetMetadata reads the boards in the first shard.
func (s *Sharded) GetMetadata(ctx context.Context, boards []string) ([]store.Metadata, error) {
	notes, err := s.shards[0].GetMetadata(ctx, boards)
	return notes, located(0, err)
}
