package openkafka_test

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/openkafka"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func charge(context.Context, *kgo.Record) error { return nil }

func Example() {
	ctx := context.Background()
	run := func() {
		c, err := config.Load("consumer.yaml")
		check(err)
		records, closeRecords, err := open.Store(ctx, c)
		check(err)
		defer closeRecords()
		l, kafka, err := openkafka.Listener(c, records, openkafka.Options{})
		check(err)
		check(l.Subscribe("orders", charge))
		check(l.Run(ctx, kafka...))
	}
	_ = run
}
