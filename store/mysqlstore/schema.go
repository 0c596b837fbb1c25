package mysqlstore

import (
	"context"
	"database/sql"
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// Schema returns the statement that creates the table, for your own migration tool. The
// statement does nothing if the table exists.
func (s *Store) Schema() string {
	return s.layout.fill(strings.TrimSpace(sqlFile(s.layout.schemaFile)), s.table()) + ";\n"
}

func (s *Store) table() string { return "`" + s.options.Table + "`" }

// Plan returns the statements that Migrate would run, in order, and none if the table is up to date. It
// changes nothing.
func (s *Store) Plan(ctx context.Context) ([]string, error) {
	plan, err := readFromPrimary(ctx, s, func(conn *sql.Conn) ([]string, error) { return s.plan(ctx, conn) })
	if err != nil {
		return nil, s.storeError("plan", err)
	}
	return plan, nil
}

// Migrate creates the table, or alters it to the right columns and keys. Any number of
// instances may call it at once: one works while the others wait, for as long as ctx
// allows. The database user needs the right to create or alter the table. Stop the
// consumers before you alter a large table, because the server copies it, or run the
// statements of [Store.Plan] with a tool for online schema changes.
func (s *Store) Migrate(ctx context.Context) error {
	if err := s.migrate(ctx); err != nil {
		return asProblem(s.storeError("migrate", err))
	}
	return nil
}

func (s *Store) migrate(ctx context.Context) error {
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return s.noConn(err)
	}
	defer conn.Close()
	release, err := s.lockSchema(ctx, conn)
	if err != nil {
		return err
	}
	defer release()
	var plan []string
	err = onPrimary(ctx, conn, func() (err error) {
		plan, err = s.plan(ctx, conn)
		return err
	})
	if err != nil || len(plan) == 0 {
		return err
	}
	// Strict mode makes ALTER TABLE fail instead of truncating a key. The lock timeout is raised because
	// schema changes to other tables can delay this one.
	if _, err := conn.ExecContext(ctx, "SET SESSION sql_mode = CONCAT(@@sql_mode, ',STRICT_ALL_TABLES'),"+
		" SESSION innodb_lock_wait_timeout = 50"); err != nil {
		return err
	}
	defer discard(conn) // The changed session settings must not return to the pool.
	for _, statement := range plan {
		if _, err := conn.ExecContext(ctx, statement); err != nil {
			return s.explainTooLong(statementError{err, statement})
		}
	}
	return nil
}

// statementError is an error together with the statement that caused it. The statement must contain no keys,
// because users see it.
type statementError struct {
	error
	statement string
}

func (e statementError) Unwrap() error { return e.error }

// migrationLockWait is how many seconds an instance waits for another instance's migration, unless its context
// ends first.
const migrationLockWait = 3600

// errLocked means that another connection holds the named lock for a migration.
var errLocked = errors.New("another instance is still migrating the table; try again later")

// unlockTimeout is the time allowed for releasing the named lock, even after the caller's context has ended.
const unlockTimeout = time.Second

// lockSchema takes a named server lock (GET_LOCK) for migrating this table. The server also releases the lock when the
// connection ends.
func (s *Store) lockSchema(ctx context.Context, conn *sql.Conn) (release func(), err error) {
	name := "CONCAT('dedup.schema.', LEFT(SHA2(CONCAT(COALESCE(DATABASE(), ''), '." +
		s.options.Table + "'), 256), 32))"
	var got sql.NullInt64
	err = onPrimary(ctx, conn, func() error {
		return conn.QueryRowContext(ctx, "SELECT GET_LOCK("+name+", "+strconv.Itoa(migrationLockWait)+")").Scan(&got)
	})
	if err != nil {
		return nil, err
	}
	if got.Int64 != 1 {
		return nil, errLocked
	}
	return func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), unlockTimeout)
		defer cancel()
		if _, err := conn.ExecContext(ctx, "DO RELEASE_LOCK("+name+")"); err != nil {
			discard(conn) // Closing the connection releases the lock.
		}
	}, nil
}

// column is an expected column of the table, parsed from the CREATE TABLE statement.
type column struct {
	name       string
	kind       string // in lower case, such as varbinary
	length     int64  // in bytes, 0 for numbers
	values     string // of an ENUM, such as ('A','B')
	nullable   bool
	hasDefault bool // also true for a nullable column
	definition string
}

var columnPattern = regexp.MustCompile(`(?m)^  ([a-z_]+) +([A-Z]+)(?:\((\d+)\)|(\('.*'\)))? +(NOT )?NULL(.*?),$`)

func (l *layout) columns() []column {
	var columns []column
	for _, m := range columnPattern.FindAllStringSubmatch(sqlFile(l.schemaFile), -1) {
		length, _ := strconv.ParseInt(m[3], 10, 64) // Numeric types have no length, which gives 0.
		columns = append(columns, column{
			name: m[1], kind: strings.ToLower(m[2]), length: length,
			values: m[4], nullable: m[5] == "", hasDefault: m[5] == "" || strings.Contains(m[6], " DEFAULT "),
			definition: strings.Join(strings.Fields(strings.TrimSuffix(m[0], ",")), " "),
		})
	}
	return columns
}

// mayAlter reports whether Migrate may alter a table that has a problem that only the user can fix. A table that is
// shared with Java consumers may belong to another program.
func (s *Store) mayAlter() bool { return !s.compat() }

// plan returns the statements that bring the table to the expected schema, or why it must not be altered.
func (s *Store) plan(ctx context.Context, conn *sql.Conn) ([]string, error) {
	info, err := s.inspect(ctx, conn)
	if err != nil {
		return nil, err
	}
	if obstacles := s.obstacleErrors(info); obstacles != nil && !s.mayAlter() {
		return nil, obstacles
	}
	return s.migrationStatements(info), nil
}

// migrationStatements returns the CREATE TABLE statement if info is nil, and otherwise the ALTER TABLE
// statements that the table needs.
func (s *Store) migrationStatements(info *tableInfo) []string {
	if info == nil {
		return []string{strings.TrimSpace(compactSQL(strings.TrimSuffix(s.Schema(), ";\n")))}
	}
	var clauses []string
	for _, c := range info.changes(s.layout) {
		clauses = append(clauses, c.clause)
	}
	if len(clauses) == 0 {
		return nil
	}
	var statements []string
	if recoded := info.charsetChanges(s.layout.keyColumns); s.compat() && len(recoded) > 0 {
		statements = append(statements, "ALTER TABLE "+s.table()+" "+strings.Join(recoded, ", "))
	}
	return append(statements, "ALTER TABLE "+s.table()+" "+strings.Join(clauses, ", "))
}

// obstacleErrors returns the schema problems that the user must fix by hand, joined into one error.
func (s *Store) obstacleErrors(l *tableInfo) error {
	if l == nil {
		return nil
	}
	var errs []error
	for _, o := range l.obstacles(s.layout, s.table()) {
		errs = append(errs, newProblem("table "+s.options.Table, o.problem, o.remedy))
	}
	return errors.Join(errs...)
}

// storeError wraps an error in a classified [store.Error], and closes idle connections if a new connection might
// avoid the error. The failed operation must already have returned its connection to the pool.
func (s *Store) storeError(op string, err error) error {
	if neterr.As[*store.Problem](err) {
		return err
	}
	s.closeIdleConns(err)
	class, _ := classify(err)
	return &store.Error{Driver: "mysqlstore", Op: op, Class: class, Err: cause(err, nil)}
}
