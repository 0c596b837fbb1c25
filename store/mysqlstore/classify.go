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

// noConnection marks an error that occurred while getting or examining a connection, so no record has changed.
type noConnection struct{ error }

func (e noConnection) Unwrap() error { return e.error }

// These are the MySQL error numbers that this package refers to by name.
const (
	erAccessDeniedDB   = 1044
	erAccessDenied     = 1045
	erSyntax           = 1064
	erNoDatabase       = 1046
	erNoTable          = 1146
	erNoVariable       = 1193
	erCannotPrepare    = 1295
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
	erBinlogFormat     = 1665
	erSafeUpdates      = 1175
	erNoIndex          = 1176
	erNeedsPrimaryKey  = 3750
	erGroupRollback    = 3101
)

// serverErrors classifies MySQL errors by their number. Every statement of this package is its own
// transaction, so a statement that the server rejects has changed nothing.
var serverErrors = map[uint16]struct {
	class store.ErrorClass
	retry bool
}{
	1040:              {store.NotApplied, true},   // too many connections
	1203:              {store.NotApplied, true},   // too many connections of one user
	1226:              {store.NotApplied, false},  // the user has exceeded a quota
	1129:              {store.NotApplied, false},  // host blocked
	1021:              {store.NotApplied, false},  // disk full
	1114:              {store.NotApplied, false},  // table full
	1180:              {store.MaybeApplied, true}, // error during commit
	erGroupRollback:   {store.MaybeApplied, true}, // Group Replication: a conflict, or the member has left its group
	1037:              {store.NotApplied, false},  // out of memory
	1041:              {store.NotApplied, false},
	1038:              {store.NotApplied, false}, // out of sort memory
	erLockTableFull:   {store.NotApplied, true},
	erRecordChanged:   {store.NotApplied, true}, // MariaDB, with innodb_snapshot_isolation
	erLockWaitTimeout: {store.NotApplied, true}, // a claim reports Busy instead
	erDeadlock:        {store.NotApplied, true},
	erReadOnly:        {store.NotApplied, true},
	erReadOnlyTx:      {store.NotApplied, true},
	erReadOnlyMode:    {store.NotApplied, true},
	1223:              {store.NotApplied, false},  // conflicting read lock
	3100:              {store.NotApplied, false},  // a replication hook rejected the commit
	1047:              {store.NotApplied, true},   // a Galera node that is not ready
	1135:              {store.NotApplied, true},   // no thread for a connection
	1615:              {store.NotApplied, true},   // the table has changed: the statement must be prepared again
	erManyPrepared:    {store.NotApplied, true},   // too many prepared statements
	erNoIndex:         {store.NotApplied, true},   // the next try has no index hint
	1412:              {store.NotApplied, true},   // the table was rebuilt during the transaction
	1637:              {store.NotApplied, true},   // too many transactions
	1969:              {store.NotApplied, false},  // MariaDB: took longer than max_statement_time
	1053:              {store.MaybeApplied, true}, // the server is shutting down
	1317:              {store.MaybeApplied, true}, // the statement was killed
	1927:              {store.MaybeApplied, true}, // MariaDB: the connection was killed

	erAccessDeniedDB:   {store.NotRetryable, false},
	erAccessDenied:     {store.NotRetryable, false},
	1698:               {store.NotRetryable, false}, // access denied without a password
	3118:               {store.NotRetryable, false}, // the account is locked
	3955:               {store.NotRetryable, false}, // the account is locked after failed logins
	4151:               {store.NotRetryable, false}, // MariaDB: the account is locked
	1049:               {store.NotRetryable, false}, // no such database
	erNoDatabase:       {store.NotRetryable, false},
	1054:               {store.NotRetryable, false}, // no such column
	erSyntax:           {store.NotRetryable, false},
	1142:               {store.NotRetryable, false}, // missing table privilege
	1143:               {store.NotRetryable, false}, // missing column privilege
	1227:               {store.NotRetryable, false}, // missing privilege
	erNoTable:          {store.NotRetryable, false},
	erNoVariable:       {store.NotRetryable, false},
	erBinlogFormat:     {store.NotRetryable, false},
	erSafeUpdates:      {store.NotRetryable, false},
	erNeedsPrimaryKey:  {store.NotRetryable, false},
	1347:               {store.NotRetryable, false}, // not a table
	1364:               {store.NotRetryable, false}, // a column without a default
	1048:               {store.NotRetryable, false}, // a column that cannot be NULL
	1136:               {store.NotRetryable, false}, // wrong number of columns
	1292:               {store.NotRetryable, false}, // wrong value
	erOutOfRange:       {store.NotRetryable, false},
	erWrongValue:       {store.NotRetryable, false},
	erTooLong:          {store.NotRetryable, false},
	erOutOfRangeResult: {store.NotRetryable, false},
	erPacketTooLarge:   {store.NotRetryable, false},
	1062:               {store.NotRetryable, false}, // duplicate entry in a unique key that is not ours
	1820:               {store.NotRetryable, false}, // the password has expired
	1862:               {store.NotRetryable, false},
	1524:               {store.NotRetryable, false}, // unknown authentication plugin
	1251:               {store.NotRetryable, false},
	1130:               {store.NotRetryable, false}, // the host may not connect
	1060:               {store.NotRetryable, false}, // migration: the column already exists
	1061:               {store.NotRetryable, false}, // migration: the index already exists
	1071:               {store.NotRetryable, false}, // migration: the index would be too long
	1075:               {store.NotRetryable, false}, // migration: an AUTO_INCREMENT column has no index
	1091:               {store.NotRetryable, false}, // migration: the column or index to drop does not exist
	1118:               {store.NotRetryable, false}, // migration: the row would be too long
	1138:               {store.NotRetryable, false}, // migration: a column contains NULL
	erTruncated:        {store.NotRetryable, false}, // migration: a value would be truncated
}

