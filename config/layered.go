package config

import "time"

// Layered is the section of a store that puts recent keys in front of an index; see package
// layeredstore. The servers are those of the other sections.
type Layered struct {
	Index     string        `yaml:"index"`     // mysql or sqlite
	Recent    string        `yaml:"recent"`    // redis or memory
	Retention time.Duration `yaml:"retention"` // how long recent remembers a done key

	FilterKeys int `yaml:"filter_keys"` // done keys that the index has at a time; 0: no filter
}

func (s Store) checkLayers(r *report) {
	const path = "store.layered"
	r.oneOf(path+".index", s.Layered.Index, "mysql", "sqlite")
	r.oneOf(path+".recent", s.Layered.Recent, "redis", "memory")
	r.positive(path+".retention", s.Layered.Retention, time.Second)
	r.between(path+".filter_keys", s.Layered.FilterKeys, 0, 130_000_000)
	for kind, shares := range map[string]bool{"redis": s.Redis.JavaCompatible, "mysql": s.MySQL.JavaCompatible} {
		if s.Uses(kind) && shares {
			r.wrong("store."+kind+".java_compatible", "true",
				"leave it out: with store.type layered, records are not shared with the Java library")
		}
	}
}
