package consume

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/broker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/saved"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/storeadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// NewValidateCommand returns "dedupctl config validate".
func NewValidateCommand(t *cli.Tool) *cobra.Command {
	return cli.NewVerb("validate FILE", "List everything that is wrong with a configuration",
		func(_ context.Context, args []string) error { return runValidate(t, args) })
}

func runValidate(t *cli.Tool, args []string) error {
	if len(args) != 1 {
		return cli.UsageError("config validate: exactly one FILE is required")
	}
	c, err := config.Load(args[0])
	if err != nil {
		return err
	}
	if _, err := graceFor(c, 0); err != nil {
		return err
	}
	open.LogTo(slog.New(slog.DiscardHandler)) // the clients' logs would only repeat the returned error
	warnings, err := checkConsumer(c)
	if err != nil {
		return err
	}
	for _, w := range warnings {
		fmt.Fprintln(t.Stderr, "warning: "+w.Error())
	}
	_, err = fmt.Fprintln(t.Stdout, "ok")
	return err
}

// checkConsumer finds the settings that the stores, the listeners and the clients reject before they contact a server.
func checkConsumer(c config.Config) (warnings config.Problems, err error) {
	c, _ = saved.ReplaceCustom(c) // No key is computed here.
	problems, warnings := broker.CheckListener(c)
	problems = append(problems, storeadmin.Validate(c)...)
	if len(problems) > 0 {
		return nil, problems
	}
	return append(c.Warnings(), warnings...), checkClient(c)
}

// checkClient builds the broker's client for a listener on an in-memory store, without starting it.
func checkClient(c config.Config) error {
	records, err := memstore.New(memstore.Options{})
	if err != nil {
		return err
	}
	guard := dedup.Options{Logger: slog.New(slog.DiscardHandler)}
	if c.UsesKafka() {
		_, _, err = kafkaConsumer(c, records, guard, func(context.Context, *kgo.Record) error { return nil })
	} else {
		// Use a dummy address and instance name: the client resolves host names immediately, and remembers the name servers
		// of an instance name until the process ends.
		c.RocketMQ.NameServers = []string{"127.0.0.1:9876"}
		c.RocketMQ.InstanceName = ""
		err = checkPushConsumer(c, records, guard)
	}
	if err != nil {
		return cli.UsageError(err.Error())
	}
	return nil
}

// checkPushConsumer builds the RocketMQ listener and client, without connecting, to see if they accept the settings.
func checkPushConsumer(c config.Config, records store.Store, guard dedup.Options) error {
	l, err := open.Listener(c, records, open.Options{Guard: guard})
	if err != nil {
		return err
	}
	p, err := open.PushConsumer(c, l)
	if err != nil {
		return err
	}
	callback := l.Each(func(context.Context, *primitive.MessageExt) error { return nil })
	for _, t := range c.Topics {
		if err := p.Subscribe(t.Name, listener.Tags(t.Tags), callback); err != nil {
			return err
		}
	}
	return nil
}
