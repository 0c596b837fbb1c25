package config

import (
	"cmp"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/pgdsn"
)

// Postgres is the section of a PostgreSQL database. Set a DSN, or Address, Database, Username and Password.
type Postgres struct {
	DSN          Secret        `yaml:"dsn"` // a postgres:// URL, or keyword/value pairs
	DSNFile      string        `yaml:"dsn_file"`
	Address      string        `yaml:"address"`
	Database     string        `yaml:"database"`
	Username     string        `yaml:"username"`
	Password     Secret        `yaml:"password"`
	PasswordFile string        `yaml:"password_file"`
	TLS          TLS           `yaml:"tls"`          // ServerName must be empty
	PgBouncer    bool          `yaml:"pgbouncer"`    // true behind PgBouncer in transaction mode
	MaxOpen      int           `yaml:"max_open"`     // connections
	MaxLifetime  time.Duration `yaml:"max_lifetime"` // of a connection
	DialTimeout  time.Duration `yaml:"dial_timeout"` // whole seconds; connect_timeout in the DSN overrides it
	Table        string        `yaml:"table"`        // name or schema.name
	Migrate      bool          `yaml:"migrate"`      // create the table at start
}

func (c Postgres) check(r *report) {
	const path = "store.postgres"
	login{c.DSN, c.Address, c.Database, c.Username, c.Password}.check(path, r)
	if c.DSN != "" {
		c.checkDSN(r)
	}
	if c.TLS.ServerName != "" {
		r.wrong(path+".tls.server_name", shown(c.TLS.ServerName), "leave it out: PostgreSQL's drivers always verify "+
			"the host of the address; through a tunnel, use a dsn with sslmode=verify-ca")
	}
	c.TLS.check(path+".tls", r)
	r.between(path+".max_open", c.MaxOpen, 4, 10_000)
	r.atLeast(path+".max_lifetime", c.MaxLifetime, time.Second)
	if c.DialTimeout < time.Second || c.DialTimeout%time.Second != 0 {
		r.wrong(path+".dial_timeout", short(c.DialTimeout), "want whole seconds, 1s or more")
	}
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
	case c.TLS.Enabled && cmp.Or(mode, params["sslrootcert"], params["sslcert"], params["sslkey"]) != "":
		r.wrong(field, "", "it has TLS parameters, and store.postgres.tls.enabled is true; want one of the two")
	case c.PgBouncer && cmp.Or(params["default_query_exec_mode"], params["binary_parameters"]) != "":
		r.wrong(field, "", "it has default_query_exec_mode or binary_parameters, and store.postgres.pgbouncer is true; "+
			"want one of the two")
	case mode == "allow", mode == "prefer", mode == "require" && params["sslrootcert"] == "":
		r.warn(field, "its sslmode=%s does not verify the server; use sslmode=verify-full", mode)
	case !slices.Contains([]string{"", "disable", "require", "verify-ca", "verify-full"}, mode):
		r.wrong(field, "", "its sslmode is unknown; want disable, require, verify-ca or verify-full")
	}
}
