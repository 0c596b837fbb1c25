package sweep

import (
	"cmp"
	"fmt"
	"log/slog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// Options limit how much a [Loop] works. The zero value works.
type Options struct {
	// Batch is the most records of each database that are examined at a time, 1 to 10,000; default 5,000. The loop
	// takes only 1,000 while that is fast enough. Lower it if batches time out, or to limit the speed: at most 100
	// times as many records are examined in a second.
	Batch int

	// Logger gets a line when sweeping fails with a new error, when it works again, and when it falls 15 minutes
	// behind. nil means slog.Default().
	Logger *slog.Logger
}

func (o Options) withDefaults() Options {
	o.Batch = cmp.Or(o.Batch, settings.SweepBatch)
	o.Logger = cmp.Or(o.Logger, slog.Default())
	return o
}

func (o Options) validate() error {
	if o.Batch < 1 || o.Batch > settings.MaxSweepBatch {
		return fmt.Errorf("sweep: %w", settings.Invalid("Options.Batch", o.Batch, "want 1 to %d", settings.MaxSweepBatch))
	}
	return nil
}
