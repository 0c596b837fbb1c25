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
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// setResults fills in the results of the calls that one statement has executed. The statement encodes them in its
// last insert ID and affected row count. If these are ambiguous, or a trigger or an AUTO_INCREMENT column has
// overwritten the ID, setResults selects the rows instead.
func (s *Store) setResults(ctx context.Context, from sqlrows.Querier, result sql.Result, calls ...*call) error {
	id, errID := result.LastInsertId()
	rows, errRows := result.RowsAffected()
	switch {
	case errID != nil || errRows != nil:
	case id == usualID && setUsualResults(calls, rows), len(calls) == 1 && calls[0].decodeResult(id, rows):
		return nil
	case (calls[0].op == opRenew || calls[0].op == opSaveSteps) && rows == int64(len(calls)): // Every row matched.
		return nil
	}
	var err error
	switch from := from.(type) {
	case *sql.DB:
		err = s.withPrimary(ctx, func(conn *sql.Conn) error { return s.readBack(ctx, conn, calls) })
	case *sql.Conn:
		err = onPrimary(ctx, from, func() error { return s.readBack(ctx, from, calls) })
	default: // A transaction already runs on the primary.
		err = s.readBack(ctx, from, calls)
	}
	if err != nil {
		return errAfterWrite{err}
	}
	return nil
}

// setUsualResults marks all calls as successful and returns true if the affected row count shows that every claim
// inserted a row (MySQL counts 1) and every call that marks a key done updated one (MySQL counts 2).
func setUsualResults(calls []*call, rows int64) bool {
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
			c.claimResult = store.ClaimResult{State: store.Claimed, Attempt: 1}
		} else {
			c.completeResult = store.Completed
		}
	}
	return true
}

// setError stores the error of a statement that executed only this call. For a claim, a lock wait timeout
// becomes the result Busy.
func (c *call) setError(err error) {
	if c.op == opClaim && isLockTimeout(err) && !neterr.As[errAfterWrite](err) {
		c.claimResult = store.ClaimResult{State: store.Busy, LeaseLeft: lockedLeaseLeft}
		return
	}
	c.err = err
}

// decodeResult sets the call's result from the last insert ID and the affected row count of a statement that
// executed only this call. It returns false if these two numbers do not determine the result.
func (c *call) decodeResult(id, rows int64) bool {
	code, number := (insertIDBase-id)>>codeShift, (insertIDBase-id)&(1<<codeShift-1)
	switch c.op {
	case opClaim:
		return c.decodeClaim(code, number)
	case opComplete:
		c.completeResult = completionOf(code)
		return c.completeResult != 0
	case opFencingToken:
		c.fencingToken = id
		return id != 0
	}
	return id != 0 || rows > 0
}

// decodeClaim sets a claim's result from the code that sql/upsert.sql returned. The number is the remaining lease if
// the key is busy, or the attempt and run counts if it was claimed. An unknown code returns false.
func (c *call) decodeClaim(code, number int64) bool {
	switch code {
	case codeClaimed:
		const most = 1<<22 - 1 // The attempt and the run count have 22 bits each.
		c.claimResult = store.ClaimResult{State: store.Claimed, Attempt: max(int(number&most), 1), Runs: int(number >> 22)}
	case codeBusy, codeBusyRestored:
		c.claimResult = store.ClaimResult{State: store.Busy, LeaseLeft: time.Duration(number) * time.Millisecond}
	case codeDone, codeDoneRestored:
		c.claimResult = store.ClaimResult{State: store.Done}
	case codeDead, codeDeadRestored:
		c.claimResult = store.ClaimResult{State: store.DeadLettered}
	case codeCorrupt:
		c.claimResult = store.ClaimResult{State: store.Corrupt}
	case codeNotOwner:
		c.err = store.ErrNotOwner
	default:
		return false
	}
	c.claimResult.ExpiryRestored = code == codeBusyRestored || code == codeDoneRestored || code == codeDeadRestored
	return true
}

// completionOf converts a result code of sql/upsert.sql to the result of marking a key done. It returns 0 for any
// other code.
func completionOf(code int64) store.CompleteResult {
	switch code {
	case codeUsual, codeRecreated:
		return store.Recreated
	case codeCompleted, codeRepeated:
		return store.Completed
	case codeCompletedByOther:
		return store.CompletedByOther
	case codeLate:
		return store.Late
	case codeRepaired:
		return store.Repaired
	}
	return 0
}

