package dedup_test

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func Example() {
	records, err := memstore.New(memstore.Options{})
	if err != nil {
		panic(err)
	}
	guard, err := dedup.New(records, dedup.Options{})
	if err != nil {
		panic(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	go func() { _ = guard.Watch(ctx, "billing") }() // It fails only if the application is empty.

	key := dedup.Key{Application: "billing", Topic: "POST /orders", ID: "order-7"}
	for range 2 { // The client repeats its request.
		outcome, err := guard.Do(ctx, key, dedup.Policy{}, func(context.Context) error {
			fmt.Println("charge order 7")
			return nil
		})
		fmt.Println(outcome, err)
	}
	// Output:
	// charge order 7
	// ran <nil>
	// skipped <nil>
}

func ExampleFingerprintOf() {
	records, err := memstore.New(memstore.Options{})
	if err != nil {
		panic(err)
	}
	guard, err := dedup.New(records, dedup.Options{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		panic(err)
	}
	key := dedup.Key{Application: "billing", Topic: "orders", ID: "order-7"}
	for _, amount := range []string{"10.00", "10.00", "99.00"} {
		d := dedup.Delivery{Key: key, Fingerprint: dedup.FingerprintOf(amount)}
		r := guard.Deliver(context.Background(), d, func(context.Context) error { return nil })
		fmt.Println(amount, r.Outcome, "conflict:", r.Conflict)
	}
	// Output:
	// 10.00 ran conflict: false
	// 10.00 skipped conflict: false
	// 99.00 dead conflict: true
}
