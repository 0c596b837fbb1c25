package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

// named returns the workload for a consumer, with a new table and key prefix. The prefix is as long as the default.
func (s workload) named(c *candidate) workload {
	id := strings.ToLower(rand.Text()[:5]) // PostgreSQL would need quotes for upper case
	s.Candidate = c.kind()
	s.Group = orderGroup
	s.Table = "dedupbench_" + id
	s.Prefix = id + ":"
	if c.isFull() {
		s.RedisDatabase = 1 // keeps database 0 empty for the other consumers
	}
	return s
}

// fullBench holds the prefilled stores of a subcommand.
type fullBench struct {
	stores map[string]*fullStore // by storeName
	log    io.Writer
}

// storeName names the prefilled store of a consumer. With and without layers, ours uses the same table.
func storeName(c *candidate) string { return strings.Replace(c.kind(), layeredName, oursName, 1) }

// withFullStores prefills a store for each consumer of the loads that needs one, and calls use. Then it removes the
// records, unless the flag -keep is set.
func withFullStores(ctx context.Context, loads []settings, log io.Writer, use func(fullBench) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	b := fullBench{map[string]*fullStore{}, log}
	layered := slices.ContainsFunc(loads, func(s settings) bool { return s.has(layeredName) })
	for _, s := range loads {
		for _, c := range s.Candidates {
			if !c.isFull() || b.stores[storeName(c)] != nil {
				continue
			}
			f := &fullStore{workload: s.named(c)}
			began := time.Now()
			b.stores[storeName(c)] = f
			v, err := openServers(ctx, f.workload, layered)
			if err != nil {
				return err
			}
			defer v.close()
			if !s.Keep {
				defer v.removeRecords(f.workload)
			}
			if err := f.prefill(ctx, v, s.Prefill); err != nil {
				return fmt.Errorf("prefill for %s: %w", c.Name, err)
			}
			fmt.Fprintf(log, "dedupbench: prefilled %s in %.0f s\n", c.Name, time.Since(began).Seconds())
			v.awaitPurge(ctx, 10*s.Time)
		}
	}
	return use(b)
}

// measureFull prefills the stores once, measures the consumers of each load alternately, and prints one table.
func measureFull(ctx context.Context, loads []settings, out, log io.Writer) error {
	return withFullStores(ctx, loads, log, func(b fullBench) (err error) {
		if after := loads[0].AfterPrefill; after != "" {
			if err := command(ctx, ".", "sh", "-c", after); err != nil {
				return fmt.Errorf("-after-prefill: %w", err)
			}
		}
		for _, s := range loads {
			runRounds(s.Candidates, s.Reps, func(c *candidate) {
				if reason := b.runOnce(ctx, s, c); reason != nil {
					c.Invalid = true
					err = errors.Join(err, fmt.Errorf("%s is invalid: %w", c.Name, reason))
				}
			})
		}
		fullTable(out, loads)
		return err
	})
}

// runOnce measures one run of a consumer, after a warm-up, on its prefilled store or on a new one.
func (b fullBench) runOnce(ctx context.Context, s settings, c *candidate) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.workload = s.named(c)
	v, err := openServers(ctx, s.workload, c.kind() == layeredName)
	if err != nil {
		return err
	}
	defer v.close()
	full := new(fullStore)
	if c.isFull() {
		full = b.stores[storeName(c)]
		s.Table = full.Table
		s.Prefix = full.Prefix
		if _, err := full.open(ctx, s.workload); err != nil {
			return err
		}
	} else {
		defer v.removeRecords(s.workload)
	}
	t, err := newTraffic(ctx, s, full.next)
	if err != nil {
		return err
	}
	t.run(ctx, s.Time/5)
	warmKeys, _ := t.counts()
	t.original = func(int) int { return mathrand.IntN(warmKeys) }
	if c.isFull() && s.Store == inRedis && !s.Fingerprint { // Repeat prefilled keys; new ones have full records.
		t.original = func(int) int { return mathrand.IntN(s.Prefill) - t.first }
	}
	f, err := full.measure(ctx, v, t)
	full.next += len(t.done)
	c.Runs = append(c.Runs, f)
	fmt.Fprintf(b.log, "dedupbench: %s: %s messages/s\n", c.Name, formatNumber(f[rate]))
	return errors.Join(err, t.check())
}