// row is a record as it is selected after a write, to find out what the write did.
type row struct {
	state        string
	owner        store.Owner
	attempts     int64
	runs         int64
	found        int64
	decision     int64
	fencingToken int64
	absent       bool
	leaseLeft    int64 // in milliseconds
}

// readBack selects the rows that a statement has just tried to write, and derives each call's result from its row.
func (s *Store) readBack(ctx context.Context, from sqlrows.Querier, calls []*call) error {
	if calls[0].op == opSaveSteps {
		return s.readBackSteps(ctx, from, calls)
	}
	byID := make(map[[sha256.Size]byte]row, len(calls))
	var key [4]sql.RawBytes
	var state, owner sql.RawBytes
	var r row
	targets := sqlrows.Targets(key[:s.layout.uniqueColumns],
		&state, &owner, &r.attempts, &r.runs, &r.found, &r.decision, &r.fencingToken, &r.absent, &r.leaseLeft)
	err := sqlrows.ForEach(ctx, from, s.readBackText(calls), targets, func() {
		r.state = string(state)
		copy(r.owner[:], owner)
		byID[s.idOf(key)] = r
	})
	if err != nil {
		return err
	}
	for _, c := range calls {
		r, found := byID[c.id]
		c.resultFromRow(r, found)
	}
	return nil
}

// idOf returns the key hash of the row whose unique key columns have the given values.
func (s *Store) idOf(key [4]sql.RawBytes) (id [sha256.Size]byte) {
	if !s.compat() {
		copy(id[:], key[0])
		return id
	}
	return rule.Hash(store.Key{
		Application: string(key[0]), Topic: string(key[1]), Tag: string(key[2]), ID: string(key[3]),
	})
}

// resultFromRow derives the call's result from the state of its row after the statement.
func (c *call) resultFromRow(r row, found bool) {
	mine := found && r.owner == c.owner
	switch c.op {
	case opClaim:
		c.claimResultFromRow(r, found)
	case opComplete:
		switch {
		case mine && r.state == rule.Consumed:
			c.completeResult = cmp.Or(completionOf(r.found), store.Recreated)
		case found && r.state == rule.Consumed:
			c.completeResult = store.CompletedByOther
		default:
			c.completeResult = store.Completed // The record was completed and has expired since.
		}
	case opRelease:
		c.err = requireOwner(mine && r.state == rule.Released)
	case opDeadLetter:
		c.err = requireOwner(mine && r.state == rule.Parked && !r.absent)
	case opRenew:
		c.err = requireOwner(mine && r.state == rule.Consuming && r.leaseLeft > 0)
	case opFencingToken:
		c.err = requireOwner(mine && r.state == rule.Consuming && !r.absent)
		if c.err == nil {
			c.fencingToken = r.fencingToken
		}
	}
}

func requireOwner(owner bool) error {
	if !owner {
		return store.ErrNotOwner
	}
	return nil
}

func (c *call) claimResultFromRow(r row, found bool) {
	mine := found && r.owner == c.owner
	switch {
	case !found:
		c.err = errRecordGone
	case r.state == rule.Consumed:
		c.claimResult = store.ClaimResult{State: store.Done}
	case r.state == rule.Parked:
		c.claimResult = store.ClaimResult{State: store.DeadLettered}
	case mine && r.state == rule.Consuming:
		c.claimResult = store.ClaimResult{State: store.Claimed, Attempt: int(r.attempts), Runs: int(r.runs)}
	case mine && r.state == rule.Released:
		c.err = store.ErrNotOwner
	case r.state == rule.Consuming && r.leaseLeft <= 0 && c.noTakeOver:
		c.claimResult = store.ClaimResult{State: store.Busy}
	case r.state == rule.Consuming, r.state == rule.Released:
		c.claimResult = store.ClaimResult{State: store.Busy, LeaseLeft: positiveDuration(r.leaseLeft)}
	default:
		c.claimResult = store.ClaimResult{State: store.Corrupt}
	}
	c.claimResult.ExpiryRestored = found && r.decision == ownerPrefix(c.owner)
}

// positiveDuration converts milliseconds to a Duration of at least 1 ms, because 0 would mean "already
// expired".
func positiveDuration(n int64) time.Duration { return time.Duration(max(n, 1)) * time.Millisecond }

// ownerPrefix returns the first five bytes of an owner ID as a number. A claim that corrects a record's expire_time
// leaves this number in the row, so that a later SELECT can tell who made the correction.
func ownerPrefix(t store.Owner) int64 {
	var b [8]byte
	copy(b[3:], t[:5])
	return int64(binary.BigEndian.Uint64(b[:]))
}
