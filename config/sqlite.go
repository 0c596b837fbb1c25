package config

import "path/filepath"

// SQLite is the section of an SQLite database.
type SQLite struct {
	File  string `yaml:"file"`
	Table string `yaml:"table"`
}

func (c SQLite) check(r *report) {
	const path = "store.sqlite"
	switch {
	case c.File == "":
		r.wrong(path+".file", "", "missing; want the path of the database file; it is created if it does not exist")
	case filepath.Base(c.File) == ":memory:": // Load has put the configuration's folder in front
		r.wrong(path+".file", shown(c.File), "want the path of a file; to keep records in memory, set store.type: memory")
	}
	r.notZero(path+".table", c.Table)
}
