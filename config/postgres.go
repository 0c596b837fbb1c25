package config

import (
	"cmp"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/pgdsn"
)

// Postgres configures a PostgreSQL database. All connection settings go in the DSN.
type Postgres struct {
	DSN         Secret        `yaml:"dsn"` // a postgres:// URL, or keyword/value pairs
	DSNFile     string        `yaml:"dsn_file"`
	MaxOpen     int           `yaml:"max_open"`     // connections
	MaxLifetime time.Duration `yaml:"max_lifetime"` // of a connection
	Table       string        `yaml:"table"`        // name or schema.name
	Migrate     bool          `yaml:"migrate"`      // create the table at startup

	secretFiles `yaml:"-"` //nolint:unused // Package configfile uses it through its promoted method.
}

func (c Postgres) check(r *report) {
	const path = "store.postgres"
	if c.DSN == "" && r.valid(path+".dsn_file") {
		r.wrong(path+".dsn", "", "required; set it to postgres://user:password@host:port/database, or set %s.dsn_file", path)
	}
	c.checkDSN(r)
	r.between(path+".max_open", c.MaxOpen, 4, 10_000)
	r.atLeast(path+".max_lifetime", c.MaxLifetime, time.Second)
	r.notZero(path+".table", c.Table)
}

// checkDSN validates the DSN. Its messages never quote the DSN, because the wrong part may be the password.
func (c Postgres) checkDSN(r *report) {
	const field = "store.postgres.dsn"
	params, err := pgdsn.Parse(c.DSN.Reveal())
	mode := params["sslmode"]
	switch {
	case err != nil:
		r.wrong(field, "", "%v", err)
	case mode == "allow", mode == "prefer", mode == "require" && params["sslrootcert"] == "":
		r.warn(field, "sslmode=%s does not verify the server; use sslmode=verify-full", mode)
	case mode == "" && os.Getenv("PGSSLMODE") == "" && hasRemoteHost(params):
		r.warn(field, "without sslmode, the connection may fall back to clear text; use sslmode=verify-full, "+
			"or sslmode=disable on a network that you trust")
	case !slices.Contains([]string{"", "disable", "require", "verify-ca", "verify-full"}, mode):
		r.wrong(field, "", "sslmode must be disable, require, verify-ca or verify-full")
	}
}

// hasRemoteHost reports whether a DSN's parameters name a host that is neither a Unix socket nor a loopback address.
func hasRemoteHost(params map[string]string) bool {
	hosts := strings.Split(cmp.Or(params["host"], os.Getenv("PGHOST")), ",")
	return slices.ContainsFunc(hosts, func(host string) bool {
		isSocket := host == "" || strings.HasPrefix(host, "/")
		return !isSocket && !strings.EqualFold(host, "localhost") && !net.ParseIP(host).IsLoopback()
	})
}
