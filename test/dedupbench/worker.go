package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime"
	"runtime/pprof"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// workerCommand is the hidden subcommand that runs one built-in consumer in a child process. Its name must not
// change, because the flag -against passes it to dedupbench binaries built from older git revisions.
const workerCommand = "contend"

// runWorker consumes the workload described by the environment variables and prints a JSON report. It leaves
// consumers and connections open, because the process exits next.
func runWorker(ctx context.Context, out, log io.Writer) int {
	s, err := workloadFromEnv(os.LookupEnv)
	if err != nil {
		fmt.Fprintf(log, "dedupbench: %s is not for use by hand: %v\n", workerCommand, err)
		return 2
	}
	listener.LogTo(slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn})))
	r, err := runWorkload(ctx, s)
	if err == nil {
		err = json.NewEncoder(out).Encode(r)
	}
	if err != nil {
		fmt.Fprintln(log, "dedupbench:", err)
		return 1
	}
	return 0
}

// runWorkload starts a consumer, and returns its report when the measurement is over. The consumer is left running.
func runWorkload(ctx context.Context, s workload) (r report, err error) {
	calls := new(roundTrips)
	t := newRecorder(s, func() snapshot {
		var memory runtime.MemStats
		runtime.ReadMemStats(&memory)
		return snapshot{time.Now(), processCPU(), calls.count.Load(), memory.Mallocs}
	})
	cb, l, err := newCallback(ctx, s, calls, t.handle)
	if err != nil {
		return r, err
	}
	if s.Profile != "" {
		file, err := os.Create(s.Profile)
		if err == nil {
			err = pprof.StartCPUProfile(file)
		}
		if err != nil {
			return r, err
		}
		defer pprof.StopCPUProfile()
	}
	stopped := make(chan error, 1)
	go func() { stopped <- consume(ctx, s, l, cb, t) }()
	select {
	case <-t.done:
		return t.report(), nil
	case err := <-stopped:
		return r, fmt.Errorf("consumer: %w", cmp.Or(err, ctx.Err()))
	}
}

// consume runs a push consumer until ctx ends: through the listener's Run, or as a plain client if l is nil.
func consume(ctx context.Context, s workload, l listener.Listener, cb listener.Callback, t *recorder) error {
	c, err := newPushConsumer(s, l)
	if err != nil {
		return err
	}
	if err := pushtest.SubscribeWrapped(c, s.Topic, cb, t.wrap); err != nil {
		return err
	}
	if l != nil {
		return l.Run(ctx)
	}
	if err := c.Start(); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

func newPushConsumer(s workload, l listener.Listener) (rocketmq.PushConsumer, error) {
	options := []consumer.Option{
		consumer.WithNameServer([]string{s.NameServer}), consumer.WithGroupName(s.Group),
		consumer.WithConsumeMessageBatchMaxSize(s.Batch), consumer.WithConsumerOrder(s.Orderly),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
		consumer.WithPullBatchSize(int32(max(32, s.Batch))), consumer.WithConsumeGoroutineNums(s.Callbacks),
	}
	if s.Candidate == interceptedName {
		passOn := func(ctx context.Context, request, reply any, next primitive.Invoker) error {
			return next(ctx, request, reply)
		}
		options = append(options, consumer.WithInterceptor(passOn))
	}
	if l != nil {
		return l.NewPushConsumer(options...)
	}
	return rocketmq.NewPushConsumer(append(options, consumer.WithInstance(s.Group))...)
}
