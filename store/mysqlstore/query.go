package mysqlstore

import (
	"context"
	"database/sql"
)

// querier is implemented by a pool, a connection and a transaction of database/sql.
type querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// forEachRow runs the query, scans each row into targets, and calls visit after each row.
func forEachRow(ctx context.Context, from querier, query string, targets []any, visit func()) error {
	rows, err := from.QueryContext(ctx, query)
	if err != nil {
		return err
	}
	defer rows.Close() // rows.Err reports the errors that matter.
	for rows.Next() {
		if err := rows.Scan(targets...); err != nil {
			return err
		}
		visit()
	}
	return rows.Err()
}

// scanTargets returns the arguments for Rows.Scan: a pointer to each element of first, followed by rest.
func scanTargets[T any](first []T, rest ...any) []any {
	targets := make([]any, 0, len(first)+len(rest))
	for i := range first {
		targets = append(targets, &first[i])
	}
	return append(targets, rest...)
}
