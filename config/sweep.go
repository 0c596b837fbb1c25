package config

import (
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/settings"
)

// Sweep is the section for deleting expired records from a database. Its fields are those of
// sweep.Options.
type Sweep struct {
	Enabled bool          `yaml:"enabled"`
	Every   time.Duration `yaml:"every"` // pause when nothing more has expired
	Batch   int           `yaml:"batch"` // records deleted at once
	Share   float64       `yaml:"share"` // largest share of the time spent on deleting
}

func (s Sweep) check(r *report) {
	const path = "store.sweep"
	r.within(path+".every", s.Every, time.Millisecond, settings.MaxSweepEvery)
	r.between(path+".batch", s.Batch, 1, settings.MaxSweepBatch)
	if !(s.Share >= settings.MinSweepShare && s.Share <= 1) { // refuses NaN, too
		r.wrong(path+".share", fmt.Sprint(s.Share), "want %v to 1", settings.MinSweepShare)
	}
}
