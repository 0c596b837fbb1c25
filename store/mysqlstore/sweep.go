package mysqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// errLocked means that another connection holds the named lock for a migration or a sweep.
var errLocked = errors.New("another instance is still migrating the table; try again later")

// unlockTimeout is the time allowed for releasing a named lock, even after the caller's context has ended.
const unlockTimeout = time.Second

// Sweep removes up to limit expired records, the oldest first, up to 128 in one
// statement. It returns 0 while another connection sweeps this table.
func (s *Store) Sweep(ctx context.Context, _ string, limit int) (store.SweepResult, error) {
	n, err := s.removeExpired(ctx, limit)
	result := store.SweepResult{Examined: n, Removed: n}
	if n == limit {
		result.Next = "more"
	}
	return result, err
}

func (s *Store) removeExpired(ctx context.Context, limit int) (int, error) {
	if limit < 1 {
		return 0, fmt.Errorf("mysqlstore: sweep: %w: limit is %d, want 1 or more", store.ErrInvalid, limit)
	}
	removed, err := s.sweep(ctx, limit)
	if err != nil {
		return removed, s.storeError("sweep", err)
	}
	return removed, nil
}

func (s *Store) sweep(ctx context.Context, limit int) (int, error) {
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return 0, s.noConn(err)
	}
	defer conn.Close()
	release, err := s.lock(ctx, conn, "sweep", 0)
	switch {
	case errors.Is(err, errLocked):
		return 0, nil
	case err != nil:
		return 0, err
	}
	defer release()
	removed := 0
	for removed < limit {
		n := min(limit-removed, maxRows)
		gone, found, err := s.sweepStep(ctx, conn, n)
		removed += gone
		if err != nil {
			return removed, err
		}
		if found < n {
			break
		}
	}
	return removed, nil
}

// sweepStep deletes up to n expired records with one statement. It returns how many it deleted and how many it
// found; a record that was claimed again in between is not deleted.
func (s *Store) sweepStep(ctx context.Context, conn *sql.Conn, n int) (removed, found int, err error) {
	var all []expired
	err = onPrimary(ctx, conn, func() (err error) {
		all, err = s.findExpired(ctx, conn, n)
		return err
	})
	if err != nil || len(all) == 0 {
		return 0, 0, err
	}
	slices.SortStableFunc(all, func(a, b expired) int { return cmp.Compare(a.at, b.at) })
	all = all[:min(n, len(all))]
	calls := make([]*call, len(all))
	for i, e := range all {
		calls[i] = e.call
	}
	slices.SortFunc(calls, s.compareKeys)
	fragments := s.statements.sweep
	result, err := execute(ctx, conn, string(append(s.appendKeys([]byte(fragments[0]), calls), fragments[1]...)))
	if err != nil {
		return 0, 0, err
	}
	gone, err := result.RowsAffected()
	return int(gone), len(all), err
}

// expired identifies an expired row that a sweep has found.
type expired struct {
	call *call // only the key is set
	at   int64 // the row's expire_time
}

// findExpired returns up to limit expired rows for each status, without locking them.
func (s *Store) findExpired(ctx context.Context, conn *sql.Conn, limit int) (found []expired, err error) {
	fragments, names := s.statements.findExpired, make([]string, len(s.layout.keyColumns))
	var at int64
	for _, status := range s.layout.sweepConditions {
		query := fragments[0] + status + fragments[1] + strconv.Itoa(limit) + fragments[2]
		err := sqlrows.ForEach(ctx, conn, query, sqlrows.Targets(names, &at), func() {
			c := &call{}
			copy(c.columns[:], names)
			found = append(found, expired{c, at})
		})
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}
