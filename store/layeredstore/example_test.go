package layeredstore_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// The second delivery of a message is answered from memory.
func Example() {
	ctx := context.Background()
	index := openDatabase() // Use a store of mysqlstore, pgstore or sqlitestore.
	recent, err := memstore.New(memstore.Options{})
	if err != nil {
		log.Fatal(err)
	}
	records, err := layeredstore.New(index, recent, layeredstore.Options{})
	if err != nil {
		log.Fatal(err)
	}

	key := store.Key{Application: "billing", Topic: "orders", ID: "A1001"}
	for range 2 {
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
	}
	// Output:
	// claimed
	// completed <nil>
	// done
}
