package bitmapfilter_test

import (
	"fmt"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter/bitmapfilter"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func ExampleNew() {
	index, err := memstore.New(memstore.Options{}) // A consumer uses mysqlstore, pgstore or sqlitestore.
	if err != nil {
		panic(err)
	}
	orders, err := bitmapfilter.New(index, 10_000_000, filter.ManagerOptions{})
	if err != nil {
		panic(err)
	}
	// A consumer calls orders.Run and passes orders to layeredstore, which calls Seen.
	for _, id := range []string{"30000", "30001", "30000"} {
		fmt.Println(id, orders.Seen(store.Key{Application: "billing", Topic: "orders", ID: id}))
	}
	// Output:
	// 30000 false
	// 30001 false
	// 30000 true
}
