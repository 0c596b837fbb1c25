package config

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/mysqldsn"
)

// MySQL configures a MySQL or MariaDB database. Set either DSN, or Address, Database, Username and Password.
type MySQL struct {
	DSN          Secret        `yaml:"dsn"` // in the format of go-sql-driver/mysql
	DSNFile      string        `yaml:"dsn_file"`
	Address      string        `yaml:"address"`
	Database     string        `yaml:"database"`
	Username     string        `yaml:"username"`
	Password     Secret        `yaml:"password"`
	PasswordFile string        `yaml:"password_file"`
	TLS          TLS           `yaml:"tls"`
	MaxOpen      int           `yaml:"max_open"`     // connections
	MaxLifetime  time.Duration `yaml:"max_lifetime"` // of a connection
	Table        string        `yaml:"table"`        // empty: the default of package mysqlstore
	Migrate      bool          `yaml:"migrate"`      // create or update the table at startup

	JavaCompatible bool          `yaml:"java_compatible"` // share records with the Java library
	Skew           time.Duration `yaml:"skew"`            // maximum clock skew between Java consumers and the server

	secretFiles `yaml:"-"` //nolint:unused // Package configfile uses it through its promoted method.
}

func (c MySQL) check(r *report) {
	const path = "store.mysql"
	c.checkLogin(path, r)
	c.TLS.check(path+".tls", r)
	r.between(path+".max_open", c.MaxOpen, 4, 10_000)
	r.atLeast(path+".max_lifetime", c.MaxLifetime, time.Second)
}

// checkLogin requires either a DSN or the keys address, database and username, and rejects both together.
func (c MySQL) checkLogin(path string, r *report) {
	if strings.TrimSpace(c.DSN.Reveal()) == "" {
		c.checkFields(path, r)
		return
	}
	for _, dsn := range mysqldsn.Split(c.DSN.Reveal()) {
		c.checkDSN(dsn, r)
	}
	for key, value := range map[string]string{
		"address": c.Address, "database": c.Database, "username": c.Username, "password": string(c.Password),
	} {
		if value != "" {
			r.wrong(path+"."+key, "", "%s.dsn is also set; use only one of them", path)
		}
	}
}

func (c MySQL) checkFields(path string, r *report) {
	if !r.valid(path+".dsn", path+".dsn_file") {
		return // the user meant to set a DSN, so the separate fields are not missing
	}
	switch {
	case c.Address == "":
		r.wrong(path+".address", "", "required; set it to the server's host:port, or set %s.dsn instead", path)
	case !isAddress(c.Address):
		r.wrong(path+".address", shown(c.Address), "must be host:port")
	}
	if c.Database == "" {
		r.wrong(path+".database", "", "required; set it to the database that contains the table")
	}
	if c.Username == "" {
		r.wrong(path+".username", "", "required; set it to the database user")
	}
}

// checkDSN validates the DSN. Its messages never quote the DSN, because the wrong part may be the password.
func (c MySQL) checkDSN(dsn string, r *report) {
	const path = "store.mysql"
	database, params, ok := parseDSN(dsn)
	switch {
	case strings.Count(dsn, "@tcp(") > 1:
		r.wrong(path+".dsn", "", "the shards' DSNs must be separated by a space or a line break")
	case mysqlURL.MatchString(dsn):
		r.wrong(path+".dsn", "", "must be %s, not a URL", dsnForm)
	case !ok:
		r.wrong(path+".dsn", "", "must be %s", dsnForm)
	case params.Has("password"):
		r.wrong(path+".dsn", "", "the password must not be a parameter; use the form %s", dsnForm)
	case params.Has("strict"): // the MySQL driver panics on this parameter
		r.wrong(path+".dsn", "", "the driver no longer supports the strict parameter: remove it")
	case database == "":
		r.wrong(path+".dsn", "", "the DSN has no database name; use the form %s", dsnForm)
	case params.Has("tls") && c.TLS.Enabled:
		r.wrong(path+".dsn", "", "the DSN sets tls and store.mysql.tls.enabled is true; use only one of them")
	}
	switch params.Get("tls") {
	case "skip-verify", "preferred":
		r.warn(path+".dsn", "tls=%s does not verify the server; use store.mysql.tls instead", params.Get("tls"))
	}
}

var mysqlURL = regexp.MustCompile(`^(jdbc:)?(mysql|mariadb)://`)

const dsnForm = "user:password@tcp(host:port)/database?parameter=value"

// parseDSN returns the database and the parameters of a MySQL DSN without linking the driver. It rejects an unknown
// network name: if the @ is missing, that name is the password, and the driver would print it in errors.
func parseDSN(dsn string) (database string, params url.Values, ok bool) {
	slash := strings.LastIndexByte(dsn, '/')
	if slash < 0 {
		return "", nil, false
	}
	network, _, _ := strings.Cut(dsn[strings.LastIndexByte(dsn[:slash], '@')+1:slash], "(")
	if !slices.Contains([]string{"", "tcp", "tcp4", "tcp6", "unix"}, network) {
		return "", nil, false
	}
	database, query, _ := strings.Cut(dsn[slash+1:], "?")
	params = url.Values{}
	for pair := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(pair, "=")
		value, err := url.QueryUnescape(value)
		if err != nil {
			return "", nil, false
		}
		params.Set(name, value)
	}
	return database, params, true
}
