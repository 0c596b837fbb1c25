// Command dedupbench measures how much deduplication slows a RocketMQ consumer down. Use
// this when you compare this library with your own solution, or have changed the library:
//
//	dedupbench consume -namesrv HOST:PORT -redis HOST:PORT
//
// Three consumers read the same messages, one after the other: "plain" without deduplication,
// "hand" with SETNX and SET or the SQL of the Java library, and "ours" with this library.
// docs/benchmarks.md explains the table and how to measure a consumer of your own.
// "dedupbench consume -h" lists the flags.
//
// The exit code is 1 if a consumer lost a message or ran one twice, and 2 for wrong flags.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// run executes the subcommand in args and returns the exit code.
func run(ctx context.Context, args []string, out, log io.Writer) int {
	switch {
	case len(args) > 0 && args[0] == "consume":
		return consume(ctx, args[1:], out, log)
	case len(args) == 1 && args[0] == workerCommand:
		return runWorker(ctx, out, log)
	}
	fmt.Fprintln(log, "usage: dedupbench consume -h")
	return 2
}
