package mysqlstore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/binary"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

// answer gives the calls of a statement their answers, from its result if that has them.
// Otherwise it reads their records: a trigger on the table makes the last insert id 0, and an
// AUTO_INCREMENT column puts its own number there. Neither may be taken for a granted claim.
func (s *Store) answer(ctx context.Context, from querier, result sql.Result, calls ...*call) error {
	id, errID := result.LastInsertId()
	rows, errRows := result.RowsAffected()
	switch {
	case errID != nil || errRows != nil:
	case id == usualID && asUsual(calls, rows), len(calls) == 1 && calls[0].decided(id, rows):
		return nil
	case calls[0].op == opRenew && rows == int64(len(calls)): // the statement changes only records that it renews
		return nil
	}
	var err error
	switch from := from.(type) {
	case *sql.DB:
		err = s.withPrimary(ctx, func(conn *sql.Conn) error { return s.readBack(ctx, conn, calls) })
	case *sql.Conn:
		err = onPrimary(ctx, from, func() error { return s.readBack(ctx, from, calls) })
	default: // a transaction is on the primary already
		err = s.readBack(ctx, from, calls)
	}
	if err != nil {
		return applied{err}
	}
	return nil
}

// asUsual answers the calls if so many affected rows mean that every claim has made a record
// and every complete has changed one. It reports whether they do.
func asUsual(calls []*call, rows int64) bool {
	for _, c := range calls {
		switch c.op {
		case opClaim:
			rows--
		case opComplete:
			rows -= 2
		default:
			return false
		}
	}
	if rows != 0 {
		return false
	}
	for _, c := range calls {
		if c.op == opClaim {
			c.verdict = store.ClaimResult{State: store.Claimed, Attempt: 1}
		} else {
			c.completion = store.Completed
		}
	}
	return true
}

// failed takes the error of a statement about this call alone. A row that
// somebody keeps locked for longer than the server waits is busy.
func (c *call) failed(err error) {
	if c.op == opClaim && lockTimeout(err) && !neterr.As[applied](err) {
		c.verdict = store.ClaimResult{State: store.Busy, LeaseLeft: lockedLeft}
		return
	}
	c.err = err
}

// decided takes the result of a statement about this call alone, and reports whether it is
// an answer.
func (c *call) decided(id, rows int64) bool {
	code, number := (mirror-id)>>codeShift, (mirror-id)&(1<<codeShift-1)
	switch c.op {
	case opClaim:
		return c.claimed(code, number)
	case opComplete:
		c.completion = completionOf(code)
		return c.completion != 0
	case opFence:
		c.fence = id
		return id != 0
	}
	return id != 0 || rows > 0
}

// claimed takes the decision about a claim, and reports whether it is one.
func (c *call) claimed(code, number int64) bool {
	switch code {
	case codeClaimed:
		const most = 1<<22 - 1 // of each
		c.verdict = store.ClaimResult{State: store.Claimed, Attempt: int(number & most), Runs: int(number >> 22)}
	case codeBusy, codeBusyRearmed:
		c.verdict = store.ClaimResult{State: store.Busy, LeaseLeft: time.Duration(number) * time.Millisecond}
	case codeDone, codeDoneRearmed:
		c.verdict = store.ClaimResult{State: store.Done}
	case codeParked, codeParkedRearmed:
		c.verdict = store.ClaimResult{State: store.DeadLettered}
	case codeCorrupt:
		c.verdict = store.ClaimResult{State: store.Corrupt}
	case codeNotOwner:
		c.err = store.ErrNotOwner
	default:
		return false
	}
	c.verdict.ExpiryRestored = code == codeBusyRearmed || code == codeDoneRearmed || code == codeParkedRearmed
	return true
}

// completionOf is what a complete answers that met the code.
func completionOf(code int64) store.CompleteResult {
	switch code {
	case codeUsual, codeRecreated:
		return store.Recreated
	case codeCompleted, codeRepeated:
		return store.Completed
	case codeAlready:
		return store.CompletedByOther
	case codeLate:
		return store.Late
	case codeRepaired:
		return store.Repaired
	}
	return 0
}

