package sweep

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/settings"
)

// The default and the upper bound of Options.Timeout.
const (
	defaultTimeout = 10 * time.Second
	maxTimeout     = time.Hour
)

// Options limit how much a [Loop] works. The zero value works.
type Options struct {
	// Batch is how many records one step removes, 1 to 10,000; default 500. Lower it if steps time out.
	Batch int

	// Every is the average pause after all expired records are removed, 1 ms to 24 h; default 1 minute. Each pause is
	// random, from half to one and a half of Every, so that many processes do not start at the same moment.
	Every time.Duration

	// Share is the share of time that sweeping may take, 0.001 to 1; default 0.1. With 0.1, a step of 1 s is followed
	// by a pause of 9 s, so a busy database is swept more slowly. With 1 there are no pauses while expired records
	// are left.
	Share float64

	// Timeout is how long a step may take, 1 ms to 1 h; default 10 s.
	Timeout time.Duration

	// Logger gets a line when sweeping fails with a new error, and when it works
	// again. nil means slog.Default().
	Logger *slog.Logger
}

func (o Options) withDefaults() Options {
	o.Batch = cmp.Or(o.Batch, settings.SweepBatch)
	o.Every = cmp.Or(o.Every, settings.SweepEvery)
	o.Share = cmp.Or(o.Share, settings.SweepShare)
	o.Timeout = cmp.Or(o.Timeout, defaultTimeout)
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
	if !(o.Share >= settings.MinSweepShare && o.Share <= 1) { // refuses NaN, too
		bad("Share is %v, want %v to 1", o.Share, settings.MinSweepShare)
	}
	if o.Timeout < time.Millisecond || o.Timeout > maxTimeout {
		bad("Timeout is %v, want 1ms to %v", o.Timeout, maxTimeout)
	}
	return errors.Join(errs...)
}
