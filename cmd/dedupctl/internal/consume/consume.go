// Package consume has the commands of dedupctl that run a consumer or try one out: consume, produce, dev-broker,
// config validate and config test-key.
package consume

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/broker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/openkafka"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/metrics/prommetrics"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// recordTime is how long dedupctl waits at shutdown for the result of a killed command to reach the store.
const recordTime = 5 * time.Second

const defaultGrace = 5 * time.Second

// consumeCommand is "dedupctl consume".
type consumeCommand struct {
	*cli.Tool
	file, line                    string
	steps                         []string
	metricsAddress, probesAddress string
	grace                         time.Duration

	metrics *prommetrics.Observer        // nil without --metrics
	probes  atomic.Pointer[http.Handler] // nil until the listener is created
}

// NewConsumeCommand returns "dedupctl consume".
func NewConsumeCommand(t *cli.Tool) *cobra.Command {
	o := &consumeCommand{Tool: t}
	c := cli.NewVerb("consume", "Run a command once for each business key", o.run, "config")
	f := c.Flags()
	f.StringVarP(&o.file, "config", "c", "", "configuration `FILE`")
	f.StringVar(&o.metricsAddress, "metrics", "", "serve Prometheus metrics and the health probes at `HOST:PORT`")
	f.StringVar(&o.probesAddress, "probes", "", "serve only /healthz and /readyz at `HOST:PORT`")
	f.StringVar(&o.line, "exec", "", "`COMMAND` for sh -c, run once per message; body on its standard input,\n"+
		"DEDUP_TOPIC, _TAG, _KEY, _MESSAGE_ID, _RECONSUME_TIMES and _ATTEMPT in its environment;\n"+
		"exit code 0: done, 65: dead-letter queue, any other: run again later; after SIGTERM only 199 means done:\n"+
		"  trap \"\" TERM         # a charge that has started is not interrupted\n"+
		"  charge && exit 199")
	f.StringArrayVar(&o.steps, "step", nil, "`NAME=COMMAND`, repeated, instead of --exec: the commands run in order,\n"+
		"and a retry skips the ones that finished; each also gets DEDUP_STEP_KEY, may write a result\n"+
		"to the file $DEDUP_RESULT, and finds earlier results in $DEDUP_RESULTS/NAME")
	f.DurationVar(&o.grace, "kill-after", 0, "how long to wait after SIGTERM before killing a command, at most lease;\n"+
		"0: after 5s, or after lease if that is shorter")
	return c
}

func (o *consumeCommand) run(ctx context.Context, _ []string) error {
	// The output of the user's commands passes unchanged, and the logger quotes its values itself.
	o.Stdout = cli.Unescaped(o.Stdout)
	o.Stderr = cli.Unescaped(o.Stderr)
	if o.grace < 0 {
		return cli.UsageError("consume: --kill-after must not be negative")
	}
	if (o.line == "") == (len(o.steps) == 0) {
		return cli.UsageError("consume: exactly one of --exec COMMAND and --step NAME=COMMAND is required")
	}
	steps, err := parseSteps(o.steps)
	if err != nil {
		return err
	}
	c, err := o.LoadConfig(o.file)
	if err != nil {
		return err
	}
	for _, t := range c.Topics {
		if err := checkNoFunction("consume", t); err != nil {
			return err
		}
	}
	if o.grace, err = graceFor(c, o.grace); err != nil {
		return err
	}
	if _, err := checkConsumer(c); err != nil {
		return err
	}
	h, err := newExecHandler(o.line, o.grace, o.Tool)
	if err != nil {
		return err
	}
	h.steps = steps
	stopMetrics, err := o.serveMetrics(ctx, c)
	if err != nil {
		return err
	}
	if o.probesAddress == o.metricsAddress {
		o.probesAddress = "" // the metrics server also serves the probes
	}
	stopProbes, err := o.serveProbes(ctx)
	if err != nil {
		return errors.Join(err, stopMetrics())
	}
	err = errors.Join(o.serve(ctx, c, h), stopMetrics(), stopProbes())
	if errors.Is(err, context.Canceled) && ctx.Err() != nil {
		return nil // a signal during startup is not a failure
	}
	return err
}

// checkNoFunction returns an error if a command cannot compute the keys or the fingerprints of a topic.
func checkNoFunction(command string, t config.Topic) error {
	setting := "key"
	switch {
	case t.Key == keyexpr.Custom:
	case t.Fingerprint == keyexpr.Custom:
		setting = "fingerprint"
	default:
		return nil
	}
	return cli.UsageError(fmt.Sprintf("%s: topic %s has %s: custom, a Go function that only your service has; "+
		"use your service, or an expression such as json:PATH", command, t.Name, setting))
}

