package e2e

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

// onSQLite returns a fixture whose records are in a new SQLite database, and that database.
func onSQLite(t *testing.T) (*fixture, *sql.DB) {
	t.Helper()
	db, err := sql.Open("sqlite", "file:"+filepath.ToSlash(t.TempDir())+"/orders.db?_pragma=busy_timeout(5000)")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	records, err := sqlitestore.New(t.Context(), db, sqlitestore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { records.Close() })
	return newFixture(t, records, listener.Options{}), db
}

func TestAnOrderIsSavedExactlyIfItsRecordIs(t *testing.T) {
	r, db := onSQLite(t)
	if _, err := db.Exec("CREATE TABLE orders (body BLOB NOT NULL)"); err != nil { // No index keeps duplicates out.
		t.Fatal(err)
	}
	failOnce := failingFirst(1)
	cb := r.Tx(func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES (?)", m.Body)
		return errors.Join(err, failOnce(ctx, m))
	})
	for i, wantRows := range []int{0, 1, 1} { // a failure, its retry and a duplicate
		result, _ := consume(t, cb, orders("7")...)
		var rows int
		err := db.QueryRow("SELECT COUNT(*) FROM orders").Scan(&rows)
		if err != nil || rows != wantRows || (result == success) != (wantRows == 1) {
			t.Errorf("delivery %d: got the result %v, %d orders, %v; want %d orders", i+1, result, rows, err, wantRows)
		}
	}
}

func TestRetryAfterInATransaction(t *testing.T) {
	r, _ := onSQLite(t)
	cb := r.Tx(func(context.Context, *sql.Tx, *primitive.MessageExt) error {
		return dedup.RetryAfter(errBoom, time.Minute)
	})
	want(t, cb, retry, 5, orders("1")...)
}
