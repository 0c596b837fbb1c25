package mysqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// stepStore saves and reads the steps of claims, which are in the data column of their records.
type stepStore struct {
	pool  *pool
	table *table
}

// save saves the steps of the calls with one statement, and reads them back unless every row has changed.
func (s *stepStore) save(ctx context.Context, calls []*call) (pending []*call, err error) {
	unsure, err := s.pool.update(ctx, s.saveStatement(calls), calls)
	if len(unsure) > 0 {
		err = s.pool.withPrimary(ctx, func(conn *sql.Conn) error { return s.readBack(ctx, conn, "", unsure) })
	}
	return nil, err
}

// saveStatement returns one UPDATE that saves the steps of each call. It puts the highest versions first, because
// two calls may be for the same claim.
func (s *stepStore) saveStatement(calls []*call) *statement {
	slices.SortFunc(calls, func(a, b *call) int { return cmp.Compare(b.steps, a.steps) })
	fragments := s.table.statementsFor(calls).saveSteps
	q := newStatement(fragments[0])
	for _, c := range calls {
		q.add(" WHEN ")
		s.table.addOwned(q, c)
		q.add(" THEN ?", []byte(c.steps))
	}
	q.add(fragments[1])
	for i, c := range calls {
		q.separate(i, " OR ")
		s.table.addOwned(q, c)
		// The first eight digits are the version. Inside IFNULL, OceanBase can misread X'' as three characters.
		q.add(" AND (data IS NULL OR LEFT(data, 8) < ?)", []byte(c.steps[:8]))
	}
	q.add(fragments[2])
	return q
}

// read returns the steps of the call's record, or ErrNotOwner. It puts prefix before its query.
func (s *stepStore) read(ctx context.Context, from sqlrows.Querier, prefix string, c *call) (store.Steps, error) {
	var steps store.Steps
	q := s.table.ownedStatement(s.table.statements.loadSteps, c)
	err := from.QueryRowContext(ctx, prefix+q.String()).Scan(&steps)
	if errors.Is(err, sql.ErrNoRows) {
		return "", store.ErrNotOwner
	}
	return steps, err
}

// readBack finds out which saves have succeeded, when their statement has not changed every row. A repeated
// save changes nothing, and succeeds here.
func (s *stepStore) readBack(ctx context.Context, from sqlrows.Querier, prefix string, calls []*call) error {
	for _, c := range calls {
		saved, err := s.read(ctx, from, prefix, c)
		if err != nil && !errors.Is(err, store.ErrNotOwner) {
			return err
		}
		if saved != c.steps {
			c.err = store.ErrNotOwner
		}
	}
	return nil
}
