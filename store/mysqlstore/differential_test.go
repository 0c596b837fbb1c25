package mysqlstore_test

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
)

// sqlStatements are those of which the random programs consist. {t} is a table, {p} is a procedure, and each ? is a
// small number. Some fail, depending on the data or the earlier statements. ROW_COUNT(), FOUND_ROWS() and SHOW WARNINGS
// are left out, because a handler may get an error for them; see the next test.
var sqlStatements = []string{
	"INSERT INTO {t} (id, n) VALUES (?, ?)",
	"INSERT INTO {t} (n, note) VALUES (?, 'a;b'), (?, NULL)",
	"INSERT IGNORE INTO {t} (id, n) VALUES (?, 1), (?, 2)",
	"INSERT INTO {t} (id, n) VALUES (?, 0) ON DUPLICATE KEY UPDATE n = n + 1",
	"REPLACE INTO {t} VALUES (?, ?, REPEAT('x', 3000))",
	"UPDATE {t} SET n = n + ? WHERE id > ?",
	"UPDATE {t} SET n = IF(id = ?, NULL, 7)",
	"DELETE FROM {t} WHERE id = ?",
	"SELECT * FROM {t} WHERE id >= ? ORDER BY id",
	"SELECT id, n / 3, CONCAT(note, id) FROM {t} ORDER BY id FOR UPDATE",
	"SELECT (SELECT b.n FROM {t} b WHERE b.id <= a.id) FROM {t} a ORDER BY id", // It fails at the second row.
	"SELECT missing FROM {t}",
	"SELECT LAST_INSERT_ID(), @n, @@innodb_lock_wait_timeout, @@lock_wait_timeout",
	"SET @n = ?",
	"DO @n := @n + ?",
	"SET SESSION innodb_lock_wait_timeout = 77",
	"SAVEPOINT a",
	"ROLLBACK TO a",
	"RELEASE SAVEPOINT a",
	"CALL {p}(?)",
	"SELECT 1; UPDATE {t} SET n = n + 1; SELECT SUM(n) FROM {t}",
	"UPDATE {t} SET n = n * 2; SELECT missing",
}

// The wrapper around a handler's transaction must not change what its statements mean.
func TestRandomStatementsMatchAPlainTransaction(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		for _, interpolate := range []bool{false, true} {
			connector := connectorTo(t, address, fmt.Sprint("multiStatements=true&interpolateParams=", interpolate))
			b := newShop(t, address, connector)
			plain := poolOver(t, connector)
			plain.SetMaxOpenConns(1)
			names := newProgramTable(b)
			for seed := range tier.Pick(15, 30, 500) {
				resetProgramTable(b, names)
				tx, err := plain.BeginTx(t.Context(), nil)
				if err != nil {
					t.Fatal(err)
				}
				want, failure := runProgram(within(t, ample), tx, names, seed)
				if failure == nil {
					err = tx.Commit()
				} else {
					err = tx.Rollback()
				}
				executes(t, plain, "SET innodb_lock_wait_timeout = DEFAULT") // A handler's change ends with its transaction.
				want = append(want, fmt.Sprint("result: ", cmp.Or(err, failure)), committedRows(b, names))

				resetProgramTable(b, names)
				var got []string
				_, err = b.transact(newKey(), func(ctx context.Context, tx *sql.Tx, _ int) (failure error) {
					got, failure = runProgram(ctx, tx, names, seed)
					return failure
				})
				got = append(got, fmt.Sprint("result: ", err), committedRows(b, names))
				if !slices.Equal(got, want) {
					t.Fatalf("seed %d, interpolateParams=%t: got\n%s\n\nwant\n%s",
						seed, interpolate, strings.Join(got, "\n"), strings.Join(want, "\n"))
				}
			}
		}
	})
}

