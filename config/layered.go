package config

import "time"

// Layered is the section of a store with a cache of done keys (Recent) in front of a database (Index); see package
// layeredstore. Their servers are set in the sections redis, mysql and sqlite.
type Layered struct {
	Index     string        `yaml:"index"`     // mysql or sqlite
	Recent    string        `yaml:"recent"`    // redis or memory
	Retention time.Duration `yaml:"retention"` // how long the cache remembers a done key

	FilterKeys int `yaml:"filter_keys"` // expected number of done keys in the database; 0: no filter
}

func (s Store) checkLayers(r *report) {
	const path = "store.layered"
	r.oneOf(path+".index", s.Layered.Index, "mysql", "sqlite")
	r.oneOf(path+".recent", s.Layered.Recent, "redis", "memory")
	r.atLeast(path+".retention", s.Layered.Retention, time.Second)
	r.between(path+".filter_keys", s.Layered.FilterKeys, 0, 130_000_000)
	for kind, shares := range map[string]bool{"redis": s.Redis.JavaCompatible, "mysql": s.MySQL.JavaCompatible} {
		if s.Uses(kind) && shares {
			r.wrong("store."+kind+".java_compatible", "true",
				"leave it out: with store.type layered, records are not shared with the Java library")
		}
	}
}
