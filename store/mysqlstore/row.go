package mysqlstore

import (
	"context"
	"database/sql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// recordColumns is the SQL for the values that row.targets receives.
const recordColumns = "{state}, owner, IFNULL(attempts, 1), IFNULL(runs, 0), IFNULL(lease_ms, 0), retention_ms," +
	" IFNULL(fencing_token, 0), {fingerprint}, {expiry}, {clock}, data IS NOT NULL"

// row is a record as a SELECT has returned it. The zero row stands for a key without a row.
type row struct {
	state                                                               string
	owner                                                               []byte
	attempts, runs, lease, retention, fencingToken, fingerprint, expiry int64
	now                                                                 int64 // when the SELECT began
	hasSteps                                                            bool
}

func (r *row) targets() []any {
	return []any{
		&r.state, &r.owner, &r.attempts, &r.runs, &r.lease, &r.retention, &r.fencingToken, &r.fingerprint, &r.expiry,
		&r.now, &r.hasSteps,
	}
}

func (r *row) exists() bool { return r.now != 0 }

// expirySlack is how many milliseconds a row's expiry may lie beyond what its lease and retention allow. Such a row was
// written while the SELECT waited for its lock. With a larger difference, package rule treats the expiry as lost.
const expirySlack = 60_000

// recordOf converts a row to the form that package rule decides on, and returns the current time for that decision.
func (s *Store) recordOf(from *row) (r rule.Record, now int64) {
	r = rule.Record{
		Status: from.state, Attempts: from.attempts, Runs: from.runs, Lease: from.lease,
		FencingToken: from.fencingToken, Expires: from.expiry,
	}
	now = from.now
	copy(r.Owner[:], from.owner)
	if isUnfinished(r.Status) {
		r.AttemptRetention = from.retention
	} else {
		r.Retention = from.retention
		r.Fingerprint = store.Fingerprint(from.fingerprint)
	}
	if r.Absent(now) {
		return r, now
	}
	if s.compat() {
		addJavaDurations(&r, now)
	} else if !r.Valid() {
		r.Status = ""
	}
	// If the row was written after the SELECT began, take the time of that write as now; see expirySlack.
	if late := r.Expires - now - r.View(now).ExpiresIn.Milliseconds(); r.Valid() && late <= expirySlack {
		now += late
	}
	return r, now
}

// isUnfinished reports whether a record with this status stores its attempt retention in the column retention_ms.
func isUnfinished(status string) bool { return status == rule.Consuming || status == rule.Released }

// columnValues holds what is written into a row. A nil value is NULL.
type columnValues struct {
	status, mark                                     sqlText
	attempts, runs, lease, fencingToken, fingerprint any
	retention, skew, expireTime                      int64
}

// valuesOf converts a record to the values of its row.
func (s *Store) valuesOf(r *rule.Record) columnValues {
	v := columnValues{
		status: sqlText("'" + r.Status + "'"), retention: r.Retention, expireTime: r.Expires,
		attempts: nullIf(r.Attempts, 1), runs: nullIf(r.Runs, 0), fencingToken: nullIf(r.FencingToken, 0),
		fingerprint: nullIf(int64(r.Fingerprint), 0),
	}
	if isUnfinished(r.Status) {
		v.lease = r.Lease
		v.retention = r.AttemptRetention
	}
	if s.compat() {
		v.convertForJava(r, s.options.Skew.Milliseconds())
	}
	return v
}

// nullIf returns nil if n has its usual value, because NULL takes no space in a row.
func nullIf(n, usual int64) any {
	if n == usual {
		return nil
	}
	return n
}

// readRows sets the row of each call, from the primary. It holds no lock when it returns.
//
// One row is read with FOR UPDATE, which proxies send to the primary, in one round trip. Several rows are read in a
// transaction instead: a locking read that waits for one row would meanwhile lock the gaps of its missing keys.
func (s *Store) readRows(ctx context.Context, calls []*call) error {
	if len(calls) > 1 {
		return s.readRowsUnlocked(ctx, calls, "")
	}
	c := calls[0]
	fragments := s.statements.read
	q := &statement{prepare: true}
	q.add(fragments[0])
	s.addKey(q, s.keyValues(c))
	q.add(fragments[1] + " FOR UPDATE")
	return s.send(ctx, q, func(on sender) error { return s.scanRows(ctx, on, calls) })
}

// readRowsUnlocked sets the row of each call, from the primary and without waiting for locks. The suffix is appended
// to the query's condition.
func (s *Store) readRowsUnlocked(ctx context.Context, calls []*call, suffix string) error {
	q := newStatement(s.statements.read[0])
	s.addKeys(q, calls)
	text := q.String() + s.statements.read[1] + suffix
	return s.withPrimary(ctx, func(conn *sql.Conn) error { return s.scanRows(ctx, sender{conn: conn, text: text}, calls) })
}

func (s *Store) scanRows(ctx context.Context, query sender, calls []*call) error {
	rows, err := query.query(ctx)
	if err != nil {
		return err
	}
	defer rows.Close() // rows.Err reports the errors that matter.
	byKey := make(map[rowKey]row, len(calls))
	var key rowKey
	var r row
	for targets := sqlrows.Targets(key[:len(s.layout.keyColumns)], r.targets()...); rows.Next(); {
		if err := rows.Scan(targets...); err != nil {
			return err
		}
		byKey[key] = r
	}
	for _, c := range calls {
		c.row = byKey[c.columns]
	}
	return rows.Err()
}
