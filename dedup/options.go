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

// Options are the settings of a [Guard] that do not depend on the topic. Unset fields use their defaults.
type Options struct {
	Observer Observer       // optional; notified of every delivery, and of losses if it is a LossObserver
	Logger   *slog.Logger   // nil means slog.Default()
	Gaugers  []store.Gauger // optional; extra gauges for metrics and tools, such as a sweeper or reconciler

	// CallTimeout is the timeout for a single store call. The default is 1 s, or 3 s for a listener on MySQL. A claim is
	// retried for twice that long, but at least 3 s, before Policy.OnStoreDown applies.
	CallTimeout time.Duration

	// NoErrorText prevents error messages from being saved. By default a listener saves the first 200 characters of each
	// error, and anyone who can read the store or open the web UI can see them. URLs are reduced to their scheme and
	// host, and quoted values, email addresses and long numbers are masked. The quoted cause in a gRPC or JSON error
	// counts as unquoted. Set it if your errors may contain other customer data. The error's class is always saved; see
	// [WithClass]. With NoErrorText, the dedup-error header of a Kafka dead letter also has only the class.
	NoErrorText bool

	claimTimeout     time.Duration // derived from CallTimeout
	maxPendingWrites int           // no handler starts while the write-back queue is this long; only tests set it
}

func (o Options) withDefaults() Options {
	o.Logger = cmp.Or(o.Logger, slog.Default())
	o.CallTimeout = cmp.Or(o.CallTimeout, settings.CallTimeout)
	o.claimTimeout = settings.ClaimTimeoutFor(o.CallTimeout)
	o.maxPendingWrites = cmp.Or(o.maxPendingWrites, settings.MaxPendingWrites)
	return o
}

// Validate fills in the defaults, then reports every field that is out of range, along with its allowed values.
func (o Options) Validate() error {
	o = o.withDefaults()
	var errs []error
	if o.CallTimeout < time.Millisecond || o.CallTimeout > store.MaxDuration {
		invalid := settings.Invalid("CallTimeout", o.CallTimeout, "must be 0 or between 1ms and %v", store.MaxDuration)
		errs = append(errs, fmt.Errorf("dedup: Options.%w", invalid))
	}
	if slices.Contains(o.Gaugers, nil) {
		errs = append(errs, errors.New("dedup: Options.Gaugers must not contain nil"))
	}
	return errors.Join(errs...)
}
