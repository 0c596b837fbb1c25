package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/limits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// The bounds of [Options].
const (
	maxEvery      = 24 * time.Hour
	maxPerPass    = 1_000_000
	minLease      = 10 * time.Millisecond
	maxLease      = time.Hour
	maxRetryAgain = 1_000_000
)

// Options tell a [Reconciler] what to look for and how much at a time. Verifier and Retry are required; other fields
// that are zero take their defaults.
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

	// Overdue is how long ago a claim's lease must have ended, 1 ms to store.MaxDuration; default 10 minutes. Set it
	// to more than a handler can go on after its lease and more than the delay of most retries, but well below the
	// consumers' AttemptRetention.
	Overdue time.Duration

	// Every is the average pause between passes, 1 ms to 24 h; default 1 minute. Each pause is random, from half to
	// one and a half of Every. It is at least four times as long as the scan took: Redis reads all names of its
	// database, and MySQL all records of the application, unless you add the index that package mysqlstore describes.
	Every time.Duration

	// Batch is how many records one page of a scan reads, 1 to store.MaxScan; default 100. PerPass is how many
	// overdue records one pass handles, Batch to 1,000,000; default 1,000. The next pass continues with the others.
	Batch, PerPass int

	// Lease is how long the reconciler may hold a claim, 10 ms to 1 h; default 1 minute. It is not renewed.
	Lease time.Duration

	// Timeout limits each call of the store, of Verifier and of Retry, 1 ms to a third of Lease; default 10 s.
	Timeout time.Duration

	// Retention is how long a key that Verifier found done stays done, 1 ms to store.MaxDuration; default 24 h. Use
	// the Retention of the consumers.
	Retention time.Duration

	// RetryAgain limits how often Retry succeeds for one key whose work still does not get done, 1 to 1,000,000;
	// default 3. After that, the key is only logged, and still completed if Verifier finds the work done. Each
	// process keeps the count in memory, for at least the latest 50,000 keys.
	RetryAgain int

	// Logger gets a line for each key that stays unresolved, first as a warning and then
	// at debug level, for each pass that found overdue claims, and for each new failure.
	// nil means slog.Default().
	Logger *slog.Logger
}

func (o Options) withDefaults() Options {
	o.Overdue = cmp.Or(o.Overdue, 10*time.Minute)
	o.Every = cmp.Or(o.Every, time.Minute)
	o.PerPass = cmp.Or(o.PerPass, 1000)
	o.Batch = cmp.Or(o.Batch, min(100, o.PerPass))
	o.Lease = cmp.Or(o.Lease, time.Minute)
	o.Timeout = cmp.Or(o.Timeout, min(10*time.Second, o.Lease/3))
	o.Retention = cmp.Or(o.Retention, 24*time.Hour)
	o.RetryAgain = cmp.Or(o.RetryAgain, 3)
	o.Logger = cmp.Or(o.Logger, slog.Default())
	return o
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
		{"Overdue", o.Overdue, limits.MinDuration, store.MaxDuration}, {"Every", o.Every, time.Millisecond, maxEvery},
		{"Lease", o.Lease, minLease, maxLease}, {"Timeout", o.Timeout, time.Millisecond, max(o.Lease, minLease) / 3},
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
		{"Batch", o.Batch, 1, store.MaxScan}, {"PerPass", o.PerPass, max(o.Batch, 1), maxPerPass},
		{"RetryAgain", o.RetryAgain, 1, maxRetryAgain},
	} {
		if f.got < f.low || f.got > f.high {
			bad("%s is %d, want %d to %d (0 takes the default)", f.name, f.got, f.low, f.high)
		}
	}
	return errors.Join(errs...)
}
