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

// LockWait specifies how long a statement waits for a lock.
type LockWait int32

// The values of LockWait.
const (
	OwnLockWait      LockWait = iota // as long as the server, the DSN or the user has set
	ShortLockWait                    // one second
	ShortestLockWait                 // no wait for row locks on MariaDB; otherwise one second
)

// timeouts holds one value for each variable in engine.names.
type timeouts [3]int64

// These are the indexes of timeouts.
const (
	rowLock = iota
	tableLock
	idle
)

// engine describes how a kind of server limits its waits, and which values our statements overwrite there.
type engine struct {
	names           [3]string // the names of the timeout variables
	shortRowLock    int64     // one second, in the unit of names[rowLock]; the other variables count seconds
	shortestRowLock int64
	anyOverwrites   values // for every statement of ours
	doOverwrites    values // for keepAliveStatement, in addition
}

var (
	innoDBNames    = [...]string{"innodb_lock_wait_timeout", "lock_wait_timeout", "wait_timeout"}
	oceanBaseNames = [...]string{"ob_trx_lock_timeout", "lock_wait_timeout", "wait_timeout"}
)

var engines = [...]engine{
	{innoDBNames, 1, 0, rowCount, 0},                    // MariaDB
	{innoDBNames, 1, 1, rowCount | warnings, foundRows}, // MySQL
	{oceanBaseNames, 1e6, 1e6, rowCount | warnings, 0},  // OceanBase
}

// engineIndex is an SQL expression for the server's index in engines.
const engineIndex = "IF(VERSION() LIKE '%MariaDB%', 0, IF(VERSION() LIKE '%OceanBase%', 2, 1))"

// session remembers the timeouts of a connection, so that they are read once, and set only when a statement needs
// different values from the previous one.
type session struct {
	conn fullConn

	known   bool     // current is up to date
	own     timeouts // what the server, the DSN or the user has set
	current timeouts
	engine  int64 // an index of engines

	// A handler may save a timeout that we have set, and restore it later. So its changes end with its transaction.
	setIn     *Tx // the transaction whose handler has set a timeout, or nil
	ownBefore timeouts

	prepared map[string]values // what the statements of SQL's PREPARE read, by their names
}

// changed reports whether the session timeouts differ from the original ones.
func (s *session) changed() bool { return s.current != s.own || s.setIn != nil }

// observe notes a statement that sets one of the timeouts. If a handler sets a lock timeout, t keeps that value for
// its remaining statements.
func (s *session) observe(query string, t *Tx) {
	verb, _ := cutWord(query)
	if t == nil && (isAny(verb, "CALL", "EXECUTE") || strings.Contains(query, ";")) { // Its effect is unknown.
		s.known = false
	}
	if !isAny(verb, "SET") {
		return
	}
	names := &engines[s.engine].names
	setsLockWait := containsFold(query, names[rowLock]) || containsFold(query, names[tableLock])
	if !setsLockWait && !containsFold(query, names[idle]) {
		return
	}
	s.known = false
	if t != nil && s.setIn == nil {
		s.setIn = t
		s.ownBefore = s.own
	}
	if t != nil && setsLockWait {
		t.SetLockWait(OwnLockWait)
	}
}

// setFor sets the timeouts for the next statement of t, or the session's own if t is nil.
func (s *session) setFor(ctx context.Context, t *Tx) error {
	if err := s.update(ctx, t); err != nil {
		return err
	}
	if t != nil {
		t.ownRowLock.Store(s.own[rowLock] / engines[s.engine].shortRowLock)
	}
	wanted := s.timeoutsFor(t)
	if wanted != s.current {
		s.noteOwnStatement(t, 0)
	}
	return s.set(ctx, wanted)
}

// update refreshes the cached timeouts before the next statement of t, which is nil outside a transaction.
func (s *session) update(ctx context.Context, t *Tx) error {
	if !s.known {
		s.noteOwnStatement(t, foundRows)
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
	for i, value := range wanted {
		if value != s.current[i] {
			assignments = append(assignments, engines[s.engine].names[i]+" = "+strconv.FormatInt(value, 10))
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
		wanted[rowLock] = engines[s.engine].shortRowLock
		wanted[tableLock] = 1
	case ShortestLockWait:
		wanted[rowLock] = engines[s.engine].shortestRowLock
		wanted[tableLock] = 1
	}
	return wanted
}

// read asks the server for the timeouts. A value that differs from the one we have set is the user's, and is kept.
func (s *session) read(ctx context.Context) error {
	names := engines[s.engine].names
	// FOR UPDATE makes proxies ask the primary.
	rows, err := s.conn.QueryContext(ctx, "SELECT @@"+strings.Join(names[:], ", @@")+", "+engineIndex+" FOR UPDATE", nil)
	if err != nil {
		return err
	}
	numbers, err := scanNumbers(rows, len(names)+1)
	_ = rows.Close() // If it fails, so does the next statement.
	if err != nil {
		return err
	}
	index := numbers[len(names)]
	if index < 0 || index >= int64(len(engines)) {
		return errTimeouts
	}
	s.engine = index
	if engines[index].names != names { // The first read of a connection cannot know the engine.
		return s.read(ctx)
	}
	for i, value := range s.current {
		if numbers[i] != value {
			s.own[i] = numbers[i]
			s.current[i] = numbers[i]
		}
	}
	s.known = true
	return nil
}

var errTimeouts = errors.New("the server or a proxy returned non-numeric session timeouts")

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
