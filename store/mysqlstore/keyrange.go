package mysqlstore

import (
	"context"
	"database/sql"
	"errors"
	"strconv"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// keyRange is a range of rows in the order of the table's unique key. Scans and sweeps read the table range by range,
// so that no statement takes long, however few rows it finds. Both bounds are values of the key columns.
type keyRange struct {
	after []string // the range begins after this key; nil at the start of the table
	last  []string // the range ends with this key; nil at the end of the table
}

// nextRange returns the range of the n rows that follow the key after and meet an SQL condition on the first key
// column. It locks nothing.
func (s *Store) nextRange(
	ctx context.Context, from sqlrows.Querier, after []string, n int, condition string,
) (keyRange, error) {
	query := "SELECT " + s.keyList() + " FROM " + s.table() + " WHERE " + condition + " AND " +
		s.rangeCondition(keyRange{after: after}) + " ORDER BY " + s.keyList() + " LIMIT 1 OFFSET " + strconv.Itoa(n-1)
	last := make([]string, s.layout.uniqueColumns)
	err := from.QueryRowContext(ctx, query).Scan(sqlrows.Targets(last)...)
	if errors.Is(err, sql.ErrNoRows) {
		return keyRange{after: after}, nil
	}
	return keyRange{after, last}, err
}

// keyList returns the names of the key columns, separated by commas.
func (s *Store) keyList() string {
	return strings.Join(s.layout.keyColumns[:s.layout.uniqueColumns], ", ")
}

// rangeCondition returns an SQL condition for the rows in a range.
func (s *Store) rangeCondition(r keyRange) string {
	return s.compareKey(r.after, ">", ">") + " AND " + s.compareKey(r.last, "<", "<=")
}

// compareKey returns an SQL condition that compares the key columns with the given values, or TRUE if there are
// none. The operator strict is for all columns but the last. A row comparison such as (a, b) > (x, y) would be shorter,
// but the supported servers do not use the index for it.
func (s *Store) compareKey(values []string, strict, last string) string {
	var terms []string
	equal := ""
	for i, value := range values {
		column, literal, operator := s.layout.keyColumns[i], string(appendHex(nil, value)), strict
		if i == len(values)-1 {
			operator = last
		}
		terms = append(terms, equal+column+operator+literal)
		equal += column + "=" + literal + " AND "
	}
	if terms == nil {
		return "TRUE"
	}
	return "(" + strings.Join(terms, " OR ") + ")"
}
