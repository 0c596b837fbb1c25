// Command dedupbench measures how much deduplication slows a RocketMQ consumer down. Use
// this when you compare this library with your own solution, or have changed the library:
//
//	dedupbench consume -namesrv HOST:PORT -redis HOST:PORT -distance 1ms -work 5ms
//
// Three consumers read the same messages, one after the other: "plain" without deduplication,
// "hand" with SETNX and SET or INSERT and UPDATE, and "ours" with this library.
// test/dedupbench/README.md explains the table and how to measure a consumer of your own.
// "dedupbench consume -h" lists the flags.
//
// "dedupbench full" compares an empty store with a prefilled one, and needs no broker.
// "dedupbench tool" measures the commands and pages of dedupctl after an incident.
// "dedupbench proxy HOST:PORT 1ms" prints an address at which that server is 1 ms further away.
//
// The exit code is 1 if a consumer lost a message or ran one twice, and 2 for wrong flags.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

func main() {
	listener.LogTo(slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError + 4})))
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

const (
	consumeCommand = "consume"
	fullCommand    = "full"
	toolCommand    = "tool"
	proxyCommand   = "proxy"
)

// run executes the subcommand in args and returns the exit code.
func run(ctx context.Context, args []string, out, log io.Writer) int {
	if len(args) == 1 && args[0] == workerCommand {
		return runWorker(ctx, out, log)
	}
	if len(args) == 3 && args[0] == proxyCommand {
		return runProxy(ctx, args[1], args[2], out, log)
	}
	if len(args) > 0 && args[0] == toolCommand {
		return runTool(ctx, args[1:], out, log)
	}
	if len(args) == 0 || (args[0] != consumeCommand && args[0] != fullCommand) {
		fmt.Fprintln(log, "usage: dedupbench consume|full|tool -h\n       dedupbench proxy HOST:PORT DISTANCE")
		return 2
	}
	s, err := parse(args[0], args[1:], log)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		fmt.Fprintf(log, "dedupbench %s:\n%v\n", args[0], err)
		return 2
	}
	if args[0] == consumeCommand {
		err = measure(ctx, s, out, log)
	} else {
		err = measureFull(ctx, s, out, log)
	}
	if err != nil {
		fmt.Fprintf(log, "dedupbench %s: %v\n", args[0], err)
		return 1
	}
	return 0
}
