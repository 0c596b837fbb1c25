package mysqlstore

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// maxMetadataRows keeps a statement below the 4 MB that MySQL 5.6 accepts.
const maxMetadataRows = 64

// metadataStore saves and reads metadata items, which are rows in the table of records.
type metadataStore struct {
	pool  *pool
	table *table
}

func (m *metadataStore) put(ctx context.Context, items []store.Metadata) error {
	for part := range slices.Chunk(items, maxMetadataRows) {
		rows := make([]string, len(part))
		for i, n := range part {
			row := newStatement("(")
			retention := n.Retention.Milliseconds()
			m.table.addKeyValues(row, m.rowOf(n.Group, n.Name))
			row.add(",'METADATA',X'',?,?,?+?)", []byte(n.Text), retention, sqlText(nowIfSafeSession), retention)
			rows[i] = row.String()
		}
		slices.Sort(rows) // Two statements that lock rows in different orders can deadlock.
		fragments := m.table.statements.putMetadata
		if err := m.write(ctx, newStatement(fragments[0]+strings.Join(rows, ",")+fragments[1])); err != nil {
			return err
		}
	}
	return nil
}

// write retries conflicts until ctx ends. All consumers write the same items, and Group Replication rejects a write
// until the node has applied the other nodes' writes to that row.
func (m *metadataStore) write(ctx context.Context, q *statement) error {
	for try := 0; ; try++ {
		_, err := m.pool.exec(ctx, q)
		if errorNumber(err) != erGroupRollback || !batcher.Backoff(ctx, try, minBackoff, maxBackoff) {
			return err
		}
	}
}

func (m *metadataStore) get(ctx context.Context, groups []string) ([]store.Metadata, error) {
	last := len(m.table.layout.keyColumns) - 1
	q := newStatement(m.table.statements.getMetadata[0] + "0")
	byPrefix := map[string]string{}
	for _, group := range groups {
		prefix := m.rowOf(group, "").columns
		byPrefix[strings.Join(prefix[:last], "")] = group
		q.add(" OR ")
		m.table.addKey(q, prefix[:last])
	}
	q.add(m.table.statements.getMetadata[1])
	return readFromPrimary(ctx, m.pool, func(conn *sql.Conn) (items []store.Metadata, err error) {
		names := make([]string, len(m.table.layout.keyColumns))
		var text string
		var age int64
		err = sqlrows.ForEach(ctx, conn, q.String(), sqlrows.Targets(names, &text, &age), func() {
			group := byPrefix[strings.Join(names[:last], "")]
			items = append(items, store.Metadata{Group: group, Name: names[last], Text: text, Age: duration(age)})
		})
		return items, err
	})
}

// rowOf returns the key of a metadata item's row, as a call. The last key column holds the
// item's name. The others depend only on its group, so the rows of a group are adjacent.
func (m *metadataStore) rowOf(group, name string) *call {
	sum := sha256.Sum256([]byte(group))
	c := &call{}
	m.table.initCall(c, "", store.Key{Application: fmt.Sprintf("metadata %x", sum[:16]), ID: name}, store.Owner{})
	return c
}
