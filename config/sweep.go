package config

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// Sweep is the section for deleting expired records from a database. Its fields are those of
// sweep.Options.
type Sweep struct {
	Enabled bool          `yaml:"enabled"`
	Every   time.Duration `yaml:"every"` // shortest time for a pass through all records
	Batch   int           `yaml:"batch"` // records examined at a time
}

func (s Sweep) check(r *report) {
	const path = "store.sweep"
	r.within(path+".every", s.Every, time.Millisecond, settings.MaxSweepEvery)
	r.between(path+".batch", s.Batch, 1, settings.MaxSweepBatch)
}
