package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/benchkit"
)

const (
	maxBuilds     = 2  // of dedupctl in one run
	failureShare  = 40 // one record in so many is a dead letter, and another one is retrying
	fewestRecords = 10 * failureShare
)

// toolBench is "dedupbench tool".
type toolBench struct {
	settings
	builds []string // the paths of dedupctl; the one to compare with comes first
	sizes  []int    // numbers of records
	log    io.Writer
	slow   map[string]bool // the tasks that have hit the time limit, by store, build and name
	failed bool            // some command or page did not do its job
}

// runTool prints a table of the costs of dedupctl's commands and pages, and returns the exit code.
func runTool(ctx context.Context, args []string, out, log io.Writer) int {
	b, err := parseTool(args, log)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		fmt.Fprintln(log, "dedupbench tool:", err)
		return 2
	}
	rows := [][]string{{"store", "records", "command or page", "ms", "trips", "MB"}}
	for _, records := range b.sizes {
		more, err := b.measureSize(ctx, records)
		if err != nil {
			fmt.Fprintln(log, "dedupbench tool:", err)
			return 1
		}
		rows = append(rows, more...)
	}
	printTable(out, rows)
	fmt.Fprintf(out, "\nOne run of each, of at most %v. The proxy adds %v to each round trip.\n", b.Timeout, b.Distance)
	if b.failed {
		return 1
	}
	return 0
}

func parseTool(args []string, log io.Writer) (*toolBench, error) {
	b := &toolBench{log: log, slow: map[string]bool{}}
	b.Size = 200
	b.Callbacks = 20
	b.Candidate = oursName
	b.RedisDatabase = 2 // A scan also reads the keys of other programs in its database.
	f := flag.NewFlagSet("dedupbench "+toolCommand, flag.ContinueOnError)
	f.SetOutput(log)
	build := f.String("dedupctl", "dedupctl", "`path` of the program to measure")
	before := f.String("before", "", "`path` of another dedupctl; each cell then shows its figure first")
	records := f.Int("records", 20_000, "`number` of records")
	factor := f.Int("factor", 10, "repeat the run with this `number` of times the records; 1: do not")
	f.StringVar(&b.NameServer, "namesrv", os.Getenv("DEDUP_TEST_NAMESRV"), "`host:port` of the name server")
	f.StringVar(&b.Redis, "redis", os.Getenv("DEDUP_TEST_REDIS"), "`host:port` of Redis")
	f.StringVar(&b.MySQL, "mysql", os.Getenv("DEDUP_TEST_MARIADB"), "`host:port` or DSN of MySQL or MariaDB")
	f.DurationVar(&b.Distance, "distance", 0, "`time` that a proxy adds to each round trip to the store")
	f.DurationVar(&b.Timeout, "timeout", 10*time.Second, "longest `time` of a command or page")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	switch {
	case *records < fewestRecords || *factor < 1:
		return nil, fmt.Errorf("-records must be at least %d, and -factor at least 1", fewestRecords)
	case b.NameServer == "" || b.Redis == "" || b.MySQL == "":
		return nil, errors.New("-namesrv, -redis and -mysql are required")
	}
	b.sizes = slices.Compact([]int{*records, *records * *factor})
	b.builds = []string{*build}
	if *before != "" {
		b.builds = []string{*before, *build}
	}
	return b, nil
}

// measureSize fills one topic, and returns the rows for a consumer group on each store.
func (b *toolBench) measureSize(ctx context.Context, records int) (rows [][]string, _ error) {
	id := store.NewOwner().String()[:12]
	failures := records / failureShare
	w := b.workload
	w.Topic = "dedupbench-" + id
	w.Messages = records - failures
	w.Table = "dedupbench_" + id
	w.Prefix = w.Topic + ":"
	defer b.removeTopic(w.Topic)
	if _, err := b.fill(ctx, w.Topic, w.Messages, 0); err != nil {
		return nil, err
	}
	for _, w.Store = range []string{inRedis, inMySQL} {
		w.Group = w.Topic + "-" + w.Store
		more, err := b.measureIncident(ctx, &incident{workload: w, dead: failures, retrying: failures})
		if err != nil {
			return nil, fmt.Errorf("%s: %w", w.Store, err)
		}
		rows = append(rows, more...)
	}
	return rows, nil
}

// measureIncident stages an incident, runs each task with each build, and removes the data.
func (b *toolBench) measureIncident(ctx context.Context, in *incident) (rows [][]string, _ error) {
	v, err := openServers(ctx, in.workload, false)
	defer v.close()
	if err != nil {
		return nil, err
	}
	defer v.removeRecords(in.workload)
	defer b.removeTopic("%DLQ%" + in.Group)
	defer b.removeTopic("%RETRY%" + in.Group)
	var consumer sync.WaitGroup
	defer consumer.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if err := in.start(ctx, &consumer, cancel); err != nil {
		return nil, err
	}
	op, err := newOperator(ctx, in, b.Distance)
	if err != nil {
		return nil, err
	}
	for i, t := range op.tasks(0) {
		var columns [3][]string
		for n, build := range b.builds {
			for column, cell := range b.measureTask(ctx, op, build, op.tasks(n)[i]) {
				columns[column] = append(columns[column], cell)
			}
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		row := []string{in.Store, benchkit.Format(float64(in.Messages + in.retrying)), t.name}
		for _, cells := range columns {
			row = append(row, strings.Join(cells, " → "))
		}
		fmt.Fprintln(b.log, strings.Join(row, " | "))
		rows = append(rows, row)
	}
	return rows, nil
}

// measureTask returns the cells for the time, the round trips and the memory of one task.
func (b *toolBench) measureTask(ctx context.Context, op *operator, build string, t task) []string {
	name := fmt.Sprintf("%s of %s on %s", t.name, build, op.Store)
	if b.slow[name] { // It would only be slower with more records.
		return []string{"over the limit", "–", "–"}
	}
	ctx, cancel := context.WithTimeout(ctx, b.Timeout)
	defer cancel()
	c, err := t.run(ctx, build)
	cells := []string{
		benchkit.Format(c.time.Seconds() * 1000), formatCount(int(c.trips)), benchkit.Format(c.bytes / 1e6),
	}
	switch {
	case err != nil && ctx.Err() != nil && c.time > 0:
		b.slow[name] = true
		return []string{"over the limit", ">" + cells[1], ">" + cells[2]}
	case err != nil:
		b.failed = true
		fmt.Fprintf(b.log, "dedupbench tool: %s: %v\n", name, err)
		return []string{"failed", "–", "–"}
	}
	return cells
}
