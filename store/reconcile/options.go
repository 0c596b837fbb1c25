package reconcile

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/limits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// The defaults of [Options].
const (
	DefaultOverdue    = 10 * time.Minute
	DefaultEvery      = time.Minute
	DefaultBatch      = 100
	DefaultPerPass    = 1000
	DefaultLease      = time.Minute
	DefaultTimeout    = 10 * time.Second
	DefaultRetention  = 24 * time.Hour
	DefaultRetryAgain = 3
)

// The bounds of [Options].
const (
	MaxEvery      = 24 * time.Hour
	MaxPerPass    = 1_000_000
	MinLease      = 10 * time.Millisecond
	MaxLease      = time.Hour
	MaxRetryAgain = 1_000_000
)

// Options tell a [Reconciler] what to look for and how much at a time. Verifier
// and Retry are required; zero fields of the rest take the Default constants.
type Options struct {
	// Verifier looks up whether the work for a key is done. Use the same one as in the
	// consumers' dedup.Policy.
	Verifier store.Verifier

	// Retry gets the work for a key done, for example by sending its message again. A
	// consumer can claim the key by then. After an error or a panic the key becomes
	// overdue again later.
	Retry func(ctx context.Context, k store.Key) error

	// Application limits the reconciler to the records of one application, normally a
	// consumer group, or namespace%group. "" means every application in the store.
	Application string

	// Overdue is how long ago a claim's lease must have ended, 1 ms to
	// store.MaxDuration. Set it to more than a callback can go on after its lease and
	// more than the delay of most retries, but well below the horizon.
	Overdue time.Duration

	// Every is the average pause between passes, 1 ms to MaxEvery. Each pause is random,
	// from half to one and a half of it. Raise it if records share a Redis database with
	// many other keys, because every pass reads all their names.
	Every time.Duration

	// Batch is how many records one page of a scan reads, 1 to store.MaxScan. PerPass
	// is how many overdue records one pass handles, Batch to MaxPerPass. The next pass
	// continues with the others.
	Batch, PerPass int

	// Lease is how long the reconciler may hold a claim, MinLease to MaxLease. It
	// is not renewed.
	Lease time.Duration

	// Timeout limits each call of the store, of Verifier and of Retry, 1 ms to a third
	// of Lease.
	Timeout time.Duration

	// Retention is how long a key that Verifier found done stays done, 1 ms to
	// store.MaxDuration. Use the Retention of the consumers.
	Retention time.Duration

	// RetryAgain limits how often Retry succeeds for one key whose work still does not
	// get done, 1 to MaxRetryAgain. After that, the key is only logged, and still
	// completed if Verifier finds the work done. The count is in the memory of each
	// process, for at least the latest 50,000 keys.
	RetryAgain int

	// Logger gets a line for each key that stays unfinished, first as a warning and then
	// at debug level, for each pass that found overdue claims, and for each new failure.
	// nil means slog.Default().
	Logger *slog.Logger
}

func (o Options) withDefaults() Options {
	orDefault(&o.Overdue, DefaultOverdue)
	orDefault(&o.Every, DefaultEvery)
	orDefault(&o.PerPass, DefaultPerPass)
	orDefault(&o.Batch, min(DefaultBatch, o.PerPass))
	orDefault(&o.Lease, DefaultLease)
	orDefault(&o.Timeout, min(DefaultTimeout, o.Lease/3))
	orDefault(&o.Retention, DefaultRetention)
	orDefault(&o.RetryAgain, DefaultRetryAgain)
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	return o
}

func orDefault[T int | time.Duration](field *T, value T) {
	if *field == 0 {
		*field = value
	}
}

func (o Options) validate() error {
	var errs []error
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("reconcile: Options."+format, args...))
	}
	if o.Verifier == nil {
		bad("Verifier is nil, want a function that looks up whether the work for a key is done")
	}
	if o.Retry == nil {
		bad("Retry is nil, want a function that gets the work done, for example by sending the message again")
	}
	for _, f := range []struct {
		name           string
		got, low, high time.Duration
	}{
		{"Overdue", o.Overdue, limits.MinDuration, store.MaxDuration}, {"Every", o.Every, time.Millisecond, MaxEvery},
		{"Lease", o.Lease, MinLease, MaxLease}, {"Timeout", o.Timeout, time.Millisecond, max(o.Lease, MinLease) / 3},
		{"Retention", o.Retention, limits.MinDuration, store.MaxDuration},
	} {
		if f.got < f.low || f.got > f.high {
			bad("%s is %v, want %v to %v (0 takes the default)", f.name, f.got, f.low, f.high)
		}
	}
	for _, f := range []struct {
		name           string
		got, low, high int
	}{
		{"Batch", o.Batch, 1, store.MaxScan}, {"PerPass", o.PerPass, max(o.Batch, 1), MaxPerPass},
		{"RetryAgain", o.RetryAgain, 1, MaxRetryAgain},
	} {
		if f.got < f.low || f.got > f.high {
			bad("%s is %d, want %d to %d (0 takes the default)", f.name, f.got, f.low, f.high)
		}
	}
	return errors.Join(errs...)
}
