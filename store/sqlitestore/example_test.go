package sqlitestore_test

import (
	"context"
	"log"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

// Your program also needs the driver: import _ "modernc.org/sqlite". The folder test/sqlite has examples that run.
func ExampleOpen() {
	records, err := sqlitestore.Open(context.Background(), "dedup.db", sqlitestore.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer records.Close()
	if _, err := dedup.New(records, dedup.Options{}); err != nil { // or give the store to a listener
		log.Fatal(err)
	}
}
