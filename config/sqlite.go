package config

import (
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// SQLite is the section of an SQLite database.
type SQLite struct {
	File        string        `yaml:"file"`
	Table       string        `yaml:"table"`
	Synchronous string        `yaml:"synchronous"` // full survives a power cut, normal a crash of the process
	BusyTimeout time.Duration `yaml:"busy_timeout"`
}

// sqliteTable matches the table names that package sqlitestore accepts.
var sqliteTable = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]{0,63}$`)

func (c SQLite) check(r *report) {
	const path = "store.sqlite"
	switch {
	case c.File == "":
		r.wrong(path+".file", "", "missing; want the path of the database file; it is created if it does not exist")
	case filepath.Base(c.File) == ":memory:": // Load has put the configuration's folder in front
		r.wrong(path+".file", shown(c.File), "want the path of a file; to keep records in memory, set store.type: memory")
	case strings.ContainsRune(c.File, 0):
		r.wrong(path+".file", shown(c.File), "want a path without the character NUL")
	}
	if !sqliteTable.MatchString(c.Table) || strings.HasPrefix(strings.ToLower(c.Table), "sqlite_") {
		r.wrong(path+".table", shown(c.Table), "want a letter or _, then up to 63 letters, digits and _, and not sqlite_…")
	}
	r.oneOf(path+".synchronous", c.Synchronous, "full", "normal")
	r.within(path+".busy_timeout", c.BusyTimeout, time.Millisecond, time.Hour)
}
