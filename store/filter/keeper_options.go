package filter

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// The defaults of [ManagerOptions].
const (
	DefaultRate  = 0.001
	DefaultEvery = time.Minute
)

// MaxEvery is the highest Every of [ManagerOptions].
const MaxEvery = 5 * time.Minute

// ManagerOptions tune a [Manager]. The zero value works.
type ManagerOptions struct {
	// Rate is the share of new keys that may be taken for known ones; see [Plan]. 0 means DefaultRate.
	Rate float64

	// MaxBytes is the largest filter that is made, as in [Options]. While a new filter is filled there are
	// two. If the filter would have to be larger, it keeps its size: more new keys cost a read then.
	MaxBytes uint64

	// Every is how often Run looks for new records and measures the filter, DefaultEvery to MaxEvery; 0 means
	// DefaultEvery.
	Every time.Duration

	// MinExpiresIn leaves out records that expire sooner than this. If records are kept for 7 days, 5 days leave
	// those of the last 2. 0 takes all records, and store.MaxDuration none.
	MinExpiresIn time.Duration

	// Logger gets a line when the filter is nearly full, when a new one is in use, and when something
	// fails. nil means slog.Default().
	Logger *slog.Logger
}

func (o ManagerOptions) withDefaults() ManagerOptions {
	if o.Rate == 0 {
		o.Rate = DefaultRate
	}
	if o.Every == 0 {
		o.Every = DefaultEvery
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	return o
}

// validate leaves Rate and MaxBytes to NewBloom.
func (o ManagerOptions) validate() error {
	var errs []error
	if o.Every < DefaultEvery || o.Every > MaxEvery {
		errs = append(errs, fmt.Errorf("filter: %w: ManagerOptions.Every is %v, want %v to %v, or 0 for %v",
			store.ErrInvalid, o.Every, DefaultEvery, MaxEvery, DefaultEvery))
	}
	if o.MinExpiresIn < 0 || o.MinExpiresIn > store.MaxDuration {
		errs = append(errs, fmt.Errorf("filter: %w: ManagerOptions.Left is %v, want 0 to %v",
			store.ErrInvalid, o.MinExpiresIn, store.MaxDuration))
	}
	return errors.Join(errs...)
}
