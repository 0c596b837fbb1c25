package docs_test

import (
	"context"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/spf13/viper"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// They are compiled and never run.
var _ = []any{configured, handlerForEachTopic, fromViper}

// configuredHandler saves [configured] an import that readers do not need.
type configuredHandler = listener.Handler

func handlerForEachTopic(ctx context.Context, cfg config.Config, l listener.Listener, charge, refund listener.Handler) {
	c, err := open.PushConsumer(cfg, l)
	check(err)
	check(c.Subscribe("orders", consumer.MessageSelector{}, l.Each(charge)))
	check(c.Subscribe("refunds", consumer.MessageSelector{}, l.Each(refund)))
	check(l.Run(ctx))
}

func fromViper() config.Config {
	cfg, err := config.FromViper(viper.GetViper(), "dedup")
	check(err)
	return cfg
}
