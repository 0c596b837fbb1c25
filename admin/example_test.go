package admin_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func ExampleAdmin_Find() {
	a, err := admin.New(storeWithOrders(), admin.Options{Application: "billing"})
	check(err)

	found, err := a.Find(context.Background(), "orders", "order-1")
	check(err)
	for _, e := range found {
		fmt.Println(e.Key, "is", e.Status)
	}
	// Output: billing:orders::order-1 is done
}

func ExampleAdmin_List() {
	a, err := admin.New(storeWithOrders(), admin.Options{Application: "billing"})
	check(err)

	for e, err := range a.List(context.Background(), admin.Selection{Status: admin.Retrying}) {
		check(err)
		fmt.Println(e.Key.ID, "is", e.Status)
	}
	// Output: order-2 is retrying
}

// storeWithOrders stands in for your consumers' store. In it, order-1 has succeeded and order-2 has failed.
func storeWithOrders() store.Store {
	records, err := memstore.New(memstore.Options{})
	check(err)
	guard, err := dedup.New(records, dedup.Options{Logger: slog.New(slog.DiscardHandler)})
	check(err)
	for id, result := range map[string]error{"order-1": nil, "order-2": errors.New("the bank is down")} {
		k := store.Key{Application: "billing", Topic: "orders", ID: id}
		guard.Do(context.Background(), k, dedup.Policy{}, func(context.Context) error { return result })
	}
	return records
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
