package config

// Uses reports whether s, or one of its layers, is a store of this type.
func (s Store) Uses(kind string) bool {
	if s.Type == "layered" {
		return kind == s.Layered.Index || kind == s.Layered.Recent
	}
	return kind == s.Type
}

// SharesWithJava reports whether consumers with the Java library share the records.
func (s Store) SharesWithJava() bool {
	return s.Type == "redis" && s.Redis.JavaCompatible || s.Type == "mysql" && s.MySQL.JavaCompatible
}

// Validate reports everything that is wrong with the section, as [Problems]. It
// connects to nothing.
func (s Store) Validate() error {
	r := newReport(func(string) string { return "config" })
	s.check(r)
	return r.err()
}

func (s Store) check(r *report) {
	r.oneOf("store.type", s.Type, "redis", "mysql", "sqlite", "layered", "memory")
	switch {
	case s.Type == "layered":
		s.checkLayers(r)
	case s.Type == "redis" && len(s.Redis.Addrs) == 0:
		s.checkDefaultType(r)
	}
	if s.Uses("redis") {
		s.Redis.check(r)
	}
	if s.Uses("mysql") {
		s.MySQL.check(r)
	}
	if s.Uses("sqlite") {
		s.SQLite.check(r)
	}
	if s.needsSweeper() {
		s.Sweep.check(r)
	}
}

// needsSweeper reports whether the store keeps expired records until a sweeper deletes them.
func (s Store) needsSweeper() bool { return s.Uses("mysql") || s.Uses("sqlite") }

// checkDefaultType handles a file that fills in another store's section but leaves store.type at its default, redis.
// It reports the forgotten type instead of the missing Redis address.
func (s Store) checkDefaultType(r *report) {
	for _, section := range s.usedSections() {
		r.wrong("store.type", shown(s.Type), "%s is set, but store.redis.addrs is not: want %s",
			section.key, section.storeType)
		r.bad["store.redis.addrs"] = true
	}
}

// usedSection is a key that the user has set, and the store type that the key belongs to.
type usedSection struct{ key, storeType string }

// usedSections returns the store sections that the user has filled in.
func (s Store) usedSections() (list []usedSection) {
	for _, section := range []struct {
		usedSection
		given bool
	}{
		{usedSection{"store.layered", "layered"}, s.Layered != Default().Store.Layered},
		{usedSection{"store.redis.addrs", "redis"}, len(s.Redis.Addrs) > 0},
		{usedSection{"store.mysql.dsn", "mysql"}, s.MySQL.DSN != ""},
		{usedSection{"store.mysql.address", "mysql"}, s.MySQL.Address != ""},
		{usedSection{"store.sqlite.file", "sqlite"}, s.SQLite.File != ""},
	} {
		if section.given {
			list = append(list, section.usedSection)
		}
	}
	return list
}

// warn warns of store settings that work but are probably not intended.
func (s Store) warn(r *report) {
	if s.Type == "memory" {
		r.warn("store.type", "memory: records end with the process and are not shared with other consumers")
	}
	for _, section := range s.usedSections() {
		if section.storeType != s.Type && !s.Uses(section.storeType) {
			r.warn(section.key, "not used by store.type %s", s.Type)
		}
	}
	if s.needsSweeper() && !s.Sweep.Enabled {
		r.warn("store.sweep.enabled", "false: expired records take up disk space until you delete them")
	}
}