// classify reports whether a failed try may have changed the record, and whether an immediate retry can help.
// An unknown error counts as MaybeApplied.
func classify(err error) (class store.ErrorClass, retry bool) {
	if r, known := serverErrors[errorNumber(err)]; known && !isBadSession(err) {
		return r.class, r.retry
	}
	switch {
	case isBadSession(err), errors.Is(err, errContention):
		return store.NotApplied, true
	case neterr.As[*mysql.MySQLError](err): // The error number is unknown.
		return store.MaybeApplied, false
	case neterr.IsNotSent(err), errors.Is(err, errTableLocked), errors.Is(err, errNoUniqueKey):
		return store.NotApplied, false
	case neterr.IsTLS(err), errors.Is(err, mysql.ErrNoTLS), errors.Is(err, mysql.ErrPktTooLarge), isPoolClosed(err):
		return store.NotRetryable, false
	case neterr.As[noConnection](err), // The timeout of a dial looks like a missed deadline, so that is retried, too.
		neterr.IsOp(err, "dial"), errors.Is(err, driver.ErrBadConn), errors.Is(err, sql.ErrConnDone):
		return store.NotApplied, true
	case neterr.IsContext(err):
		return store.MaybeApplied, false
	}
	return store.MaybeApplied, errors.Is(err, mysql.ErrInvalidConn) || neterr.As[net.Error](err)
}

// cause returns the error to show to users, without values such as business keys. If err is only a timeout or a
// cancellation, cause adds the error that made the previous try fail.
func cause(err, earlier error) error {
	shown := redacted(err)
	if in, ok := errors.AsType[statementError](err); ok {
		shown = fmt.Errorf("%w, in: %s", shown, in.statement)
	}
	if earlier != nil && !errors.Is(err, earlier) && neterr.IsContext(err) {
		//nolint:errorlint // Only the last error decides the class.
		return fmt.Errorf("%w, after an earlier error: %v", shown, redacted(earlier))
	}
	return shown
}

// redactedError is a MySQL error whose text omits the values that the server quoted from the statement.
type redactedError struct {
	*mysql.MySQLError
	text string
}

// Error returns the error number and the redacted message.
func (r redactedError) Error() string { return r.text }

func (r redactedError) Unwrap() error { return r.MySQLError }

func redacted(err error) error {
	serverErr, ok := errors.AsType[*mysql.MySQLError](err)
	if !ok {
		return err
	}
	text := fmt.Sprintf("error %d: %s", serverErr.Number, safeMessage(serverErr))
	return redactedError{serverErr, text}
}

func errorNumber(err error) uint16 {
	if serverErr, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return serverErr.Number
	}
	return 0
}

func isDeadlock(err error) bool    { return errorNumber(err) == erDeadlock }
func isLockTimeout(err error) bool { return errorNumber(err) == erLockWaitTimeout }

// isConflict reports whether the server has rolled back a transaction because of a concurrent one, so that a new one
// can succeed. Besides a deadlock, that is MariaDB's error for a row that has changed since the snapshot.
func isConflict(err error) bool { return isDeadlock(err) || errorNumber(err) == erRecordChanged }

