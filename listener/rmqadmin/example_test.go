package rmqadmin_test

import (
	"context"
	"fmt"
	"log"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
)

func ExampleCreateTopic() {
	broker, err := rmqtest.New(rmqtest.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer broker.Close()
	nameServers := []string{broker.NameServer()}

	for range 2 { // the second call finds the topic and changes nothing
		fmt.Println(rmqadmin.CreateTopic(context.Background(), "orders", 4, nameServers, rmqadmin.Options{}))
	}
	// Output:
	// <nil>
	// <nil>
}
