package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// recordTime is how long dedupctl waits at shutdown for the result of a killed command to reach the store.
const recordTime = 5 * time.Second

const defaultGrace = 5 * time.Second

// consumeFlags are the flags of "dedupctl consume".
type consumeFlags struct {
	file, line      string
	steps           []string
	metrics, probes string // addresses
	grace           time.Duration
}

func (t *tool) consume() *cobra.Command {
	var s consumeFlags
	c := newVerb("consume", "Run a command once for each business key",
		func(ctx context.Context, _ []string) error { return t.runConsume(ctx, s) }, "config")
	f := c.Flags()
	f.StringVarP(&s.file, "config", "c", "", "configuration `FILE`")
	f.StringVar(&s.metrics, "metrics", "", "offer metrics for Prometheus at `HOST:PORT`, and the probes too")
	f.StringVar(&s.probes, "probes", "", "offer only /healthz and /readyz at `HOST:PORT`")
	f.StringVar(&s.line, "exec", "", "`COMMAND` for sh -c, run once per message; body on its standard input,\n"+
		"DEDUP_TOPIC, _TAG, _KEY, _MESSAGE_ID, _RECONSUME_TIMES and _ATTEMPT in its environment;\n"+
		"exit code 0: done, 65: dead-letter queue, any other: run again later; after SIGTERM only 199 means done:\n"+
		"  trap \"\" TERM         # a charge that has begun is not interrupted\n"+
		"  charge && exit 199")
	f.StringArrayVar(&s.steps, "step", nil, "`NAME=COMMAND`, repeated, instead of --exec: the commands run in order,\n"+
		"and a retry skips those that have finished; each also gets DEDUP_STEP_KEY, may write a result\n"+
		"to the file $DEDUP_RESULT, and finds earlier results in $DEDUP_RESULTS/NAME")
	f.DurationVar(&s.grace, "kill-after", 0, "how long after SIGTERM a command is killed, at most lease;\n"+
		"0: after 5s, or after lease if that is shorter")
	return c
}

func (t *tool) runConsume(ctx context.Context, s consumeFlags) error {
	// The output of the user's commands passes unchanged, and the logger quotes its values itself.
	t.stdout = unescaped(t.stdout)
	t.stderr = unescaped(t.stderr)
	if s.grace < 0 {
		return usageError("consume: --kill-after is below zero, want a duration such as 5s")
	}
	if (s.line == "") == (len(s.steps) == 0) {
		return usageError("consume: want either --exec COMMAND or --step NAME=COMMAND")
	}
	steps, err := parseSteps(s.steps)
	if err != nil {
		return err
	}
	c, err := t.loadConfig(s.file)
	if err != nil {
		return err
	}
	if s.grace, err = graceFor(c, s.grace); err != nil {
		return err
	}
	if _, err := checkConsumer(c); err != nil {
		return err
	}
	cmd, err := newCommand(s.line, s.grace, t)
	if err != nil {
		return err
	}
	cmd.steps = steps
	stopMetrics, err := t.serveMetrics(ctx, c, s.metrics)
	if err != nil {
		return err
	}
	if s.probes == s.metrics {
		s.probes = "" // the server of the metrics answers them
	}
	stopProbes, err := t.serveProbes(ctx, s.probes)
	if err != nil {
		return errors.Join(err, stopMetrics())
	}
	err = errors.Join(t.serve(ctx, c, cmd), stopMetrics(), stopProbes())
	if errors.Is(err, context.Canceled) && ctx.Err() != nil {
		return nil // a signal during the start is not a failure
	}
	return err
}

// graceFor returns the time between SIGTERM and SIGKILL for a command: the value of --kill-after, or a default if
// that is 0. The time must not exceed any lease, because after that a duplicate could run beside the command.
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
			return 0, usageError(fmt.Sprintf("consume: topics[%d].max_consume_time (%v) must be above lease (%v): "+
				"a duplicate would run while the command still ends after SIGTERM", i, p.MaxConsumeTime, p.Lease))
		case grace > p.Lease:
			return 0, usageError(fmt.Sprintf("consume: --kill-after (%v) must not be above topics[%d].lease (%v): a duplicate "+
				"would run while the command still ends after SIGTERM", grace, i, p.Lease))
		}
	}
	return grace, nil
}

// serve opens the store and consumes until ctx ends, then waits for the running commands.
func (t *tool) serve(ctx context.Context, c config.Config, cmd *command) (err error) {
	records, closeRecords, err := open.Store(ctx, c)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeRecords()) }()
	if c.UsesKafka() {
		return t.serveKafka(ctx, c, records, cmd)
	}
	counts := newCounter()
	l, err := open.Listener(c, records, open.Options{Decompress: decompress, Guard: t.guardOptions(counts)})
	if err != nil {
		return err
	}
	return t.runListener(ctx, c, l, counts, cmd.runner.Grace, func() error {
		return open.Run(ctx, c, l, func(ctx context.Context, m *primitive.MessageExt) error {
			counts.begin()
			return cmd.handle(ctx, message{m.MsgId, int(m.ReconsumeTimes), m.Body})
		})
	})
}

// anyListener is what the listeners of RocketMQ and Kafka have in common.
type anyListener interface {
	store.Gauger
	Ready() <-chan struct{}
	Probes() http.Handler
	Stats() dedup.Stats
}

// runListener calls run, and logs when consuming stops. If commands had to be killed at shutdown, it
// waits until their claims are released, so that other consumers can take over at once.
func (t *tool) runListener(
	ctx context.Context, c config.Config, l anyListener, counts *counter, grace time.Duration, run func() error,
) error {
	if t.metrics != nil {
		if err := t.metrics.Gauges(l); err != nil {
			t.log.Error("dedupctl: " + err.Error())
		}
	}
	t.probes.Store(new(l.Probes()))
	counts.began = time.Now()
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
		t.log.Info("dedupctl: draining", "limit", c.DrainTimeout)
		err = <-ended
	case err = <-ended:
	}
	if errors.Is(err, dedup.ErrDraining) {
		ending, cancel := context.WithTimeout(context.Background(), grace+recordTime)
		defer cancel()
		counts.wait(ending)
	}
	summary := append(counts.summary(), "duplicates", l.Stats().Duplicates)
	logger(t.stderr, c.Log.Format, slog.LevelInfo).Info("dedupctl: stopped", summary...) // at any log.level
	return err
}
