package consume

import (
	"context"
	"fmt"
	"math"
	"net"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
)

// NewDevBrokerCommand returns "dedupctl dev-broker".
func NewDevBrokerCommand(t *cli.Tool) *cobra.Command {
	var port int
	c := cli.NewVerb("dev-broker", "Run a local stand-in for RocketMQ to try out the library",
		func(ctx context.Context, _ []string) error { return runDevBroker(ctx, t, port) })
	c.Long = c.Short + ".\n" +
		"It is a name server and a broker with RocketMQ's default retry delays. It listens on 127.0.0.1 only,\n" +
		"does not check credentials, and loses all topics and messages when it stops."
	c.Flags().IntVar(&port, "port", 9876, "`PORT` on 127.0.0.1; 0 picks a free port")
	return c
}

func runDevBroker(ctx context.Context, t *cli.Tool, port int) error {
	if port < 0 || port > math.MaxUint16 {
		return cli.UsageError(fmt.Sprintf("dev-broker: --port is %d, but must be between 0 and %d", port, math.MaxUint16))
	}
	// macOS and Windows let us listen on 127.0.0.1 while another server has the same port on all addresses. We would
	// then get that server's local clients.
	if other, err := net.DialTimeout("tcp4", fmt.Sprintf("127.0.0.1:%d", port), time.Second); err == nil {
		_ = other.Close() // nothing was sent
		return fmt.Errorf("dev-broker: port %d is already in use, perhaps by RocketMQ or another dev-broker: stop that "+
			"program, or choose another port with --port", port)
	}
	// The broker uses RocketMQ's default retry delays, because a listener expects them unless configured otherwise.
	b, err := rmqtest.New(rmqtest.Options{Port: port, DelayLevels: settings.RocketMQDelayLevels()})
	if err != nil {
		return fmt.Errorf("dev-broker: choose another port with --port: %w", err)
	}
	defer b.Close()
	fmt.Fprintf(t.Stderr, "dedupctl: the broker is at %s; all messages are lost when you stop it with Ctrl-C\n",
		b.NameServer())
	<-ctx.Done()
	return nil
}
