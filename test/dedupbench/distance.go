package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/delayproxy"
)

// addDistance replaces the addresses of the stores with those of proxies that delay each round trip, until ctx
// ends. The proxies run in this process, so their CPU time does not count as a consumer's.
func (s *workload) addDistance(ctx context.Context, distance time.Duration) (err error) {
	if distance == 0 {
		return nil
	}
	if s.Redis != "" {
		if s.Redis, err = delayproxy.Start(ctx, s.Redis, distance); err != nil {
			return err
		}
	}
	if s.Store == inPostgres {
		u, err := s.postgresURL()
		if err != nil {
			return err
		}
		u.Host, err = delayproxy.Start(ctx, u.Host, distance)
		s.Postgres = u.String()
		return err
	}
	if s.Store != inMySQL {
		return nil
	}
	cfg, err := s.mysqlConfig()
	if err != nil {
		return err
	}
	cfg.Addr, err = delayproxy.Start(ctx, cfg.Addr, distance)
	if isDSN(s.MySQL) {
		s.MySQL = cfg.FormatDSN()
	} else {
		s.MySQL = cfg.Addr
	}
	return err
}

// runProxy prints the address of a proxy for other benchmarks, and serves it until ctx ends.
func runProxy(ctx context.Context, target, distance string, out, log io.Writer) int {
	delay, err := time.ParseDuration(distance)
	if err != nil {
		fmt.Fprintln(log, "dedupbench proxy:", err)
		return 2
	}
	address, err := delayproxy.Start(ctx, target, delay)
	if err != nil {
		fmt.Fprintln(log, "dedupbench proxy:", err)
		return 1
	}
	fmt.Fprintln(out, address)
	<-ctx.Done()
	return 0
}
