package mysqlstore

import (
	"context"
	"database/sql"
	"errors"
	"regexp"
	"strconv"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// Schema returns the statement that creates the table, for your own migration tool. The
// statement does nothing if the table exists.
func (s *Store) Schema() string {
	return s.layout.fill(strings.TrimSpace(sqlFile(s.layout.table)), s.table()) + ";\n"
}

func (s *Store) table() string { return "`" + s.options.Table + "`" }

// Plan returns the statements that Migrate would run, in order, and none if the table
// is right. It changes nothing.
func (s *Store) Plan(ctx context.Context) ([]string, error) {
	plan, err := reading(ctx, s, func(conn *sql.Conn) ([]string, error) { return s.plan(ctx, conn) })
	if err != nil {
		return nil, s.failed("plan", err)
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
		return asProblem(s.failed("migrate", err))
	}
	return nil
}

func (s *Store) migrate(ctx context.Context) error {
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return s.noConn(err)
	}
	defer conn.Close() // gives it back to the pool
	release, err := s.lock(ctx, conn, "schema", patience)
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
	// A part of a name that does not fit must end the statement, not be cut; and
	// what the server does to other tables may hold this one up for a while.
	if _, err := conn.ExecContext(ctx, "SET SESSION sql_mode = CONCAT(@@sql_mode, ',STRICT_ALL_TABLES'),"+
		" SESSION innodb_lock_wait_timeout = 50"); err != nil {
		return err
	}
	defer discard(conn) // so that the next user has the pool's own settings
	for _, statement := range plan {
		if _, err := conn.ExecContext(ctx, statement); err != nil {
			return s.tooLong(inStatement{err, statement})
		}
	}
	return nil
}

// inStatement is an error of a statement that holds no values and may be shown.
type inStatement struct {
	error
	statement string
}

func (e inStatement) Unwrap() error { return e.error }

// patience is how long, in seconds, an instance waits for another's migration,
// if its context lets it. A server ends the wait when the connection ends.
const patience = 3600

// lock takes a lock of the server's by name. It ends with the connection.
func (s *Store) lock(ctx context.Context, conn *sql.Conn, what string, seconds int) (release func(), err error) {
	name := "CONCAT('dedup." + what + ".', LEFT(SHA2(CONCAT(COALESCE(DATABASE(), ''), '." +
		s.options.Table + "'), 256), 32))"
	var got sql.NullInt64
	err = onPrimary(ctx, conn, func() error {
		return conn.QueryRowContext(ctx, "SELECT GET_LOCK("+name+", "+strconv.Itoa(seconds)+")").Scan(&got)
	})
	if err != nil {
		return nil, err
	}
	if got.Int64 != 1 {
		return nil, errLocked
	}
	return func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), grace)
		defer cancel()
		if _, err := conn.ExecContext(ctx, "DO RELEASE_LOCK("+name+")"); err != nil {
			discard(conn) // the lock must not stay with the pool
		}
	}, nil
}

// column is one of the table, as its file in the folder sql defines it.
type column struct {
	name       string
	kind       string // in lower case, such as varbinary
	length     int64  // in bytes, 0 for numbers
	defaulted  bool
	definition string
}

var columnPattern = regexp.MustCompile(`(?m)^  ([a-z_]+) +([A-Z]+)(?:\((\d+)\))? +NOT NULL(.*?),$`)

func (l *layout) columns() []column {
	var columns []column
	for _, m := range columnPattern.FindAllStringSubmatch(sqlFile(l.table), -1) {
		length, _ := strconv.ParseInt(m[3], 10, 64) // "" is 0: a number
		columns = append(columns, column{
			name: m[1], kind: strings.ToLower(m[2]), length: length,
			defaulted:  strings.Contains(m[4], " DEFAULT "),
			definition: strings.Join(strings.Fields(strings.TrimSuffix(m[0], ",")), " "),
		})
	}
	return columns
}

// plan compares the live table with the one that it should be.
func (s *Store) plan(ctx context.Context, conn *sql.Conn) ([]string, error) {
	live, err := s.inspect(ctx, conn)
	if err != nil {
		return nil, err
	}
	if obstacles := s.inTheWay(live); obstacles != nil && s.compat() {
		return nil, obstacles
	}
	return s.mend(live), nil
}

// mend returns the statements that make the live table what it should be.
func (s *Store) mend(live *live) []string {
	if live == nil {
		return []string{strings.TrimSpace(uncommented(strings.TrimSuffix(s.Schema(), ";\n")))}
	}
	var clauses []string
	for _, c := range live.changes(s.layout) {
		clauses = append(clauses, c.clause)
	}
	if len(clauses) == 0 {
		return nil
	}
	var statements []string
	if recoded := live.recoded(s.layout.names); s.compat() && len(recoded) > 0 {
		statements = append(statements, "ALTER TABLE "+s.table()+" "+strings.Join(recoded, ", "))
	}
	return append(statements, "ALTER TABLE "+s.table()+" "+strings.Join(clauses, ", "))
}

// inTheWay is a problem for each of what no statement of the plan mends.
func (s *Store) inTheWay(l *live) error {
	if l == nil {
		return nil
	}
	var errs []error
	for _, o := range l.obstacles(s.layout, s.table()) {
		errs = append(errs, &Problem{"table " + s.options.Table, o.problem, o.remedy})
	}
	return errors.Join(errs...)
}

// failed is the error of a call. The call must have given its connection back: see reconnect.
func (s *Store) failed(op string, err error) error {
	if neterr.As[*Problem](err) {
		return err
	}
	s.reconnect(err)
	class, _ := classify(err)
	return &store.Error{Driver: "mysqlstore", Op: op, Class: class, Err: cause(err, nil)}
}
