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

// groupHashBytes is how many leading bytes of key_hash the metadata rows of one group share, so that a range
// scan finds them.
const groupHashBytes = 16

// metadataRow returns the key of a metadata item's row, as a call for the SQL builders. The application column holds
// a hash of the item's group, and the business key column holds the item's name.
func (s *Store) metadataRow(group, name string) *call {
	sum, c := sha256.Sum256([]byte(group)), &call{}
	c.parts, c.id = s.storedKey(store.Key{Application: fmt.Sprintf("notes %x", sum[:groupHashBytes]), ID: name})
	copy(c.id[:], sum[:groupHashBytes])
	return c
}

// PutMetadata saves the items as rows of the table of records, 64 in one statement. It does not retry.
func (s *Store) PutMetadata(ctx context.Context, items []store.Metadata) error {
	if err := rule.ValidateMetadata(items); err != nil {
		return fmt.Errorf("mysqlstore: put metadata: %w", err)
	}
	for part := range slices.Chunk(items, maxMetadataRows) {
		rows := make([]string, len(part))
		for i, n := range part {
			rows[i] = fmt.Sprintf("(%s,'METADATA',X'',%s,%d,%s+%[3]d)", s.appendKeyValues(nil, s.metadataRow(n.Group, n.Name)),
				appendHex(nil, n.Text), n.Retention.Milliseconds(), nowIfSafeSession)
		}
		slices.Sort(rows) // Two statements that lock rows in different orders can deadlock.
		fragments := s.statements.putMetadata
		if _, err := s.db.ExecContext(ctx, fragments[0]+strings.Join(rows, ",")+fragments[1]); err != nil {
			return s.storeError("put metadata", err)
		}
	}
	return nil
}

// GetMetadata reads the metadata of the groups with one statement.
func (s *Store) GetMetadata(ctx context.Context, groups []string) ([]store.Metadata, error) {
	conditions, byApplication := []string{"0"}, map[string]string{}
	for _, group := range groups {
		c := s.metadataRow(group, "")
		byApplication[c.parts.Application] = group
		conditions = append(conditions, s.groupCondition(c))
	}
	query := s.statements.getMetadata[0] + strings.Join(conditions, " OR ") + s.statements.getMetadata[1]
	items, err := readFromPrimary(ctx, s, func(conn *sql.Conn) (items []store.Metadata, err error) {
		names := make([]string, len(s.layout.keyColumns))
		parts := names[len(names)-4:] // application, topic, tag, ID
		var text string
		var age int64
		err = sqlrows.ForEach(ctx, conn, query, sqlrows.Targets(names, &text, &age), func() {
			group := byApplication[parts[0]]
			items = append(items, store.Metadata{Group: group, Name: parts[3], Text: text, Age: duration(age)})
		})
		return items, err
	})
	if err != nil {
		return nil, s.storeError("get metadata", err)
	}
	return items, nil
}

// groupCondition returns an SQL condition that finds all metadata rows in the same group as the given row,
// through the table's unique key.
func (s *Store) groupCondition(c *call) string {
	if s.compat() {
		return fmt.Sprintf("application_name = X'%x'", c.parts.Application)
	}
	rest := strings.Repeat("ff", len(c.id)-groupHashBytes)
	return fmt.Sprintf("key_hash BETWEEN X'%x' AND X'%[1]x%s'", c.id[:groupHashBytes], rest)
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
