package anylistener_test

import (
	"context"
	"fmt"
	"log"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// A service starts the listener before its client, and closes it before the client and the store.
func ExampleListener_Start() {
	ctx := context.Background()
	records, err := memstore.New(memstore.Options{})
	if err != nil {
		log.Fatal(err)
	}
	saveDeadLetter := func(context.Context, anylistener.Message, error) error { return nil } // Yours must save it.
	l, err := anylistener.New("billing", records, saveDeadLetter, anylistener.Options{Key: key.JSON("no")})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("start:", l.Start(ctx, nil))
	for range 2 { // your client's callback
		m := anylistener.Message{Topic: "orders", Body: []byte(`{"no":"A1"}`)}
		err := l.Handle(ctx, m, func(context.Context) error {
			fmt.Println("charging A1")
			return nil
		})
		fmt.Println("acknowledge:", err == nil)
	}
	fmt.Println("close:", l.Close())
	// Output:
	// start: <nil>
	// charging A1
	// acknowledge: true
	// acknowledge: true
	// close: <nil>
}
