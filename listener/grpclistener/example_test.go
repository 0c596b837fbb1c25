package grpclistener_test

import (
	"context"
	"fmt"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/grpclistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func Example() {
	records, err := memstore.New(memstore.Options{}) // use redisstore or mysqlstore in production
	if err != nil {
		panic(err)
	}
	l, err := grpclistener.New("billing", records, grpclistener.Options{Key: key.JSON("order.no")})
	if err != nil {
		panic(err)
	}
	err = l.Subscribe("orders", "created || paid", func(_ context.Context, m *grpclistener.Message) error {
		fmt.Printf("charging %s\n", m.Body)
		return nil
	})
	if err != nil {
		panic(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	stop() // a real consumer waits for SIGTERM
	fmt.Println(l.Run(ctx, grpclistener.Server{Endpoint: "127.0.0.1:8081"}))
	// Output: <nil>
}
