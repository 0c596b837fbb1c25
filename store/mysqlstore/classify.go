package mysqlstore

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// noConnection is a failure to get a connection.
type noConnection struct{ error }

func (e noConnection) Unwrap() error { return e.error }

func (s *Store) noConn(err error) error {
	if pool := s.db.Stats(); pool.MaxOpenConnections > 0 && pool.InUse >= pool.MaxOpenConnections {
		err = fmt.Errorf("%w: all %d connections of the pool are in use: raise SetMaxOpenConns,"+
			" and let callbacks use only their transaction", err, pool.InUse)
	}
	return noConnection{err}
}

// The errors of a server that this package knows by number.
const (
	erAccessDeniedDB   = 1044
	erAccessDenied     = 1045
	erSyntax           = 1064
	erNoDatabase       = 1046
	erNoTable          = 1146
	erNoVariable       = 1193
	erManyPrepared     = 1461
	erLockTableFull    = 1206
	erRecordChanged    = 1020
	erDuplicate        = 1062
	erLockWaitTimeout  = 1205
	erDeadlock         = 1213
	erReadOnly         = 1290
	erReadOnlyTx       = 1792
	erReadOnlyMode     = 1836
	erTooLong          = 1406
	erTruncated        = 1265
	erWrongValue       = 1366
	erOutOfRange       = 1264
	erOutOfRangeResult = 1690
	erPacketTooLarge   = 1153
	erAssignedTwice    = 4140
	erBinlogFormat     = 1665
)

// replies classifies what a server answers instead of a result. Every statement
// of this package is its own transaction: one that ended in an error was undone.
var replies = map[uint16]struct {
	class store.ErrorClass
	again bool
}{
	1040:              {store.NotApplied, true},   // too many connections
	1203:              {store.NotApplied, true},   // too many connections of one user
	1226:              {store.NotApplied, false},  // a quota of the user
	1129:              {store.NotApplied, false},  // host blocked
	1021:              {store.NotApplied, false},  // disk full
	1114:              {store.NotApplied, false},  // table full
	1180:              {store.MaybeApplied, true}, // error during commit
	1037:              {store.NotApplied, false},  // out of memory
	1041:              {store.NotApplied, false},
	1038:              {store.NotApplied, false}, // out of sort memory
	erLockTableFull:   {store.NotApplied, true},
	erRecordChanged:   {store.NotApplied, true}, // MariaDB, with innodb_snapshot_isolation
	erLockWaitTimeout: {store.NotApplied, true}, // a claim is Busy instead
	erDeadlock:        {store.NotApplied, true},
	erReadOnly:        {store.NotApplied, true},
	erReadOnlyTx:      {store.NotApplied, true},
	erReadOnlyMode:    {store.NotApplied, true},
	1223:              {store.NotApplied, false},  // conflicting read lock
	3100:              {store.NotApplied, false},  // a replication hook refused the commit
	1047:              {store.NotApplied, true},   // a Galera node that is not ready
	1135:              {store.NotApplied, true},   // no thread for a connection
	1615:              {store.NotApplied, true},   // the table has changed: the statement must be prepared anew
	erManyPrepared:    {store.NotApplied, true},   // and the next try does without preparing
	1637:              {store.NotApplied, true},   // too many transactions
	1969:              {store.NotApplied, false},  // MariaDB: took longer than max_statement_time
	1053:              {store.MaybeApplied, true}, // the server is shutting down
	1317:              {store.MaybeApplied, true}, // somebody ended the statement
	1927:              {store.MaybeApplied, true}, // MariaDB: somebody ended the connection

	erAccessDeniedDB:   {store.NotRetryable, false},
	erAccessDenied:     {store.NotRetryable, false},
	1698:               {store.NotRetryable, false}, // access denied without a password
	1049:               {store.NotRetryable, false}, // no such database
	erNoDatabase:       {store.NotRetryable, false},
	1054:               {store.NotRetryable, false}, // no such column
	erSyntax:           {store.NotRetryable, false},
	1142:               {store.NotRetryable, false}, // a right for the table is missing
	1143:               {store.NotRetryable, false}, // a right for a column is missing
	1227:               {store.NotRetryable, false}, // a right is missing
	erNoTable:          {store.NotRetryable, false},
	erNoVariable:       {store.NotRetryable, false},
	erBinlogFormat:     {store.NotRetryable, false},
	1347:               {store.NotRetryable, false}, // not a table
	1364:               {store.NotRetryable, false}, // a column without a default
	1048:               {store.NotRetryable, false}, // a column that cannot be NULL
	1136:               {store.NotRetryable, false}, // number of columns
	1292:               {store.NotRetryable, false}, // wrong value
	erOutOfRange:       {store.NotRetryable, false},
	erWrongValue:       {store.NotRetryable, false},
	erTooLong:          {store.NotRetryable, false},
	erOutOfRangeResult: {store.NotRetryable, false},
	erPacketTooLarge:   {store.NotRetryable, false},
	1062:               {store.NotRetryable, false}, // another unique key
	1820:               {store.NotRetryable, false}, // the password has expired
	1862:               {store.NotRetryable, false},
	1524:               {store.NotRetryable, false}, // unknown authentication plugin
	1251:               {store.NotRetryable, false},
	1130:               {store.NotRetryable, false}, // the host may not connect
	1060:               {store.NotRetryable, false}, // a migration: such a column exists
	1061:               {store.NotRetryable, false}, // such a key exists
	1071:               {store.NotRetryable, false}, // the key would be too long
	1075:               {store.NotRetryable, false}, // a counter without a key
	1091:               {store.NotRetryable, false}, // nothing to drop
	1118:               {store.NotRetryable, false}, // the row would be too long
	1138:               {store.NotRetryable, false}, // a NULL is in the way
	erTruncated:        {store.NotRetryable, false}, // a value is in the way
}