// measure runs the traffic and the sweeper. The time ends when both have finished, and the counters are read after
// the server has purged the removed rows and written the changed pages.
func (f *fullStore) measure(ctx context.Context, v servers, t *traffic) (m measurements, err error) {
	if err := v.flush(ctx, t); err != nil {
		return m, err
	}
	keysBefore, messagesBefore := t.counts()
	before := v.counters(ctx)
	began := time.Now()
	stop := make(chan struct{})
	go func() {
		defer close(stop)
		t.run(ctx, t.Time)
	}()
	swept, err := f.sweep(ctx, t, keysBefore, stop)
	<-stop
	took := time.Since(began)
	err = errors.Join(err, v.flush(ctx, t))
	keys, messages := t.counts()
	m = v.counters(ctx).since(before, keys-keysBefore, messages-messagesBefore, took)
	m[recordBytes] = f.bytes
	m[removed] = float64(swept) / float64(max(1, keys-keysBefore))
	return m, err
}

// since turns two readings of the counters into figures for each message, or in the case of pages for each new key.
func (f measurements) since(before measurements, keys, messages int, took time.Duration) measurements {
	for n := range f {
		f[n] -= before[n]
	}
	for _, n := range []int{cpuTime, redisCPU, databaseCPU, logBytes} {
		f[n] /= float64(max(1, messages))
	}
	f[rate] = float64(messages) / took.Seconds()
	f[pages] /= float64(max(1, keys))
	return f
}

// fullTable prints medians. Lock waits and deadlocks are rare, so it prints their sums over all runs.
func fullTable(out io.Writer, loads []settings) {
	shown := []int{rate, lowToHigh, cpuTime, redisCPU, recordBytes}
	switch loads[0].Store {
	case inPostgres:
		shown = []int{rate, lowToHigh, cpuTime, databaseCPU, recordBytes, removed, logBytes}
	case inMySQL:
		shown = []int{rate, lowToHigh, cpuTime, redisCPU, databaseCPU, recordBytes, pages, removed, logBytes}
		shown = append(shown, lockWaits, deadlocks)
	}
	pick := func(cells []string) (picked []string) {
		for _, n := range shown {
			picked = append(picked, cells[n])
		}
		return picked
	}
	rows := [][]string{slices.Concat([]string{"load", "consumer", "× first", "× empty"}, pick(loads[0].columnTitles()))}
	for _, s := range loads {
		for _, c := range s.Candidates {
			cells := c.row(s.columnOf(s.Candidates[0].Name, rate))
			for _, n := range []int{lockWaits, deadlocks} {
				sum := 0.0
				for _, count := range c.column(n) {
					sum += count
				}
				cells[n] = strconv.Itoa(int(sum))
			}
			toEmpty := c.row(s.columnOf(c.kind(), rate))[toBaseline]
			rows = append(rows, append([]string{s.describeTraffic(), c.Name, cells[toBaseline], toEmpty}, pick(cells)...))
		}
	}
	printTable(out, rows)
	s := loads[0]
	fmt.Fprintf(out, "\nMedian of %d runs with %d callers, each after a warm-up. A full store has %s records.\n",
		s.Reps, s.Callbacks, formatNumber(float64(s.Prefill)))
}

func (s *settings) describeTraffic() string {
	text := fmt.Sprintf("%s keys, batch %d", s.Keys, s.Batch)
	if s.Rate > 0 {
		text += " at " + formatNumber(float64(s.Rate)) + "/s"
	}
	if s.DuplicatePercent > 0 {
		text += fmt.Sprintf(", %d %% duplicates", s.DuplicatePercent)
	}
	if s.Transact {
		text += ", transactions"
	}
	if s.BinaryLog != "" {
		text += ", " + s.BinaryLog
	}
	if s.Fingerprint {
		text += ", fingerprints"
	}
	return text
}
