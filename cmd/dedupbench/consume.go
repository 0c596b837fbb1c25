package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// consume is the verb; it returns the exit code.
func consume(ctx context.Context, args []string, out, log io.Writer) int {
	s, err := parse(args, log)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		fmt.Fprintf(log, "dedupbench consume:\n%v\n", err)
		return 2
	}
	listener.LogTo(slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelError + 4})))
	if err := measure(ctx, s, out, log); err != nil {
		fmt.Fprintln(log, "dedupbench consume:", err)
		return 1
	}
	return 0
}

// bench is one benchmark on its way.
type bench struct {
	settings
	temp   string // folder for whatever contenders leave behind
	server server
	log    io.Writer
}

// measure fills a topic, has all contenders consume it, and prints the table.
func measure(ctx context.Context, s settings, out, log io.Writer) error {
	temp, err := os.MkdirTemp("", "dedupbench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp)
	s.Topic = "dedupbench-" + store.NewOwner().String()
	s.Warmup = s.Topic + "-warmup"
	if s.Against != "" {
		fmt.Fprintln(log, "dedupbench: build", s.Against)
		if err := s.addRevision(ctx, ".", temp, log); err != nil {
			return fmt.Errorf("-against: %w", err)
		}
	}
	b := &bench{settings: s, temp: temp, log: log}
	if b.server, err = openServer(ctx, s.stage, s.has(layeredName)); err != nil {
		return err
	}
	defer b.removeTopic(b.Topic)
	if b.Distinct, err = b.fill(ctx, b.Topic, b.Messages, b.Copies); err != nil {
		return err
	}
	if b.Warmup != "" {
		defer b.removeTopic(b.Warmup)
		if _, err = b.fill(ctx, b.Warmup, b.warmup().Messages, 0); err != nil {
			return err
		}
	}
	takeTurns(b.Field, b.Reps, func(who *contender) {
		if reason := b.play(ctx, who); reason != nil {
			fmt.Fprintf(log, "dedupbench: %s is invalid: %v\n", who.Name, reason)
			who.Invalid, err = true, errors.New("a consumer is invalid; the reason is above")
		}
	})
	b.table(out)
	return err
}

// takeTurns lets all contenders play so many times, each time beginning with another one,
// so that a busy minute of the machine hits them alike. One with an invalid run drops out.
func takeTurns(field []*contender, reps int, play func(*contender)) {
	for rep := range reps {
		for i := range field {
			if who := field[(rep+i)%len(field)]; !who.Invalid {
				play(who)
			}
		}
	}
}

// play has a contender consume the topic once, with a group and records of its own, and
// keeps the figures. An error says why the run does not count.
func (b *bench) play(ctx context.Context, who *contender) error {
	s, id := b.stage, store.NewOwner().String()
	s.Contender, s.Group, s.Table = who.Name, "dedupbench-"+id, "dedupbench_"+id
	s.Prefix = s.Group + ":"
	if b.Profiles != "" { // the name may be that of a branch
		s.Profile = filepath.Join(b.Profiles, strings.ReplaceAll(who.Name, "/", "-")+".pprof")
	}
	ctx, cancel := context.WithTimeout(ctx, b.Timeout)
	defer cancel()
	if err := rmqadmin.EnsureRetryTopic(ctx, s.Group, []string{s.NameServer}, rmqadmin.Options{}); err != nil {
		return err
	}
	defer b.removeTopic("%RETRY%" + s.Group)
	defer b.removeTopic("%RETRY%" + s.warmup().Group)
	defer b.server.forget(s)
	redis, mysql := b.server.cpu(ctx)
	began := time.Now()
	r, cpu, err := who.start(ctx, append(s.env(), "TMPDIR="+b.temp))
	took := time.Since(began)
	if err == nil {
		err = r.fault(s)
	}
	if err != nil {
		return err
	}
	f := r.figures(float64(s.Messages), took, cpu)
	redisAfter, mysqlAfter := b.server.cpu(ctx)
	f[redisCPU] = (redisAfter - redis) * 1e6 / float64(s.Messages+r.Warmup)
	f[mysqlCPU] = (mysqlAfter - mysql) * 1e6 / float64(s.Messages+r.Warmup)
	who.Runs = append(who.Runs, f)
	fmt.Fprintf(b.log, "dedupbench: %s: %s messages/s\n", who.Name, number(f[rate]))
	if r.Deferred > 0 {
		fmt.Fprintf(b.log, "  %d messages came again after seconds, as their duplicate was running\n", r.Deferred)
	}
	return nil
}
