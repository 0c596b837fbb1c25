package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/records/report"
)

func (t *tool) stats() *cobra.Command {
	var records bool
	c, _ := t.inspect("stats", "Count today's duplicates and deliveries, or the records",
		func(ctx context.Context, op *operator, _ []string) error {
			a, err := op.admin(ctx)
			if err != nil {
				return err
			}
			if records {
				return op.census(ctx, a)
			}
			stats, err := a.Stats(ctx, report.Today())
			if err != nil {
				return err
			}
			return op.print(stats, func(w io.Writer) { printStats(w, &stats) })
		})
	c.Flags().BoolVar(&records, "records", false, "count the records and the storage they use; reads all of them")
	return c
}

func printStats(w io.Writer, s *admin.Stats) {
	fmt.Fprintf(w, "duplicates prevented since %s: %d\n", report.FormatTime(s.Since), s.Total.Prevented)
	fmt.Fprintf(w, "consumers: %d\n", len(s.Consumers))
	if len(s.Topics) == 0 {
		fmt.Fprintln(w, "Nothing was counted today. Consumers in Go must use l.Run or l.Watch for that.")
		return
	}
	fmt.Fprintln(w, "\nAPPLICATION\tTOPIC\tRAN\tPREVENTED\tDEFERRED\tFAILED\tRAN LAST MINUTE")
	for _, t := range s.Topics {
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%d\t%d\t%d\n",
			t.Application, t.Name, t.Total.Ran, t.Total.Prevented, t.Total.Deferred, t.Total.Failed, t.LastMinute.Ran)
	}
}

func (op *operator) census(ctx context.Context, a *admin.Admin) error {
	op.warnOfOmitted(ctx, a, admin.Selection{})
	bar := newProgress(op.stderr)
	c, err := a.Census(ctx, func(n int) { bar.show(n, 0) })
	bar.clear()
	if err != nil {
		return err
	}
	return op.print(c, func(w io.Writer) {
		for _, status := range admin.Statuses() {
			fmt.Fprintf(w, "%s:\t%d\n", status, c.Records[status])
		}
		bytes := c.DiskBytes
		of := "disk"
		if op.config.Store.Type == "redis" {
			bytes = c.MemoryBytes
			of = "memory"
		}
		fmt.Fprintf(w, "storage:\tabout %.1f MB of %s\n", float64(bytes)/1e6, of)
	})
}
