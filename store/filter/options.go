package filter

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/bloom"
)

// The bounds of ManagerOptions.Every. The lower one is also the default.
const (
	minEvery = time.Minute
	maxEvery = 5 * time.Minute
)

// ManagerOptions tune a [Manager]. The zero value works.
type ManagerOptions struct {
	// Rate is the false positive rate: the share of new keys that are taken for known ones; see [Plan]. 0 means
	// 0.001.
	Rate float64

	// MaxBytes limits the size of a filter, up to 1 TiB; 0 means 256 MiB. While a new filter is filled there are two.
	// If the filter would have to be larger, it keeps its size: more new keys cost a read then.
	MaxBytes uint64

	// Every is how often Run measures the filter, and the shortest time between two scans of the store: 1 to 5 minutes;
	// 0 means 1 minute.
	Every time.Duration

	// MinExpiresIn leaves out records that expire sooner than this. If records are kept for 7 days, 5 days leave
	// those of the last 2. 0 takes all records, and store.MaxDuration none.
	MinExpiresIn time.Duration

	// Logger gets a line when the filter is nearly full, when a new one is in use, and when something
	// fails. nil means slog.Default().
	Logger *slog.Logger
}

func (o ManagerOptions) withDefaults() ManagerOptions {
	o.Rate = cmp.Or(o.Rate, bloom.DefaultRate)
	o.Every = cmp.Or(o.Every, minEvery)
	o.Logger = cmp.Or(o.Logger, slog.Default())
	return o
}

// validate checks the options, except Rate and MaxBytes, which bloom.New checks.
func (o ManagerOptions) validate() error {
	var errs []error
	if o.Every < minEvery || o.Every > maxEvery {
		errs = append(errs, fmt.Errorf("filter: %w: ManagerOptions.Every is %v, want %v to %v, or 0 for %v",
			store.ErrInvalid, o.Every, minEvery, maxEvery, minEvery))
	}
	if o.MinExpiresIn < 0 || o.MinExpiresIn > store.MaxDuration {
		errs = append(errs, fmt.Errorf("filter: %w: ManagerOptions.MinExpiresIn is %v, want 0 to %v",
			store.ErrInvalid, o.MinExpiresIn, store.MaxDuration))
	}
	return errors.Join(errs...)
}
