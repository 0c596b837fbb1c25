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

// maxRetries is how often Options.Retry may succeed for one key whose work does not get done.
const maxRetries = 3

// Options tell a [Reconciler] what to look for and how often. Verifier and Retry are required; other fields
// that are zero take their defaults.
type Options struct {
	// Verifier looks up whether the work for a key is done. Use the same one as in the
	// consumers' dedup.Policy.
	Verifier store.Verifier

	// Retry gets the work for a key done, for example by sending its message again. A
	// consumer can claim the key by then. After an error or a panic the key becomes
	// overdue again later.
	//
	// If the work is still not done after three successful calls, the key is only logged, and still completed if
	// Verifier finds the work done. Each process keeps that count in memory, for at least the latest 50,000 keys.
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
	// A pass handles up to 1,000 overdue records.
	Every time.Duration

	// Timeout limits each call of the store, of Verifier and of Retry, 1 ms to 20 minutes; default 10 s. The
	// reconciler's claim on a key has a lease of three times Timeout, but at least a minute.
	Timeout time.Duration

	// Retention is how long a key that Verifier found done stays done, 1 ms to store.MaxDuration; default 24 h. Use
	// the Retention of the consumers.
	Retention time.Duration

	// Logger gets a line for each key that stays unresolved, first as a warning and then
	// at debug level, for each pass that found overdue claims, and for each new failure.
	// nil means slog.Default().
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
		bad("Verifier is nil, want a function that looks up whether the work for a key is done")
	}
	if o.Retry == nil {
		bad("Retry is nil, want a function that gets the work done, for example by sending the message again")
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
			bad("%s is %v, want %v to %v (0 takes the default)", f.name, f.got, f.low, f.high)
		}
	}
	return errors.Join(errs...)
}