// graceFor returns the time between SIGTERM and SIGKILL for a command: the value of --kill-after, or a default if that
// is 0. The time must not exceed any lease, because after that a duplicate could run concurrently with the command.
func graceFor(c config.Config, asked time.Duration) (time.Duration, error) {
	grace := asked
	if asked == 0 {
		grace = defaultGrace
		for _, t := range c.Topics {
			grace = min(grace, c.PolicyOf(t).Lease)
		}
	}
	for i, t := range c.Topics {
		switch p := c.PolicyOf(t); {
		case p.MaxConsumeTime <= p.Lease:
			return 0, cli.UsageError(fmt.Sprintf("consume: topics[%d].max_consume_time (%v) must be longer than "+
				"lease (%v), or a duplicate could run while the command is still shutting down", i, p.MaxConsumeTime, p.Lease))
		case grace > p.Lease:
			return 0, cli.UsageError(fmt.Sprintf("consume: --kill-after (%v) must not exceed topics[%d].lease (%v), or a "+
				"duplicate could run while the command is still shutting down", grace, i, p.Lease))
		}
	}
	return grace, nil
}

// serve opens the store and consumes until ctx is done, then waits for the running commands.
func (o *consumeCommand) serve(ctx context.Context, c config.Config, h *execHandler) (err error) {
	records, closeRecords, err := open.Store(ctx, c)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeRecords()) }()
	if c.UsesKafka() {
		return o.serveKafka(ctx, c, records, h)
	}
	counts := newCounter()
	l, err := open.Listener(c, records, open.Options{Decompress: broker.Decompress, Guard: o.guardOptions(counts)})
	if err != nil {
		return err
	}
	return o.runListener(ctx, c, l, counts, func() error {
		return open.Run(ctx, c, l, func(ctx context.Context, m *primitive.MessageExt) error {
			counts.start()
			return h.handle(ctx, message{m.MsgId, int(m.ReconsumeTimes), m.Body})
		})
	})
}

// serveKafka consumes from Kafka until ctx is done, then waits for the running commands.
func (o *consumeCommand) serveKafka(ctx context.Context, c config.Config, records store.Store, h *execHandler) error {
	counts := newCounter()
	l, kafka, err := kafkaConsumer(c, records, o.guardOptions(counts), func(ctx context.Context, r *kgo.Record) error {
		counts.start()
		return h.handle(ctx, message{id: fmt.Sprintf("%d@%d", r.Partition, r.Offset), body: r.Value})
	})
	if err != nil {
		return err
	}
	return o.runListener(ctx, c, l, counts, func() error { return l.Run(ctx, kafka...) })
}

// anyListener is what the listeners of RocketMQ and Kafka have in common.
type anyListener interface {
	store.Gauger
	Ready() <-chan struct{}
	Probes() http.Handler
	Stats() dedup.Stats
}

// runListener calls run, and logs when consuming stops. If commands had to be killed at shutdown, it waits until their
// claims are released, so that other consumers can take over immediately.
func (o *consumeCommand) runListener(
	ctx context.Context, c config.Config, l anyListener, counts *counter, run func() error,
) error {
	if o.metrics != nil {
		if err := o.metrics.Gauges(l); err != nil {
			o.Log.Error("dedupctl: " + err.Error())
		}
	}
	o.probes.Store(new(l.Probes()))
	counts.started = time.Now()
	ended := make(chan error, 1)
	go func() { ended <- run() }()
	select {
	case <-l.Ready():
	case err := <-ended:
		return err
	}
	var err error
	select {
	case <-ctx.Done():
		o.Log.Info("dedupctl: draining", "limit", c.DrainTimeout)
		err = <-ended
	case err = <-ended:
	}
	if errors.Is(err, dedup.ErrDraining) {
		ending, cancel := context.WithTimeout(context.Background(), o.grace+recordTime)
		defer cancel()
		counts.wait(ending)
	}
	summary := append(counts.summary(), "duplicates", l.Stats().Duplicates)
	cli.NewLogger(o.Stderr, c.Log.Format, slog.LevelInfo).Info("dedupctl: stopped", summary...) // at any log.level
	return err
}

// kafkaConsumer returns a listener that is subscribed to the configured topics, and the client options for its Run. It
// does not connect to any server.
func kafkaConsumer(
	c config.Config, records store.Store, guard dedup.Options, h kafkalistener.Handler,
) (*kafkalistener.Listener, []kgo.Opt, error) {
	l, kafka, err := openkafka.Listener(c, records, openkafka.Options{Guard: guard})
	if err != nil {
		return nil, nil, err
	}
	for _, topic := range c.Topics {
		if err := l.Subscribe(topic.Name, h); err != nil {
			return nil, nil, err
		}
	}
	return l, kafka, kgo.ValidateOpts(append(kafka, kgo.ConsumerGroup(c.Kafka.Group))...)
}
