package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/backport"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sweep"
)

// measureSteady runs one consumer and a sweeper with default options. It prints a row at least every minute,
// and returns an error if a key was lost or ran again within its retention.
func measureSteady(ctx context.Context, s settings, out io.Writer) error {
	s.workload = s.named(s.Candidates[0])
	v, err := openServers(ctx, s.workload, s.has(layeredName))
	if err != nil {
		return err
	}
	defer v.close()
	defer v.removeRecords(s.workload)
	var background backport.WaitGroup
	defer background.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	t, err := newTraffic(ctx, s, 0)
	if err != nil {
		return err
	}
	records, err := openStore(ctx, s.workload, new(roundTrips))
	if err != nil {
		return err
	}
	loop, err := sweep.New(records, sweep.Options{})
	swept := func() int64 { return 0 }
	if err == nil { // Redis needs no sweeper
		swept = func() int64 {
			all := loop.Gauges()
			isRemoved := func(g store.Gauge) bool { return g.Name == "sweep_removed_total" }
			return int64(all[slices.IndexFunc(all, isRemoved)].Value)
		}
		background.Go(func() { _ = loop.Run(ctx) }) // Run only fails if it is called twice
	}
	t.failureRate = 0.001
	t.original = func(n int) int { // picks a random key from roughly the last retention period
		share := min(1, s.Retention.Seconds()/time.Since(t.began).Seconds())
		return n - 1 - int(rand.Float64()*share*float64(n))
	}
	var sending backport.WaitGroup
	sending.Go(func() { t.run(ctx, s.Time) })
	t.printPeriods(ctx, v, swept, out)
	sending.Wait()
	if err := context.Cause(ctx); err != nil {
		return err
	}
	if err := t.check(); err != nil {
		return err
	}
	fmt.Fprintf(out, "\n%s messages (%s), retention %v: 0 keys were lost, and 0 ran again within retention.\n",
		formatNumber(float64(t.messages)), s.describeTraffic(), s.Retention)
	return nil
}

// printPeriods prints the rate and the store's size after each minute or shorter retention, until the traffic ends.
func (t *traffic) printPeriods(ctx context.Context, v servers, swept func() int64, out io.Writer) {
	fmt.Fprintln(out, "| time | messages/s | MB | server µs | pages | removed | deadlocks |")
	fmt.Fprintln(out, "|--:|--:|--:|--:|--:|--:|--:|")
	period := min(t.Retention, time.Minute)
	ticker := time.NewTicker(period)
	defer ticker.Stop()
	before := v.counters(ctx)
	keysBefore := 0
	messagesBefore := 0
	sweptBefore := int64(0)
	last := time.Now()
	for end := period; end <= t.Time; end += period {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		keys, messages := t.counts()
		now := time.Now()
		counters := v.counters(ctx)
		sweptNow := swept()
		m := counters.since(before, keys-keysBefore, messages-messagesBefore, now.Sub(last))
		fmt.Fprintf(out, "| %v | %s | %s | %s | %s | %s | %.0f |\n", end, formatNumber(m[rate]),
			formatNumber(v.size(ctx, t.workload)/1e6), formatNumber(m[redisCPU]+m[databaseCPU]), formatNumber(m[pages]),
			formatNumber(float64(sweptNow-sweptBefore)/float64(max(1, keys-keysBefore))), m[deadlocks])
		before = counters
		keysBefore = keys
		messagesBefore = messages
		sweptBefore = sweptNow
		last = now
	}
}
