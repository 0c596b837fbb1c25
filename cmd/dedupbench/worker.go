package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime/pprof"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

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

// runWorkload consumes the warm-up topic and then the measured topic.
func runWorkload(ctx context.Context, s workload) (r report, err error) {
	calls := new(roundTrips)
	now := func() snapshot { return snapshot{time.Now(), processCPU(), calls.count.Load()} }
	protect, err := newCallbackFactory(ctx, s, calls)
	if err != nil {
		return r, err
	}
	var first report
	if s.Warmup != "" {
		if first, err = consumeAll(ctx, s.warmup(), protect, now); err != nil {
			return r, fmt.Errorf("warm-up: %w", err)
		}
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
	r, err = consumeAll(ctx, s, protect, now)
	r.Warmup = first.Messages
	return r, err
}

// consumeAll starts a consumer and returns its report once every message is acknowledged. The consumer is left
// running, idle.
func consumeAll(ctx context.Context, s workload, protect callbackFactory, now func() snapshot) (r report, err error) {
	t := newRecorder(s, now)
	cb, err := protect(s, t.handle)
	if err != nil {
		return r, err
	}
	c, err := rocketmq.NewPushConsumer(
		consumer.WithGroupName(s.Group), consumer.WithInstance(s.Group),
		consumer.WithNsResolver(primitive.NewPassthroughResolver([]string{s.NameServer})),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
		consumer.WithConsumeMessageBatchMaxSize(s.Batch), consumer.WithPullBatchSize(int32(max(32, s.Batch))),
		consumer.WithConsumeGoroutineNums(s.Callbacks),
	)
	if err == nil {
		err = c.Subscribe(s.Topic, consumer.MessageSelector{}, t.wrap(cb))
	}
	if err == nil {
		err = c.Start()
	}
	if err != nil {
		return r, fmt.Errorf("consumer: %w", err)
	}
	select {
	case <-t.done:
		return t.report(), nil
	case <-ctx.Done():
		return r, ctx.Err()
	}
}
