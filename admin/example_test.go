package admin_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func Example() {
	ctx := context.Background()
	records, _ := memstore.New(memstore.Options{})
	a, _ := admin.New(records, admin.Options{})

	e, _ := a.Get(ctx, key("A42"))
	fmt.Println("The next delivery", e.Status.NextDelivery())
	change := admin.Change{Action: admin.MarkDone, Who: "ann", Reason: "charged by hand"}
	_ = a.Apply(ctx, change, []admin.Entry{e}, func(admin.Result) {})
	e, _ = a.Get(ctx, key("A42"))
	fmt.Println("The next delivery", e.Status.NextDelivery())
	// Output:
	// The next delivery will run
	// The next delivery will be skipped
}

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

func ExampleAdmin_Pause() {
	ctx := context.Background()
	a, err := admin.New(storeOfGroup("billing"), admin.Options{Application: "billing", Group: "billing"})
	check(err)

	_, err = a.Pause(ctx, admin.Change{Who: "ann", Reason: "the bank is down"}, "orders", 2*time.Hour)
	check(err) // It wraps admin.ErrNotObeyed if an instance has not paused.
	paused, err := a.Pauses(ctx)
	check(err)
	for _, p := range paused {
		fmt.Println(p.By, "has paused", p.Topic, "because", p.Reason)
	}
	_, err = a.Resume(ctx, admin.Change{Who: "ann"}, "orders")
	check(err)
	// Output: ann has paused orders because the bank is down
}

// storeOfGroup stands in for the store of a consumer group that reads the topic orders.
func storeOfGroup(group string) store.Store {
	records, err := memstore.New(memstore.Options{})
	check(err)
	topics := map[string]status.Values{"orders": {status.PauseLimit: "11h"}}
	saved := status.Settings{Group: group, Application: group, Topics: topics}
	check(records.PutMetadata(context.Background(), saved.Metadata(time.Hour)))
	return records
}

func key(id string) store.Key { return store.Key{Application: "billing", Topic: "orders", ID: id} }

// storeWithOrders stands in for your consumers' store. In it, order-1 has succeeded and order-2 has failed.
func storeWithOrders() store.Store {
	records, err := memstore.New(memstore.Options{})
	check(err)
	guard, err := dedup.New(records, dedup.Options{Logger: slog.New(slog.DiscardHandler)})
	check(err)
	for id, result := range map[string]error{"order-1": nil, "order-2": errors.New("the bank is down")} {
		guard.Do(context.Background(), key(id), dedup.Policy{}, func(context.Context) error { return result })
	}
	return records
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