// row is a record as sql/read.sql returns it.
type row struct {
	state    string
	owner    store.Owner
	attempts int64
	runs     int64
	found    int64
	decision int64
	fence    int64
	absent   bool
	left     int64 // of the lease, in milliseconds
}

// readBack reads what became of calls.
func (s *Store) readBack(ctx context.Context, from querier, calls []*call) error {
	met := make(map[[sha256.Size]byte]row, len(calls))
	var key [4]sql.RawBytes
	var state, owner sql.RawBytes
	var r row
	targets := scanTargets(key[:s.layout.keys],
		&state, &owner, &r.attempts, &r.runs, &r.found, &r.decision, &r.fence, &r.absent, &r.left)
	err := forEachRow(ctx, from, s.read(calls), targets, func() {
		r.state = string(state)
		copy(r.owner[:], owner)
		met[s.idOf(key)] = r
	})
	if err != nil {
		return err
	}
	for _, c := range calls {
		r, found := met[c.id]
		c.became(r, found)
	}
	return nil
}

// idOf is the id of the record with this primary key.
func (s *Store) idOf(key [4]sql.RawBytes) (id [sha256.Size]byte) {
	if !s.compat() {
		copy(id[:], key[0])
		return id
	}
	return rule.Hash(store.Key{
		Application: string(key[0]), Topic: string(key[1]), Tag: string(key[2]), ID: string(key[3]),
	})
}

// became takes what a record looks like after a statement that c was part of.
func (c *call) became(r row, found bool) {
	mine := found && r.owner == c.token
	switch c.op {
	case opClaim:
		c.claimBecame(r, found)
	case opComplete:
		switch {
		case mine && r.state == rule.Consumed:
			c.completion = cmp.Or(completionOf(r.found), store.Recreated)
		case found && r.state == rule.Consumed:
			c.completion = store.CompletedByOther
		default:
			c.completion = store.Completed // and it has expired since
		}
	case opRelease:
		c.err = ownerIf(mine && r.state == rule.Released)
	case opPark:
		c.err = ownerIf(mine && r.state == rule.Parked && !r.absent)
	case opRenew:
		c.err = ownerIf(mine && r.state == rule.Consuming && r.left > 0)
	case opFence:
		c.err = ownerIf(mine && r.state == rule.Consuming && !r.absent)
		if c.err == nil {
			c.fence = r.fence
		}
	}
}

func ownerIf(owner bool) error {
	if !owner {
		return store.ErrNotOwner
	}
	return nil
}

func (c *call) claimBecame(r row, found bool) {
	mine := found && r.owner == c.token
	switch {
	case !found:
		c.err = errVanished
	case r.state == rule.Consumed:
		c.verdict = store.ClaimResult{State: store.Done}
	case r.state == rule.Parked:
		c.verdict = store.ClaimResult{State: store.DeadLettered}
	case mine && r.state == rule.Consuming:
		c.verdict = store.ClaimResult{State: store.Claimed, Attempt: int(r.attempts), Runs: int(r.runs)}
	case mine && r.state == rule.Released:
		c.err = store.ErrNotOwner
	case r.state == rule.Consuming && r.left <= 0 && c.noTakeOver:
		c.verdict = store.ClaimResult{State: store.Busy}
	case r.state == rule.Consuming, r.state == rule.Released:
		c.verdict = store.ClaimResult{State: store.Busy, LeaseLeft: milliseconds(r.left)}
	default:
		c.verdict = store.ClaimResult{State: store.Corrupt}
	}
	c.verdict.ExpiryRestored = found && r.decision == head(c.token)
}

// milliseconds is at least one: what a caller waits for has not ended yet.
func milliseconds(n int64) time.Duration { return time.Duration(max(n, 1)) * time.Millisecond }

// head is the start of a token as sql/upsert.sql leaves it in decision.
func head(t store.Owner) int64 {
	var b [8]byte
	copy(b[3:], t[:5])
	return int64(binary.BigEndian.Uint64(b[:]))
}
