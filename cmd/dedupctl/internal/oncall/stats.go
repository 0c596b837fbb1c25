package oncall

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

// NewStatsCommand returns "dedupctl stats".
func NewStatsCommand(t *cli.Tool) *cobra.Command {
	since := localtime.Today()
	run := func(ctx context.Context, op *operator, _ []string) error {
		a, err := op.admin(ctx)
		if err != nil {
			return err
		}
		stats, err := a.Stats(ctx, since)
		if err != nil {
			return err
		}
		var errExpired error
		if stats.Since.Sub(since) > time.Minute {
			errExpired = errors.New("--since is too far back: counts are only kept for a day")
		}
		err = op.print(stats, func(w io.Writer) { printStats(w, &stats) })
		return verdict("", err, errExpired, op.checkCoverage(ctx, a, ""))
	}
	c, _ := newCommand(t, command{
		use: "stats", short: "Count duplicates and deliveries",
		run: run, readOnly: true,
	})
	cli.SinceFlag(c.Flags(), &since, "", "count whole hours since this time, for up to a day (default: since midnight)")
	return c
}

func printStats(w io.Writer, s *ops.Stats) {
	fmt.Fprintf(w, "duplicates prevented since %s: %d\n", localtime.Format(s.Since), s.Total.Prevented)
	fmt.Fprintf(w, "reporting consumers: %d\n", len(s.Consumers))
	if s.Total.Shadow > 0 {
		fmt.Fprintf(w, "Deliveries in shadow mode: %d. Their duplicates count as prevented but still run.\n", s.Total.Shadow)
	}
	if s.WithJava {
		fmt.Fprintln(w, "Java consumers are not counted.")
	}
	if len(s.Topics) == 0 {
		fmt.Fprintln(w, "No deliveries were reported in that period; --since looks back up to 24h.")
		return
	}
	fmt.Fprintln(w, "\nAPPLICATION\tTOPIC\tRAN\tPREVENTED\tDEFERRED\tFAILED\tDEAD\tRAN LAST MINUTE")
	for _, t := range s.Topics {
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%d\t%d\t%d\t%d\n", t.Application, t.Name,
			t.Total.Ran, t.Total.Prevented, t.Total.Deferred, t.Total.Failed, t.Total.Dead, t.LastMinute.Ran)
	}
}
