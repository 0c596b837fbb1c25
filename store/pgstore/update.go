package pgstore

import (
	"context"
	"database/sql"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// change is one request about one record.
type change struct {
	key store.Key // the result of Key.Bounded

	// decide edits the record and saves the result. It may run several times, and after the caller has timed out.
	decide    func(r *rule.Record, now int64) (changed bool)
	claims    bool                  // the change is a claim
	completes *store.CompleteResult // where the result goes if the change completes a key; otherwise nil

	err          error // of the validation, or of the last try
	maybeApplied bool  // a failed try may have written the record
}

// call holds the changes that one caller passes to a batcher.
type call struct{ changes []*change }

type queue = batcher.Batcher[struct{}, *call]

// updater changes records outside of transactions: it reads a row, decides in Go, and writes the row unless it has
// changed since the read. Concurrent calls share statements, because a commit takes about as long for many rows as for
// one.
type updater struct {
	pool  *pool
	table *table

	claims, settlements, others *queue
}

func newUpdater(p *pool, t *table) *updater {
	u := &updater{pool: p, table: t}
	newQueue := func() *queue {
		// The connections are divided between two batchers, because the third queue is idle most of the time.
		probe := &batcher.SQLProbe{
			DB: p.db, Statement: "SELECT 0", Batchers: func() int64 { return 2 }, Background: &p.background,
		}
		limits := batcher.Limits{
			MaxInFlight: 2, FullSize: 8, MaxDistant: probe.MaxBatches,
			SlowAfter: 50 * time.Millisecond, MaxSlow: 4, MinTimeout: time.Second,
		}
		return batcher.New[struct{}](limits, &p.background, nil, u.send)
	}
	u.claims = newQueue()
	u.settlements = newQueue()
	u.others = newQueue()
	return u
}

// run applies the valid changes, and returns an error for each change. A change's result may be read only if its
// error is nil. Retries wait outside the batcher, so that a locked key delays no other caller.
func (u *updater) run(ctx context.Context, q *queue, changes []change) []error {
	errs := make([]error, len(changes))
	pending := make([]int, 0, len(changes))
	for i := range changes {
		errs[i] = changes[i].err
		if errs[i] == nil {
			pending = append(pending, i)
		}
	}
	for try := 0; len(pending) > 0; try++ {
		c := &call{changes: make([]*change, len(pending))}
		for n, i := range pending {
			c.changes[n] = &changes[i]
		}
		if err := submit(ctx, q, c, try); err != nil {
			for _, i := range pending {
				errs[i] = withEarlier(err, errs[i])
			}
			break
		}
		for _, i := range pending {
			errs[i] = markUnknown(changes[i].err, changes[i].maybeApplied)
		}
		pending = slices.DeleteFunc(pending, func(i int) bool {
			return !shouldRetry(errs[i], try) || (changes[i].claims && try == claimRetries)
		})
	}
	return errs
}

// submit passes a call to the batcher. After an error, the batcher may still be using the call.
func submit(ctx context.Context, q *queue, c *call, try int) error {
	if !backoff(ctx, try) {
		return neterr.NotSent(ctx.Err())
	}
	inFlight, err := q.Do(ctx, c)
	if err != nil && inFlight == nil {
		return neterr.NotSent(err)
	}
	return err
}

// edit collects all changes of a batch that have the same key, because a statement cannot write a row twice.
type edit struct {
	row
	changes []*change
}

// decide applies the changes in their order.
func (e *edit) decide() (changed bool) {
	for _, c := range e.changes {
		changed = c.decide(&e.Record, e.now) || changed
	}
	return changed
}

func (e *edit) finish(err error, maybeApplied bool) {
	for _, c := range e.changes {
		c.err = err
		c.maybeApplied = c.maybeApplied || maybeApplied
	}
}

// send tries each change of a batch once.
func (u *updater) send(ctx context.Context, calls []*call) {
	var edits []*edit
	byKey := map[store.Key]*edit{}
	for _, call := range calls {
		for _, c := range call.changes {
			e := byKey[c.key]
			if e == nil {
				e = &edit{key: c.key}
				byKey[c.key] = e
				edits = append(edits, e)
			}
			e.changes = append(e.changes, c)
		}
	}
	for part := range slices.Chunk(edits, maxRows) {
		u.readAndWrite(ctx, u.writeUnread(ctx, part))
	}
}

// writeUnread claims new keys and completes the owners' claims, which needs no read. It returns the edits that remain.
func (u *updater) writeUnread(ctx context.Context, edits []*edit) (rest []*edit) {
	var claims, completes []*edit
	for _, e := range edits {
		switch first := e.changes[0]; {
		case first.claims:
			e.decide()
			claims = append(claims, e)
		case first.completes != nil && len(e.changes) == 1:
			e.decide()
			completes = append(completes, e)
		default:
			rest = append(rest, e)
		}
	}
	rest = append(rest, u.save(ctx, &u.table.statements.claim, claims)...)
	rest = append(rest, u.save(ctx, &u.table.statements.complete, completes)...)
	for _, e := range completes {
		if c := e.changes[0]; c.err == nil && e.hasLease { // decide assumed a missing record, but the claim was there.
			*c.completes = store.Completed
		}
	}
	return rest
}

// readAndWrite reads the rows, decides, and writes those that have changed.
func (u *updater) readAndWrite(ctx context.Context, edits []*edit) {
	if len(edits) == 0 || u.execute(ctx, edits, u.table.read, false) != nil {
		return
	}
	changed := map[*statement][]*edit{}
	var unconfirmed []*edit
	for _, e := range edits {
		if e.decide() {
			s := u.table.statementFor(&e.row)
			changed[s] = append(changed[s], e)
		} else if e.needsStandby {
			unconfirmed = append(unconfirmed, e)
		}
	}
	for _, s := range u.table.writeStatements() {
		u.save(ctx, s, changed[s])
	}
	_ = u.execute(ctx, unconfirmed, u.table.awaitStandby, false) // execute saves the error in each change.
}

// save runs a statement that writes. It returns the edits that were skipped because their row was locked or was not in
// the expected state.
func (u *updater) save(ctx context.Context, s *statement, edits []*edit) (conflicts []*edit) {
	err := u.execute(ctx, edits, func(ctx context.Context, q sqlrows.Querier, rows []*row) error {
		return u.table.save(ctx, q, s, rows)
	}, true)
	for _, e := range edits {
		if (err == nil && !e.written) || isConflict(err) {
			e.finish(errConflict, false)
			conflicts = append(conflicts, e)
		}
	}
	return conflicts
}

// execute runs one statement for the edits, and passes its error to their changes. After a timeout, the statement may
// still be using the rows.
func (u *updater) execute(ctx context.Context, edits []*edit,
	run func(context.Context, sqlrows.Querier, []*row) error, writes bool) error {
	if len(edits) == 0 {
		return nil
	}
	rows := make([]*row, len(edits))
	for i, e := range edits {
		rows[i] = &e.row
	}
	err := u.pool.once(ctx, func(ctx context.Context, conn *sql.Conn) error { return run(ctx, conn, rows) })
	maybeApplied := writes && err != nil && classify(err) == store.MaybeApplied
	for _, e := range edits {
		e.finish(err, maybeApplied)
	}
	return err
}