// Each program is a list of statements, whose last one reads what the server remembers about an earlier one. A handler
// must get the result of a plain transaction, or else the remedy.
func TestRowCountsAndWarningsAreRightOrRejected(t *testing.T) {
	const (
		pause      = "pause" // lasts until the keep-alive statement
		update     = "UPDATE {t} SET n = n + 1"
		semicolon  = "UPDATE {t} SET note = 'a;b'"
		calculate  = "SELECT SQL_CALC_FOUND_ROWS n FROM {t} LIMIT 1"
		warn       = "INSERT IGNORE INTO {t} VALUES (1, 1, '')"
		setTimeout = "SET SESSION innodb_lock_wait_timeout = 77"
		rowCount   = "SELECT ROW_COUNT()"
		foundRows  = "SELECT FOUND_ROWS()"

		useAffected, useCount, useStrict = "use RowsAffected", "use SELECT COUNT(*)", "use a strict sql_mode"
	)
	onSQL(t, func(t *testing.T, address string) {
		onMySQL := func(remedy string) string { return map[bool]string{true: remedy}[testserver.IsMySQL()] }
		for _, c := range []struct {
			program []string
			remedy  string
		}{
			{[]string{update, rowCount}, ""},
			{[]string{pause, semicolon, update, "SELECT ROW_COUNT() + ?"}, ""},
			{[]string{semicolon, update + "; " + rowCount}, ""},
			{[]string{semicolon, "SELECT 'ROW_COUNT()', 1 AS row_count, 2 `row_count()` /* ROW_COUNT() */ -- ROW_COUNT()"}, ""},
			{[]string{semicolon, "SELECT missing", rowCount}, ""},
			{[]string{`UPDATE {t} SET note = 'O\'row_count()'`}, ""},
			{[]string{"SELECT 1 FROM (SELECT 1 AS row_count) diagnostics WHERE 1 = row_count"}, ""},
			{[]string{rowCount}, useAffected},
			{[]string{semicolon, rowCount}, useAffected},
			{[]string{semicolon, "SELECT row_count /* ; */ (\n) + ?"}, useAffected},
			{[]string{semicolon, "SELECT '--', /*!50000 Row_Count() */"}, useAffected},
			{[]string{semicolon, "GET DIAGNOSTICS @n = ROW_COUNT"}, useAffected},
			{[]string{"SET SESSION sql_mode = 'NO_BACKSLASH_ESCAPES'", semicolon, `SELECT '\', ROW_COUNT(), ''`}, useAffected},
			{[]string{"CALL {p}(9)", rowCount}, useAffected},
			{[]string{update, pause, rowCount}, useAffected},
			{[]string{update, "INSERT INTO {t} VALUES (9, ROW_COUNT(), 'a;b')"}, useAffected},
			{[]string{update, "CALL {p}(ROW_COUNT() + 9)"}, useAffected},
			{[]string{setTimeout, rowCount}, useAffected},
			{[]string{"PREPARE s FROM 'SELECT ROW_COUNT()'", update, "EXECUTE s"}, ""},
			{[]string{"PREPARE s FROM 'SELECT ROW_COUNT()'", semicolon, "execute S"}, useAffected},
			{[]string{"PREPARE `a` FROM 'SELECT ROW_COUNT()'", "PREPARE `b` FROM 'DO 1'", semicolon, "EXECUTE `a`"}, useAffected},
			{[]string{semicolon, "GET DIAGNOSTICS @n = NUMBER", "GET DIAGNOSTICS @n = ROW_COUNT"}, useAffected},

			{[]string{calculate, semicolon, foundRows}, ""},
			{[]string{pause, calculate, foundRows}, ""},
			{[]string{pause, "CALL {p}(9)", foundRows}, ""},
			{[]string{pause, calculate + "; " + foundRows}, ""},
			{[]string{calculate, pause, foundRows}, onMySQL(useCount)},
			{[]string{calculate, pause, update, "SET @n = 1; select found_rows ()"}, onMySQL(useCount)},
			{[]string{calculate, setTimeout, foundRows}, useCount},
			{[]string{calculate, setTimeout, update, "SHOW WARNINGS", foundRows}, useCount},

			{[]string{warn, "SHOW WARNINGS"}, ""},
			{[]string{warn, "GET DIAGNOSTICS @n = NUMBER", "SELECT @n"}, ""},
			{[]string{warn, pause, "SHOW WARNINGS"}, onMySQL(useStrict)},
			{[]string{warn + ", (9, 1, 'a;b')", "show count(*) warnings"}, onMySQL(useStrict)},
			{[]string{warn + ", (9, 1, 'a;b')", "SELECT @@session.warning_count"}, onMySQL(useStrict)},

			{[]string{"INSERT INTO {t} (n, note) VALUES (1, 'a;b')", pause, setTimeout, "SELECT LAST_INSERT_ID()"}, ""},
		} {
			t.Run(strings.Join(c.program, " THEN "), func(t *testing.T) {
				t.Parallel()
				connector := connectorTo(t, address, "multiStatements=true")
				var keepAlives atomic.Int64
				b := newShop(t, address, hookedConnector{connector, func(_ context.Context, statement string) error {
					if statement == "DO 0" {
						keepAlives.Add(1)
					}
					return nil
				}})
				names := newProgramTable(b)
				run := func(ctx context.Context, tx *sql.Tx, sleep func()) (last string) {
					for _, query := range c.program {
						if query == pause {
							sleep()
							continue
						}
						rows, err := tx.QueryContext(ctx, names.Replace(query), slices.Repeat([]any{1}, strings.Count(query, "?"))...)
						last = describeRows(rows, err, math.MaxInt)
					}
					return last
				}
				resetProgramTable(b, names)
				plain, err := poolOver(t, connector).BeginTx(t.Context(), nil)
				if err != nil {
					t.Fatal(err)
				}
				want := run(t.Context(), plain, func() {})
				if err := plain.Rollback(); err != nil {
					t.Fatal(err)
				}

				resetProgramTable(b, names)
				info := contract.TxInfo{Lease: time.Hour, MaxConsumeTime: time.Hour}
				if slices.Contains(c.program, pause) {
					tier.Require(t, tier.Full)
					info.Lease = shortLease
				}
				var got string
				transact := b.kindsOfTransactions(contract.WithTxInfo(within(t, ample), info))["handler"]
				err = transact(newKey(), func(ctx context.Context, tx *sql.Tx) error {
					got = run(ctx, tx, func() {
						before := keepAlives.Load()
						wait.Until(t, "the keep-alive statement", func() bool { return keepAlives.Load() > before })
					})
					return nil // The handler ignores all errors.
				})
				if keepAlives.Load() > 1 {
					t.Skip("the machine is so busy that the handler has paused twice")
				}
				if (c.remedy == "" && got != want) || !strings.Contains(got, c.remedy) {
					t.Errorf("got %s, want %s", got, cmp.Or(c.remedy, want))
				}
				if wantCommit := c.remedy == "" || c.remedy == useStrict; (err == nil) != wantCommit {
					t.Errorf("got %v, want a commit: %t", err, wantCommit)
				}
			})
		}
	})
}

