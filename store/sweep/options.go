package sweep

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/settings"
)

// The defaults of [Options].
const (
	DefaultBatch   = settings.SweepBatch
	DefaultEvery   = settings.SweepEvery
	DefaultShare   = settings.SweepShare
	DefaultTimeout = 10 * time.Second
)

// The bounds of [Options].
const (
	MaxBatch   = settings.MaxSweepBatch
	MaxEvery   = settings.MaxSweepEvery
	MinShare   = settings.MinSweepShare
	MaxTimeout = time.Hour
)

// Options limit how much a [Loop] works. The zero value works.
type Options struct {
	// Batch is how many records one step removes, 1 to MaxBatch. Lower it if steps
	// time out.
	Batch int

	// Every is the average pause after all expired records are removed, 1 ms to
	// MaxEvery. Each pause is random, from half to one and a half of it, so that many
	// processes do not start at the same moment.
	Every time.Duration

	// Share is the share of time that sweeping may take, MinShare to 1. With 0.1, a
	// step of 1 s is followed by a pause of 9 s, so a busy database is swept more
	// slowly. With 1 there are no pauses while records have expired.
	Share float64

	// Timeout is how long a step may take, 1 ms to MaxTimeout.
	Timeout time.Duration

	// Logger gets a line when sweeping fails with a new error, and when it works
	// again. nil means slog.Default().
	Logger *slog.Logger
}

func (o Options) withDefaults() Options {
	if o.Batch == 0 {
		o.Batch = DefaultBatch
	}
	if o.Every == 0 {
		o.Every = DefaultEvery
	}
	if o.Share == 0 {
		o.Share = DefaultShare
	}
	if o.Timeout == 0 {
		o.Timeout = DefaultTimeout
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	return o
}

func (o Options) validate() error {
	var errs []error
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("sweep: Options."+format+" (0 takes the default)", args...))
	}
	if o.Batch < 1 || o.Batch > MaxBatch {
		bad("Batch is %d, want 1 to %d", o.Batch, MaxBatch)
	}
	if o.Every < time.Millisecond || o.Every > MaxEvery {
		bad("Every is %v, want 1ms to %v", o.Every, MaxEvery)
	}
	if !(o.Share >= MinShare && o.Share <= 1) { // refuses NaN, too
		bad("Share is %v, want %v to 1", o.Share, MinShare)
	}
	if o.Timeout < time.Millisecond || o.Timeout > MaxTimeout {
		bad("Timeout is %v, want 1ms to %v", o.Timeout, MaxTimeout)
	}
	return errors.Join(errs...)
}
