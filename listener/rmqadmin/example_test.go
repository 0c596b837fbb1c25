package rmqadmin_test

import (
	"context"
	"errors"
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
		for range 10 { // after a timeout, it is safe to try again
			err = rmqadmin.CreateTopic(context.Background(), "orders", 4, nameServers, rmqadmin.Options{})
			if !errors.Is(err, context.DeadlineExceeded) {
				break
			}
		}
		fmt.Println(err)
	}
	// Output:
	// <nil>
	// <nil>
}
