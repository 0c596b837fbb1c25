// Package stage runs the samples: it has their flags and topics, sends orders twice, and
// restarts or kills consumers half way. Use this when you write a sample, and start with
// [Main]. Your application does not need it; copy from the samples themselves.
package stage

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Run is one run of a sample, by one process or by several.
type Run struct {
	NameServer string // host:port
	Name       string // unique name for topics, groups and rows
	Part       string // part of this process, see [Run.Start]; "" in the first process
}

// Main adds the flag -namesrv, parses the flags and calls play, which has ten minutes. If
// play fails, Main prints the error and ends the program with exit code 1.
func Main(play func(context.Context, Run) error) {
	r := Run{
		Name: cmp.Or(os.Getenv(nameEnv), "sample-"+store.NewOwner().String()[:12]),
		Part: os.Getenv(partEnv),
	}
	flag.StringVar(&r.NameServer, "namesrv", "127.0.0.1:9876", "`host:port` of the RocketMQ name server")
	flag.Parse()
	listener.LogTo(slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})))

	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	if err := play(ctx, r); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// DSN defines a flag for a database. The environment variable does the same, and is safer
// for passwords: everybody on the machine can see flags. Without both, it is a database on a
// local server. Read the result in play of [Main], not before.
func DSN(name, about, variable string) *string {
	const local = "root@tcp(127.0.0.1:3306)/dedup"
	dsn := cmp.Or(os.Getenv(variable), local)
	about += "; better in the variable " + variable + " if it has a password\n(default " + local + ")"
	// No StringVar, whose help would show the variable's password as the default.
	flag.Func(name, about, func(given string) error {
		dsn = cmp.Or(given, dsn)
		return nil
	})
	return &dsn
}

// CreateTopics creates the topics, and the retry topics of the groups with the same names.
func (r Run) CreateTopics(ctx context.Context, names ...string) error {
	servers := []string{r.NameServer}
	for _, name := range names {
		if err := rmqadmin.CreateTopic(ctx, name, 8, servers, rmqadmin.Options{}); err != nil {
			return err
		}
		// Without it the first retry of a new group takes 40 seconds.
		if err := rmqadmin.EnsureRetryTopic(ctx, name, servers, rmqadmin.Options{}); err != nil {
			return err
		}
	}
	return nil
}

// Await calls done every 50 ms until it returns true. It fails if done fails or ctx ends.
func Await(ctx context.Context, done func() (bool, error)) error {
	look := time.NewTicker(50 * time.Millisecond)
	defer look.Stop()
	for {
		ok, err := done()
		if ok || err != nil {
			return err
		}
		select {
		case <-look.C:
		case <-ctx.Done():
			return errors.New("not everything was done in time")
		}
	}
}
