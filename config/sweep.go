package config

// Sweep is the section for deleting expired records from a database.
type Sweep struct {
	Enabled bool `yaml:"enabled"`
	Batch   int  `yaml:"batch"` // most records examined at a time
}