// isRejection reports whether the server responded with an error that is known to leave the data unchanged. A
// deadlock does not count: a Galera node can report one after losing contact with the others, which may still commit.
func isRejection(err error) bool {
	r, known := serverErrors[errorNumber(err)]
	return known && r.class != store.MaybeApplied && !isDeadlock(err)
}

// isMultiRowRejection reports whether the server rejected a statement that would work for a single row. That happens
// if its index hint is out of date, and to sql/swap.sql and sql/sweep.sql with sql_safe_updates.
func isMultiRowRejection(err error) bool {
	return errorNumber(err) == erNoIndex || errorNumber(err) == erSafeUpdates
}

// mayRollBack reports whether the error may have rolled back the transaction or a part of it. Later statements
// would then be committed without the earlier ones.
func mayRollBack(err error) bool {
	switch errorNumber(err) {
	case erDeadlock, erLockWaitTimeout, erLockTableFull, erRecordChanged:
		return true
	}
	return false
}

// isPrepareRejected reports whether the server cannot prepare the statement or has too many prepared
// statements. Error 1047 (unknown command) does not count if it comes from a Galera node that is not ready.
func isPrepareRejected(err error) bool {
	n := errorNumber(err)
	return n == erCannotPrepare || n == erManyPrepared || (n == 1047 && !strings.Contains(err.Error(), "WSREP"))
}

// isReadOnly reports whether the server rejected a write because it is read-only, as a replica is.
func isReadOnly(err error) bool {
	n := errorNumber(err)
	return n == erReadOnly || n == erReadOnlyTx || n == erReadOnlyMode
}

// isRowError reports whether a single row of a multi-row statement may have caused the error.
func isRowError(err error) bool {
	if isBadSession(err) {
		return false
	}
	switch errorNumber(err) {
	case erTooLong, erWrongValue, erOutOfRange, erOutOfRangeResult, erPacketTooLarge, 1062, 1292:
		return true
	}
	return errors.Is(err, mysql.ErrPktTooLarge)
}

// isPoolClosed reports whether the user has closed the pool. It compares the text, because database/sql does
// not export that error.
func isPoolClosed(err error) bool {
	for ; err != nil; err = errors.Unwrap(err) {
		if err.Error() == "sql: database is closed" {
			return true
		}
	}
	return false
}

// safeMessage returns the message of a MySQL error without quoted values, which may contain business keys. For
// common setup mistakes it adds the remedy.
func safeMessage(e *mysql.MySQLError) string {
	if isBadSession(e) {
		return "this connection would lose records: add autocommit=1 and completion_type=0 to the DSN," +
			" or remove the settings that change them"
	}
	if _, known := serverErrors[e.Number]; !known || isRowError(e) || e.Number == erSyntax {
		return quotes.ReplaceAllString(e.Message, "$1'…'")
	}
	if remedy := remedies[e.Number]; remedy != "" {
		return e.Message + ": " + remedy
	}
	return e.Message
}

// remedies tells users how to fix the MySQL errors that a skipped setup step causes.
var remedies = map[uint16]string{
	erNoTable:         "call Migrate, or run the statement returned by Schema",
	erNoDatabase:      "specify a database after the / in the DSN",
	erBinlogFormat:    rowFormat,
	erNeedsPrimaryKey: "run the statement yourself, and add the column row_id BIGINT AUTO_INCREMENT PRIMARY KEY",
	erSafeUpdates:     "add sql_safe_updates=0 to the DSN",
	erRecordChanged:   "add innodb_snapshot_isolation=0 to the DSN, or use READ COMMITTED",
	erNoVariable:      "remove the DSN parameter that this server does not support",
}

const rowFormat = "set binlog_format to ROW or MIXED on the server, or use REPEATABLE READ"

// quotes matches the text from the first quotation mark to the last, because a quoted value may itself contain
// such marks. The apostrophe in a word like "can't" does not count.
var quotes = regexp.MustCompile("(?s)(^|[^A-Za-z]|\\b[Xx])['\"`](.*['\"`]|.*)")

// withoutKeys removes the business keys and steps of the calls from a MySQL error with an unknown number. A trigger can
// raise an error that contains a key without quotation marks.
func withoutKeys(err error, calls ...*call) error {
	serverErr, ok := errors.AsType[*mysql.MySQLError](err)
	if !ok || isBadSession(err) {
		return err
	}
	if _, known := serverErrors[serverErr.Number]; known {
		return err
	}
	hidden := *serverErr
	for _, c := range calls {
		hidden.Message = strings.ReplaceAll(hidden.Message, c.parts.ID, "…")
		if c.steps != "" { // The message could contain any part of a step's result.
			hidden.Message = "…"
		}
	}
	return &hidden
}
