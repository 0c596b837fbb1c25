package txwatch

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// LockWait says how long a statement waits for a lock.
type LockWait int32

// The values of LockWait.
const (
	OwnLockWait      LockWait = iota // as long as the server, the DSN or the user has set
	ShortLockWait                    // one second
	ShortestLockWait                 // for a row not at all on MariaDB; otherwise one second
)

// timeouts holds the values of the session variables in timeoutNames, in seconds.
type timeouts [3]int64

// These are the indexes of timeouts.
const (
	rowLock = iota
	tableLock
	idle
)

var timeoutNames = [...]string{"innodb_lock_wait_timeout", "lock_wait_timeout", "wait_timeout"}

// readTimeouts returns the timeouts, and the lowest row lock timeout that the server accepts. FOR UPDATE makes proxies
// ask the primary.
const readTimeouts = "SELECT @@innodb_lock_wait_timeout, @@lock_wait_timeout, @@wait_timeout," +
	" IF(VERSION() LIKE '%MariaDB%', 0, 1) FOR UPDATE"

// session remembers the timeouts of a connection, so that they are read once, and set only when a statement needs other
// values than the one before.
type session struct {
	conn fullConn

	known         bool     // current is up to date
	own           timeouts // what the server, the DSN or the user has set
	current       timeouts
	lowestRowLock int64

	// A handler may save a timeout that we have set, and restore it later. So its changes end with its transaction.
	setIn     *Tx // the transaction whose handler has set a timeout, or nil
	ownBefore timeouts
}

// changed reports whether the session has other timeouts than its own.
func (s *session) changed() bool { return s.current != s.own || s.setIn != nil }

// observe notes a statement that sets one of the timeouts, whose names all end in wait_timeout. If a handler sets a
// lock timeout, t keeps that value for its remaining statements.
func (s *session) observe(query string, t *Tx) {
	verb, _ := cutWord(query)
	if t == nil && (isAny(verb, "CALL", "EXECUTE") || strings.Contains(query, ";")) { // Its text does not tell.
		s.known = false
	}
	if !isAny(verb, "SET") || !containsFold(query, "wait_timeout") {
		return
	}
	s.known = false
	if t != nil && s.setIn == nil {
		s.setIn = t
		s.ownBefore = s.own
	}
	if t != nil && containsFold(query, "lock_wait_timeout") {
		t.SetLockWait(OwnLockWait)
	}
}

// setFor sets the timeouts for the next statement of t, or the session's own if t is nil.
func (s *session) setFor(ctx context.Context, t *Tx) error {
	if err := s.update(ctx, t); err != nil {
		return err
	}
	return s.set(ctx, s.timeoutsFor(t))
}

// update refreshes the cached timeouts before the next statement of t, which is nil outside a transaction.
func (s *session) update(ctx context.Context, t *Tx) error {
	if !s.known {
		if err := s.read(ctx); err != nil {
			return err
		}
	}
	if s.setIn != nil && s.setIn != t {
		s.own = s.ownBefore
		s.setIn = nil
	}
	return nil
}

// set sends one statement for the timeouts that differ from the current ones, if there are any.
func (s *session) set(ctx context.Context, wanted timeouts) error {
	if wanted == s.current {
		return nil
	}
	var assignments []string
	for i, seconds := range wanted {
		if seconds != s.current[i] {
			assignments = append(assignments, timeoutNames[i]+" = "+strconv.FormatInt(seconds, 10))
		}
	}
	if _, err := s.conn.ExecContext(ctx, "SET "+strings.Join(assignments, ", "), nil); err != nil {
		return err
	}
	s.current = wanted
	return nil
}

func (s *session) timeoutsFor(t *Tx) timeouts {
	wanted := s.own
	if t == nil {
		return wanted
	}
	wanted[idle] = t.idleTimeout
	switch LockWait(t.lockWait.Load()) {
	case OwnLockWait:
	case ShortLockWait:
		wanted[rowLock] = 1
		wanted[tableLock] = 1
	case ShortestLockWait:
		wanted[rowLock] = s.lowestRowLock
		wanted[tableLock] = 1
	}
	return wanted
}

// read asks the server for the timeouts. A value that differs from the one we have set is the user's, and is kept.
func (s *session) read(ctx context.Context) error {
	rows, err := s.conn.QueryContext(ctx, readTimeouts, nil)
	if err != nil {
		return err
	}
	defer rows.Close() // If it fails, so does the next statement.
	numbers, err := scanNumbers(rows, len(s.current)+1)
	if err != nil {
		return err
	}
	for i, seconds := range s.current {
		if numbers[i] != seconds {
			s.own[i] = numbers[i]
			s.current[i] = numbers[i]
		}
	}
	s.lowestRowLock = numbers[len(s.current)]
	s.known = true
	return nil
}

var errTimeouts = errors.New("the server or a proxy does not show the session's timeouts as numbers")

// scanNumbers reads a row of n integers. A proxy may send them as text.
func scanNumbers(rows driver.Rows, n int) ([]int64, error) {
	if len(rows.Columns()) != n {
		return nil, errTimeouts
	}
	values := make([]driver.Value, n)
	if err := rows.Next(values); err != nil {
		return nil, err
	}
	numbers := make([]int64, n)
	for i, value := range values {
		if text, ok := value.([]byte); ok {
			value = string(text)
		}
		number, err := strconv.ParseInt(fmt.Sprint(value), 10, 64)
		if err != nil {
			return nil, errTimeouts
		}
		numbers[i] = number
	}
	return numbers, nil
}

// maxIdleTimeout is the highest wait_timeout that servers accept on every operating system.
const maxIdleTimeout = 2_147_483 * time.Second

// wholeSeconds rounds d up to a valid wait_timeout.
func wholeSeconds(d time.Duration) int64 {
	d = min(max(d, time.Second), maxIdleTimeout)
	return int64((d + time.Second - 1) / time.Second)
}
