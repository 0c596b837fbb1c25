package sqlitestore

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// Options are the settings of a [Store]. The zero Options are good.
type Options struct {
	// Table names the table of the records: a letter or _, then up to 63 letters,
	// digits and _. It is created if it is missing. Default "dedup_record".
	Table string

	// Synchronous is "FULL" or "NORMAL". With "FULL", records survive a power cut.
	// With "NORMAL" they survive only a crash of the process, but slow disks write
	// faster. Default "FULL".
	Synchronous string

	// BusyTimeout is how long a call waits while another process or connection
	// writes to the database. Then it fails with class NotApplied. Default 5 s.
	BusyTimeout time.Duration
}

func (o Options) withDefaults() Options {
	o.Table = cmp.Or(o.Table, settings.Table)
	o.Synchronous = cmp.Or(o.Synchronous, "FULL")
	o.BusyTimeout = cmp.Or(o.BusyTimeout, settings.SQLiteBusyTimeout)
	return o
}

var tablePattern = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]{0,63}$`)

func (o Options) validate() error {
	var errs []error
	if !tablePattern.MatchString(o.Table) || strings.HasPrefix(strings.ToLower(o.Table), "sqlite_") {
		errs = append(errs, settings.Invalid("Options.Table", o.Table,
			"want a letter or _, then up to 63 letters, digits and _, and not sqlite_…"))
	}
	if o.Synchronous != "FULL" && o.Synchronous != "NORMAL" {
		errs = append(errs, fmt.Errorf("Options.Synchronous is %q, want FULL or NORMAL", o.Synchronous))
	}
	if o.BusyTimeout < time.Millisecond || o.BusyTimeout > time.Hour {
		errs = append(errs, fmt.Errorf("Options.BusyTimeout is %v, want 1ms to 1h, or 0 for 5s", o.BusyTimeout))
	}
	return errors.Join(errs...)
}
