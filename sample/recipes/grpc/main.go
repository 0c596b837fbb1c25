// Command grpc charges every order once and stores its records in Redis, like sample/consumer. Use it if your service
// connects to RocketMQ 5 through a proxy's gRPC port.
package main

import (
	"context"
	"log"
	"os/signal"
	"syscall"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/grpclistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

func charge(ctx context.Context, m *grpclistener.Message) error {
	log.Printf("charging %s", m.Body)
	return nil // An error triggers a retry; dedup.Permanent(err) stops retrying.
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	records, err := redisstore.New(redis.NewClient(&redis.Options{Addr: "127.0.0.1:6379"}), redisstore.Options{})
	check(err)
	l, err := grpclistener.New("billing", records, grpclistener.Options{Key: key.JSON("order.no")})
	check(err)
	check(l.Subscribe("orders", "*", charge))
	check(l.Run(ctx, grpclistener.Server{Endpoint: "127.0.0.1:8081"})) // The proxy needs a trusted certificate.
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
