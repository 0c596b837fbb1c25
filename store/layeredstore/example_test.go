package layeredstore_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/single"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

// The second delivery of a message is answered from memory.
func Example() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "layeredstore-example-")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	index, err := sqlitestore.Open(ctx, filepath.Join(dir, "dedup.db"), sqlitestore.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer index.Close()
	recent, err := memstore.New(memstore.Options{})
	if err != nil {
		log.Fatal(err)
	}
	records, err := layeredstore.New(index, recent, layeredstore.Options{})
	if err != nil {
		log.Fatal(err)
	}

	one, key := single.Of(records), store.Key{Application: "billing", Topic: "orders", ID: "A1001"}
	for range 2 {
		token := store.NewOwner()
		verdict, err := one.Claim(ctx, store.Claim{Key: key, Owner: token, Lease: 30 * time.Second, AttemptRetention: 3 * time.Hour})
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(verdict.State)
		if verdict.State == store.Claimed {
			fmt.Println(one.Complete(ctx, key, token, 24*time.Hour))
		}
	}
	// Output:
	// claimed
	// completed <nil>
	// done
}
