package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// The bounds of [Options].
const (
	maxEvery   = 24 * time.Hour
	maxTimeout = 20 * time.Minute
)

// maxRetries is how many times Options.Retry may succeed for one key whose work does not get done.
const maxRetries = 3

// Options configures a [Reconciler]. Verifier and Retry are required; other fields use their defaults when zero.
type Options struct {
	// Verifier checks whether the work for a key is done. Use the same Verifier as the consumers' dedup.Policy.
	Verifier store.Verifier

	// Retry triggers the work for a key again, for example by resending its message. The key is already released, so a
	// consumer can claim it. If Retry fails or panics, the key becomes overdue again later.
	//
	// If the work is still not done after three successful calls, the reconciler stops retrying and only logs the key. The
	// key is still completed if Verifier later finds the work done. Each process counts the calls in memory, for at least
	// the 50,000 most recent keys.
	Retry func(ctx context.Context, k store.Key) error

	// Application limits the reconciler to one application's records. The application is normally a consumer group, or
	// namespace%group. "" means every application in the store.
	Application string

	// Overdue is how long ago a claim's lease must have expired, from 1ms to store.MaxDuration. Defaults to 10 minutes.
	// It should exceed most retry delays, and also the time a handler can keep running after its lease expires. Keep it
	// well below the consumers' AttemptRetention.
	Overdue time.Duration

	// Every is the average delay between passes, from 1ms to 24h. Defaults to 1 minute. Each delay is randomized between
	// 0.5 and 1.5 times Every, and lasts at least four times as long as the scan took. In Redis, a scan reads every key in
	// the database. In MySQL, it reads all of the application's records unless you add the index described in package
	// mysqlstore. A pass handles up to 1,000 overdue records.
	Every time.Duration

	// Timeout limits each call to the store, Verifier and Retry, from 1ms to 20 minutes. Defaults to 10s. The
	// reconciler's claim on a key has a lease of three times Timeout, but at least a minute.
	Timeout time.Duration

	// Retention is how long a key's record is kept once Verifier finds it done, from 1ms to store.MaxDuration. Defaults to
	// 24h. Use the same Retention as the consumers.
	Retention time.Duration

	// Logger is used to log each unresolved key (first as a warning, then at debug level), each pass that finds overdue
	// claims, and each new failure. Defaults to slog.Default().
	Logger *slog.Logger

	// Only tests set the following fields.
	pageSize int // how many records one page of a scan has
	perPass  int // how many overdue records one pass handles; the next pass continues with the others
}

func (o Options) withDefaults() Options {
	o.Overdue = cmp.Or(o.Overdue, 10*time.Minute)
	o.Every = cmp.Or(o.Every, time.Minute)
	o.perPass = cmp.Or(o.perPass, 1000)
	o.pageSize = cmp.Or(o.pageSize, 100)
	o.Timeout = cmp.Or(o.Timeout, 10*time.Second)
	o.Retention = cmp.Or(o.Retention, 24*time.Hour)
	o.Logger = cmp.Or(o.Logger, slog.Default())
	return o
}

// lease returns how long the reconciler may hold a claim. The lease is not renewed, so it must last for three calls.
func (o Options) lease() time.Duration { return max(time.Minute, 3*o.Timeout) }

func (o Options) validate() error {
	var errs []error
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("reconcile: Options."+format, args...))
	}
	if o.Verifier == nil {
		bad("Verifier is required: set it to a function that checks whether the work for a key is done")
	}
	if o.Retry == nil {
		bad("Retry is required: set it to a function that retries the work, for example by resending the message")
	}
	for _, f := range []struct {
		name           string
		got, low, high time.Duration
	}{
		{"Overdue", o.Overdue, settings.MinDuration, store.MaxDuration}, {"Every", o.Every, time.Millisecond, maxEvery},
		{"Timeout", o.Timeout, time.Millisecond, maxTimeout},
		{"Retention", o.Retention, settings.MinDuration, store.MaxDuration},
	} {
		if f.got < f.low || f.got > f.high {
			bad("%s is %v: must be between %v and %v, or 0 for the default", f.name, f.got, f.low, f.high)
		}
	}
	return errors.Join(errs...)
}
