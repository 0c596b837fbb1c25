// Command quickstart shows in a few seconds what this library does; it needs only
// Go. A producer sends orders, many of them twice, while one consumer joins, one is
// stopped and one crashes: first without the library, then with it. Use this when you
// look at this module for the first time. For code to copy, see sample/consumer.
//
//	go run ./sample/quickstart
//
// It brings its own RocketMQ, or uses a real one with -namesrv, and keeps the records
// in memory. The table at the end counts the charges without asking the store: extra
// charges were made twice, lost orders were never charged. If either is not 0 with the
// library, the exit code is 1.
package main

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"os"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/sample/quickstart/internal/demo"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func main() {
	var s demo.Settings
	s.Flags(flag.CommandLine)
	flag.Parse()
	listener.LogTo(slog.New(slog.DiscardHandler)) // the client logs every connection that the demo cuts

	err := s.Validate()
	if flag.NArg() > 0 {
		err = fmt.Errorf("%q is not a flag", flag.Arg(0))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "quickstart:", err)
		os.Exit(2)
	}
	if err := run(s); err != nil {
		fmt.Fprintln(os.Stderr, "quickstart:", err)
		os.Exit(1)
	}
}

func run(s demo.Settings) error {
	records, err := memstore.New(memstore.Options{})
	if err != nil {
		return err
	}
	return demo.Run(context.Background(), s, records, os.Stdout, os.Stderr)
}