// classify tells what a failed try may have done, and whether trying again at
// once is worth it. What it does not know is Unknown.
func classify(err error) (class store.ErrorClass, again bool) {
	if r, known := replies[number(err)]; known && !neterr.As[applied](err) && !unfit(err) {
		return r.class, r.again
	}
	switch {
	case neterr.As[applied](err):
		return store.MaybeApplied, true
	case unfit(err), errors.Is(err, errVanished):
		return store.NotApplied, true
	case neterr.As[*mysql.MySQLError](err): // The error number is unknown.
		return store.MaybeApplied, false
	case neterr.IsNotSent(err):
		return store.NotApplied, false
	case neterr.IsTLS(err), errors.Is(err, mysql.ErrNoTLS), errors.Is(err, mysql.ErrPktTooLarge), closed(err):
		return store.NotRetryable, false
	case neterr.As[noConnection](err):
		return store.NotApplied, !neterr.IsContext(err)
	case neterr.IsOp(err, "dial"), errors.Is(err, driver.ErrBadConn), errors.Is(err, sql.ErrConnDone):
		return store.NotApplied, true
	case neterr.IsContext(err):
		return store.MaybeApplied, false
	}
	return store.MaybeApplied, errors.Is(err, mysql.ErrInvalidConn) || neterr.As[net.Error](err)
}

// cause is the error to show. A server's text may repeat what was sent, such as
// the ID of a key: values are left out of it.
func cause(err, earlier error) error {
	shown := redacted(err)
	if in, ok := errors.AsType[inStatement](err); ok {
		shown = fmt.Errorf("%w, in: %s", shown, in.statement)
	}
	if earlier != nil && neterr.IsContext(err) {
		return fmt.Errorf("%w, after: %v", shown, redacted(earlier))
	}
	return shown
}

// reply is a server's error without the values that its text may repeat.
type reply struct {
	*mysql.MySQLError
	text string
}

// Error names the error's number and meaning.
func (r reply) Error() string { return r.text }

// Unwrap returns the server's error, text and all.
func (r reply) Unwrap() error { return r.MySQLError }

func redacted(err error) error {
	var answered *mysql.MySQLError
	if !errors.As(err, &answered) {
		return err
	}
	return reply{answered, fmt.Sprintf("error %d (%s): %s", answered.Number, answered.SQLState, meaning(answered))}
}

func number(err error) uint16 {
	if answered, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return answered.Number
	}
	return 0
}

func deadlock(err error) bool    { return number(err) == erDeadlock }
func lockTimeout(err error) bool { return number(err) == erLockWaitTimeout }

// undoes reports whether such an error may have undone the transaction or a part of it.
// Later statements would then be committed without the earlier ones.
func undoes(err error) bool {
	switch number(err) {
	case erDeadlock, erLockWaitTimeout, erLockTableFull, erRecordChanged:
		return true
	}
	return false
}

// readOnly reports whether the server has become a replica, or is one.
func readOnly(err error) bool {
	n := number(err)
	return n == erReadOnly || n == erReadOnlyTx || n == erReadOnlyMode
}

// ofOneRow reports whether one row of several may be to blame.
func ofOneRow(err error) bool {
	if unfit(err) {
		return false
	}
	switch number(err) {
	case erTooLong, erWrongValue, erOutOfRange, erOutOfRangeResult, erPacketTooLarge, 1062, 1292:
		return true
	}
	return errors.Is(err, mysql.ErrPktTooLarge)
}

// closed reports whether the caller has closed the pool: package sql has no
// name for that error.
func closed(err error) bool {
	for ; err != nil; err = errors.Unwrap(err) {
		if err.Error() == "sql: database is closed" {
			return true
		}
	}
	return false
}

// meaning is what a server's error says without the values in quotes, which it
// repeats from the statement.
func meaning(e *mysql.MySQLError) string {
	if unfit(e) {
		return "this connection would lose records: add autocommit=1 and completion_type=0 to the DSN," +
			" and sql_mode without SIMULTANEOUS_ASSIGNMENT, or remove what sets them"
	}
	if _, known := replies[e.Number]; !known || ofOneRow(e) || e.Number == erSyntax {
		return quotes.ReplaceAllString(e.Message, "$1'…'")
	}
	if remedy := remedies[e.Number]; remedy != "" {
		return e.Message + ": " + remedy
	}
	return e.Message
}

// remedies are what to do about errors that everybody meets who has left out a
// step.
var remedies = map[uint16]string{
	erNoTable:      "call Migrate, or run the statement of Schema",
	erNoDatabase:   "name a database after the / in the DSN",
	erBinlogFormat: rowFormat,
	erNoVariable:   "remove the DSN parameter that this server does not know",
}

const rowFormat = "set binlog_format to ROW or MIXED on the server, or use REPEATABLE READ"

// quotes matches from the first quotation mark to the last, because a value may contain such marks.
// The apostrophe of a word like "can't" begins no quotation.
var quotes = regexp.MustCompile("(?s)(^|[^A-Za-z]|\\b[Xx])['\"`](.*['\"`]|.*)")

// withoutKeys removes the IDs of the calls from an unknown error of the server. The text of a
// trigger can repeat them without quotation marks.
func withoutKeys(err error, calls ...*call) error {
	answered, ok := err.(*mysql.MySQLError)
	if !ok || unfit(err) {
		return err
	}
	if _, known := replies[answered.Number]; known {
		return err
	}
	hidden := *answered
	for _, c := range calls {
		hidden.Message = strings.ReplaceAll(hidden.Message, c.parts.ID, "…")
	}
	return &hidden
}
