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
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// maxMetadataRows keeps a statement below the 4 MB that MySQL 5.6 accepts.
const maxMetadataRows = 64

// metadataRow returns the key of a metadata item's row, as a call. The last key column holds the
// item's name. The others depend only on its group, so the rows of a group are neighbours.
func (s *Store) metadataRow(group, name string) *call {
	sum := sha256.Sum256([]byte(group))
	c := &call{}
	s.initCall(c, "", store.Key{Application: fmt.Sprintf("notes %x", sum[:16]), ID: name}, store.Owner{})
	return c
}

// PutMetadata saves the items as rows of the table of records, 64 in one statement. It does not retry.
func (s *Store) PutMetadata(ctx context.Context, items []store.Metadata) error {
	if err := rule.ValidateMetadata(items); err != nil {
		return fmt.Errorf("mysqlstore: put metadata: %w", err)
	}
	if err := s.putMetadata(ctx, items); err != nil {
		return s.storeError("put metadata", err)
	}
	return nil
}

func (s *Store) putMetadata(ctx context.Context, items []store.Metadata) error {
	for part := range slices.Chunk(items, maxMetadataRows) {
		rows := make([]string, len(part))
		for i, n := range part {
			row := newStatement("(")
			retention := n.Retention.Milliseconds()
			s.addKeyValues(row, s.metadataRow(n.Group, n.Name))
			row.add(",'METADATA',X'',?,?,?+?)", []byte(n.Text), retention, sqlText(nowIfSafeSession), retention)
			rows[i] = row.String()
		}
		slices.Sort(rows) // Two statements that lock rows in different orders can deadlock.
		fragments := s.statements.putMetadata
		if _, err := s.db.ExecContext(ctx, fragments[0]+strings.Join(rows, ",")+fragments[1]); err != nil {
			return err
		}
	}
	return nil
}

// GetMetadata reads the metadata of the groups with one statement.
func (s *Store) GetMetadata(ctx context.Context, groups []string) ([]store.Metadata, error) {
	items, err := s.getMetadata(ctx, groups)
	if err != nil {
		return nil, s.storeError("get metadata", err)
	}
	return items, nil
}

func (s *Store) getMetadata(ctx context.Context, groups []string) ([]store.Metadata, error) {
	last := len(s.layout.keyColumns) - 1
	q := newStatement(s.statements.getMetadata[0] + "0")
	byPrefix := map[string]string{}
	for _, group := range groups {
		prefix := s.metadataRow(group, "").columns
		byPrefix[strings.Join(prefix[:last], "")] = group
		q.add(" OR ")
		s.addKey(q, prefix[:last])
	}
	q.add(s.statements.getMetadata[1])
	return readFromPrimary(ctx, s, func(conn *sql.Conn) (items []store.Metadata, err error) {
		names := make([]string, len(s.layout.keyColumns))
		var text string
		var age int64
		err = sqlrows.ForEach(ctx, conn, q.String(), sqlrows.Targets(names, &text, &age), func() {
			group := byPrefix[strings.Join(names[:last], "")]
			items = append(items, store.Metadata{Group: group, Name: names[last], Text: text, Age: duration(age)})
		})
		return items, err
	})
}

// PutMetadata saves the items in the first shard.
func (s *Sharded) PutMetadata(ctx context.Context, items []store.Metadata) error {
	return withShardAll(0, s.shards[0].PutMetadata(ctx, items))
}

// GetMetadata reads the metadata of the groups from the first shard.
func (s *Sharded) GetMetadata(ctx context.Context, groups []string) ([]store.Metadata, error) {
	items, err := s.shards[0].GetMetadata(ctx, groups)
	return items, withShardAll(0, err)
}