// newProgramTable creates the table and the procedure of sqlStatements, and returns a replacer for their names.
func newProgramTable(b *shop) *strings.Replacer {
	name := table(b.t, b.db)
	names := strings.NewReplacer("{t}", name, "{p}", name)
	executes(b.t, b.db, "CREATE TABLE %s (id INT AUTO_INCREMENT PRIMARY KEY, n INT NOT NULL, note TEXT)", name)
	executes(b.t, b.db, "%s", names.Replace("CREATE PROCEDURE {p}(k INT) BEGIN SELECT * FROM {t} ORDER BY id;"+
		" INSERT INTO {t} (id, n) VALUES (k, 0); SELECT COUNT(*) FROM {t}; END"))
	b.t.Cleanup(func() { drop(b.t, b.db, "PROCEDURE "+name) })
	return names
}

func resetProgramTable(b *shop, names *strings.Replacer) {
	executes(b.t, b.db, "%s", names.Replace("TRUNCATE {t}")) // This also resets AUTO_INCREMENT.
	executes(b.t, b.db, "%s", names.Replace("INSERT INTO {t} VALUES (1, 1, 'a'), (2, 2, NULL), (3, 3, '')"))
}

func committedRows(b *shop, names *strings.Replacer) string {
	rows, err := b.db.QueryContext(b.t.Context(), names.Replace("SELECT * FROM {t} ORDER BY id"))
	return "committed: " + describeRows(rows, err, math.MaxInt)
}

