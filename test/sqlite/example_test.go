package sqlite_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	_ "modernc.org/sqlite"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

// What is done stays done when the process starts again.
func Example() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "sqlitestore-example-")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	key := store.Key{Application: "shipping", Topic: "orders", Tag: "paid", ID: "order-17"}

	for range 2 { // two lives of one process
		records, err := sqlitestore.Open(ctx, filepath.Join(dir, "dedup.db"), sqlitestore.Options{})
		if err != nil {
			log.Fatal(err)
		}
		owner := store.NewOwner()
		claims := []store.Claim{{Key: key, Owner: owner, Lease: 30 * time.Second, AttemptRetention: 3 * time.Hour}}
		records.Claim(ctx, claims)
		if err := claims[0].Err; err != nil {
			log.Fatal(err)
		}
		fmt.Println(claims[0].Result.State)
		if claims[0].Result.State == store.Claimed {
			settlements := []store.Settlement{{Key: key, Owner: owner, End: store.Complete, Retention: 24 * time.Hour}}
			records.Settle(ctx, settlements)
			fmt.Println(settlements[0].Result, settlements[0].Err)
		}
		if err := records.Close(); err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// claimed
	// completed <nil>
	// done
}

// The order is inserted once, although its handler fails afterwards and runs again.
func Example_stepTx() {
	check := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "sqlitestore-example-")
	check(err)
	defer os.RemoveAll(dir)
	db, err := sql.Open("sqlite", filepath.Join(dir, "shop.db"))
	check(err)
	defer db.Close()
	_, err = db.Exec("CREATE TABLE orders (no TEXT)")
	check(err)
	records, err := sqlitestore.New(ctx, db, sqlitestore.Options{})
	check(err)
	guard, err := dedup.New(records, dedup.Options{
		Logger:      slog.New(slog.DiscardHandler),
		CallTimeout: time.Minute, // for a slow test machine
	})
	check(err)

	const no = "A42"
	order := store.Key{Application: "shop", Topic: "orders", ID: no}
	for _, mailErr := range []error{errors.New("the mail server is down"), nil} {
		fmt.Println(guard.Do(ctx, order, dedup.Policy{Lease: 5 * time.Minute}, func(ctx context.Context) error {
			id, err := dedup.StepTx(ctx, "insert-order", func(ctx context.Context, tx *sql.Tx) (int64, error) {
				result, err := tx.ExecContext(ctx, "INSERT INTO orders (no) VALUES (?)", no)
				if err != nil {
					return 0, err
				}
				return result.LastInsertId()
			})
			if err != nil {
				return err
			}
			fmt.Println("confirm row", id)
			return mailErr
		}))
	}
	// Output:
	// confirm row 1
	// failed the mail server is down
	// confirm row 1
	// ran <nil>
}
