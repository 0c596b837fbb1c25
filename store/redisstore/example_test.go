package redisstore_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// The client that a service already has is enough. New connects to nothing.
func ExampleNew() {
	client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:6379"})
	defer client.Close()
	_, err := redisstore.New(client, redisstore.Options{Prefix: "orders:"})
	fmt.Println(err)
	// Output: <nil>
}

// Consumers in Java and in Go share one record per message.
func ExampleNewJavaCompatible() {
	client := redis.NewClient(redisstore.ClientOptions("127.0.0.1:6379"))
	defer client.Close()
	records, err := redisstore.NewJavaCompatible(client, redisstore.Options{})
	if err != nil {
		log.Fatal(err)
	}
	// The application is the name that the original is given: by custom, the consumer group.
	key := store.Key{Application: "order-consumer", Topic: "TopicOrder", Tag: "TagA", ID: "A1001"}
	claims := []store.Claim{{Key: key, Owner: store.NewOwner(), Lease: 30 * time.Second, AttemptRetention: 3 * time.Hour}}
	records.Claim(context.Background(), claims)
	if c := claims[0]; c.Err != nil || c.Result.State != store.Claimed {
		log.Fatal("the original has it, or has done it: ", c.Result, c.Err)
	}
	// Redis now has MSGDEDUP:order-consumer:TopicOrder:TagA:A1001 = CONSUMING.
}

// A server that would lose records is found before the first message.
func ExampleStore_Check() {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	client := redis.NewClient(redisstore.ClientOptions("127.0.0.1:6379"))
	defer client.Close()
	records, err := redisstore.New(client, redisstore.Options{})
	if err != nil {
		log.Fatal(err)
	}
	if err := records.Check(ctx); err != nil {
		log.Fatal(err)
	}
}

// One key is run by hand. Consumers leave this to package dedup.
func ExampleStore_Claim() {
	ctx := context.Background()
	records, err := redisstore.New(redis.NewClient(redisstore.ClientOptions("127.0.0.1:6379")), redisstore.Options{})
	if err != nil {
		log.Fatal(err)
	}
	key := store.Key{Application: "shipping", Topic: "orders", Tag: "paid", ID: "order-17"}
	claims := []store.Claim{{Key: key, Owner: store.NewOwner(), Lease: 30 * time.Second, AttemptRetention: 3 * time.Hour}}
	records.Claim(ctx, claims)
	if c := claims[0]; c.Err != nil || c.Result.State != store.Claimed {
		log.Fatal("not ours to run: ", c.Result, c.Err)
	}
	fmt.Println("shipped order-17")
	settlements := []store.Settlement{{Key: key, Owner: claims[0].Owner, End: store.Complete, Retention: 24 * time.Hour}}
	records.Settle(ctx, settlements)
	if err := settlements[0].Err; err != nil {
		log.Fatal(err)
	}
}
