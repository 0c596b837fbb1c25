package dedup

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Options are the settings of a [Guard] that do not depend on the topic. Zero fields take their defaults.
type Options struct {
	Observer Observer       // optional: gets every delivery, and losses if it is a LossObserver
	Logger   *slog.Logger   // nil means slog.Default()
	Gaugers  []store.Gauger // optional: your sweeper and reconciler, for their numbers in metrics and tools

	CallTimeout  time.Duration // time limit of one store call; default 1 s
	ClaimTimeout time.Duration // how long to retry a claim before Policy.OnStoreDown decides; default 3 s

	// SaveErrorText saves the first 200 characters of errors in the store, for dedupctl and the live page. It is off by
	// default, because the text may contain customer data. The class of an error is always saved; see [WithClass].
	SaveErrorText bool

	maxPendingWrites int // the length of the write-back queue at which no more handlers start; only tests set it
}

func (o Options) withDefaults() Options {
	o.Logger = cmp.Or(o.Logger, slog.Default())
	o.CallTimeout = cmp.Or(o.CallTimeout, settings.CallTimeout)
	o.ClaimTimeout = cmp.Or(o.ClaimTimeout, settings.ClaimTimeout)
	o.maxPendingWrites = cmp.Or(o.maxPendingWrites, settings.MaxPendingWrites)
	return o
}

// Validate fills in the defaults, then reports every field that is out of bounds and what is allowed.
func (o Options) Validate() error {
	o = o.withDefaults()
	var errs []error
	bad := func(field string, value any, format string, args ...any) {
		errs = append(errs, fmt.Errorf("dedup: Options.%w", settings.Invalid(field, value, format, args...)))
	}
	for _, f := range []struct {
		name string
		got  time.Duration
	}{
		{"CallTimeout", o.CallTimeout}, {"ClaimTimeout", o.ClaimTimeout},
	} {
		if f.got < time.Millisecond || f.got > store.MaxDuration {
			bad(f.name, f.got, "want 1ms to %v (0 takes the default)", store.MaxDuration)
		}
	}
	if slices.Contains(o.Gaugers, nil) {
		errs = append(errs, errors.New("dedup: Options.Gaugers has a nil element: leave it out"))
	}
	return errors.Join(errs...)
}
