package sqlitestore_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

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
