package memstore_test

import (
	"context"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/single"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// Two deliveries of one message: the second is refused while the first runs,
// and skipped once it is done.
func Example() {
	s, err := memstore.New(memstore.Options{})
	if err != nil {
		fmt.Println(err)
		return
	}
	one, ctx := single.Of(s), context.Background()
	key := store.Key{Application: "billing", Topic: "orders", Tag: "paid", ID: "A1001"}
	deliver := func(t store.Owner) {
		v, err := one.Claim(ctx, store.Claim{Key: key, Owner: t, Lease: 30 * time.Second, AttemptRetention: 3 * time.Hour})
		if err != nil {
			fmt.Println("deliver again:", err)
			return
		}
		fmt.Println(v.State)
	}

	first := store.NewOwner()
	deliver(first)
	deliver(store.NewOwner())
	fmt.Println(one.Complete(ctx, key, first, 24*time.Hour))
	deliver(store.NewOwner())
	// Output:
	// claimed
	// busy
	// completed <nil>
	// done
}
