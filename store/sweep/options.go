package sweep

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// Options limit how much a [Loop] works. The zero value works.
type Options struct {
	// Batch is the most records of each database that are examined at a time, 1 to 10,000; default 5,000. The loop
	// takes only 1,000 while that is fast enough. Lower it if batches time out, or to limit the speed: at most 100
	// times as many records are examined in a second.
	Batch int

	// Every is the shortest time that is planned for a pass through all records, 1 ms to 24 h; default 10 s. For a
	// large store, the loop plans longer passes by itself.
	Every time.Duration

	// Logger gets a line when sweeping fails with a new error, when it works again, and when it falls 15 minutes
	// behind. nil means slog.Default().
	Logger *slog.Logger
}

func (o Options) withDefaults() Options {
	o.Batch = cmp.Or(o.Batch, settings.SweepBatch)
	o.Every = cmp.Or(o.Every, settings.SweepEvery)
	o.Logger = cmp.Or(o.Logger, slog.Default())
	return o
}

func (o Options) validate() error {
	var errs []error
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("sweep: Options."+format+" (0 takes the default)", args...))
	}
	if o.Batch < 1 || o.Batch > settings.MaxSweepBatch {
		bad("Batch is %d, want 1 to %d", o.Batch, settings.MaxSweepBatch)
	}
	if o.Every < time.Millisecond || o.Every > settings.MaxSweepEvery {
		bad("Every is %v, want 1ms to %v", o.Every, settings.MaxSweepEvery)
	}
	return errors.Join(errs...)
}
