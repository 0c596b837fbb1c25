package config

import (
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// Sweep is the section for deleting expired records from a database.
type Sweep struct {
	Enabled bool `yaml:"enabled"`
	Batch   int  `yaml:"batch"` // most records examined at a time
}

func (s Sweep) check(r *report) {
	r.between("store.sweep.batch", s.Batch, 1, settings.MaxSweepBatch)
}
