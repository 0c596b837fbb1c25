package dedup_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// deliverUntilDone calls a handler as a broker does: again after each failure. With a listener, use its handler's
// context in the same way.
func deliverUntilDone(records store.Store, handler func(context.Context) error) {
	guard := must(dedup.New(records, dedup.Options{Logger: slog.New(slog.DiscardHandler)}))
	order := store.Key{Application: "shop", Topic: "orders", ID: "A42"}
	for range 3 {
		_, err := guard.Do(context.Background(), order, dedup.Policy{}, handler)
		if err == nil {
			return
		}
		fmt.Println("failed:", err)
	}
}

func ExampleStep() {
	databaseDown := true
	lockStock := func(context.Context) (string, error) {
		fmt.Println("lock the stock")
		return "lock-1", nil
	}
	insertOrder := func(_ context.Context, lock string) error {
		if databaseDown {
			databaseDown = false
			return errors.New("the database is down")
		}
		fmt.Println("insert the order with", lock)
		return nil
	}
	deliverUntilDone(must(memstore.New(memstore.Options{})), func(ctx context.Context) error {
		lock, err := dedup.Step(ctx, "lock-stock", lockStock)
		if err != nil {
			return err
		}
		// If this fails, the retry gets the saved lock.
		return insertOrder(ctx, lock)
	})
	// Output:
	// lock the stock
	// failed: the database is down
	// insert the order with lock-1
}

// A rejection is a result of its step, and the compensation is one more step.
func ExampleStep_compensation() {
	say := func(text string, result bool) func(context.Context) (bool, error) {
		return func(context.Context) (bool, error) {
			fmt.Println(text)
			return result, nil
		}
	}
	lockStock := say("lock", true)
	charge := say("the card is declined", false)
	unlockStock := say("unlock", true)
	deliverUntilDone(must(memstore.New(memstore.Options{})), func(ctx context.Context) error {
		if _, err := dedup.Step(ctx, "lock-stock", lockStock); err != nil {
			return err
		}
		paid, err := dedup.Step(ctx, "charge", charge)
		if err == nil && !paid {
			_, err = dedup.Step(ctx, "unlock-stock", unlockStock)
		}
		return err
	})
	// Output:
	// lock
	// the card is declined
	// unlock
}

func ExampleStepOnce() {
	sendMoney := func(context.Context) (string, error) {
		fmt.Println("send the money")
		return "", errors.New("timeout")
	}
	askTheBank := func(context.Context) (string, error) {
		fmt.Println("ask the bank")
		return "transfer-9", nil
	}
	deliverUntilDone(must(memstore.New(memstore.Options{})), func(ctx context.Context) error {
		transfer, err := dedup.StepOnce(ctx, "pay-out", sendMoney)
		if errors.Is(err, dedup.ErrStepUnknown) {
			transfer, err = dedup.Step(ctx, "pay-out", askTheBank)
		}
		fmt.Println(transfer)
		return err
	})
	// Output:
	// send the money
	// ask the bank
	// transfer-9
}

func ExampleStepKey() {
	deliverUntilDone(must(memstore.New(memstore.Options{})), func(ctx context.Context) error {
		_, err := dedup.Step(ctx, "charge", func(ctx context.Context) (int, error) {
			return fmt.Println("Idempotency-Key:", dedup.StepKey(ctx, "charge"))
		})
		return err
	})
	// Output: Idempotency-Key: 285c3692a53869e7abd85e55a13eb92a
}
