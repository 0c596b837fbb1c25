package docs_test

import (
	"context"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
)

// configured has its own file, because the page shows the imports that it needs.
func configured(ctx context.Context, charge configuredHandler) {
	open.LogTo(nil)
	cfg, err := config.Load("consumer.yaml")
	check(err)
	records, closeRecords, err := open.Store(ctx, cfg)
	check(err)
	l, err := open.Listener(cfg, records, open.Options{})
	check(err)
	check(open.Run(ctx, cfg, l, charge))
	check(closeRecords())
}