// runProgram executes the random statements of a seed, and ignores their errors. It returns a line for each statement,
// and sometimes an error that asks for a rollback.
func runProgram(ctx context.Context, tx *sql.Tx, names *strings.Replacer, seed int) (lines []string, failure error) {
	if _, err := tx.ExecContext(ctx, "SET @n = LAST_INSERT_ID(0)"); err != nil {
		return nil, err
	}
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	for range 1 + random.IntN(20) {
		query := names.Replace(sqlStatements[random.IntN(len(sqlStatements))])
		var args []any
		for range strings.Count(query, "?") {
			args = append(args, 1+random.IntN(6))
		}
		lines = append(lines, fmt.Sprint(query, " ", args, ": ", sendRandomly(ctx, tx, random, query, args)))
	}
	if random.IntN(5) == 0 {
		return lines, errHandler
	}
	return lines, nil
}

// sendRandomly sends a statement in one of the ways that database/sql offers, and describes its result.
func sendRandomly(ctx context.Context, tx *sql.Tx, random *rand.Rand, query string, args []any) string {
	exec := func() (sql.Result, error) { return tx.ExecContext(ctx, query, args...) }
	read := func() (*sql.Rows, error) { return tx.QueryContext(ctx, query, args...) }
	if random.IntN(3) == 0 {
		stmt, err := tx.PrepareContext(ctx, query)
		if err != nil {
			return fmt.Sprint("prepare: ", err)
		}
		defer stmt.Close()
		exec = func() (sql.Result, error) { return stmt.ExecContext(ctx, args...) }
		read = func() (*sql.Rows, error) { return stmt.QueryContext(ctx, args...) }
	}
	// On MariaDB, the driver itself can hang in the Exec of a prepared statement that returns rows.
	returnsRows := strings.HasPrefix(query, "SELECT") || strings.HasPrefix(query, "CALL")
	if !strings.Contains(query, "SELECT") && !returnsRows && random.IntN(4) == 0 {
		return sendAndLeaveOpen(tx, random, query, args)
	}
	if returnsRows || random.IntN(4) == 0 {
		rows, err := read()
		return describeRows(rows, err, []int{0, 1, math.MaxInt, math.MaxInt}[random.IntN(4)])
	}
	result, err := exec()
	if err != nil {
		return fmt.Sprint("exec: ", err)
	}
	return fmt.Sprint(fmt.Sprint(result.RowsAffected()), " ", fmt.Sprint(result.LastInsertId()))
}

// sendAndLeaveOpen sends a write as a query, and never closes its empty result. The driver allows that only if the
// statement's context cannot be canceled.
func sendAndLeaveOpen(tx *sql.Tx, random *rand.Rand, query string, args []any) string {
	if random.IntN(2) == 0 {
		return fmt.Sprint("row: ", tx.QueryRow(query, args...).Err())
	}
	_, err := tx.Query(query, args...) //nolint:sqlclosecheck,rowserrcheck // That mistake is under test.
	return fmt.Sprint("query: ", err)
}

// describeRows reads up to limit rows of all result sets, and closes them.
func describeRows(rows *sql.Rows, err error, limit int) string {
	if err != nil {
		return fmt.Sprint("query: ", err)
	}
	var parts []any
	for more := true; more; more = limit > 0 && rows.NextResultSet() {
		columns, err := rows.Columns()
		parts = append(parts, columns, err)
		for ; limit > 0 && rows.Next(); limit-- {
			values := make([]sql.NullString, len(columns))
			targets := make([]any, len(columns))
			for i := range values {
				targets[i] = &values[i]
			}
			parts = append(parts, rows.Scan(targets...), values)
		}
	}
	return fmt.Sprint(append(parts, rows.Err(), rows.Close()))
}
